//! The top-level `--help`, which groups the commands by what an operator wants to do.

use std::fmt::Write;

use clap::builder::StyledStr;
use clap::{Command, CommandFactory};

use super::{Arguments, HELP_WIDTH_MAX};

/// The heading of each group, and its commands. A test checks that every visible command is in exactly one.
pub const GROUPS: &[(&str, &[&str])] = &[
    ("Run a server", &["serve", "demo", "config", "pki", "encryption", "autoconfig", "completions"]),
    ("See whether all is well", &["doctor", "status", "identity", "webhook"]),
    (
        "Manage accounts and addresses",
        &[
            "account", "domain", "alias", "team", "member", "address", "quota", "forward", "vacation",
            "sieve", "token",
        ],
    ),
    ("Help a user", &["mailbox", "acl", "undelete", "mail", "session", "queue"]),
    ("Back up and move mail", &["backup", "restore", "import", "export", "offload"]),
    ("Run a cluster", &["join", "cluster", "node", "group", "layout", "site"]),
    ("Rescue a stopped node", &["repair", "recover", "salvage"]),
];

const FIRST_STEPS: &str = "  \
facteur demo             Try a server with sample mail
  facteur config sample    Print a settings file for a real server
  facteur doctor           Check a running server, and print a fix for each problem
  facteur help <COMMAND>   Show the options and examples of a command
";

/// Returns the parser, with the grouped help.
pub fn program() -> Command {
    let program = Arguments::command();
    let header = program.get_styles().get_header();
    let mut template = StyledStr::new();
    // Writing to memory cannot fail.
    let _ = writeln!(template, "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n");
    let _ = writeln!(template, "{header}Start here:{header:#}\n{FIRST_STEPS}");
    for (heading, names) in GROUPS {
        let _ = writeln!(template, "{}", group_help(&program, heading, names).ansi());
    }
    let _ = write!(template, "{header}Options:{header:#}\n{{options}}");
    program.help_template(template)
}

/// Lists some commands under a heading. clap has only one heading for each program, so each group is the help of a program of its own.
fn group_help(program: &Command, heading: &'static str, names: &[&'static str]) -> StyledStr {
    let members = names.iter().map(|name| {
        let about = program.find_subcommand(name).and_then(Command::get_about);
        Command::new(*name).about(about.cloned().unwrap_or_default())
    });
    Command::new(heading)
        .subcommands(members)
        .subcommand_help_heading(heading)
        .disable_help_flag(true)
        .disable_help_subcommand(true)
        .max_term_width(HELP_WIDTH_MAX)
        .help_template("{all-args}")
        .render_help()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_command_is_in_exactly_one_group() {
        let program = Arguments::command();
        let visible = program.get_subcommands().filter(|command| !command.is_hide_set());
        let mut visible: Vec<_> = visible.map(Command::get_name).collect();
        let mut grouped: Vec<_> = GROUPS.iter().flat_map(|(_, names)| names.iter().copied()).collect();
        visible.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, visible);
    }

    #[test]
    fn help_says_where_to_begin_and_lists_the_groups_in_order() {
        let help = program().render_help().to_string();
        let headings: Vec<_> = help.lines().filter_map(|line| line.strip_suffix(':')).collect();
        let groups = GROUPS.iter().map(|(heading, _)| *heading);
        let expected: Vec<_> = ["Start here"].into_iter().chain(groups).chain(["Options"]).collect();
        assert_eq!(headings, expected, "{help}");
        assert!(help.contains("Run the server until SIGTERM") && help.contains("--config"), "{help}");
    }

    #[test]
    fn first_steps_are_valid_commands() {
        for line in FIRST_STEPS.lines() {
            let (command, _) = line.trim().split_once("  ").expect("a command and its purpose");
            let words = command.replace("<COMMAND>", "account");
            let parsed = program().try_get_matches_from(words.split(' '));
            assert!(!parsed.is_err_and(|error| error.use_stderr()), "{command}");
        }
    }

    #[test]
    fn help_of_a_command_keeps_its_own_layout() {
        let error = program().try_get_matches_from(["facteur", "account", "--help"]).expect_err("the help");
        let help = error.to_string();
        assert!(help.contains("Commands:") && !help.contains("Start here"), "{help}");
    }
}
