//! Finds the DNS domain of the Kubernetes cluster.

const USUAL: &str = "cluster.local";

/// The domain that was given, or else the one that the kubelet has given to this Pod.
pub(crate) fn choose(given: Option<&str>, namespace: &str) -> String {
    // Outside of a Pod, the file names no such domain, or does not exist.
    let resolver = std::fs::read_to_string("/etc/resolv.conf").unwrap_or_default();
    match (given.filter(|domain| !domain.is_empty()), of_resolver(&resolver, namespace)) {
        (Some(given), Some(detected)) if !given.trim_end_matches('.').eq_ignore_ascii_case(detected) => {
            tracing::warn!(
                given,
                detected,
                "the cluster's DNS domain differs from --cluster-domain, so the endpoints in Secrets may not resolve; remove the chart \
                 value clusterDomain to use the detected one"
            );
            given.to_owned()
        }
        (None, None) => {
            tracing::info!("the cluster's DNS domain cannot be detected; using {USUAL}");
            USUAL.to_owned()
        }
        (Some(domain), _) | (None, Some(domain)) => domain.to_owned(),
    }
}

/// The search list of a Pod has `NAMESPACE.svc.DOMAIN`.
fn of_resolver<'a>(resolver: &'a str, namespace: &str) -> Option<&'a str> {
    let list = resolver.lines().rev().find_map(|line| line.trim_start().strip_prefix("search"))?;
    let own = format!("{namespace}.svc.");
    list.split_whitespace().find_map(|entry| entry.trim_end_matches('.').strip_prefix(&own))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_domain_is_the_one_in_the_search_list_of_the_pod() {
        for (resolver, expected) in [
            (
                "search ops.svc.k8s.example svc.k8s.example k8s.example lan\nnameserver 10.96.0.10\n",
                Some("k8s.example"),
            ),
            (
                "# search ops.svc.old\nnameserver 10.0.0.1\r\nsearch\tlan ops.svc.cluster.local.\r\n",
                Some("cluster.local"),
            ),
            ("search other.svc.cluster.local svc.corp.example\n", None),
            ("", None),
        ] {
            assert_eq!(of_resolver(resolver, "ops"), expected, "{resolver}");
        }
    }
}
