//! The part of a GarageCluster that a refusal or a warning is about, so that lint can point at it without reading the message.

use std::fmt;

use super::{Refusal, Rule, Verdict};

/// The part of the object that the administrator has to change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum About {
    /// The annotation with this key.
    Annotation(&'static str),
    /// The field at this path.
    Field(&'static [&'static str]),
    /// The whole object.
    Object,
}

impl About {
    /// `spec.storage.nodeLocalPools`.
    pub(super) const POOLS: Self = Self::Field(&["spec", "storage", "nodeLocalPools"]);

    /// A refusal of this part.
    pub(super) fn refuse(self, rule: Rule, what: fmt::Arguments<'_>) -> Refused {
        Refused { about: self, refusal: Refusal::new(rule, what) }
    }

    /// A refusal of this part because a fact is unknown.
    pub(super) fn undecided(self, rule: Rule, why: &str) -> Refused {
        Refused { about: self, refusal: Refusal::undecided(rule, why) }
    }

    /// A warning about this part.
    pub(super) fn warn(self, text: String) -> Warning {
        Warning { about: self, text: ascii(text) }
    }
}

/// A refusal and its subject.
#[derive(Debug)]
pub(crate) struct Refused {
    pub(crate) about: About,
    pub(crate) refusal: Refusal,
}

/// A warning and its subject.
#[derive(Debug)]
pub(crate) struct Warning {
    pub(crate) about: About,
    pub(crate) text: String,
}

/// A [`Verdict`] that keeps the subjects: the warnings of an allowed request, or its refusal.
pub(crate) type Findings = Result<Vec<Warning>, Refused>;

/// Drops the subjects.
pub(super) fn verdict(findings: Findings) -> Verdict {
    match findings {
        Ok(warnings) => Verdict { refusal: None, warnings: warnings.into_iter().map(|w| w.text).collect() },
        Err(refused) => Verdict { refusal: Some(refused.refusal), warnings: Vec::new() },
    }
}

/// A warning travels in an HTTP header, and some clients show only ASCII warnings.
pub(crate) fn ascii(text: String) -> String {
    if text.is_ascii() {
        return text;
    }
    let mut out = String::with_capacity(text.len());
    for c in text.replace('…', "...").chars() {
        if c.is_ascii() { out.push(c) } else { out.extend(c.escape_unicode()) }
    }
    out
}

/// "WHAT a, b, c" with at most four names, or `none`.
pub(super) fn declared<'n>(
    names: impl Iterator<Item = &'n str>,
    what: &str,
    none: &'static str,
) -> std::borrow::Cow<'static, str> {
    let mut names: Vec<&str> = names.collect();
    names.sort_unstable();
    if names.is_empty() {
        return std::borrow::Cow::Borrowed(none);
    }
    let more = if names.len() > 4 { ", …" } else { "" };
    let shown: Vec<String> = names.iter().take(4).map(|n| n.chars().take(40).collect()).collect();
    std::borrow::Cow::Owned(format!("{what} {}{more}", shown.join(", ")))
}
