//! `facteur webhook`.

use host::exit::Failure;
use host::output;

use crate::arguments::SettingsArguments;
use crate::commands;

/// Sends a test event from this machine.
pub fn test(arguments: &SettingsArguments) -> Result<(), Failure> {
    let settings = commands::load(arguments, None)?;
    let id = server::runtime(&settings)?.block_on(server::compose::webhook::send_test(&settings))?;
    output::print(&format!("The receiver accepted the event {id}.\n"))
}
