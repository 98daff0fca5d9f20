//! The sites of a federation in `status`, and the request for the turn with which `wait --for next` begins.

use holdfast_crds::names::annotation::cluster::REQUEST_TURN;
use holdfast_crds::operations::federation::{ALWAYS, Federation, SiteReport};
use holdfast_crds::reports::explain::Urgency;
use holdfast_crds::reports::status::Time;
use holdfast_crds::resources::v1beta2::GarageCluster;
use holdfast_reconciler::operations::proof::Timings;
use jiff::Timestamp;
use serde_json::json;

use crate::cluster::Cluster;
use crate::verdict::Verdict;
use holdfast_terminal::style::{Cell, Style, columns, span};

/// One line for each site.
pub(crate) fn table(federation: &Federation, style: Style, now: Timestamp) -> String {
    let ago = |time: Time| span(now.as_second() - time.as_second());
    let holder = federation.holder().map(|(site, _)| &site.id);
    let row = |site: &SiteReport| {
        let is_own = site.id == federation.own.id;
        let turn = match &site.turn {
            _ if federation.is_skipped(site) => "skipped".to_owned(),
            Some(turn) if holder == Some(&site.id) => format!("has it for {}", ago(turn.since)),
            Some(turn) if site.held_turn().is_none() => format!("asks for {}", ago(turn.since)),
            _ => "-".to_owned(),
        };
        let is_current =
            !federation.is_skipped(site) && !site.is_outdated(Timings::default().silence, Time::new(now));
        let or_unknown =
            |cell: Cell| if is_current { cell } else { Cell("unknown".to_owned(), Some(Urgency::Waiting)) };
        let verified = site.verified_at.filter(|_| site.layout_digest == federation.own.layout_digest);
        vec![
            format!("{}{}", site.zone, if is_own { " (this site)" } else { "" }).into(),
            site.name.as_str().into(),
            site.role.map_or_else(|| "-".to_owned(), |role| format!("{role:?}")).into(),
            site.nodes.len().to_string().into(),
            site.layout_version.to_string().into(),
            or_unknown(Cell::from(if site.caught_up { "yes" } else { "no" })),
            or_unknown(verified.map_or_else(
                || Cell("no".to_owned(), Some(Urgency::Waiting)),
                |at| format!("{} ago", ago(at)).into(),
            )),
            turn.into(),
            site.reported_at.map_or_else(|| "-".to_owned(), |at| format!("{} ago", ago(at))).into(),
        ]
    };
    let titles = ["ZONE", "SITE", "ROLE", "NODES", "LAYOUT", "CAUGHT UP", "VERIFIED", "TURN", "REPORTED"];
    let rows: Vec<Vec<Cell>> =
        std::iter::once(titles.map(Cell::from).to_vec()).chain(federation.sites().map(row)).collect();
    format!("\n{}", columns(&rows, "", style))
}

/// The request of one wait.
#[derive(Debug, Default)]
pub(crate) struct TurnRequest {
    token: Option<String>,
    /// The user may not make one.
    is_refused: bool,
}

impl TurnRequest {
    /// Whether a new value of `request-turn` is needed.
    fn is_due(&self, cluster: &GarageCluster) -> bool {
        let Some(federation) = cluster.federation().filter(|it| it.own.takes_turns && !it.others.is_empty())
        else {
            return false;
        };
        let is_spent = federation
            .requested_turn
            .as_ref()
            .is_some_and(|it| it.spent && Some(it.token.as_str()) == cluster.turn_token());
        let is_standing = cluster.turn_token().is_some_and(|token| token.eq_ignore_ascii_case(ALWAYS));
        !self.is_refused
            && !is_standing
            && (self.token.is_none() || cluster.turn_token().is_none() || is_spent)
    }

    /// Asks for the turn if the site needs one. Returns what the user must be told.
    pub(crate) async fn renew(
        &mut self,
        api: &Cluster,
        name: &str,
        cluster: &GarageCluster,
    ) -> Option<String> {
        if !self.is_due(cluster) {
            return None;
        }
        let token = format!("kubectl-{}", Timestamp::now().as_millisecond());
        let asked =
            api.patch_site(name, &json!({"metadata": {"annotations": {REQUEST_TURN: token}}}), false).await;
        Some(match asked {
            Ok(()) => {
                self.token = Some(token);
                "asked the other sites for the turn".to_owned()
            }
            Err(failure) => {
                self.is_refused = !failure.unavailable;
                format!(
                    "warning: the turn could not be requested, so only a cordoned Node asks for it: {}",
                    failure.what
                )
            }
        })
    }

    /// A True from before the request may be about to end.
    pub(crate) fn check(&self, cluster: &GarageCluster, verdict: Verdict) -> Verdict {
        let seen = cluster
            .federation()
            .and_then(|it| it.requested_turn.as_ref())
            .filter(|it| it.granted_at.is_some());
        let is_granted =
            self.token.is_none() || seen.is_some_and(|it| Some(it.token.as_str()) == cluster.turn_token());
        let takes_turns = cluster.federation().is_some_and(|it| it.own.turn.is_some());
        match verdict {
            Verdict::Reached(_) if takes_turns && !is_granted => {
                Verdict::Waiting("the operator has not seen the request yet".to_owned())
            }
            verdict => verdict,
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use serde_json::Value;

    use super::*;
    use crate::fixtures::cluster;

    fn site(annotation: Option<&str>, requested: &Value) -> GarageCluster {
        let turn = json!({"id": "1", "phase": "Held", "since": "2026-01-02T03:00:00Z"});
        let own = json!({"id": "a", "zone": "east", "name": "objects/store", "role": "Writer", "takesTurns": true, "turn": turn});
        let other = json!({"id": "b", "zone": "west", "name": "objects/store", "verifiedAt": "2026-01-02T02:00:00Z", "caughtUp": true, "reportedAt": "2026-01-02T03:09:00Z"});
        let status = json!({"federation": {"own": own, "others": [other], "requestedTurn": requested}});
        cluster(&annotation.map_or(json!({}), |token| json!({REQUEST_TURN: token})), &status)
    }

    #[test]
    fn a_wait_asks_for_the_turn_once_and_again_when_that_request_is_spent() {
        let asked = TurnRequest { token: Some("mine".to_owned()), is_refused: false };
        assert!(TurnRequest::default().is_due(&site(Some("earlier"), &Value::Null)));
        assert!(!TurnRequest::default().is_due(&site(Some("always"), &Value::Null)));
        assert!(!TurnRequest::default().is_due(&cluster(&json!({}), &json!({}))));
        assert!(!asked.is_due(&site(Some("mine"), &json!({"token": "earlier", "spent": true}))));
        assert!(asked.is_due(&site(Some("mine"), &json!({"token": "mine", "spent": true}))));
        assert!(asked.is_due(&site(None, &Value::Null)));
    }

    #[test]
    fn a_turn_that_was_granted_for_an_earlier_request_does_not_end_the_wait() {
        let asked = TurnRequest { token: Some("mine".to_owned()), is_refused: false };
        for (token, is_reached) in [("earlier", false), ("mine", true)] {
            let site = site(Some("mine"), &json!({"token": token, "grantedAt": "2026-01-02T03:00:00Z"}));
            assert_eq!(
                matches!(asked.check(&site, Verdict::Reached(String::new())), Verdict::Reached(_)),
                is_reached
            );
        }
    }

    #[test]
    fn every_site_is_shown_with_its_proof_and_its_turn() {
        let (site, now) = (site(None, &Value::Null), "2026-01-02T03:10:00Z".parse().unwrap());
        let text = table(site.federation().unwrap(), Style::PLAIN, now);
        let lines: Vec<String> =
            text.lines().skip(2).map(|line| line.split_whitespace().collect::<Vec<_>>().join(" ")).collect();
        assert!(
            lines[0].starts_with("east (this site) objects/store Writer 0 0 unknown unknown has it for 10"),
            "{text}"
        );
        assert!(
            lines[1].starts_with("west objects/store - 0 0 yes 1") && lines[1].contains("ago - 1m"),
            "{text}"
        );
    }
}
