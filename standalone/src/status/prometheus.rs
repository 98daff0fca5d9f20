//! `status -o prometheus`: the text format that the node exporter's textfile collector reads. Pure.

use std::collections::BTreeMap;
use std::fmt::{Display, Write as _};

use holdfast_crds::status::Time;

use super::{Node, Overview};

const PREFIX: &str = "garage_holdfast_standalone_";

/// The metrics of an overview, or of a run that got none. A value that is not known has no sample.
pub(crate) fn text(overview: Option<&Overview>, now: Time) -> String {
    let mut out = String::new();
    let one = |value: Option<i64>| value.map(|value| (String::new(), value));
    gauge(&mut out, "up", "Whether the cluster could be queried.", one(Some(overview.is_some().into())));
    gauge(&mut out, "observed_timestamp_seconds", "When this text was written.", one(Some(now.as_second())));
    let Some(overview) = overview else { return out };

    gauge(&mut out, "healthy", "Whether all checks passed.", one(Some(overview.is_well().into())));
    let mut checks = BTreeMap::new();
    for check in &overview.checks {
        *checks.entry(format!("{{check=\"{}\"}}", check.name)).or_insert(1) &= u8::from(check.ok);
    }
    gauge(&mut out, "check_ok", "Whether a check passed.", checks);
    gauge(
        &mut out,
        "layout_version",
        "The current layout version.",
        [(String::new(), overview.layout_version)],
    );
    let (proof, at) = (&overview.proof, overview.proof.verified_at);
    gauge(&mut out, "proof_valid", "Whether the last proof is still valid.", one(Some(proof.stands.into())));
    gauge(
        &mut out,
        "proof_timestamp_seconds",
        "When the last proof succeeded.",
        one(at.map(Time::as_second)),
    );
    gauge(
        &mut out,
        "proof_age_seconds",
        "The time since the last proof succeeded.",
        one(at.map(|at| now.seconds_since(at))),
    );

    let mut of_nodes = |name, help, value: fn(&Node) -> Option<u64>| {
        gauge(
            &mut out,
            name,
            help,
            overview.nodes.iter().filter_map(|node| Some((labels(node), value(node)?))),
        );
    };
    of_nodes("node_up", "Whether the other nodes see this node as up.", |node| Some(node.up.into()));
    of_nodes("node_data_available_bytes", "Free space under data_dir.", |node| {
        node.data_available.filter(|_| node.up)
    });
    of_nodes("node_metadata_available_bytes", "Free space under metadata_dir.", |node| {
        node.metadata_available.filter(|_| node.up)
    });
    of_nodes("node_resync_queue_blocks", "Blocks in the resync queue.", |node| {
        node.resync_queue_length.map(i64::unsigned_abs)
    });
    of_nodes("node_missing_blocks", "Blocks that the node lacks and could not fetch.", |node| {
        node.missing_blocks
    });
    out
}

fn gauge<T: Display>(
    out: &mut String,
    name: &str,
    help: &str,
    samples: impl IntoIterator<Item = (String, T)>,
) {
    for (n, (labels, value)) in samples.into_iter().enumerate() {
        if n == 0 {
            let _ = writeln!(out, "# HELP {PREFIX}{name} {help}\n# TYPE {PREFIX}{name} gauge");
        }
        let _ = writeln!(out, "{PREFIX}{name}{labels} {value}");
    }
}

fn labels(node: &Node) -> String {
    let escaped = |text: &Option<String>| {
        text.as_deref().unwrap_or_default().replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n")
    };
    let (id, name, zone) = (node.node_id.short(), escaped(&node.name), escaped(&node.zone));
    format!("{{node_id=\"{id}\",name=\"{name}\",role=\"{}\",zone=\"{zone}\"}}", node.role)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::may_stop::tests::{changed, core, id, kill};
    use crate::status::{Check, Proof, nodes};

    #[test]
    fn labels_are_escaped_no_series_repeats_and_unknown_values_are_left_out() {
        let at = |second| Time::new(jiff::Timestamp::from_second(second).unwrap());
        let look = changed(|look| {
            core(look).layout.roles.get_mut(&id(1)).unwrap().zone = "rack \"1\"\\\n".to_owned();
            kill(look, 3);
        });
        let failed = Check { name: "connected", ok: false, what: String::new() };
        let mut overview = Overview {
            layout_version: 2,
            replication_factor: Some(3),
            nodes: nodes(&look, look.garage.core.as_ref().unwrap(), &BTreeMap::new()),
            checks: vec![failed.clone(), failed],
            proof: Proof { stands: false, what: String::new(), verified_at: None },
        };
        let page = text(Some(&overview), at(1000));
        assert!(page.contains(r#"zone="rack \"1\"\\\n"} 1"#), "{page}");
        assert_eq!(page.matches("check_ok{check=\"connected\"} 0").count(), 1, "{page}");
        assert!(!page.contains("proof_age") && !page.contains("available_bytes{node_id=\"0303"), "{page}");
        overview.proof.verified_at = Some(at(400));
        assert!(
            text(Some(&overview), at(1000)).contains("\ngarage_holdfast_standalone_proof_age_seconds 600\n")
        );
        assert!(text(None, at(1000)).contains("\ngarage_holdfast_standalone_up 0\n"));
    }
}
