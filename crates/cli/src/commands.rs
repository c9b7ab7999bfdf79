//! Command dispatch.

mod admin;
mod autoconfig;
mod completions;
mod config;
mod encryption;
mod identity;
mod joining;
mod migrate;
mod pki;
mod recover;
mod repair;
mod salvage;
mod scale;
mod serve;
mod sieve;
mod webhook;

use std::process::ExitCode;

use admin_cli::AdminCommand;
use host::exit::{Exit, Failure};
use server::Build;
use settings::{Override, Settings};

use crate::arguments::WebhookCommand;
use crate::arguments::{Arguments, Command, SettingsArguments, SieveCommand};

/// Runs the command.
pub fn run(arguments: Arguments, build: Build) -> Result<ExitCode, Failure> {
    let Arguments { settings, command } = arguments;
    match command {
        Command::Admin(command) => match command.invitation() {
            Some(invite) => joining::invite(&settings, command.common(), invite)?,
            None => return admin::run(&settings, &command),
        },
        Command::Join => joining::join(&settings, &build)?,
        Command::Import(import) => return migrate::import(&settings, &import),
        Command::Export(export) => return migrate::export(&settings, &export),
        Command::Serve(serve) => serve::run(&settings, &serve, &build)?,
        Command::Demo(demo) => serve::run(&settings, &demo.into(), &build)?,
        Command::Config(command) => config::run(&settings, &command)?,
        Command::Pki(command) => pki::run(&settings, command)?,
        Command::Sieve(SieveCommand::OfUsers(command)) => {
            return admin::run(&settings, &AdminCommand::Sieve(command));
        }
        Command::Sieve(SieveCommand::Check { script }) => sieve::check(&settings, &script)?,
        Command::Sieve(SieveCommand::Test(test)) => sieve::test(&settings, &test)?,
        Command::Identity(command) => identity::run(&settings, &command)?,
        Command::Webhook(WebhookCommand::Test) => webhook::test(&settings)?,
        Command::Autoconfig(command) => autoconfig::run(&settings, &command)?,
        Command::Encryption(command) => encryption::run(&settings, &command)?,
        Command::Repair(repair) => repair::run(&settings, &repair)?,
        Command::Salvage(salvage) => salvage::run(&settings, &salvage, &build)?,
        Command::Recover(recover) => recover::run(&settings, &recover, &build)?,
        Command::CheckScale { first, last } => scale::run(&settings, &(first..=last), &build)?,
        Command::Completions(shell) => completions::run(&shell)?,
    }
    Ok(ExitCode::SUCCESS)
}

/// Loads the settings.
///
/// # Errors
///
/// Returns every problem, one per line.
pub fn load(arguments: &SettingsArguments, more: Option<Override>) -> Result<Settings, Failure> {
    let overrides = arguments.overrides().into_iter().chain(more).collect();
    Settings::load(arguments.config.as_deref(), overrides).map_err(|problems| {
        let lines = problems.iter().map(ToString::to_string).collect();
        Failure::of_lines(Exit::Config, lines)
    })
}
