//! Parses and runs the cases of a snapshot file.
//!
//! A case starts with `$ command line`. `<` marks a line of standard input and `?` a line typed at a prompt. The output
//! follows, with standard error prefixed by `! `, and then a non-zero exit code in brackets. The cases of a file share
//! one storage node. `BLESS=1` rewrites them.

use std::collections::VecDeque;
use std::fmt::Write as _;
use std::io;

use clap::{Parser, Subcommand};

use crate::arguments::AdminCommand;
use crate::cluster_service::Services;
use crate::commands::sieve::ScriptCommand;
use crate::console::{Console, PasswordPrompt};
use crate::error::Exit;
use crate::run::{execute, report, usage_exit};

#[derive(Parser)]
#[command(name = "facteur")]
pub(super) struct Program {
    #[command(subcommand)]
    command: TopLevelCommand,
}

/// Mirrors the binary, which mounts the script commands under its own `sieve` command.
#[derive(Subcommand)]
enum TopLevelCommand {
    #[command(flatten)]
    Admin(AdminCommand),
    #[command(subcommand)]
    Sieve(ScriptCommand),
}

pub(super) fn parsed<'a>(words: impl IntoIterator<Item = &'a str>) -> Result<AdminCommand, clap::Error> {
    Ok(match Program::try_parse_from(words)?.command {
        TopLevelCommand::Admin(command) => command,
        TopLevelCommand::Sieve(command) => AdminCommand::Sieve(command),
    })
}

/// A prompt with scripted answers.
pub(super) struct ScriptedPrompt(pub(super) VecDeque<String>);

impl PasswordPrompt for ScriptedPrompt {
    fn ask(&mut self, _: &str) -> io::Result<String> {
        self.0.pop_front().ok_or_else(|| io::Error::new(io::ErrorKind::NotFound, "no terminal"))
    }

    fn ask_with_echo(&mut self, question: &str) -> io::Result<String> {
        self.ask(question)
    }
}

#[derive(Default)]
pub(super) struct Case {
    command: String,
    input: Vec<String>,
    typed: Vec<String>,
}

impl Case {
    pub(super) fn typed(command: &str, typed: &[&str]) -> Self {
        Self {
            command: command.to_owned(),
            input: vec!["keep;".to_owned()],
            typed: typed.iter().map(|line| (*line).to_owned()).collect(),
        }
    }
}

pub(super) fn cases(text: &str) -> Vec<Case> {
    let mut cases: Vec<Case> = Vec::new();
    for line in text.lines() {
        if let Some(command) = line.strip_prefix("$ ") {
            cases.push(Case { command: command.to_owned(), ..Case::default() });
        }
        let Some(case) = cases.last_mut() else { continue };
        if let Some(input) = line.strip_prefix("< ") {
            case.input.push(input.to_owned());
        } else if let Some(typed) = line.strip_prefix("? ") {
            case.typed.push(typed.to_owned());
        }
    }
    cases
}

/// Runs a case and returns it with its output.
pub(super) async fn run_case(case: &Case, services: Services<'_>) -> String {
    let words = std::iter::once("facteur").chain(case.command.split(' '));
    let mut text = format!("$ {}\n", case.command);
    for line in &case.input {
        writeln!(text, "< {line}").expect("memory");
    }
    for line in &case.typed {
        writeln!(text, "? {line}").expect("memory");
    }
    let command = match parsed(words) {
        Ok(command) => command,
        Err(error) => {
            let first = error.to_string().lines().next().unwrap_or_default().to_owned();
            writeln!(text, "! {first}\n[{}]", usage_exit(&error) as u8).expect("memory");
            return text;
        }
    };
    let input = case.input.join("\n");
    let (mut output, mut errors) = (Vec::new(), Vec::new());
    let mut console = Console {
        input: &mut input.as_bytes(),
        output: &mut output,
        errors: &mut errors,
        prompt: &mut ScriptedPrompt(case.typed.clone().into()),
        bars: false,
    };
    let outcome = execute(&command, services, &mut console).await;
    let exit = report(outcome, &mut console);
    text.push_str(&String::from_utf8(output).expect("text"));
    for line in String::from_utf8(errors).expect("text").lines() {
        writeln!(text, "! {line}").expect("memory");
    }
    if exit != Exit::Success {
        writeln!(text, "[{}]", exit as u8).expect("memory");
    }
    text
}
