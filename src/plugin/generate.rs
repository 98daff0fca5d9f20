//! Shell completions and man pages, generated from the command-line definition.

use std::path::Path;

use clap::CommandFactory as _;
use clap::builder::StyledStr;
use clap_complete::Shell;

use crate::cli::Cli;

/// What kubectl runs to complete `kubectl holdfast`: this program under another name.
pub(crate) const COMPLETER: &str = "kubectl_complete-holdfast";

/// Completions for the last word, one per line, as kubectl expects them.
pub(crate) fn proposals(words: &[String]) -> String {
    let mut command = Cli::command();
    command.build();
    let (last, before) = words.split_last().map_or(("", &[][..]), |(last, before)| (last.as_str(), before));
    for word in before {
        if let Some(found) = command.find_subcommand(word) {
            command = found.clone();
        }
    }
    let proposal = |name: String, about: Option<&StyledStr>| {
        let about = about.map_or_default(ToString::to_string);
        format!("{name}\t{}", about.lines().next().unwrap_or_default())
    };
    // After a flag with enumerated values, propose those.
    let flag = before.last().and_then(|flag| {
        command.get_arguments().find(|argument| {
            let long = argument.get_long().map(|long| format!("--{long}"));
            let short = argument.get_short().map(|short| format!("-{short}"));
            argument.get_action().takes_values() && [long, short].contains(&Some(flag.clone()))
        })
    });
    let mut lines: Vec<String> = match flag {
        Some(flag) => flag
            .get_possible_values()
            .iter()
            .map(|value| proposal(value.get_name().to_owned(), value.get_help()))
            .collect(),
        None if last.starts_with('-') => command
            .get_arguments()
            .filter_map(|argument| Some(proposal(format!("--{}", argument.get_long()?), argument.get_help())))
            .collect(),
        None => command
            .get_subcommands()
            .map(|command| proposal(command.get_name().to_owned(), command.get_about()))
            .collect(),
    };
    lines.retain(|line| line.starts_with(last));
    // Disable file name completion.
    lines.push(":4\n".to_owned());
    lines.join("\n")
}

/// Completions of the binary by its own name.
pub(crate) fn completions(shell: Shell) -> String {
    let mut out = Vec::new();
    clap_complete::generate(shell, &mut Cli::command(), "kubectl-holdfast", &mut out);
    String::from_utf8_lossy(&out).into_owned()
}

/// Writes `kubectl-holdfast.1` and a page for each subcommand.
pub(crate) fn man(directory: &Path) -> Result<(), String> {
    std::fs::create_dir_all(directory)
        .and_then(|()| clap_mangen::generate_to(Cli::command().bin_name("kubectl-holdfast"), directory))
        .map_err(|error| format!("the man pages could not be written to {}: {error}", directory.display()))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn completions_of_every_shell_know_every_subcommand() {
        for shell in [Shell::Bash, Shell::Zsh, Shell::Fish, Shell::PowerShell, Shell::Elvish] {
            let text = completions(shell);
            for command in Cli::command().get_subcommands() {
                assert!(text.contains(command.get_name()), "{shell}: {}", command.get_name());
            }
        }
    }

    #[test]
    fn kubectl_is_told_what_may_come_next() {
        let names = |words: &[&str]| -> Vec<String> {
            let text = proposals(&words.iter().map(|word| (*word).to_owned()).collect::<Vec<_>>());
            let (lines, end) = text.split_once(":4\n").unwrap();
            assert_eq!(end, "");
            lines.lines().map(|line| line.split('\t').next().unwrap().to_owned()).collect()
        };
        assert_eq!(
            names(&["re"]),
            [
                "replace-disk",
                "rebuild",
                "release",
                "replace",
                "replace-claims",
                "restore-snapshot",
                "remove",
                "restart",
                "report"
            ]
        );
        assert!(names(&[""]).len() > 6 && names(&[]).len() > 6);
        assert_eq!(
            names(&["wait", "--for", "re"]),
            ["redundancy", "release", "replacement", "removal", "replace-disk", "rebuild", "restart"]
        );
        assert_eq!(names(&["status", "-o", ""]), ["json", "yaml"]);
        assert_eq!(names(&["wait", "site-a", "--keep"]), ["--keep-waiting"]);
        assert!(names(&["hold", ""]).is_empty(), "a site has no fixed name");
    }

    #[test]
    fn every_subcommand_has_a_man_page() {
        let directory = tempfile::tempdir().unwrap();
        man(directory.path()).unwrap();
        for command in Cli::command().get_subcommands() {
            let page = directory.path().join(format!("kubectl-holdfast-{}.1", command.get_name()));
            assert!(page.exists(), "{}", page.display());
        }
        assert!(directory.path().join("kubectl-holdfast.1").exists());
    }

    #[test]
    fn a_directory_that_cannot_be_made_is_named() {
        assert!(man(Path::new("/proc/nowhere")).unwrap_err().contains("/proc/nowhere"));
    }
}
