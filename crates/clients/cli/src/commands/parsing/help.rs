//! Lists the commands by purpose in `rusty-kv --help`.
//!
//! clap has only one heading for subcommands. So it renders each group by itself, with its usual wrapping and
//! styles, and the results become part of the help's template.

use clap::Command;

/// The commands that the help lists under one heading.
struct Group {
    /// Must end in "commands", because scripts find the lists by that word.
    heading: &'static str,
    commands: &'static [&'static str],
}

/// The everyday groups and commands come first. A test checks that every command is in exactly one group.
const GROUPS: &[Group] = &[
    Group {
        heading: "Key commands",
        commands: &[
            "set", "get", "list", "delete", "copy", "move", "stat", "watch", "txn", "lock", "elect", "locks",
        ],
    },
    Group { heading: "File commands", commands: &["upload", "download", "sync", "du", "trash", "bucket"] },
    Group { heading: "Camera commands", commands: &["camera", "page", "capture"] },
    Group { heading: "Backup and mirror commands", commands: &["backup", "restore", "mirror"] },
    Group {
        heading: "Cluster commands",
        commands: &["status", "alerts", "doctor", "df", "notify", "cluster", "member", "discover", "wait"],
    },
    Group { heading: "Access commands", commands: &["login", "logout", "whoami", "token", "key", "ca"] },
    Group {
        heading: "Maintenance commands",
        commands: &["can-stop", "leader", "scrub", "compact", "benchmark", "powertest"],
    },
    Group { heading: "Other commands", commands: &["completion", "version", "help"] },
];

/// Returns the grammar with a help text that lists the commands in groups.
///
/// Use the result only to print help. Its commands are hidden, so that clap does not list them a second time,
/// and manual pages and completions would therefore lack them.
pub fn with_groups(grammar: Command) -> Command {
    let mut built = grammar.clone();
    // This adds the command `help`.
    built.build();

    let mut template = String::from("{about-with-newline}\n{usage-heading} {usage}\n\n");
    template.extend(GROUPS.iter().map(|group| group.render(built.clone())));
    template.push_str("{all-args}{after-help}");

    grammar
        .mut_subcommands(|command| command.hide(true))
        .override_usage("rusty-kv [OPTIONS] <COMMAND>")
        .help_template(template)
}

impl Group {
    /// Renders the heading, the commands, and an empty line. clap removes the styles if it does not print to
    /// a terminal.
    fn render(&self, grammar: Command) -> String {
        let style = grammar.get_styles().get_header();
        let template = format!("{style}{}:{style:#}\n{{subcommands}}", self.heading);
        let only_group = grammar.mut_subcommands(|command| {
            match self.commands.iter().position(|name| *name == command.get_name()) {
                Some(position) => command.display_order(position),
                None => command.hide(true),
            }
        });
        format!("{}\n", only_group.help_template(template).render_help().ansi())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command;

    #[test]
    fn every_command_is_in_exactly_one_group() {
        let mut grammar = command();
        grammar.build();
        let mut commands: Vec<&str> = grammar.get_subcommands().map(Command::get_name).collect();
        let mut grouped: Vec<&str> = GROUPS.iter().flat_map(|group| group.commands).copied().collect();
        commands.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, commands, "GROUPS must name each command once");
    }

    #[test]
    fn grouping_keeps_every_line_of_the_help() {
        let plain = command().term_width(0);
        let grouped = with_groups(plain.clone());
        assert_eq!(sorted_lines(grouped), sorted_lines(plain));
    }

    /// Returns the sorted lines of the help, without the headings of commands, and without padding.
    fn sorted_lines(mut grammar: Command) -> Vec<String> {
        let help = grammar.render_help().to_string();
        let mut lines: Vec<String> = help
            .lines()
            .filter(|line| !line.is_empty() && !line.to_lowercase().ends_with("commands:"))
            .map(|line| line.split_whitespace().collect::<Vec<_>>().join(" "))
            .collect();
        lines.sort();
        lines
    }
}
