//! Q2: which operation may start beside which. [`cell`] has no wildcard, so a new kind does not compile until every pair is decided.

use std::fmt::Write as _;

use super::{Activity, Detail, Kind, Stage};

/// The stages in which another operation is in the way.
type Stages = &'static [Stage];

const NEVER: Stages = &[];
const RUNNING: Stages = &[Stage::Running];
const REQUESTED: Stages = &[Stage::Requested, Stage::Running];
const BEGUN: Stages = &[Stage::Running, Stage::Paused];
const OPEN: Stages = &[Stage::Requested, Stage::Running, Stage::Paused];

/// When another operation is not in the way after all.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Exception {
    SameMember,
    SameMemberNotBegun,
    LostMember,
    LastProof,
    AllRestarted,
    PhaseOfFactor,
    OwnStep,
}

/// The rule for one pair.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Cell {
    /// Admission refuses the request.
    pub(super) refused: Stages,
    /// The operator does not begin.
    pub(super) waits: Stages,
    pub(super) unless: Option<Exception>,
}

const STARTS: Cell = waits(NEVER);

const fn waits(stages: Stages) -> Cell {
    Cell { refused: NEVER, waits: stages, unless: None }
}

const fn refused(stages: Stages) -> Cell {
    Cell { refused: stages, waits: stages, unless: None }
}

impl Cell {
    /// For a request that was admitted all the same.
    const fn then_waits(self, stages: Stages) -> Self {
        Self { waits: stages, ..self }
    }

    const fn unless(self, exception: Exception) -> Self {
        Self { unless: Some(exception), ..self }
    }
}

#[expect(clippy::match_same_arms, reason = "each pair is decided on its own")]
pub(super) const fn cell(new: Kind, open: Kind) -> Cell {
    use Exception::{
        AllRestarted, LastProof, LostMember, OwnStep, PhaseOfFactor, SameMember, SameMemberNotBegun,
    };
    use Kind::{
        ContentProof, Factor, Gateways, Hold, Proof, Rebuild, Removal, ReplaceDisk, ReplaceIdentity, Rollout,
        RpcSecret,
    };
    match new {
        // An automatic proof. A requested one always starts, and pauses as the other operation requires.
        Proof => match open {
            Proof | ContentProof | Rebuild | Gateways => STARTS,
            Hold | ReplaceIdentity | Removal | Rollout => waits(REQUESTED),
            ReplaceDisk => waits(BEGUN).unless(LastProof),
            Factor | RpcSecret => waits(RUNNING),
        },
        ContentProof => match open {
            Proof | ContentProof | Hold | ReplaceIdentity | ReplaceDisk | Rebuild | Removal | Rollout
            | Factor | RpcSecret | Gateways => STARTS,
        },
        Hold => match open {
            Proof | ContentProof | ReplaceDisk | Rebuild | Rollout | Gateways => STARTS,
            Hold => refused(REQUESTED).unless(SameMember),
            ReplaceIdentity => refused(REQUESTED).unless(SameMemberNotBegun),
            Removal => refused(RUNNING),
            Factor => refused(REQUESTED).unless(PhaseOfFactor),
            RpcSecret => refused(RUNNING).unless(AllRestarted),
        },
        ReplaceIdentity => match open {
            Proof | ContentProof | ReplaceDisk | Rebuild | Rollout | Gateways => STARTS,
            Hold => waits(RUNNING).unless(SameMember),
            ReplaceIdentity => refused(RUNNING).unless(SameMember),
            Removal => refused(RUNNING),
            Factor => refused(REQUESTED).unless(PhaseOfFactor),
            RpcSecret => refused(RUNNING).unless(AllRestarted),
        },
        // A dead disk cannot wait for a rebuild, a rollout or a removal that has not begun.
        ReplaceDisk => match open {
            Proof | ContentProof | Rebuild | Rollout | Gateways => STARTS,
            Hold => refused(REQUESTED).unless(SameMember),
            ReplaceIdentity => refused(REQUESTED).unless(SameMemberNotBegun),
            ReplaceDisk => refused(BEGUN).unless(LastProof),
            Removal => refused(RUNNING),
            Factor => refused(REQUESTED).unless(PhaseOfFactor),
            RpcSecret => refused(RUNNING).unless(AllRestarted),
        },
        Rebuild => match open {
            Proof | ContentProof | Rebuild | Gateways => STARTS,
            Hold | ReplaceIdentity | Removal => refused(REQUESTED),
            ReplaceDisk => refused(OPEN),
            Rollout => refused(RUNNING),
            Factor | RpcSecret => refused(REQUESTED).then_waits(RUNNING),
        },
        Removal => match open {
            Proof | ContentProof | Gateways => STARTS,
            // A held member that is dead never returns, so its removal ends the hold.
            Hold => refused(RUNNING).then_waits(REQUESTED).unless(LostMember),
            ReplaceIdentity => refused(RUNNING).then_waits(REQUESTED),
            ReplaceDisk => refused(RUNNING).unless(OwnStep),
            Rebuild => refused(REQUESTED).then_waits(RUNNING).unless(OwnStep),
            Factor => refused(REQUESTED).then_waits(RUNNING),
            Removal => refused(REQUESTED).then_waits(RUNNING).unless(SameMember),
            Rollout => waits(RUNNING).unless(LostMember),
            RpcSecret => refused(RUNNING).unless(AllRestarted),
        },
        Rollout => match open {
            ContentProof | Rollout => STARTS,
            Proof | Removal | Factor | Gateways => waits(RUNNING),
            Hold | ReplaceIdentity | Rebuild => waits(REQUESTED),
            ReplaceDisk => waits(RUNNING).unless(LastProof),
            RpcSecret => waits(RUNNING).unless(AllRestarted),
        },
        // A paused rebuild counts too, because it can be resumed at any time.
        Factor => match open {
            Proof | ContentProof | Factor | Gateways => STARTS,
            Hold | ReplaceIdentity => refused(REQUESTED).then_waits(RUNNING),
            ReplaceDisk => refused(BEGUN),
            Rebuild => refused(OPEN),
            Removal => refused(REQUESTED),
            Rollout => refused(RUNNING),
            RpcSecret => refused(REQUESTED).then_waits(RUNNING),
        },
        // It is refused rather than queued, because its downtime should not come days after the request.
        RpcSecret => match open {
            Proof | ContentProof | Gateways => STARTS,
            Hold | ReplaceIdentity | Rebuild | Removal | Factor => refused(REQUESTED),
            ReplaceDisk => refused(OPEN).unless(LastProof),
            Rollout => waits(REQUESTED),
            RpcSecret => refused(RUNNING),
        },
        // A rollout to the gateways also waits like one to the members.
        Gateways => match open {
            Proof | ContentProof | ReplaceDisk | Rebuild | Gateways => STARTS,
            Hold | ReplaceIdentity | Removal | Rollout | Factor | RpcSecret => waits(RUNNING),
        },
    }
}

/// What an open operation means for restarts and drains.
impl Activity {
    /// Whether it needs every member to stay up. A hold and a rollout do not count, because they take one down themselves.
    pub fn needs_every_member(&self) -> bool {
        let does = match self.kind {
            Kind::Removal | Kind::Factor => true,
            Kind::RpcSecret => self.detail != Detail::Ending,
            Kind::Proof
            | Kind::ContentProof
            | Kind::Hold
            | Kind::ReplaceIdentity
            | Kind::ReplaceDisk
            | Kind::Rebuild
            | Kind::Rollout
            | Kind::Gateways => false,
        };
        does && self.stage == Stage::Running
    }

    /// N70: whether a budget keeps every member from being evicted, also on a site that asks for no budget. A change of the RPC secret
    /// does so until it has restarted all members.
    pub fn blocks_evictions(&self) -> bool {
        self.is_disruptive() && (self.kind != Kind::RpcSecret || self.needs_every_member())
    }
}

/// An operation that is about to start.
#[derive(Debug, Clone, Copy)]
pub struct Start<'a> {
    kind: Kind,
    member: Option<&'a str>,
    /// The member's identity is given up: it gets another, or is declared lost.
    is_lost: bool,
}

impl<'a> Start<'a> {
    /// An operation of the whole site.
    pub const fn of(kind: Kind) -> Self {
        Self { kind, member: None, is_lost: false }
    }

    /// An operation of one member. `is_lost`: its identity is given up.
    pub const fn of_member(kind: Kind, member: &'a str, is_lost: bool) -> Self {
        Self { kind, member: Some(member), is_lost }
    }

    /// What admission decides. The error says what is in the way, and how that ends.
    pub fn may_be_requested(self, open: &[Activity]) -> Result<(), String> {
        self.refusal(open).map_or(Ok(()), |it| Err(self.why(it)))
    }

    /// What the reconciler decides.
    pub fn may_begin(self, open: &[Activity]) -> Result<(), String> {
        self.waits_for(open).map_or(Ok(()), |it| Err(self.why(it)))
    }

    /// The first activity because of which admission refuses it.
    pub(crate) fn refusal(self, open: &[Activity]) -> Option<&Activity> {
        self.first(open, |cell| cell.refused)
    }

    /// The first activity that it waits for.
    pub fn waits_for(self, open: &[Activity]) -> Option<&Activity> {
        self.first(open, |cell| cell.waits)
    }

    fn first(self, open: &[Activity], stages: fn(Cell) -> Stages) -> Option<&Activity> {
        open.iter().find(|it| {
            let cell = cell(self.kind, it.kind);
            stages(cell).contains(&it.stage)
                && !cell.unless.is_some_and(|exception| self.is_excepted(exception, it))
        })
    }

    fn is_excepted(self, exception: Exception, open: &Activity) -> bool {
        let is_same = self.member.is_some() && self.member == open.member.as_deref();
        match exception {
            Exception::SameMember => is_same,
            Exception::SameMemberNotBegun => is_same && open.stage == Stage::Requested,
            Exception::LostMember => {
                is_same && self.is_lost && (open.kind != Kind::Hold || open.detail == Detail::Ending)
            }
            Exception::LastProof | Exception::AllRestarted => open.detail == Detail::Ending,
            Exception::OwnStep => matches!(&open.detail, Detail::Removes(it) if Some(&**it) == self.member),
            Exception::PhaseOfFactor => self.barred_by_factor(open).is_none(),
        }
    }

    fn barred_by_factor(self, open: &Activity) -> Option<String> {
        let Detail::Factor(change) = &open.detail else { return Some(open.obstacle()) };
        change.bars(self.member.unwrap_or_default(), self.is_lost)
    }

    pub(crate) fn why(self, open: &Activity) -> String {
        let by_phase = cell(self.kind, open.kind).unless == Some(Exception::PhaseOfFactor);
        self.barred_by_factor(open).filter(|_| by_phase).unwrap_or_else(|| open.obstacle())
    }
}

impl Exception {
    const fn words(self) -> &'static str {
        match self {
            Self::SameMember => "it is about the same member",
            Self::SameMemberNotBegun => "it is about the same member, and has not begun",
            Self::LostMember => "it is about the same member, which is declared lost and no longer held",
            Self::LastProof => "only its last proof is left",
            Self::AllRestarted => "all members were restarted, so one that does not return can be repaired",
            Self::OwnStep => "the removal is one of its steps",
            Self::PhaseOfFactor => {
                "the new layout is applied, and the other members have this member's metadata"
            }
        }
    }
}

/// The table as a page of the manual.
pub(crate) fn reference_page() -> String {
    let mut page = "# Operations\n\n<!-- Generated from crds/src/operations/operation/table.rs. Do not edit. -->\n\n\
        Which operation may start beside which. `kubectl holdfast status` lists the open ones with their stages. \
        A pair that is not listed starts at once. The rows of `proof` apply to \
        automatic proofs.\n\n\
        | To start | Beside | Refused while that is | Waits while that is | Unless |\n| --- | --- | --- | --- | --- |\n"
        .to_owned();
    let words = |stages: Stages| {
        stages.iter().map(|it| format!("{it:?}").to_lowercase()).collect::<Vec<_>>().join(", ")
    };
    for (new, open) in Kind::ALL.iter().flat_map(|new| Kind::ALL.iter().map(move |open| (*new, *open))) {
        let it @ Cell { refused, waits, unless } = cell(new, open);
        if it != STARTS {
            let unless = unless.map_or("", Exception::words);
            let _ = writeln!(
                page,
                "| `{}` | `{}` | {} | {} | {unless} |",
                new.word(),
                open.word(),
                words(refused),
                words(waits)
            );
        }
    }
    page
}
