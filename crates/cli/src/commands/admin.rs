//! Runs the `admin-cli` commands (`facteur account`, `mailbox`, `quota` and so on) against the server that the settings
//! describe.

use std::io::{self, IsTerminal};
use std::path::Path;
use std::process::ExitCode;

use admin_cli::{AdminCommand, Console, TerminalPrompt};
use host::exit::{Exit, Failure, OrExit};
use host::output;
use host::socket_discovery::{self, RUNTIME_DIRECTORY};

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
    let connection = &command.common().connection;
    let is_unreachable = exit == admin_cli::Exit::Unavailable && file.is_none();
    let has_target = connection.server.is_some() || connection.socket.is_some();
    if let Some(file) = socket_discovery::settings_file(run).filter(|_| is_unreachable && !has_target) {
        let file = file.display();
        output::print_error(&format!(
            "to reach the service on this machine, pass --config {file}"
        ));
    }
    if exit == admin_cli::Exit::Unavailable && !has_target {
        explain_fence(&settings.server.data_dir);
    }
    Ok(exit.into())
}

/// A fenced server has exited, so only its files can say why nobody answers.
fn explain_fence(data_dir: &Path) {
    let disk = disk::RealDisk::unlocked(data_dir);
    let Ok(Some(contradiction)) = replicas::recorded_contradiction(&disk) else {
        return;
    };
    let known = replicas::persisted_topology(&disk).ok().flatten();
    output::print_error("the server on this machine has stopped itself:");
    server::compose::fence_failure(contradiction, known.as_ref()).report();
}
