//! The interaction matrix: properties that hold for every command, whatever else the client has enabled.
//!
//! Transcripts cover each extension alone; this covers combinations. `commands.rs` has a line per command, and each
//! test iterates over the lines with a given property. A new command needs a line. An extension that affects many
//! commands, as ACLs affect all that name a mailbox, needs a new [`Fact`](commands::Fact) on their lines and a test
//! over them.

mod account;
mod changes;
mod commands;
mod limits;
mod names;
mod numbers;
mod rev2;
mod states;

use imap_wire::command::{COMMANDS, CommandKind};

use commands::LINES;

#[test]
fn every_command_has_a_line() {
    let has_line = |kind: CommandKind| LINES.iter().any(|line| line.spec().kind == kind);
    let missing = COMMANDS.iter().filter(|spec| !has_line(spec.kind));
    let missing: Vec<_> = missing.map(|spec| spec.name).collect();
    assert!(missing.is_empty(), "commands.rs has no line for {missing:?}");
}

/// Fails with all mismatches, so that one run shows every broken combination.
fn report(failures: &[String]) {
    assert!(failures.is_empty(), "{} mismatches:\n{}", failures.len(), failures.join("\n"));
}
