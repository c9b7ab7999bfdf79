//! The administration commands: `facteur account`, `alias`, `domain`, `mailbox`, `acl`, `undelete`, `backup`, `restore`,
//! `quota`, `status`, `doctor`, `session`, `queue`, `cluster`, `node`, `group`, `layout`, and the `sieve` subcommands
//! for users' scripts.
//!
//! [`AdminCommand`] defines the command line and is flattened into the binary's own. [`run()`] executes a
//! command against the administration service and returns an [`Exit`] code. It writes tables or
//! JSON to the caller's [`Console`].
//!
//! ```no_run
//! use admin_cli::{AdminCommand, Console, TerminalPrompt};
//! use clap::Parser;
//!
//! #[derive(Parser)]
//! enum Program {
//!     /// The binary's other commands go next to these.
//!     #[command(flatten)]
//!     Admin(AdminCommand),
//! }
//!
//! async fn run() -> std::process::ExitCode {
//!     let Program::Admin(command) = match Program::try_parse() {
//!         Ok(program) => program,
//!         Err(error) => return admin_cli::usage_exit(&error).into(),
//!     };
//!     let mut console = Console {
//!         input: &mut std::io::stdin().lock(),
//!         output: &mut std::io::stdout().lock(),
//!         errors: &mut std::io::stderr().lock(),
//!         prompt: &mut TerminalPrompt,
//!         bars: std::io::IsTerminal::is_terminal(&std::io::stderr()),
//!     };
//!     let socket = std::path::Path::new("admin.sock");
//!     admin_cli::run(&command, socket, &mut console).await.into()
//! }
//! ```
//!
//! The crate deliberately depends on neither settings nor storage: it only calls the ports in [`Services`]. Start
//! reading at `run.rs`, then `commands/account.rs`.
#![deny(missing_docs)]

mod account_file;
mod arguments;
mod backup_arguments;
mod cluster_arguments;
mod cluster_error;
mod cluster_service;
mod commands;
mod completions;
mod connection;
mod consent;
mod console;
mod error;
mod examples;
mod json;
mod login_arguments;
mod migration_arguments;
mod password;
mod point_in_time;
mod progress;
mod remedy;
mod run;
mod script_arguments;
mod size;
mod snapshot;
mod status_line;
mod table;
mod tenant_arguments;
mod token_arguments;
mod views;

pub use arguments::{AdminCommand, CommonArguments, Format};
pub use audit::escape_controls;
pub use cluster_error::ClusterError;
pub use cluster_service::{ClusterService, Services};
pub use completions::{CompletionsArguments, write_completions};
pub use connection::{Clients, ConnectionArguments};
pub use consent::{Answer, ConsentArguments};
pub use console::{Console, PasswordPrompt};
pub use error::{CliError, ErrorKind, Exit};
pub use password::TerminalPrompt;
pub use progress::Gauge;
pub use run::{execute, run, usage_exit};
pub use script_arguments::ScriptCommand;
pub use size::human;
