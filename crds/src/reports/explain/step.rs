//! Next steps as data. A site's rules select the steps, which are rendered last.

use std::fmt::Write as _;

use crate::operations::remedies::{Remedies, Remedy};

/// The site and the member that advice is for.
#[derive(Debug, Clone, Copy)]
pub struct Target<'a> {
    /// The arguments that name the site.
    pub site: &'a str,
    /// The argument that names the member.
    pub member: &'a str,
    /// What the site may do.
    pub remedies: Remedies,
    /// The site waits for its first layout.
    pub is_new: bool,
}

/// What follows a subcommand. The reference omits the implied operands.
#[derive(Debug, Clone, Copy)]
pub(super) enum Operands {
    Site,
    /// The site, and then the member.
    Member,
    ImpliedSite,
    ImpliedMember,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Words {
    Text(&'static str),
    /// A subcommand of the plugin, its operands and its options.
    Command(&'static str, Operands, &'static str),
}

/// Whole sentences that apply together.
#[derive(Debug, Clone, Copy)]
pub(super) struct Step {
    words: &'static [Words],
    remedy: Option<Remedy>,
    needs_layout: bool,
}

impl Step {
    pub(super) const fn new(words: &'static [Words]) -> Self {
        Self { words, remedy: None, needs_layout: false }
    }

    /// Q7: a site that may not use this remedy gets the alternative instead.
    pub(super) const fn needs(self, remedy: Remedy) -> Self {
        Self { remedy: Some(remedy), ..self }
    }

    /// Omits the step for a new site, which has no disk to replace and no factor to change.
    pub(super) const fn after_first_layout(self) -> Self {
        Self { needs_layout: true, ..self }
    }

    fn render(&self, target: Option<&Target<'_>>) -> String {
        if let Some((remedy, Target { remedies, .. })) = self.remedy.zip(target)
            && !remedies.permit(remedy)
        {
            return format!("If a disk has failed, {}.", remedies.advise(remedy, ""));
        }
        let mut text = String::new();
        for words in self.words {
            match *words {
                Words::Text(words) => text += words,
                Words::Command(verb, operands, options) => {
                    let operands = match (operands, target) {
                        (Operands::Site, None) => " CLUSTER",
                        (Operands::Member, None) => " CLUSTER MEMBER",
                        (_, None) => "",
                        (Operands::Site | Operands::ImpliedSite, Some(it)) => &format!(" {}", it.site),
                        (_, Some(it)) => &format!(" {} {}", it.site, it.member),
                    };
                    let _ = write!(text, "`kubectl holdfast {verb}{operands}{options}`");
                }
            }
        }
        text
    }
}

/// The steps that apply to the `target`. Without one, all of them, with placeholders.
pub(super) fn render(steps: &[Step], target: Option<&Target<'_>>) -> String {
    let applies = |step: &&Step| !(step.needs_layout && target.is_some_and(|it| it.is_new));
    let texts: Vec<String> = steps.iter().filter(applies).map(|step| step.render(target)).collect();
    texts.join(" ")
}
