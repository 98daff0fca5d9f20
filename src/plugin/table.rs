//! The long form of `status`: tables, JSON or YAML.

use std::fmt::Write as _;

use holdfast_crds::operations::gateways::State;
use holdfast_crds::reports::conditions::ConditionType;
use holdfast_crds::reports::explain::Urgency;
use holdfast_crds::reports::snapshots::SnapshotState;
use holdfast_crds::reports::status::{Phase, ServicePhase};
use holdfast_crds::text::manifest::to_yaml;
use jiff::Timestamp;

use crate::Failure;
use crate::cli::Output;
use crate::cluster::SiteView;
use crate::report::{Condition, Report, of_sites};
use holdfast_reconciler::site_requests::notice::Notice;
use holdfast_terminal::nodes::{node_table, or_dash};
use holdfast_terminal::style::{Cell, Style, columns, span};

/// The text of `status`: the details of a single site, or one line for each of several.
pub(crate) fn show(
    sites: &[SiteView],
    buckets: &[holdfast_terminal::buckets::Buckets],
    output: Option<Output>,
    named: bool,
    style: Style,
    now: Timestamp,
) -> Result<String, Failure> {
    let reports = of_sites(sites, buckets);
    match output {
        Some(Output::Json) => serde_json::to_string_pretty(&reports)
            .map(|text| text + "\n")
            .map_err(|error| Failure::error(format!("the status could not be written as JSON: {error}"))),
        Some(Output::Yaml) => serde_json::to_value(&reports)
            .map(|reports| to_yaml(&reports))
            .map_err(|error| Failure::error(format!("the status could not be written as YAML: {error}"))),
        None => Ok(match reports.as_slice() {
            [one] => details(one, style, now),
            many if named => many.iter().map(|r| details(r, style, now)).collect(),
            many => summary(many, style),
        }),
    }
}

/// One line per site.
pub(crate) fn summary(reports: &[Report], style: Style) -> String {
    let mut rows = vec![
        ["NAMESPACE", "NAME", "PHASE", "REPLICATED", "REASON", "VERIFIED", "SERVICE"]
            .map(Cell::from)
            .to_vec(),
    ];
    rows.extend(reports.iter().map(|r| {
        let replicated = r.conditions.iter().find(|c| c.kind == ConditionType::FullyReplicated.as_str());
        let counts = r.proof.as_ref().and_then(|p| p.storage_nodes);
        vec![
            r.namespace.as_str().into(),
            r.name.as_str().into(),
            or_dash(r.phase.as_deref()),
            or_dash(replicated.map(|c| c.status.as_str())),
            replicated.map_or_else(|| Cell::from("-"), |c| Cell(c.reason.clone(), c.weight)),
            counts.map_or_else(|| Cell::from("-"), |n| format!("{}/{}", n.verified, n.local).into()),
            maintenance_cell(r),
        ]
    }));
    reports.iter().map(|r| notices(r, style)).collect::<String>() + &columns(&rows, "", style)
}

/// The lines that come before everything else.
fn notices(r: &Report, style: Style) -> String {
    let line = |notice: &Notice| {
        style.paint(Some(Urgency::Act), &format!("{}/{}: {}", r.namespace, r.name, notice.message)) + "\n"
    };
    r.notices.iter().map(line).collect()
}

/// A site's hold or refill in two words. A pending request takes precedence over the recorded state.
fn maintenance_cell(r: &Report) -> Cell {
    if let Some(p) = r.pending.first() {
        return Cell(format!("{} requested {}", p.request.word(), p.member), Some(Urgency::Waiting));
    }
    if let Some(removal) = r.removal.as_ref().filter(|removal| removal.phase.is_under_way()) {
        return format!("Removing {}", removal.member).into();
    }
    if let Some(rebuild) = r.rebuild.as_ref().filter(|rebuild| !rebuild.remaining.is_empty()) {
        return format!("{} to rebuild", rebuild.remaining.len()).into();
    }
    r.service.as_ref().map_or_else(|| Cell::from("-"), |s| format!("{:?} {}", s.phase, s.member()).into())
}

/// Everything about one site.
pub(crate) fn details(r: &Report, style: Style, now: Timestamp) -> String {
    let ago = |t: holdfast_crds::reports::status::Time| span(now.as_second() - t.as_second());
    let mut out = notices(r, style);
    let mut head = style.heading(&format!("{}/{}", r.namespace, r.name));
    for part in [
        r.phase.clone(),
        r.layout_version.map(|v| format!("layout {v}")),
        r.garage_version.as_ref().map(|v| format!("Garage {v}")),
    ]
    .into_iter()
    .flatten()
    {
        let _ = write!(head, "  {part}");
    }
    let _ = writeln!(out, "{head}");
    if let Some(p) = &r.proof {
        let mut line = format!("proof    {:?}", p.phase);
        if let Some(n) = p.storage_nodes {
            let _ = write!(line, "  {}/{} nodes", n.verified, n.local);
            if n.remote > 0 {
                let _ = write!(line, " (and {} in other sites)", n.remote);
            }
        }
        if let (Some(t), true) = (p.phase_started_at, !matches!(p.phase, Phase::Idle | Phase::Verified)) {
            let _ = write!(line, "  for {}", ago(t));
        }
        if let Some(t) = p.verified_at {
            let _ = write!(line, "  last verified {} ago ({t})", ago(t));
        }
        let _ = writeln!(out, "{line}");
        if let Some(schedule) = &p.schedule {
            let urgency = schedule.error.as_ref().map(|_| Urgency::Act);
            let _ = writeln!(out, "         {}", style.paint(urgency, &schedule.to_string()));
        }
        if p.request_pending {
            let _ = writeln!(out, "         a new proof is requested; the operator has not seen it yet");
        }
    }
    if let Some(s) = &r.service {
        let mut line = format!("service  {:?} of {}: {:?}", s.operation, s.member(), s.phase);
        if let Some(t) = s.phase_started_at {
            let _ = write!(line, "  for {}", ago(t));
        }
        if let (ServicePhase::OutOfService, Some(t)) = (s.phase, s.safe_since) {
            let _ =
                write!(line, "  {}", style.paint(Some(Urgency::Good), &format!("safe to service since {t}")));
        }
        let _ = writeln!(out, "{line}");
        if let Some(x) = &s.replacement {
            let new = x.new_node_id.map_or_else(|| "not known yet".to_owned(), |id| id.short());
            let _ = writeln!(out, "         old identity {}  new identity {new}", x.old_node_id.short());
        }
    }
    if let Some(rebuild) = r.rebuild.as_ref().filter(|rebuild| !rebuild.remaining.is_empty()) {
        let _ =
            writeln!(out, "rebuild  engine {}  remaining: {}", rebuild.engine, rebuild.remaining.join(", "));
    }
    if let Some(it) = &r.disk_replacement {
        let _ = writeln!(out, "replace  {}: {}", it.member, it.message);
        let _ = writeln!(
            out,
            "         to {}, run `{}`",
            if it.is_paused { "resume it" } else { "follow it" },
            it.resume
        );
    }
    if let Some(why) = &r.disk_replacement_error {
        let _ = writeln!(out, "replace  {why}");
    }
    if let Some(removal) = &r.removal {
        let _ = writeln!(out, "removal  {}: {:?}  for {}", removal.member, removal.phase, ago(removal.since));
    }
    for it in r
        .operations
        .iter()
        .filter(|it| it.parent.is_none() && it.kind != holdfast_crds::operations::operation::Kind::Proof)
    {
        let progress = it.progress_at.map_or_default(|at| format!("  last progress {} ago", ago(at)));
        let _ = writeln!(out, "open     {}: {:?}, {}{progress}", it.kind.word(), it.stage, it.what);
    }
    for p in &r.pending {
        let text = format!(
            "do not touch the disk: {} of {} is requested, and the operator has not processed it yet",
            p.request.word(),
            p.member
        );
        let _ = writeln!(out, "request  {}", style.paint(Some(Urgency::Waiting), &text));
    }
    if !r.nodes.is_empty() {
        out.push('\n');
        out.push_str(&node_table(&r.nodes, style, now));
    }
    out.push_str(&gateways(r, style, now));
    out.extend(r.federation.iter().map(|it| crate::operations::federation::table(it, style, now)));
    out.push_str(&crate::operations::content::text(r, style, now));
    out.push_str(&snapshots(r, style, now));
    out.push_str(&kept_volumes(r, style));
    if let Some(buckets) = &r.buckets {
        out.push_str(&buckets.table(style));
        out.extend(buckets.error.iter().map(|why| format!("\n{why}\n")));
    }
    let shown: Vec<&Condition> = r.conditions.iter().collect();
    if !shown.is_empty() {
        out.push('\n');
        out.push_str(&condition_table(&shown, style, now));
    }
    out
}

/// The state of a gateway, in its colour.
pub(crate) fn gateway_state(state: State) -> Cell {
    let urgency = match state {
        State::Serving => Urgency::Good,
        State::Behind | State::Incompatible => Urgency::Act,
        _ => Urgency::Waiting,
    };
    Cell(format!("{state:?}"), Some(urgency))
}

/// The state of each gateway.
fn gateways(r: &Report, style: Style, now: Timestamp) -> String {
    if r.gateways.is_empty() {
        return String::new();
    }
    let mut rows = vec![["GATEWAY", "ID", "STATE", "FOR"].map(Cell::from).to_vec()];
    rows.extend(r.gateways.iter().map(|it| {
        vec![
            it.name.as_str().into(),
            or_dash(it.node_id.map(|id| id.short()).as_deref()),
            gateway_state(it.state),
            span(now.as_second() - it.since.as_second()).into(),
        ]
    }));
    format!("\n{}", columns(&rows, "", style))
}

/// The age of each member's last metadata snapshot.
fn snapshots(r: &Report, style: Style, now: Timestamp) -> String {
    if r.snapshots.values().all(|snapshots| snapshots.state == SnapshotState::Disabled) {
        return String::new();
    }
    let mut rows = vec![["MEMBER", "SNAPSHOTS", "LAST SNAPSHOT"].map(Cell::from).to_vec()];
    rows.extend(r.snapshots.iter().map(|(member, snapshots)| {
        let age = snapshots.last_at.map(|at| format!("{} ago", span(now.as_second() - at.as_second())));
        let urgency = (snapshots.state == SnapshotState::Failing).then_some(Urgency::Act);
        let state = Cell(format!("{:?}", snapshots.state), urgency);
        vec![member.as_str().into(), state, age.as_deref().unwrap_or("unknown").into()]
    }));
    format!("\n{}", columns(&rows, "", style))
}

/// The volumes that `replace-claims` has kept, and whether each may be deleted.
fn kept_volumes(r: &Report, style: Style) -> String {
    if let Some(why) = &r.kept_volumes_error {
        return format!("\nkept volumes cannot be listed: {why}\n");
    }
    if r.kept_volumes.is_empty() {
        return String::new();
    }
    let mut rows = vec![["KEPT VOLUME", "CLAIM", "REPLACED", "NOTE"].map(Cell::from).to_vec()];
    rows.extend(r.kept_volumes.iter().map(|kept| {
        [kept.name.clone(), kept.claim.clone(), kept.replaced_at.to_string(), kept.advice()]
            .map(Cell::from)
            .to_vec()
    }));
    format!("\n{}", columns(&rows, "", style))
}

/// Each condition with its message and next step. Those that need an administrator come first.
fn condition_table(conditions: &[&Condition], style: Style, now: Timestamp) -> String {
    let mut sorted = conditions.to_vec();
    sorted.sort_by_key(|c| std::cmp::Reverse(c.weight));
    let mut out = String::new();
    let mut has_named_replacement = false;
    for c in sorted {
        let age = span(now.as_second() - c.since.as_second());
        let _ = writeln!(out, "{}={} {} ({age})", c.kind, c.status, style.paint(c.weight, &c.reason));
        if !c.message.is_empty() {
            let _ = writeln!(out, "  {}", c.message);
        }
        // A hold lasts until an administrator ends it, so it has a next step even when all is well.
        let is_open =
            c.weight != Some(Urgency::Good) || c.kind == ConditionType::NodeLocalOutOfService.as_str();
        let is_repeated = c.is_step_of_replacement && std::mem::replace(&mut has_named_replacement, true);
        if let (Some(next), true) = (&c.next, is_open && !is_repeated) {
            let _ = writeln!(out, "  next: {next}");
        }
    }
    out
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::{Value, json};

    use super::*;
    use crate::report::report;
    use crate::report::tests::{cluster, id, member, proving};

    fn now() -> Timestamp {
        "2026-01-02T03:04:05Z".parse().unwrap()
    }

    fn site(annotations: &Value, status: &Value) -> SiteView {
        SiteView::new(cluster(annotations, status), vec![member(1), member(2), member(3)])
    }

    #[test]
    fn one_site_is_shown_in_detail_and_without_colour_outside_a_terminal() {
        let text = show(&[site(&json!({}), &proving())], &[], None, false, Style::PLAIN, now()).unwrap();
        let expected = "\
objects/site-a  Running  layout 4  Garage v2.5.0
proof    ScanningBlocks  1/3 nodes  for 2m5s

NODE       IDENTITY          STATE     PROOF  RESYNC  META  ERRORS  NOTE
fast/kn-1  0101010101010101  done      100%   0       0     0
fast/kn-2  0202020202020202  blocks    71%    1200    ?     2       repair 43.21%
fast/kn-3  0303030303030303  deferred  -      ?       ?     ?       Down, retried in 6m55s or later

FullyReplicated=False Verifying (4m5s)
  scanning blocks of node 0202020202020202
  next: Do not start maintenance on any node. Wait with `kubectl holdfast wait -n objects site-a`.
Foreign=True Whatever (4m5s)
";
        assert_eq!(text, expected);
    }

    #[test]
    fn several_sites_are_a_line_each() {
        let sites = vec![site(&json!({}), &proving()), site(&json!({}), &json!({}))];
        let text = show(&sites, &[], None, false, Style::PLAIN, now()).unwrap();
        assert_eq!(
            text,
            "NAMESPACE  NAME    PHASE    REPLICATED  REASON     VERIFIED  SERVICE\n\
             objects    site-a  Running  False       Verifying  1/3       -\n\
             objects    site-a  -        -           -          -         -\n"
        );
    }

    #[test]
    fn a_hold_says_since_when_the_disk_is_safe_and_a_refill_names_both_identities() {
        let mut status = proving();
        status["nodeLocalService"] = json!({"pool": "fast", "kubernetesNode": "kn-3", "operation": "OutOfService",
            "phase": "OutOfService", "safeSince": "2026-01-02T03:03:00Z"});
        let held = json!({"garage.rajsingh.info/node-local-out-of-service": "fast/kn-3"});
        let text = show(&[site(&held, &status)], &[], None, false, Style::PLAIN, now()).unwrap();
        assert!(
            text.contains(
                "service  OutOfService of fast/kn-3: OutOfService  safe to service since 2026-01-02T03:03:00Z"
            ),
            "{text}"
        );
        status["nodeLocalService"] = json!({"pool": "fast", "kubernetesNode": "kn-3", "operation": "ReplaceIdentity",
            "phase": "Settling", "replacement": {"oldNodeId": id(3), "newNodeId": id(9)}});
        let text = show(&[site(&json!({}), &status)], &[], None, false, Style::PLAIN, now()).unwrap();
        assert!(text.contains("old identity 0303030303030303  new identity 0909090909090909"), "{text}");
    }

    #[test]
    fn a_pending_hold_is_shown_as_requested_and_never_as_safe() {
        let asked = json!({"garage.rajsingh.info/node-local-out-of-service": "fast/kn-2"});
        let text = show(&[site(&asked, &proving())], &[], None, false, Style::PLAIN, now()).unwrap();
        let line = "request  do not touch the disk: hold of fast/kn-2 is requested, and the operator has not processed it yet\n";
        assert!(text.contains(line), "{text}");
        let both = vec![site(&asked, &proving()), site(&json!({}), &json!({}))];
        let text = show(&both, &[], None, false, Style::PLAIN, now()).unwrap();
        assert!(text.contains("hold requested fast/kn-2"), "{text}");
    }

    #[test]
    fn a_machine_that_is_down_comes_first_and_no_step_is_to_wait_or_to_prove() {
        let condition = |kind: &str, status: &str, reason: &str, message: &str| {
            json!({"type": kind, "status": status, "reason": reason, "message": message,
                "lastTransitionTime": "2026-01-02T03:00:00Z"})
        };
        let status = json!({"conditions": [
            condition("FullyReplicated", "Unknown", "NotVerified", "m"),
            condition("DisruptionAllowed", "False", "NodeAway", "m"),
            condition("NodeLocalPoolsReady", "False", "NodeNotReady", "Node kn-3 is down"),
        ]});
        let mut site = site(&json!({}), &status);
        site.notices.extend(holdfast_reconciler::site_requests::machines::down_by_status(&site));
        let text = show(&[site], &[], None, false, Style::PLAIN, now()).unwrap();
        assert!(text.starts_with("objects/site-a: Node kn-3 is down\n"), "{text}");
        assert!(!text.contains("next: Wait") && !text.contains("holdfast verify"), "{text}");
        let lost = json!({"conditions": [condition("FullyReplicated", "False", "MetadataMayBeLost", "m")]});
        let lost = report(&cluster(&json!({}), &lost), &[]);
        let down = lost
            .clone()
            .with(&[Notice::new(holdfast_reconciler::site_requests::notice::Reason::NodeDown, "m")]);
        assert_eq!(down.conditions[0].next, lost.conditions[0].next);
    }

    #[test]
    fn a_stale_status_shows_no_disk_as_safe_in_any_format() {
        let status = json!({
            "nodeLocalService": {"pool": "fast", "kubernetesNode": "kn-3", "operation": "OutOfService", "phase": "OutOfService",
                "safeSince": "2026-01-02T03:03:00Z"},
            "conditions": [{"type": "NodeLocalOutOfService", "status": "True", "reason": "SafeToService", "message": "m",
                "lastTransitionTime": "2026-01-02T03:00:00Z"}]});
        let stale = || {
            let mut site =
                site(&json!({"garage.rajsingh.info/node-local-out-of-service": "fast/kn-3"}), &status);
            site.notices.push(Notice::new(
                holdfast_reconciler::site_requests::notice::Reason::OperatorNotRunning,
                "stopped",
            ));
            site
        };
        let text = show(&[stale()], &[], None, false, Style::PLAIN, now()).unwrap();
        assert!(!text.contains("safe to service") && text.contains("next: Do not stop a machine"), "{text}");
        let two: Vec<_> = std::iter::repeat_with(stale).take(2).collect();
        let summary = show(&two, &[], None, false, Style::PLAIN, now()).unwrap();
        assert!(summary.starts_with("objects/site-a: stopped\n"), "{summary}");
        let json = show(&[stale()], &[], Some(Output::Json), false, Style::PLAIN, now()).unwrap();
        let json: Value = serde_json::from_str(&json).unwrap();
        assert_eq!(json[0]["notices"], json!([{"reason": "OperatorNotRunning", "message": "stopped"}]));
        assert_eq!(json[0]["service"].get("safeSince"), None);
    }

    #[test]
    fn a_silent_garage_is_noted_at_every_node() {
        let mut status = proving();
        status["conditions"][0]["reason"] = json!("NotObserved");
        let text = show(&[site(&json!({}), &status)], &[], None, false, Style::PLAIN, now()).unwrap();
        assert_eq!(text.matches("did not answer; counters are outdated").count(), 2, "{text}");
        assert!(text.contains("Down, retried in"), "{text}");
        // Before Garage ever answered, GarageNodes have no status.
        let mut fresh = member(1);
        fresh.status = None;
        let sites = [SiteView::new(cluster(&json!({}), &json!({})), vec![fresh])];
        let text = show(&sites, &[], None, false, Style::PLAIN, now()).unwrap();
        assert!(text.contains("not observed yet"), "{text}");
    }

    #[test]
    fn json_and_yaml_are_the_same_data() {
        let sites = [site(&json!({"garage.rajsingh.info/verify-redundancy": "two"}), &proving())];
        let json: Value =
            serde_json::from_str(&show(&sites, &[], Some(Output::Json), false, Style::PLAIN, now()).unwrap())
                .unwrap();
        let yaml: Value = serde_norway::from_str(
            &show(&sites, &[], Some(Output::Yaml), false, Style::PLAIN, now()).unwrap(),
        )
        .unwrap();
        assert_eq!(json, yaml);
        assert_eq!(json[0]["proof"]["requestPending"], true);
        assert_eq!(json[0]["nodes"][1]["resyncQueueLength"], 1200);
        assert_eq!(json[0]["nodes"][2].get("resyncQueueLength"), None, "never observed is absent");
    }

    #[test]
    fn a_terminal_gets_bars_and_colours() {
        let style = Style { colour: true, bars: true };
        let text = show(&[site(&json!({}), &proving())], &[], None, false, style, now()).unwrap();
        assert!(text.contains("████████░░░░  71%") && text.contains("\x1b[32mdone"), "{text}");
    }
}
