//! Connects, dispatches a command and reports its outcome.

use std::io::{self, Write as _};
use std::path::Path;

use clap::error::ErrorKind as ClapErrorKind;
use futures::future::LocalBoxFuture;

use crate::arguments::AdminCommand;
use crate::cluster_service::Services;
use crate::commands::sieve::{self, ScriptCommand};
use crate::commands::{
    account, acl, alias, backup, cluster, doctor, domain, group, layout, mailbox, node, offload, queue,
    quota, restore, session, site, status, token, undelete,
};
use crate::commands::{address, forwarding, mail, member, team};
use crate::console::{Console, Escaping};
use crate::error::{CliError, Exit};
use crate::remedy::Subject;

/// Connects, at `socket` unless the command names another endpoint, and runs the command. Prints any error as one line.
///
/// The future is boxed so that the commands are compiled in this crate, not in the caller's.
pub fn run<'a>(
    command: &'a AdminCommand,
    socket: &'a Path,
    console: &'a mut Console<'_>,
) -> LocalBoxFuture<'a, Exit> {
    Box::pin(async move {
        let outcome = async {
            let clients = command.common().connection.connect(socket).await?;
            execute(command, clients.services(), console).await
        };
        let outcome = match command {
            AdminCommand::Doctor(arguments) if arguments.prints_bundle() => {
                doctor::within_deadline(outcome).await
            }
            AdminCommand::Doctor(arguments) => {
                let outcome = doctor::within_deadline(outcome).await;
                doctor::explain_failure(outcome, arguments.common.output, console)
            }
            _ => outcome.await,
        };
        report(outcome, console)
    })
}

/// Runs a command against the given services.
pub async fn execute(
    command: &AdminCommand,
    services: Services<'_>,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let mut output = Escaping(console.output);
    let mut console = Console {
        output: match command {
            // A script is printed exactly, so that it can be stored again.
            AdminCommand::Sieve(ScriptCommand::Get(_)) => output.0,
            AdminCommand::Doctor(arguments) if arguments.prints_bundle() => output.0,
            _ => &mut output,
        },
        errors: &mut Escaping(console.errors),
        input: console.input,
        prompt: console.prompt,
        bars: console.bars,
    };
    let Err(error) = dispatch(command, services, &mut console).await else {
        return Ok(());
    };
    Err(Subject::of_command(command).explain(error, services.administration).await)
}

async fn dispatch(
    command: &AdminCommand,
    services: Services<'_>,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let format = command.common().output;
    let service = services.administration;
    let cluster = services.cluster;
    cluster::check_partial_change(command, cluster).await?;
    match command {
        AdminCommand::Account(family) => account::run(&family.command, format, service, console).await?,
        AdminCommand::Alias(family) => alias::run(&family.command, format, service, console).await?,
        AdminCommand::Team(family) => team::run(&family.command, format, service, console).await?,
        AdminCommand::Member(family) => member::run(&family.command, format, service, console).await?,
        AdminCommand::Forward(family) => {
            forwarding::forward(&family.command, format, service, console).await?
        }
        AdminCommand::Vacation(family) => {
            forwarding::vacation(&family.command, format, service, console).await?
        }
        AdminCommand::Address(family) => address::run(&family.command, format, service, console).await?,
        AdminCommand::Domain(family) => domain::run(&family.command, format, service, console).await?,
        AdminCommand::Acl(family) => acl::run(&family.command, format, service, console).await?,
        AdminCommand::Mailbox(family) => mailbox::run(&family.command, format, service, console).await?,
        AdminCommand::Mail(family) => mail::run(&family.command, format, service, console).await?,
        AdminCommand::Undelete(family) => undelete::run(&family.command, format, service, console).await?,
        AdminCommand::Backup(arguments) => {
            backup::run(arguments, services, console).await?;
            backup::health::after_list(arguments, cluster, console).await?;
        }
        AdminCommand::Restore(arguments) => restore::run(arguments, services.backups, console).await?,
        AdminCommand::Offload(family) => offload::run(&family.command, format, services, console).await?,
        AdminCommand::Quota(family) => quota::run(&family.command, format, service, console).await?,
        AdminCommand::Session(family) => session::run(&family.command, format, services, console).await?,
        AdminCommand::Queue(family) => queue::run(&family.command, format, services, console).await?,
        AdminCommand::Sieve(command) => sieve::run(command, format, service, console).await?,
        AdminCommand::Token(family) => token::run(&family.command, format, services, console).await?,
        AdminCommand::Cluster(family) => cluster::run(&family.command, format, cluster, console).await?,
        AdminCommand::Node(family) => node::run(&family.command, format, cluster, console).await?,
        AdminCommand::Group(family) => group::run(&family.command, format, services, console).await?,
        AdminCommand::Layout(family) => layout::run(&family.command, format, cluster, console).await?,
        AdminCommand::Site(family) => site::run(&family.command, format, services, console).await?,
        AdminCommand::Doctor(arguments) => doctor::run(arguments, cluster, console).await?,
        AdminCommand::Status(_) => status::run(format, services, console).await?,
    }
    Ok(console.output.flush()?)
}

fn report(outcome: Result<(), CliError>, console: &mut Console<'_>) -> Exit {
    match outcome {
        Ok(()) => Exit::Success,
        // The reader closed the pipe, as `head` does.
        Err(CliError::Output(error)) if error.kind() == io::ErrorKind::BrokenPipe => Exit::Success,
        Err(error) => {
            // If this write fails too, the exit code still reports the error.
            let _ = writeln!(Escaping(console.errors), "facteur: {}", error.line());
            error.exit()
        }
    }
}

/// Returns the exit code for a parse error or a request for help.
#[must_use]
pub fn usage_exit(error: &clap::Error) -> Exit {
    match error.kind() {
        ClapErrorKind::DisplayHelp | ClapErrorKind::DisplayVersion => Exit::Success,
        _ => Exit::Usage,
    }
}

#[cfg(test)]
mod tests;
