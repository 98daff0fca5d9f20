//! H30: reads a site for a manual step on the disks of a held member.
//!
//! The hold withdraws its permission as soon as one answer of another member is late (H8), which happens on a busy site too.

use std::time::Duration;

use holdfast_crds::ids::MemberName;

use holdfast_reconciler::operations::replace_disk::backend::permit::hold_allows;
use holdfast_reconciler::site_requests::pending::is_out;
use tokio::time::Instant;

use crate::cluster::{Cluster, SiteView};
use crate::{Failure, helper_pod, request};

/// Enough for two more reconciles of the hold, even if each of them waits for a silent member.
const LONGEST_WAIT: Duration = Duration::from_secs(60);

/// The site and the member, once the hold allows the step or the wait for that is over. The step itself refuses what is not allowed.
pub(crate) async fn read(
    api: &Cluster,
    cluster: &str,
    word: &str,
) -> Result<(SiteView, MemberName), Failure> {
    let mut begun: Option<Instant> = None;
    loop {
        let mut site = api.site(cluster).await?;
        let member = request::member_named(&site, word)?;
        // The Pods and Nodes show a failure that a stopped operator has not reported. These commands do not require access to them.
        match api.machines(&site).await {
            Ok(machines) => {
                site.notices = machines.notices(&site);
                site.notices.extend(machines.other_stopped(&site, &member));
                site.machines = machines;
            }
            Err(error) if begun.is_none() => {
                eprintln!("warning: the other members were not checked: {}", error.what);
            }
            Err(_) => {}
        }
        let Some(why) = awaited(&site, &member, begun.map_or(Duration::ZERO, |begun| begun.elapsed())) else {
            return Ok((site, member));
        };
        if begun.is_none() {
            eprintln!("waiting up to {} s for the hold to allow this: {why}", LONGEST_WAIT.as_secs());
            begun = Some(Instant::now());
        }
        tokio::time::sleep(helper_pod::POLL).await;
    }
}

/// Why the command reads the site again. It does not wait for a member that is not even stopped.
fn awaited(site: &SiteView, member: &MemberName, waited: Duration) -> Option<String> {
    let is_stopped = is_out(&site.cluster, member);
    hold_allows(site, member)
        .err()
        .filter(|_| is_stopped && waited < LONGEST_WAIT)
        .map(|refusal| refusal.what)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use holdfast_crds::names::annotation::cluster::OUT_OF_SERVICE;
    use holdfast_reconciler::site_requests::notice::{Notice, Reason};
    use serde_json::json;

    use super::*;
    use crate::fixtures::cluster;

    fn held(phase: &str, reason: &str) -> (SiteView, MemberName) {
        let at = "2026-01-02T03:00:00Z";
        let status = json!({
            "conditions": [{"type": "NodeLocalOutOfService", "status": "False", "reason": reason, "message": "why", "lastTransitionTime": at}],
            "nodeLocalService": {"pool": "fast", "kubernetesNode": "kn-2", "operation": "OutOfService", "phase": phase, "garageNodeId": "02".repeat(32)},
        });
        let site = SiteView::new(cluster(&json!({OUT_OF_SERVICE: "fast/kn-2"}), &status), Vec::new());
        (site, MemberName::in_pool("fast", "kn-2").unwrap())
    }

    #[test]
    fn a_late_answer_of_another_member_delays_a_command_and_a_lasting_silence_refuses_it() {
        for reason in ["QuorumLost", "NotObserved", "WaitingForCopies", "Refused"] {
            let (site, member) = held("OutOfService", reason);
            assert!(awaited(&site, &member, Duration::ZERO).is_some(), "{reason}");
            assert_eq!(awaited(&site, &member, LONGEST_WAIT), None);
            assert!(hold_allows(&site, &member).is_err_and(|it| it.what.contains("--for hold")), "{reason}");
        }
        let (site, member) = held("Waiting", "WaitingForProof");
        assert_eq!(awaited(&site, &member, Duration::ZERO), None, "the step refuses at once");
    }

    #[test]
    fn only_current_evidence_that_the_others_answer_allows_a_step() {
        for reason in ["SafeToService", "Stopped", "NotProven"] {
            let (mut site, member) = held("OutOfService", reason);
            assert!(hold_allows(&site, &member).is_ok(), "{reason}");
            for notice in [Reason::NodeDown, Reason::StatusOutdated] {
                site.notices = vec![Notice::new(notice, "Node kn-1 is not Ready")];
                assert!(hold_allows(&site, &member).is_err_and(|it| it.what.contains("kn-1")), "{reason}");
            }
        }
    }
}
