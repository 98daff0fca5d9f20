//! F12: which site has the turn. Pure.
//!
//! A site asks with a random ID, and has the turn once every other site has voted for that ID. Two rules keep two sites from having it:
//!
//! 1. A site votes only while it has no turn, and takes nothing down.
//! 2. A site that votes gives its own request a new ID.
//!
//! So if B has voted for A's request, B's current ID is younger than that request, and A cannot have voted for it without giving the
//! request up. The argument needs no clock, and holds whichever of a site's past reports another site reads.

use holdfast_crds::operations::federation::{SiteReport, Turn, TurnPhase};
use holdfast_crds::reports::status::Time;

/// What a site needs of the turn now.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Needs {
    /// It has a reason to ask for the turn.
    pub(crate) asks: bool,
    /// It has a reason to keep a turn that it has.
    pub(crate) keeps: bool,
    /// Nothing goes down on its permission, and nothing that it allowed earlier can still begin.
    pub(crate) is_closed: bool,
}

/// The first site that has not voted for this request.
pub(crate) fn missing_vote<'a>(turn: &Turn, voters: &[&'a SiteReport]) -> Option<&'a SiteReport> {
    voters.iter().copied().find(|site| !site.votes.contains(&turn.id))
}

/// The order in which requests are served. Clocks affect only this order.
fn rank<'a>(site: &'a SiteReport, turn: &Turn) -> (bool, Time, &'a str) {
    (turn.phase == TurnPhase::Asking, turn.since, &site.id)
}

/// Updates the site's request and votes. The result must be stored before it is published or used. `new_id` has never been used.
pub(crate) fn step(own: &mut SiteReport, voters: &[&SiteReport], needs: Needs, new_id: &str, now: Time) {
    own.turn.take_if(|turn| match turn.phase {
        TurnPhase::Asking => !needs.asks,
        // A turn whose votes were withdrawn is of no use.
        _ => needs.is_closed && (!needs.keeps || missing_vote(turn, voters).is_some()),
    });

    let requests = || voters.iter().filter_map(|site| Some((*site, site.turn.as_ref()?)));
    own.votes.retain(|id| requests().any(|(_, turn)| turn.id == *id));
    if needs.is_closed && own.held_turn().is_none() {
        let goes_first = |(site, turn): &(&SiteReport, &Turn)| {
            !own.votes.contains(&turn.id)
                && own.turn.as_ref().is_none_or(|ours| rank(site, turn) < rank(own, ours))
        };
        let new_votes: Vec<String> = requests().filter(goes_first).map(|(_, turn)| turn.id.clone()).collect();
        if let Some(turn) = own.turn.as_mut().filter(|_| !new_votes.is_empty()) {
            new_id.clone_into(&mut turn.id);
        }
        own.votes.extend(new_votes);
    }

    match &mut own.turn {
        None if needs.asks => own.turn = Some(Turn::new(new_id, now)),
        Some(turn) if turn.phase == TurnPhase::Asking && missing_vote(turn, voters).is_none() => {
            (turn.phase, turn.since) = (TurnPhase::Held, now);
        }
        _ => {}
    }
}
