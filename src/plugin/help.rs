//! The top-level help, which lists the commands in groups. clap has only one heading for them.

use std::fmt::Write as _;

use clap::CommandFactory as _;

use crate::cli::Cli;

/// Every command, under its heading.
const GROUPS: [(&str, &[&str]); 5] = [
    ("Everyday commands", &["status", "verify", "replace-disk", "copy", "wait", "cancel"]),
    ("Find a fault", &["explain", "logs", "missing-blocks", "garage", "report"]),
    ("Change a site", &["restart", "rebuild", "remove", "raise-factor", "withdraw"]),
    (
        "Manual steps on one member",
        &["hold", "replace-claims", "disk", "restore-snapshot", "release", "replace"],
    ),
    ("Setup and help", &["migrate", "version", "completions", "man", "help"]),
];

/// The command line with that help.
pub(crate) fn command() -> clap::Command {
    // Building adds the command `help`.
    let mut built = Cli::command();
    built.build();
    let (header, literal) = (built.get_styles().get_header(), built.get_styles().get_literal());
    let width = built.get_subcommands().map(|it| it.get_name().len()).max().unwrap_or_default();
    let mut text = "{about-with-newline}\n{usage-heading} {usage}\n".to_owned();
    for (heading, names) in GROUPS {
        let _ = writeln!(text, "\n{header}{heading}:{header:#}");
        for command in names.iter().filter_map(|name| built.find_subcommand(name)) {
            let about = command.get_about().map_or_default(ToString::to_string);
            let _ = write!(text, "  {literal}{:width$}{literal:#}  {about}", command.get_name());
            text.extend(command.get_visible_aliases().map(|alias| format!(" [alias: {alias}]")));
            text.push('\n');
        }
    }
    Cli::command().help_template(format!("{text}\n{header}Options:{header:#}\n{{options}}{{after-help}}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn help_lists_every_command_once_and_the_everyday_ones_first() {
        for help in [command().render_help(), command().render_long_help()].map(|it| it.to_string()) {
            assert!(help.contains("<COMMAND>\n\nEveryday commands:\n  status "), "{help}");
            for name in Cli::command().get_subcommands().map(clap::Command::get_name).chain(["help"]) {
                assert_eq!(help.matches(&format!("\n  {name} ")).count(), 1, "{name} in\n{help}");
            }
            for rest in ["replace-identity", "--namespace", "Examples:"] {
                assert!(help.contains(rest), "{rest} in\n{help}");
            }
        }
    }
}
