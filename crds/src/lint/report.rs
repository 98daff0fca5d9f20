//! The findings of a lint, as text and as JSON.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::mem::take;

use indexmap::IndexSet;
use serde::Serialize;

use crate::text::list;
use crate::text::manifest::Position;
use crate::text::units::count;
use crate::validate::Rule;

/// In the place of rules: a value that is filled in later.
pub(super) const PLACEHOLDER: &str = "placeholder";

/// The name of the rule for a file that Kustomize, Helm or another tool must render first.
pub(super) const RENDER: &str = "render";

/// How much a finding matters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// It would be refused, or does not do what it says.
    Error,
    /// It is allowed and deserves notice.
    Warning,
}

/// Something wrong at a place.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize)]
pub struct Finding {
    /// The file as it was named.
    pub file: String,
    /// Line and column of the annotation or field.
    #[serde(flatten)]
    pub at: Position,
    /// How much it matters.
    pub severity: Severity,
    /// `V1` to `V13`, or what kind of check it was.
    pub rule: String,
    /// `Kind namespace/name`; empty for a document that cannot be read.
    pub object: String,
    /// What is wrong and what to do.
    pub message: String,
}

/// Something that only the cluster's state can tell, or a value that Flux or envsubst fills in later.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize)]
pub struct Unchecked {
    /// The file as it was named.
    pub file: String,
    /// Line and column of the annotation.
    #[serde(flatten)]
    pub at: Position,
    /// The rules that were not evaluated, or `placeholder` for a value that is not filled in yet.
    pub rules: String,
    /// `Kind namespace/name`.
    pub object: String,
    /// What is not known.
    pub message: String,
}

/// The outcome for one file or more.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Report {
    /// Documents read, or tried.
    pub documents: usize,
    /// Objects of our group among them.
    pub objects: usize,
    /// In the order of the files.
    pub findings: Vec<Finding>,
    /// What stayed unchecked.
    pub unchecked: Vec<Unchecked>,
}

impl Report {
    /// Whether anything was found that would be refused.
    #[cfg(test)]
    pub(crate) fn failed(&self) -> bool {
        self.findings.iter().any(|f| f.severity == Severity::Error)
    }

    /// One line a finding, `file:line:column: …` as editors understand it, and a summary.
    pub fn to_text(&self) -> String {
        let findings =
            self.findings.iter().map(|finding| Graded { finding: finding.clone(), blocker: false });
        let Self { documents, objects, .. } = *self;
        Outcome { documents, objects, findings: findings.collect(), unchecked: self.unchecked.clone() }
            .to_text()
    }

    /// The same as pretty JSON.
    pub fn to_json(&self) -> String {
        serde_json::to_string_pretty(self).unwrap_or_default()
    }
}

/// A [`Severity`] that tells blockers from other warnings (V42).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Level {
    Error,
    /// A site, a bucket or a key would not work as the input says, although admission may accept it.
    Blocker,
    Warning,
}

impl Level {
    pub(super) const fn blocker_if(is_blocker: bool) -> Self {
        if is_blocker { Self::Blocker } else { Self::Warning }
    }

    pub(super) const fn word(self) -> &'static str {
        match self {
            Self::Error => "error",
            Self::Blocker => "blocker",
            Self::Warning => "warning",
        }
    }
}

impl From<Severity> for Level {
    fn from(severity: Severity) -> Self {
        match severity {
            Severity::Error => Self::Error,
            Severity::Warning => Self::Warning,
        }
    }
}

/// A finding with its level. A blocker has the severity of a warning, because readers of the JSON know only two severities.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize)]
pub(super) struct Graded {
    #[serde(flatten)]
    pub(super) finding: Finding,
    blocker: bool,
}

impl Graded {
    pub(super) fn new(
        file: &str,
        at: Position,
        level: Level,
        rule: &str,
        object: String,
        message: String,
    ) -> Self {
        let severity = if level == Level::Error { Severity::Error } else { Severity::Warning };
        let finding = Finding { file: file.to_owned(), at, severity, rule: rule.to_owned(), object, message };
        Self { finding, blocker: level == Level::Blocker }
    }

    pub(super) fn level(&self) -> Level {
        if self.blocker { Level::Blocker } else { self.finding.severity.into() }
    }
}

/// A [`Report`] that tells blockers from other warnings.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Outcome {
    pub(super) documents: usize,
    pub(super) objects: usize,
    pub(super) findings: Vec<Graded>,
    pub(super) unchecked: Vec<Unchecked>,
}

impl From<Outcome> for Report {
    fn from(Outcome { documents, objects, findings, unchecked }: Outcome) -> Self {
        let findings = findings.into_iter().map(|graded| graded.finding).collect();
        Self { documents, objects, findings, unchecked }
    }
}

impl Outcome {
    pub(super) fn append(&mut self, other: Self) {
        self.documents += other.documents;
        self.objects += other.objects;
        self.findings.extend(other.findings);
        self.unchecked.extend(other.unchecked);
    }

    /// Sorts the findings of one file by position, and removes repetitions.
    pub(super) fn sort(&mut self) {
        self.findings = IndexSet::<_>::from_iter(take(&mut self.findings)).into_iter().collect();
        self.unchecked = IndexSet::<_>::from_iter(take(&mut self.unchecked)).into_iter().collect();
        self.findings.sort_by_key(|graded| graded.finding.at);
        self.unchecked.sort_by_key(|unchecked| unchecked.at);
    }

    fn count(&self, level: Level) -> usize {
        self.findings.iter().filter(|graded| graded.level() == level).count()
    }

    /// Whether anything was found that would be refused.
    pub fn failed(&self) -> bool {
        self.count(Level::Error) > 0
    }

    /// Whether a site, a bucket or a key would not work as the input says.
    pub fn is_blocked(&self) -> bool {
        self.count(Level::Blocker) > 0
    }

    /// One line a finding, `file:line:column: …` as editors understand it, and a summary.
    pub fn to_text(&self) -> String {
        let mut out = String::new();
        for graded in &self.findings {
            let (f, level) = (&graded.finding, graded.level().word());
            let object = if f.object.is_empty() { String::new() } else { format!("{}: ", f.object) };
            // The refusal of an admission rule already begins with the rule's code.
            let is_refusal = Rule::ALL.iter().any(|rule| rule.id() == f.rule);
            let rule = if is_refusal { String::new() } else { format!("{}: ", f.rule) };
            let _ = writeln!(out, "{}:{}: {level}: {object}{rule}{}", f.file, f.at, f.message);
        }
        self.write_unchecked(&mut out);
        let blockers = match self.count(Level::Blocker) {
            0 => String::new(),
            blockers => format!("{}, ", count(blockers, "blocker")),
        };
        let _ = writeln!(
            out,
            "{} of garage.rajsingh.info in {}: {}, {blockers}{}, {} unchecked",
            count(self.objects, "object"),
            count(self.documents, "document"),
            count(self.count(Level::Error), "error"),
            count(self.count(Level::Warning), "warning"),
            self.unchecked.len(),
        );
        out
    }

    /// A question that many objects leave open gets one line, so that it does not bury the findings.
    fn write_unchecked(&self, out: &mut String) {
        let mut repeats: BTreeMap<(&str, &str), usize> = BTreeMap::new();
        for u in &self.unchecked {
            *repeats.entry((&u.rules, &u.message)).or_default() += 1;
        }
        for u in &self.unchecked {
            let (rules, more) =
                match (u.rules.as_str(), repeats.remove(&(u.rules.as_str(), u.message.as_str()))) {
                    (PLACEHOLDER, _) => (String::new(), 0),
                    (rules, Some(all)) => (format!("{rules} needs live state: "), all - 1),
                    (_, None) => continue,
                };
            let more = list::others(more + 1);
            let _ = writeln!(out, "{}:{}: unchecked: {}{more}: {rules}{}", u.file, u.at, u.object, u.message);
        }
    }

    /// The same as pretty JSON, with every unchecked object.
    pub fn to_json(&self) -> String {
        serde_json::to_string_pretty(self).unwrap_or_default()
    }
}
