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
mod cluster_error;
mod cluster_service;
mod commands;
mod completions;
mod connection;
mod console;
mod error;
mod output;
mod password;
mod remedy;
mod run;
mod snapshot;

pub use arguments::consent::{Answer, ConsentArguments};
pub use arguments::point_in_time::start_of_period;
pub use arguments::size::human;
pub use arguments::{AdminCommand, CommonArguments};
pub use audit::escape_controls;
pub use cluster_error::ClusterError;
pub use cluster_service::{ClusterService, Services};
pub use commands::node::{InviteArguments, MachineRole};
pub use commands::sieve::ScriptCommand;
pub use completions::{CompletionsArguments, write_completions};
pub use connection::{Clients, ConnectionArguments};
pub use console::{Console, PasswordPrompt};
pub use error::{CliError, ErrorKind, Exit};
pub use output::Format;
pub use output::description::describe_account;
pub use output::progress::Gauge;
pub use password::TerminalPrompt;
pub use run::{execute, run, usage_exit};
