//! The writes of a replacement. Each is the plan of a single command, with the record in the same patch.

use holdfast_crds::names::annotation::cluster as key;
use holdfast_crds::operations::requests::RequestKind;
use holdfast_crds::reports::status::Time;

use crate::site_requests::Error;
use crate::site_requests::SiteView;
use crate::site_requests::pending::is_spent;
use crate::site_requests::request::{self, Change, Plan};
use holdfast_crds::operations::replace_disk::Record;

/// Only the record changes; `None` removes it.
pub fn store(record: Option<&Record>) -> Plan {
    Plan {
        key: key::REPLACE_DISK,
        value: record.map(Record::text),
        also: Vec::new(),
        means: String::new(),
        then: String::new(),
        warnings: Vec::new(),
        cost: "",
    }
}

fn with(mut plan: Plan, record: &Record) -> Plan {
    plan.also.push((key::REPLACE_DISK, Some(record.text())));
    plan
}

/// Requests a proof. One that is running is used instead, unless it is to be restarted.
pub(crate) fn verify(site: &SiteView, record: &Record, restart: bool, now: Time) -> Result<Plan, Error> {
    let record = record.with(|it| it.verified_before = site.cluster.verified_at());
    if !restart && request::running_proof(site).is_some() {
        return Ok(store(Some(&record)));
    }
    let mut plan = request::verify(site, true, now.timestamp())?;
    // The replacement is complete, and its request would only be in the way of a later hold.
    if request::requested_replacement(site).is_some_and(|asked| asked == record.replacement()) && restart {
        plan.also.push((key::REPLACE_IDENTITY, None));
    }
    Ok(with(plan, &record))
}

/// Requests a proof of content, with a token by which the replacement recognizes it.
pub(crate) fn content(site: &SiteView, record: &Record) -> Result<Plan, Error> {
    let record = record.with(|it| it.verified_before = site.cluster.verified_at());
    Ok(with(crate::site_requests::content::request(site, true, record.started_at.timestamp())?, &record))
}

/// Requests the hold.
pub(crate) fn hold(site: &SiteView, record: &Record) -> Result<Plan, Error> {
    let plan = if record.unverified { request::hold_unverified } else { request::hold };
    Ok(with(plan(site, &record.member.to_string())?, record))
}

/// Ends the hold of the member, if it has one.
pub(crate) fn release(site: &SiteView, record: &Record) -> Result<Plan, Error> {
    if is_held(site, record) { Ok(with(request::end_hold(site)?, record)) } else { Ok(store(Some(record))) }
}

/// The member's GarageNode may be gone with its Node, so the request is not derived from it.
pub(crate) fn replace(site: &SiteView, record: &Record) -> Result<Plan, Error> {
    let change = Change::one(key::REPLACE_IDENTITY, Some(record.replacement().to_string()));
    Ok(with(request::plan(site, change, String::new(), String::new())?, record))
}

/// Withdraws the replacement of the identity and stores the record; `None` if it is not requested, or can no longer be withdrawn.
pub(crate) fn withdraw(site: &SiteView, record: &Record) -> Option<Plan> {
    let is_open = request::requested_replacement(site)? == record.replacement()
        && !request::is_completed(site, &record.replacement());
    request::withdraw(site, RequestKind::Replace).ok().filter(|_| is_open).map(|plan| with(plan, record))
}

/// Whether a hold of the member is requested.
pub(crate) fn is_held(site: &SiteView, record: &Record) -> bool {
    site.cluster.annotation(key::OUT_OF_SERVICE).is_some_and(|held| held == record.member.to_string())
        && !is_spent(&site.cluster, key::OUT_OF_SERVICE)
}
