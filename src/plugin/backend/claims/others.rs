//! H30: how long a command on a held member's claims waits for the other members.
//!
//! The hold reports `QuorumLost` as soon as one answer of another member is late (H8), which happens on a busy site too.

use std::time::Duration;

use holdfast_crds::reports::conditions::{ConditionType, OutOfServiceReason as Reason};
use holdfast_reconciler::site_requests::verdict::{condition, words};

use crate::cluster::Site;

/// Enough for two more reconciles of the hold, even if each of them waits for a silent member.
pub(super) const LONGEST_WAIT: Duration = Duration::from_secs(60);

/// The reasons that a stopped member's hold reports only while the others answer and keep their quorum.
const ANSWERING: [Reason; 3] = [Reason::SafeToService, Reason::Stopped, Reason::NotProven];

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Next {
    /// There is nothing to wait for. The caller still checks the hold.
    Continue,
    /// Read the site again. It contains what the hold reports.
    Wait(String),
    /// The wait is over. It contains what the hold reports.
    Refuse(String),
}

/// `waited` is the time since the command first saw `QuorumLost`. From then on, another reason is not enough: the operator may
/// have lost sight of the site altogether.
pub(super) fn next(site: &Site, waited: Option<Duration>) -> Next {
    let is_clear = match waited {
        None => !site.has_hold_reason(Reason::QuorumLost),
        Some(_) => ANSWERING.into_iter().any(|reason| site.has_hold_reason(reason)),
    };
    if is_clear {
        return Next::Continue;
    }
    let reported = condition(&site.cluster, ConditionType::NodeLocalOutOfService)
        .map_or_else(|| "nothing".to_owned(), words);
    if waited.is_some_and(|waited| waited >= LONGEST_WAIT) {
        Next::Refuse(reported)
    } else {
        Next::Wait(reported)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::{Duration, LONGEST_WAIT, Next, Site, next};
    use crate::fixtures::cluster;

    fn held(reason: &str) -> Site {
        let condition = json!({"type": "NodeLocalOutOfService", "status": "False", "reason": reason, "message": "why",
            "lastTransitionTime": "2026-01-02T03:00:00Z"});
        Site::new(cluster(&json!({}), &json!({"conditions": [condition]})), Vec::new())
    }

    #[test]
    fn a_late_answer_of_another_member_delays_a_command_and_a_lasting_silence_refuses_it() {
        let (lost, soon) = (held("QuorumLost"), Some(Duration::from_secs(10)));
        for waited in [None, soon] {
            assert_eq!(next(&lost, waited), Next::Wait("QuorumLost: why".to_owned()));
        }
        assert_eq!(next(&lost, Some(LONGEST_WAIT)), Next::Refuse("QuorumLost: why".to_owned()));
        for reason in ["SafeToService", "Stopped", "NotProven"] {
            for waited in [None, soon, Some(LONGEST_WAIT)] {
                assert_eq!(next(&held(reason), waited), Next::Continue, "{reason}");
            }
        }
    }

    #[test]
    fn only_evidence_that_the_others_answer_ends_the_wait() {
        let soon = Some(Duration::from_secs(10));
        for reason in ["NotObserved", "WaitingForCopies", "TerminationUnconfirmed", "Refused"] {
            let (site, reported) = (held(reason), format!("{reason}: why"));
            assert_eq!(next(&site, None), Next::Continue, "{reason} begins no wait");
            assert_eq!(next(&site, soon), Next::Wait(reported.clone()));
            assert_eq!(next(&site, Some(LONGEST_WAIT)), Next::Refuse(reported));
        }
        let without_status = Site::new(cluster(&json!({}), &json!({})), Vec::new());
        assert_eq!(next(&without_status, soon), Next::Wait("nothing".to_owned()));
    }
}
