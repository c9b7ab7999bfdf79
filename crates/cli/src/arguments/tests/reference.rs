//! Generates the command reference from the parser. `BLESS=1` rewrites the page.

use std::fmt::Write;
use std::path::Path;

use clap::{Arg, Command, CommandFactory};

use crate::arguments::Arguments;
use crate::arguments::overview::GROUPS;

const PAGE: &str = "docs/reference/commands.md";

const INTRODUCTION: &str = "\
# Commands

<!-- Generated from the command line's parser by `BLESS=1 cargo xtask test cli command_reference`. -->

This page lists every command with its arguments, as `--help` does. Exit codes follow sysexits(3).
";

#[test]
fn command_reference_is_current() {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(PAGE);
    let page = page();
    if std::env::var_os("BLESS").is_some() {
        std::fs::write(&file, &page).expect("a writable page");
    }
    let is_current = std::fs::read_to_string(&file).is_ok_and(|text| text == page);
    assert!(is_current, "{PAGE} is out of date; repeat this test with BLESS=1");
}

#[test]
fn help_text_stays_text() {
    assert_eq!(cell("a | b <c>\n`<d> | e` *"), "a \\| b \\<c> `<d> \\| e` \\*");
}

fn page() -> String {
    let mut program = Arguments::command().disable_help_subcommand(true);
    program.build();
    let mut text = INTRODUCTION.to_owned();
    for (heading, names) in GROUPS {
        write!(text, "\n| {heading} | Purpose |\n|---|---|\n").expect("memory");
        for name in *names {
            let command = program.find_subcommand(name).expect("a command");
            let about = command.get_about().map(ToString::to_string).unwrap_or_default();
            writeln!(text, "| [`{name}`](#{name}) | {} |", cell(&about)).expect("memory");
        }
    }
    let everywhere = rows(&program);
    let status = program.find_subcommand("status").expect("an admin command");
    let admin = without(rows(status), &everywhere);
    text += &format!("\n## Common options\n\nEvery command accepts these options:\n{}", table(&everywhere));
    text += &format!("\nThe commands that call a running server also accept these:\n{}", table(&admin));
    for command in visible(&program) {
        describe(command, "", &everywhere, &admin, &mut text);
    }
    text
}

/// Appends the sections of a command and its subcommands. Options that a parent has listed are not repeated.
fn describe(command: &Command, parent: &str, listed: &[String], admin: &[String], text: &mut String) {
    let name = format!("{parent}{}", command.get_name());
    let about = command.get_long_about().or(command.get_about());
    let about = about.map(ToString::to_string).unwrap_or_default();
    let level = if parent.is_empty() { "##" } else { "###" };
    write!(text, "\n{level} {name}\n\n{}.\n", escaped(about.trim_end_matches('.'))).expect("memory");
    let mut own = without(rows(command), listed);
    if admin.iter().all(|row| own.contains(row)) {
        own = without(own, admin);
    }
    *text += &table(&own);
    let help = command.get_after_help().map(ToString::to_string);
    if let Some(examples) = help.as_deref().and_then(|help| help.strip_prefix("Examples:\n")) {
        let lines = examples.lines().map_while(|line| line.strip_prefix("  "));
        write!(text, "\n```console\n{}\n```\n", Vec::from_iter(lines).join("\n")).expect("memory");
    }
    let inherited = command.get_arguments().filter(|argument| argument.is_global_set());
    let listed = Vec::from_iter(inherited.map(row));
    for child in visible(command) {
        describe(child, &format!("{name} "), &listed, admin, text);
    }
}

fn visible(command: &Command) -> impl Iterator<Item = &Command> {
    command.get_subcommands().filter(|child| !child.is_hide_set())
}

/// Returns the rows of the positional arguments, in order, and then those of the options.
fn rows(command: &Command) -> Vec<String> {
    let options = command.get_arguments().filter(|argument| !argument.is_positional());
    let arguments = command.get_positionals().chain(options);
    let is_builtin = |argument: &Arg| ["help", "version"].contains(&argument.get_id().as_str());
    let shown = arguments.filter(|argument| !argument.is_hide_set() && !is_builtin(argument));
    shown.map(row).collect()
}

fn row(argument: &Arg) -> String {
    let help = argument.get_long_help().or(argument.get_help());
    let help = help.map(ToString::to_string).unwrap_or_default();
    let mut sentences = vec![cell(help.trim_end_matches('.'))];
    if argument.get_action().takes_values() {
        let values = argument.get_possible_values();
        let values = values.iter().filter(|value| !value.is_hide_set());
        let values = Vec::from_iter(values.map(|value| format!("`{}`", value.get_name())));
        let defaults = argument.get_default_values().iter();
        let defaults = Vec::from_iter(defaults.map(|value| format!("`{}`", value.display())));
        for (label, words) in [("Values", values), ("Default", defaults)] {
            sentences.extend((!words.is_empty()).then(|| format!("{label}: {}", words.join(", "))));
        }
    }
    if argument.is_required_set() && !argument.is_positional() {
        sentences.push("Required".to_owned());
    }
    let short = argument.get_short().map(|letter| format!("`-{letter}`, "));
    let name = cell(&format!("{}`{argument}`", short.unwrap_or_default()));
    format!("| {name} | {} |\n", sentences.join(". "))
}

fn without(mut rows: Vec<String>, listed: &[String]) -> Vec<String> {
    rows.retain(|row| !listed.contains(row));
    rows
}

fn table(rows: &[String]) -> String {
    if rows.is_empty() {
        String::new()
    } else {
        format!("\n| Argument | Meaning |\n|---|---|\n{}", rows.concat())
    }
}

fn cell(text: &str) -> String {
    let words = Vec::from_iter(text.split_whitespace());
    escaped(&words.join(" ")).replace('|', "\\|")
}

/// Escapes what Markdown would take for markup outside code spans.
fn escaped(text: &str) -> String {
    let parts = text.split('`').enumerate().map(|(index, part)| match index % 2 {
        0 => part.replace('<', "\\<").replace('*', "\\*"),
        _ => part.to_owned(),
    });
    Vec::from_iter(parts).join("`")
}
