//! One module for each group of commands: its arguments, the calls to a service, and what it prints.

pub(crate) mod account;
mod account_file;
pub(crate) mod acl;
pub(crate) mod address;
pub(crate) mod alias;
pub(crate) mod backup;
pub(crate) mod cluster;
pub(crate) mod doctor;
pub(crate) mod domain;
pub(crate) mod forwarding;
pub(crate) mod group;
mod history;
pub(crate) mod layout;
pub(crate) mod login;
pub(crate) mod mail;
pub(crate) mod mailbox;
pub(crate) mod member;
mod migration;
pub(crate) mod node;
pub(crate) mod offload;
pub(crate) mod queue;
mod quorum;
pub(crate) mod quota;
pub(crate) mod rename;
pub(crate) mod restore;
mod running_scripts;
pub(crate) mod session;
pub(crate) mod sieve;
pub(crate) mod site;
mod slots;
pub(crate) mod status;
pub(crate) mod support;
pub(crate) mod team;
mod text_index;
pub(crate) mod token;
mod transfer;
pub(crate) mod undelete;

use std::path::Path;

use host::bounded_file;
use mailstore::ports::AccountSelector;

use crate::console::Console;
use crate::error::CliError;

/// Reads a file, or standard input for `-`, unless it has more than `bytes_max` bytes.
fn read(file: &Path, bytes_max: u64, console: &mut Console<'_>) -> Result<Vec<u8>, CliError> {
    let content = if file == Path::new("-") {
        bounded_file::read_from(&mut *console.input, bytes_max)
    } else {
        bounded_file::read(file, bytes_max)
    };
    content.map_err(|source| CliError::File { path: file.to_owned(), source })
}

/// Reads a text file, or standard input for `-`.
fn read_text(file: &Path, bytes_max: u64, console: &mut Console<'_>) -> Result<String, CliError> {
    let decoded = text_encoding::decode(&read(file, bytes_max, console)?);
    decoded.map_err(|error| invalid(format!("{}: {error}", file.display())))
}

fn invalid(message: String) -> CliError {
    CliError::Explained { message, exit: crate::Exit::Data }
}

/// Formats an account as it was given on the command line.
pub(crate) fn named(account: &AccountSelector) -> String {
    match account {
        AccountSelector::Address(address) => address.to_string(),
        AccountSelector::Id(id) => id.to_string(),
    }
}
