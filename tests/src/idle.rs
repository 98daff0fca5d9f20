//! Checks that the operator writes nothing for an idle site.

use std::time::Duration;

use serde_json::Value;

use crate::bed::Bed;
use crate::error::{Error, Result};
use crate::site::Site;

/// Waits, and fails if the operator wrote to the site meanwhile. Two causes of writes are legitimate: Garage's table sync every ten
/// minutes, and a late response from Garage on a busy machine. The check is then repeated, at most three times.
pub async fn stays_idle(bed: &Bed, site: &Site, window: Duration) -> Result<()> {
    for _ in 0..3 {
        let before = site.get(&bed.client).await?.data;
        let mark = bed.audit_mark()?;
        crate::times::sleep(window).await;
        let writes: Vec<_> = bed
            .operator_writes_since(mark)?
            .into_iter()
            .filter(|(write, _)| {
                write.ends_with(&format!(" {}", site.name)) || write.contains(&format!(" {}-", site.name))
            })
            .collect();
        if writes.is_empty() {
            return Ok(());
        }
        if writes.iter().any(|(_, body)| reports_unresponsive_garage(&body["status"])) {
            site.wait_condition(bed, "NodeLocalPoolsReady", "True", window).await?;
            continue;
        }
        // The budget opens when the site has caught up.
        let opens_budget =
            |write: &str| write.contains(" poddisruptionbudgets ") || write.contains("-drain-guard-");
        if let Some(strange) = writes.iter().find(|(write, body)| {
            !opens_budget(write) && !only_table_syncs(&before["status"], &body["status"])
        }) {
            return Err(Error::other(format!("an idle site was written: {strange:?} of {writes:?}")));
        }
    }
    Err(Error::other(format!("no {} s without a write of {}", window.as_secs(), site.name)))
}

fn reports_unresponsive_garage(written: &Value) -> bool {
    written["conditions"]
        .as_array()
        .into_iter()
        .flatten()
        .any(|condition| condition["reason"] == "NotObserved")
}

/// Whether a status write changes only the number of table partitions left to sync, and the site's catch-up progress.
fn only_table_syncs(before: &Value, written: &Value) -> bool {
    let settled = |redundancy: &Value, field: &str| {
        let mut value = redundancy[field].clone();
        for node in value.as_array_mut().into_iter().flatten().filter_map(Value::as_object_mut) {
            node.retain(|field, _| !field.starts_with("metadata"));
        }
        value
    };
    let others = |conditions: &Value| {
        let mut value = conditions.clone();
        value.as_array_mut().into_iter().for_each(|all| all.retain(|one| one["type"] != "DisruptionAllowed"));
        value
    };
    let Some(fields) = written.as_object() else { return false };
    fields.iter().all(|(field, value)| match field.as_str() {
        "disruption" | "catchUp" => true,
        "conditions" => others(value) == others(&before["conditions"]),
        "redundancy" => value.as_object().is_some_and(|fields| {
            fields.keys().all(|field| {
                field == "progressObservedAt"
                    || field == "lastProgressAt"
                    || settled(value, field) == settled(&before["redundancy"], field)
            })
        }),
        _ => false,
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_unresponsive_garage_is_recognized_by_a_condition_reason() {
        let written = |reason: &str| json!({"conditions": [{"type": "Ready"}, {"reason": reason}]});
        assert!(reports_unresponsive_garage(&written("NotObserved")));
        assert!(!reports_unresponsive_garage(&written("AllCaughtUp")));
        assert!(!reports_unresponsive_garage(&json!({"phase": "Running"})));
    }

    #[test]
    fn a_site_that_catches_up_is_idle_and_one_whose_other_conditions_change_is_not() {
        let condition = |kind: &str, status: &str| json!({"type": kind, "status": status});
        let before =
            json!({"conditions": [condition("Ready", "True"), condition("DisruptionAllowed", "False")]});
        let written = |ready: &str| {
            json!({
                "disruption": {"phase": "CaughtUp"},
                "conditions": [condition("Ready", ready), condition("DisruptionAllowed", "True")],
            })
        };
        assert!(only_table_syncs(&before, &written("True")));
        assert!(!only_table_syncs(&before, &written("False")));
        assert!(!only_table_syncs(&before, &json!({"phase": "Running"})));
    }
}
