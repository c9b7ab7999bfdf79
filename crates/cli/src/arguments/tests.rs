//! Tests of the command line and of the commands quoted in the docs.

mod reference;

use std::path::Path;

use clap::CommandFactory;

use super::*;

/// Every command. A star marks those that destroy or move data and therefore take [`ConsentArguments`]; a new command
/// must be classified here.
const COMMANDS: &str = "\
serve
demo
join
config: check show sample reference
pki: init issue renew replace secret
sieve: test check list get put* activate deactivate delete*
identity: test
webhook: test
autoconfig: records
encryption: key status rotate
repair*
salvage
recover*
import
export
check-scale
completions
account: add list show passwd convert* allow app-password suspend resume rename remove* restore purge* history inventory secure sending-limit proxy freeze cutover rollback
alias: add list remove
team: add list show set include exclude convert* remove*
member: add remove list
forward: set show remove
vacation: set show remove
address: show
domain: add list show usage set suspend resume remove*
mailbox: list create delete* transfer
acl: list set delete
undelete: list restore purge*
mail: remove undo
backup: list show verify catch-up* claim*
restore
offload: status run verify recall resume*
quota: show set
status
doctor
session: list kick
queue: list show import retry remove*
token: add list revoke
cluster: init status members finalize-upgrade
node: invite* refuse add cordon uncordon drain decommission* replace*
group: list show transfer-leader unpin add move-slots* cancel-moves show-text-index rebuild-text-index move
layout: plan apply* watch pause resume
site: status add switchover* takeover* finish* remove*";

fn parse(line: &str) -> Result<Arguments, clap::Error> {
    Arguments::try_parse_from(std::iter::once("facteur").chain(line.split_whitespace()))
}

#[test]
fn command_line_is_consistent() {
    Arguments::command().debug_assert();
}

#[test]
fn help_headings_cover_only_their_own_options() {
    let mut program = Arguments::command();
    program.build();
    let under = |command: &str, heading: &str| {
        let options = program.find_subcommand(command).expect("a command").get_arguments();
        let options = options.filter(|option| option.get_help_heading() == Some(heading));
        options.map(|option| option.get_id().as_str()).collect::<Vec<_>>().join(" ")
    };
    for command in ["backup", "restore", "import"] {
        assert_eq!(under(command, "Connection"), "socket server ca cert key", "{command}");
    }
    for command in ["import", "export"] {
        let expected = "user password_file master proxyauth token trust clear_text";
        assert_eq!(under(command, "Remote server"), expected, "{command}");
    }
}

#[test]
fn destructive_commands_ask_for_confirmation() {
    let marked = |command: &clap::Command| {
        let asks = command.get_arguments().any(|argument| argument.get_id() == "yes");
        let star = if asks { "*" } else { "" };
        format!("{}{star}", command.get_name())
    };
    let line = |family: &clap::Command| {
        let commands: Vec<String> = family.get_subcommands().map(marked).collect();
        if commands.is_empty() {
            marked(family)
        } else {
            format!("{}: {}", family.get_name(), commands.join(" "))
        }
    };
    let lines: Vec<String> = Arguments::command().get_subcommands().map(line).collect();
    assert_eq!(lines.join("\n"), COMMANDS);
}

/// Returns the commands in a document, without the binary's name.
fn commands_in(text: &str) -> impl Iterator<Item = &str> {
    // Commands appear in backticks or on lines of their own.
    let quoted = text.lines().flat_map(|line| line.split('`').skip(1).step_by(2));
    let alone = text.lines().map(|line| line.trim_start().trim_start_matches("$ "));
    let all = quoted.chain(alone);
    // As in `kubectl exec POD -- facteur status`.
    let inner = all.map(|command| command.rsplit_once(" -- ").map_or(command, |(_, inner)| inner));
    inner.filter_map(|command| command.strip_prefix("facteur "))
}

/// Returns the first word of a command that the parser does not know.
fn unknown<'a>(program: &clap::Command, command: &'a str) -> Option<&'a str> {
    let mut known = program;
    let words = command.split_whitespace();
    for word in words.take_while(|word| !["|", ">", "<", "#"].contains(word)) {
        let option = word.strip_prefix("--").and_then(|option| option.split('=').next());
        let is_known = match (option, known.find_subcommand(word)) {
            (Some(option), _) => known.get_arguments().any(|argument| argument.get_long() == Some(option)),
            (None, Some(next)) => {
                known = next;
                true
            }
            (None, None) => !known.has_subcommands(),
        };
        if !is_known {
            return Some(word);
        }
    }
    None
}

#[test]
fn docs_quote_only_existing_commands_and_options() {
    let mut program = Arguments::command();
    program.build();
    let repository = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let mut count = 0;
    let manual = ["", "install", "operate", "reference", "runbooks", "internals"];
    let manual = manual.map(|folder| Path::new("docs").join(folder));
    for folder in manual.iter().map(AsRef::as_ref).chain([Path::new("")]) {
        let entries = std::fs::read_dir(repository.join(folder)).expect("a folder of documents");
        let pages = entries.map(|entry| entry.expect("an entry").path());
        for page in pages.filter(|page| page.extension().is_some_and(|extension| extension == "md")) {
            let text = std::fs::read_to_string(&page).expect("a document");
            for command in commands_in(&text) {
                assert_eq!(unknown(&program, command), None, "{}: {command}", page.display());
                count += 1;
            }
        }
    }
    assert!(count > 100, "{count} commands were found");
}

#[test]
fn help_examples_parse() {
    let program = Arguments::command();
    for name in [
        "serve",
        "demo",
        "config",
        "pki",
        "sieve",
        "identity",
        "encryption",
        "repair",
        "salvage",
        "import",
        "export",
    ] {
        let command = program.find_subcommand(name).expect(name);
        let help = command.get_after_help().expect(name).to_string();
        assert!(help.starts_with("Examples:\n"), "{help}");
        for example in commands_in(&help) {
            let line = example.split(['|', '>']).next().unwrap_or_default();
            parse(line).unwrap_or_else(|error| panic!("{example}: {error}"));
        }
    }
}

#[test]
fn arguments_become_settings_overrides() {
    let arguments = parse("serve --role storage --role lmtp --data-dir /srv/mail --set log.level=debug");
    let arguments = arguments.expect("valid");
    let overrides = arguments.settings.overrides();
    assert_eq!(overrides[0], Override::new("log.level", "debug", "--set"));
    assert_eq!(overrides[1], Override::new("server.data_dir", "/srv/mail", "--data-dir"));
    let Command::Serve(serve) = arguments.command else {
        panic!("not serve");
    };
    assert_eq!(serve.overrides(), Some(Override::new("server.roles", "storage,lmtp", "--role")));
}

#[test]
fn admin_commands_are_parsed() {
    for line in
        ["account list -o json", "status", "session list", "quota show demo@example.org", "queue list"]
    {
        let arguments = parse(line).unwrap_or_else(|error| panic!("{line}: {error}"));
        assert!(matches!(arguments.command, Command::Admin(_)), "{line}");
    }
}

#[test]
fn invalid_arguments_are_rejected_with_a_hint() {
    let check = |line: &str, hint: &str| {
        let error = parse(line).expect_err(line).to_string();
        assert!(error.contains(hint), "{line}: {error}");
    };
    check("serve --role all", "expected proxy, storage or lmtp");
    check("serve --demo --role proxy", "cannot be used with");
    check("serve --set level=debug", "expected SECTION.KEY=VALUE");
    check("pki issue storage Node_1", "lower-case");
    check("pki issue root node-1", "expected storage, proxy, lmtp, admin or server");
    check("pki replace authority now", "possible values: prepare, activate, retire");
    for wrong in ["bad_name", "https://mail.example.org", "mail:993", "bücher.example"] {
        check(&format!("pki secret --host-name {wrong}"), "expected a host name");
    }
    check("config show -o xml", "possible values: table, json");
}
