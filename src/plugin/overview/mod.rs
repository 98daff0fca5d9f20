//! Q8: the short form of `status`. A pure function of what the long form shows.
//!
//! `answers` and `concerns` decide what is said, `members` makes the table, and this file lays them out.

mod answers;
mod concerns;
mod members;
#[cfg(test)]
mod tests;

use holdfast_crds::reports::explain::Urgency;
use holdfast_crds::reports::status::Time;
use holdfast_crds::text::list::separated;
use holdfast_crds::text::units::count;
use holdfast_terminal::buckets::Buckets;
use holdfast_terminal::style::{Cell, Style, columns};
use jiff::Timestamp;

use self::answers::{Answer, Overview};
use self::concerns::Concern;
use crate::cluster::SiteView;
use crate::report;

/// One screen for a single site, or one line for each of several.
pub(crate) fn show(sites: &[SiteView], buckets: &[Buckets], style: Style, now: Timestamp) -> String {
    let reports = sites.iter().zip(report::of_sites(sites, buckets));
    let all: Vec<Overview<'_>> =
        reports.map(|(site, report)| Overview::new(site, report, Time::new(now))).collect();
    match all.as_slice() {
        [one] => screen(one, style),
        several => list(several, style),
    }
}

fn screen(facts: &Overview<'_>, style: Style) -> String {
    let (report, concerns) = (&facts.report, concerns::all(facts));
    let answer = |it: Answer| vec![Cell(format!("{}: {}", it.word, it.why), Some(it.urgency))];
    let lines = |urgency| -> Vec<Cell> {
        concerns
            .iter()
            .filter(|it| it.urgency == urgency)
            .map(|it| Cell(it.what.clone(), Some(urgency)))
            .collect()
    };
    let none = if facts.doubt.is_some() { "unknown" } else { "nothing" };
    let or_none = |cells: Vec<Cell>| if cells.is_empty() { vec![none.into()] } else { cells };
    let kept = (!report.kept_volumes.is_empty()).then(|| {
        let volumes = count(report.kept_volumes.len(), "old volume");
        Cell::from(format!("{volumes}; --view long says whether each may be deleted"))
    });
    let sections = [
        ("Clients served:", answer(facts.served())),
        ("Data verified:", answer(facts.verified())),
        ("Off-site copy:", answer(facts.copied())),
        ("Running:", or_none(facts.running().map(Cell::from).collect())),
        ("Needs you:", or_none(lines(Urgency::Act))),
        ("Warning:", lines(Urgency::Waiting)),
        ("Note:", lines(Urgency::Working)),
        ("Kept:", kept.into_iter().collect()),
    ];
    let rows = sections.into_iter().flat_map(|(label, cells)| {
        let labels = std::iter::once(label).chain(std::iter::repeat(""));
        labels.zip(cells).map(|(label, cell)| vec![label.into(), cell])
    });
    let title = match report.phase.as_ref().filter(|_| facts.doubt.is_none()) {
        Some(phase) => format!("{}  {phase}", facts.site.name()),
        None => facts.site.name(),
    };
    let (members, omitted) = members::rows(facts, style);
    let mut parts = vec![
        format!("{}\n{}", style.heading(&plain(&title)), table(rows.collect(), style)),
        table(members, style) + &omitted,
        format!(
            "{} {}\nMore: kubectl holdfast status{} --view long\n",
            style.heading("Next:"),
            plain(&concerns::next(facts, &concerns)),
            facts.site.arguments()
        ),
    ];
    parts.retain(|part| !part.is_empty());
    parts.join("\n")
}

fn list(all: &[Overview<'_>], style: Style) -> String {
    let all: Vec<(&Overview<'_>, Vec<Concern>)> = all.iter().map(|it| (it, concerns::all(it))).collect();
    let head = ["NAMESPACE", "NAME", "SERVED", "VERIFIED", "COPY", "RUNNING", "NEEDS YOU", "WARNINGS"];
    let mut rows = vec![head.map(Cell::from).to_vec()];
    for (facts, concerns) in &all {
        let words = |mut words: Vec<&str>, urgency, none: &str| {
            words.dedup();
            if words.is_empty() { none.into() } else { Cell(separated(words, 2, ", "), Some(urgency)) }
        };
        let topics = |urgency, none| {
            words(
                concerns.iter().filter(|it| it.urgency == urgency).map(|it| &*it.topic).collect(),
                urgency,
                none,
            )
        };
        let none = if facts.doubt.is_some() { "unknown" } else { "-" };
        let [served, verified, copied] = [facts.served(), facts.verified(), facts.copied()]
            .map(|it| Cell(it.word.to_owned(), Some(it.urgency)));
        rows.push(vec![
            facts.report.namespace.as_str().into(),
            facts.report.name.as_str().into(),
            served,
            verified,
            copied,
            words(facts.operations().map(|it| it.kind.word()).collect(), Urgency::Working, none),
            topics(Urgency::Act, none),
            topics(Urgency::Waiting, "-"),
        ]);
    }
    let urgencies = all.iter().rev().map(|(facts, concerns)| {
        let served = facts.served().urgency;
        ((concerns.iter().map(|it| it.urgency).fold(served, Ord::max), served), facts)
    });
    let worst = urgencies.max_by_key(|(urgency, _)| *urgency).filter(|((it, _), _)| *it >= Urgency::Waiting);
    let next = worst.map(|(_, facts)| format!("\nNext: kubectl holdfast status{}\n", facts.site.arguments()));
    table(rows, style) + &next.unwrap_or_default()
}

fn table(mut rows: Vec<Vec<Cell>>, style: Style) -> String {
    for cell in rows.iter_mut().flatten() {
        cell.0 = plain(&cell.0);
    }
    columns(&rows, "", style)
}

/// Messages quote what users and other programs wrote.
fn plain(text: &str) -> String {
    text.replace(char::is_control, " ")
}
