//! The one table of the short form: this site's members and gateways.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use holdfast_crds::reports::explain::Urgency::{Act, Good, Waiting, Working};
use holdfast_crds::reports::status::ServicePhase;
use holdfast_crds::text::units::{count, decimal_size};
use holdfast_terminal::disks::Space;
use holdfast_terminal::nodes::{Node, State};
use holdfast_terminal::style::{Cell, Style};

use super::answers::Overview;
use crate::operations::content;
use crate::table::gateway_state;

/// How many rows a large site gets.
const ROWS: usize = 6;

/// The table with its head, and a line about the rows that do not fit. Those that are not well are kept first.
pub(super) fn rows(facts: &Overview<'_>, style: Style) -> (Vec<Vec<Cell>>, String) {
    let members = facts.report.nodes.iter().filter(|it| it.state != State::Remote);
    let gateways = facts.report.gateways.iter().map(|it| {
        let state = if facts.unobserved().is_some() { unknown() } else { gateway_state(it.state) };
        [it.name.as_str().into(), state, "-".into(), "-".into(), "-".into(), "gateway".into()]
    });
    let mut rows: Vec<[Cell; 6]> = members.map(|it| member(facts, it, style)).chain(gateways).collect();
    let mut omitted = String::new();
    if rows.len() > ROWS + 1 {
        rows.sort_by_key(|[_, state, .., note]| Reverse((state.1, note.1, !note.0.is_empty())));
        let (rest, mut states) = (rows.split_off(ROWS), BTreeMap::<&str, usize>::new());
        for [_, state, ..] in &rest {
            *states.entry(&state.0).or_default() += 1;
        }
        let states: Vec<String> = states.iter().map(|(state, rows)| format!("{rows} {state}")).collect();
        omitted = format!("and {} more: {}\n", rest.len(), states.join(", "));
    }
    let head = ["MEMBER", "STATE", "PROOF", "DATA FREE", "META FREE", "NOTE"].map(Cell::from);
    let head = (!rows.is_empty()).then_some(head);
    (head.into_iter().chain(rows).map(Vec::from).collect(), omitted)
}

fn unknown() -> Cell {
    Cell("unknown".to_owned(), Some(Waiting))
}

fn member(facts: &Overview<'_>, node: &Node, style: Style) -> [Cell; 6] {
    let name = node.member.clone().or_else(|| node.node_id.map(|id| id.short())).unwrap_or_default();
    let cell = |word: &str, urgency| Cell(word.to_owned(), Some(urgency));
    let state = match (node.connected, node.observed) {
        _ if facts.in_old_pods().contains(&name) => cell("in its old Pod", Working),
        _ if facts.unobserved().is_some() => unknown(),
        _ if facts.held().as_ref() == Some(&name) => {
            let has_stopped =
                facts.report.service.as_ref().is_some_and(|it| it.phase == ServicePhase::OutOfService);
            cell(if has_stopped { "out of service" } else { "stopping" }, Waiting)
        }
        _ if node.state == State::NoRole => cell(node.state.word(), Waiting),
        (Some(false), _) => cell("down", Act),
        _ if facts.site.cluster.failed_disks().iter().any(|it| it.member == name) => cell("disk failed", Act),
        (_, Some(true)) => cell("up", Good),
        _ => unknown(),
    };
    let proof = match node.percent {
        _ if facts.doubt.is_some() => "?".into(),
        Some(percent) => style.progress(percent).into(),
        None if node.state == State::Deferred => cell(node.state.word(), Waiting),
        None => "-".into(),
    };
    let disks = facts.report.disks.iter().find(|it| Some(it.health.node_id) == node.node_id);
    let free =
        |space: Option<Space>| space.map_or_else(|| "?".into(), |it| decimal_size(it.available_bytes).into());
    let findings = disks.map_or_default(|it| content::findings(&facts.report, it, facts.now));
    let errors = node.block_errors.filter(|it| *it > 0).map(|it| count(it, "block error"));
    let urgency = (errors.is_some() || findings.iter().any(|it| it.is_fault)).then_some(Act);
    let operations = facts.operations().filter(|it| it.member.as_ref() == Some(&name));
    let mut notes: Vec<String> = operations.map(|it| it.kind.word().to_owned()).chain(errors).collect();
    notes.extend(findings.iter().map(|it| format!("check {}", it.name)));
    notes.dedup();
    let (data, metadata) = (disks.and_then(|it| it.data), disks.and_then(|it| it.metadata));
    [name.into(), state, proof, free(data), free(metadata), Cell(notes.join(", "), urgency)]
}
