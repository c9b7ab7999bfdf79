//! Runs the `admin-cli` commands (`facteur account`, `mailbox`, `quota` and so on) against the server that the settings
//! describe.

use std::io::{self, IsTerminal};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::ExitCode;

use admin_cli::{AdminCommand, Console, TerminalPrompt};
use host::exit::{Exit, Failure, OrExit};
use host::output;
use host::socket_discovery::{self, RUNTIME_DIRECTORY};
use settings::Role;

use crate::arguments::SettingsArguments;
use crate::commands;

/// Runs the command and returns its exit code.
///
/// # Errors
///
/// Fails if the settings are invalid. The command itself reports errors from the server.
pub fn run(arguments: &SettingsArguments, command: &AdminCommand) -> Result<ExitCode, Failure> {
    let settings = commands::load(arguments, None)?;
    let run = Path::new(RUNTIME_DIRECTORY);
    let file = arguments.config.as_deref();
    let socket = socket_discovery::socket(run, file, &settings);
    let connection = &command.common().connection;
    let has_target = connection.server.is_some() || connection.socket.is_some();
    if !has_target
        && let Some(fence) = fence(&settings.server.data_dir)
        && UnixStream::connect(&socket).is_err()
    {
        output::print_error("the server on this machine has stopped itself:");
        // The command has its own exit status for an unavailable server.
        let _ = fence.report();
        return Ok(admin_cli::Exit::Unavailable.into());
    }
    if !has_target && !settings.server.roles.contains(&Role::Storage) && UnixStream::connect(&socket).is_err()
    {
        output::print_error(
            "this machine does not have the role storage; run the command on a storage node, or name one with --server",
        );
        return Ok(admin_cli::Exit::Unavailable.into());
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.or_exit(Exit::Software, "runtime")?;
    let mut console = Console {
        input: &mut io::stdin().lock(),
        output: &mut io::stdout().lock(),
        errors: &mut io::stderr().lock(),
        prompt: &mut TerminalPrompt,
        bars: io::stderr().is_terminal(),
    };
    let exit = runtime.block_on(admin_cli::run(command, &socket, &mut console));
    let is_unreachable = exit == admin_cli::Exit::Unavailable && file.is_none();
    if let Some(file) = socket_discovery::settings_file(run)
        && is_unreachable
        && !has_target
    {
        let file = file.display();
        output::print_error(&format!("to reach the service on this machine, pass --config {file}"));
    }
    Ok(exit.into())
}

/// A fenced server has exited, so only its files can say why nobody answers.
fn fence(data_dir: &Path) -> Option<Failure> {
    let disk = disk::RealDisk::unlocked(data_dir);
    let contradiction = replicas::recorded_contradiction(&disk).ok()??;
    let known = replicas::persisted_topology(&disk).ok().flatten();
    Some(server::compose::fence_failure(contradiction, known.as_ref()))
}
