//! Makes a next step ready to run, by filling the site and the member into commands such as `kubectl holdfast release CLUSTER`.

use holdfast_crds::v1beta2::GarageCluster;

const COMMAND: &str = "`kubectl holdfast ";

/// Names the cluster, and the member that is serviced, in each command of ours that a text has between backticks.
pub fn addressed(text: &str, cluster: &GarageCluster) -> String {
    let namespace = cluster.metadata.namespace.as_deref().unwrap_or_default();
    let name = cluster.metadata.name.as_deref().unwrap_or_default();
    let service = cluster.service();
    let mut out = String::with_capacity(text.len() + 64);
    let mut rest = text;
    while let Some((before, command)) = rest.split_once(COMMAND) {
        let (command, after) = command.split_once('`').unwrap_or((command, ""));
        let mut words = command.split(' ');
        out.push_str(before);
        out.push_str(COMMAND);
        out.push_str(words.next().unwrap_or_default());
        for word in ["-n", namespace, name].into_iter().chain(words.filter(|word| *word != "CLUSTER")) {
            out.push(' ');
            match service {
                Some(service) if word == "MEMBER" => out.push_str(&service.member()),
                _ => out.push_str(word),
            }
        }
        out.push('`');
        rest = after;
    }
    out.push_str(rest);
    out
}

#[cfg(test)]
mod tests {
    use holdfast_crds::explain::TABLE;
    use serde_json::json;

    use super::*;
    use crate::report::tests::cluster;

    #[test]
    fn a_next_step_can_be_typed_as_it_stands() {
        let held = json!({"nodeLocalService": {"pool": "fast", "kubernetesNode": "kn-1", "operation": "OutOfService", "phase": "Restoring"}});
        let site = cluster(&json!({}), &held);
        for (text, expected) in [
            ("Wait.", "Wait."),
            ("Wait: `kubectl holdfast wait`.", "Wait: `kubectl holdfast wait -n objects site-a`."),
            (
                "Run `kubectl holdfast replace CLUSTER MEMBER` or `garage layout`.",
                "Run `kubectl holdfast replace -n objects site-a fast/kn-1` or `garage layout`.",
            ),
        ] {
            assert_eq!(addressed(text, &site), expected);
        }
        for entry in TABLE {
            let text = addressed(entry.next, &site);
            assert!(!text.contains("CLUSTER") && !text.contains("MEMBER"), "{}: {text}", entry.reason);
        }
        // No member is serviced: which one is meant is the person's to say.
        let idle = addressed("`kubectl holdfast hold CLUSTER MEMBER`", &cluster(&json!({}), &json!({})));
        assert_eq!(idle, "`kubectl holdfast hold -n objects site-a MEMBER`");
    }
}
