//! The request for a proof of content, and its verdict.

use holdfast_crds::ids::NodeId;
use holdfast_crds::names::annotation::cluster as key;
use holdfast_crds::operations::content::ContentProof;
use holdfast_crds::reports::conditions::{ConditionType, ContentReason};
use holdfast_crds::resources::v1beta2::GarageCluster;
use jiff::Timestamp;

use super::request::{self, Change, Plan};
use super::verdict::{self, Verdict, not_yet, words};
use super::{Error, SiteView};
use crate::operations::content::{self, Obstacle};

/// Whether the requested proof of content may still succeed. One with a failed scrub cannot.
pub fn is_running(cluster: &GarageCluster) -> bool {
    let is_open = |proof: &ContentProof| {
        proof.completed_at.is_none() && (proof.scrubbed_at.is_none() || proof.failures().next().is_none())
    };
    cluster.content_token().is_some() && (is_pending(cluster) || cluster.content_proof().is_some_and(is_open))
}

/// Whether the operator has yet to see the request.
pub(crate) fn is_pending(cluster: &GarageCluster) -> bool {
    let handled = cluster.content_proof().map(|proof| proof.request_token.as_str());
    cluster.content_token().is_some_and(|token| Some(token) != handled)
}

/// What keeps the disk of this identity in service.
pub(crate) fn obstacle(cluster: &GarageCluster, identity: NodeId) -> Option<Obstacle> {
    content::obstacle(cluster.content_token(), cluster.content_proof(), Some(identity))
}

/// The token of a request that is made at this time.
pub(crate) fn token(at: Timestamp) -> String {
    format!("kubectl-{}", at.as_millisecond())
}

/// Checks that the members can scrub.
pub(crate) fn check_enabled(site: &SiteView) -> Result<(), Error> {
    let name = site.name();
    if site.cluster.spec.blocks.as_ref().is_some_and(|blocks| blocks.disable_scrub == Some(true)) {
        let what = format!(
            "the members of {name} cannot read their blocks, because spec.blocks.disableScrub is set: remove it, and wait until \
             they have restarted"
        );
        return Err(Error::refused(what));
    }
    Ok(())
}

/// Requests a proof of content. Restarting a running one may discard days of work, so it must be requested explicitly.
pub fn request(site: &SiteView, again: bool, now: Timestamp) -> Result<Plan, Error> {
    let (name, arguments) = (site.name(), site.arguments());
    check_enabled(site)?;
    if is_running(&site.cluster) && !again {
        let what = format!(
            "a proof of content of {name} is already running: wait for it with `kubectl holdfast wait{arguments} --for content`, or \
             add --again to restart it"
        );
        return Err(Error::nothing(what));
    }
    request::plan(
        site,
        Change::one(key::VERIFY_CONTENT, Some(token(now))),
        "a scrub of each member is requested, and then a full proof".to_owned(),
        format!("run `kubectl holdfast wait{arguments} --for content`"),
    )
}

/// The verdict of `wait --for content`.
pub fn verdict(site: &SiteView) -> Verdict {
    if is_pending(&site.cluster) {
        return Verdict::Waiting("the operator has not seen the request yet".to_owned());
    }
    let request = format!("request one with `kubectl holdfast verify{} --content`", site.arguments());
    let is = |reason: ContentReason| site.cluster.has_reason(ConditionType::ContentVerified, reason);
    match site.cluster.condition(ConditionType::ContentVerified) {
        None => Verdict::Nothing(format!("no proof of content is requested; {request}")),
        Some(it) if it.status == "True" => Verdict::Reached(words(it)),
        Some(it) if is(ContentReason::Outdated) => Verdict::Nothing(format!("{}; {request}", words(it))),
        // Only the proof of redundancy knows whether it needs an administrator.
        Some(it) if is(ContentReason::Verifying) => match verdict::redundancy(site) {
            Verdict::Act(message) => Verdict::Act(message),
            _ => Verdict::Waiting(words(it)),
        },
        it => not_yet(site, it),
    }
}
