//! The turn of a federation (`federation::turn`, F12). Each site stores its report, and publishes what it has stored.
//!
//! A site may read **any** report that another site has ever published. That covers partitions, stale reads, and writes that were
//! refused and appear later, in every order. A crash between storing and publishing leaves a report unpublished, and a lost status
//! leaves a site without its request and its votes.

use std::collections::BTreeSet;

use holdfast_crds::operations::federation::{SiteReport, Turn};
use holdfast_crds::reports::status::Time;
use stateright::{Model, Property};

use super::{Bounds, catches, check, is_sample};
use crate::operations::federation::turn::{self, Needs};

const ONE: &str = "at most one site may take a member down";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Bug {
    None,
    /// A site that votes keeps the ID of its own request.
    KeepsItsId,
    /// A site votes while what it allowed earlier can still happen.
    VotesWhileOpen,
}

/// What the turn uses of a report.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
struct Report {
    turn: Option<Turn>,
    votes: BTreeSet<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Site {
    stored: Report,
    published: BTreeSet<Report>,
    /// Its budget is open, or one of its members is down.
    is_open: bool,
    /// How many IDs it has used.
    ids: u8,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct World {
    sites: Vec<Site>,
    /// How many more reports may be stored.
    writes: i64,
    faults: u8,
}

#[derive(Clone, Debug, PartialEq)]
enum Action {
    /// The site reads these reports of the others, decides, and stores and publishes the result.
    Reconciles {
        site: usize,
        reads: Vec<Report>,
        wants: bool,
        crashes: bool,
    },
    Closes(usize),
    LosesStatus(usize),
}

struct Turns {
    sites: usize,
    bug: Bug,
    bounds: Bounds,
}

fn whole(site: usize, report: &Report) -> SiteReport {
    let mut whole = SiteReport::default();
    (whole.id, whole.turn, whole.votes) = (site.to_string(), report.turn.clone(), report.votes.clone());
    whole
}

impl Turns {
    fn others(&self, site: usize) -> impl Iterator<Item = usize> {
        (0..self.sites).filter(move |other| *other != site)
    }

    fn reconcile(&self, index: usize, site: &mut Site, reads: &[Report], wants: bool, now: i64) {
        let voters: Vec<SiteReport> =
            self.others(index).zip(reads).map(|(other, report)| whole(other, report)).collect();
        let voters: Vec<&SiteReport> = voters.iter().collect();
        let (mut own, new_id) = (whole(index, &site.stored), format!("{index}-{}", site.ids));
        site.is_open |=
            wants && own.held_turn().is_some_and(|turn| turn::missing_vote(turn, &voters).is_none());
        let needs =
            Needs { asks: wants, keeps: wants, is_closed: !site.is_open || self.bug == Bug::VotesWhileOpen };
        let now = Time::new(jiff::Timestamp::from_second(now).unwrap());
        turn::step(&mut own, &voters, needs, &new_id, now);
        if let Some((turn, before)) =
            own.turn.as_mut().zip(site.stored.turn.as_ref()).filter(|_| self.bug == Bug::KeepsItsId)
        {
            turn.id.clone_from(&before.id);
        }
        site.ids += u8::from(own.turn.as_ref().is_some_and(|turn| turn.id == new_id));
        site.stored = Report { turn: own.turn, votes: own.votes };
    }

    /// Nothing fails any more, and every site wants the turn again and again: each gets it.
    fn settles(&self, world: &World) -> bool {
        let (mut sites, mut served) = (world.sites.clone(), BTreeSet::new());
        for now in 1..40 {
            for index in 0..self.sites {
                let reads: Vec<Report> =
                    self.others(index).map(|other| sites[other].stored.clone()).collect();
                let has_finished = std::mem::take(&mut sites[index].is_open);
                self.reconcile(index, &mut sites[index], &reads, !has_finished, now);
                served.extend(sites[index].is_open.then_some(index));
            }
            if served.len() == self.sites {
                return true;
            }
        }
        false
    }
}

impl Model for Turns {
    type State = World;
    type Action = Action;

    fn init_states(&self) -> Vec<World> {
        let site = Site { published: [Report::default()].into(), ..Site::default() };
        vec![World { sites: vec![site; self.sites], writes: self.bounds.end, faults: self.bounds.faults }]
    }

    fn actions(&self, world: &World, actions: &mut Vec<Action>) {
        for site in 0..self.sites {
            actions.push(Action::Closes(site));
            actions.extend((world.faults > 0).then_some(Action::LosesStatus(site)));
            let views = self.others(site).fold(vec![Vec::new()], |views: Vec<Vec<Report>>, other| {
                let with = |report: &Report| {
                    views
                        .iter()
                        .map(|view| [&view[..], std::slice::from_ref(report)].concat())
                        .collect::<Vec<_>>()
                };
                world.sites[other].published.iter().flat_map(with).collect()
            });
            for reads in views {
                for (wants, crashes) in [(true, false), (false, false), (true, true), (false, true)] {
                    actions.extend((!crashes || world.faults > 0).then(|| Action::Reconciles {
                        site,
                        reads: reads.clone(),
                        wants,
                        crashes,
                    }));
                }
            }
        }
    }

    fn next_state(&self, before: &World, action: Action) -> Option<World> {
        let mut world = before.clone();
        match action {
            Action::Reconciles { site: index, reads, wants, crashes } => {
                let site = &mut world.sites[index];
                // All clocks stand still, so that they cannot order two requests.
                self.reconcile(index, site, &reads, wants, 0);
                world.writes -= i64::from(site.stored != before.sites[index].stored);
                world.faults -= u8::from(crashes);
                site.published.extend((!crashes).then(|| site.stored.clone()));
            }
            Action::Closes(site) => world.sites[site].is_open = false,
            Action::LosesStatus(site) => {
                world.sites[site].stored = Report::default();
                world.faults -= 1;
            }
        }
        (world.writes >= 0 && world != *before).then_some(world)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(ONE, |_, world: &World| {
                world.sites.iter().filter(|site| site.is_open).count() <= 1
            }),
            Property::always("every site gets its turn in the end", |model: &Self, world: &World| {
                !is_sample(world) || model.settles(world)
            }),
            Property::sometimes("the last site has the turn", |_, world: &World| {
                world.sites.last().is_some_and(|site| site.is_open)
            }),
        ]
    }
}

#[test]
#[ignore = "soak: it takes minutes of CPU time"]
fn two_sites_never_have_the_turn_together_and_each_gets_it() {
    check("federation of two", Turns { sites: 2, bug: Bug::None, bounds: Bounds::of(7, 1) }, 10_000);
}

/// Two sites exclude each other whatever a third one does, but a third one could keep them waiting.
#[test]
#[ignore = "ci: the model is slow"]
fn three_sites_never_block_each_other() {
    check("federation of three", Turns { sites: 3, bug: Bug::None, bounds: Bounds::of(4, 1) }, 5_000);
}

#[test]
#[ignore = "soak: it explores the model once for each bug"]
fn the_model_of_the_turn_finds_its_seeded_bugs() {
    for bug in [Bug::KeepsItsId, Bug::VotesWhileOpen] {
        catches(&format!("{bug:?}"), Turns { sites: 2, bug, bounds: Bounds { end: 7, faults: 1 } }, ONE);
    }
}
