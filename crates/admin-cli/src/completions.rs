//! Shell completions.

use std::io::{self, Write};

use clap::{Args, Command};
use clap_complete::{Generator, Shell};

/// Print a shell completion script to standard output
#[derive(Clone, Debug, Args)]
pub struct CompletionsArguments {
    /// Shell to generate completions for
    #[arg(value_enum)]
    pub shell: Shell,
}

/// Writes completions for all commands of the binary.
pub fn write_completions(
    arguments: &CompletionsArguments,
    program: &mut Command,
    output: &mut dyn Write,
) -> io::Result<()> {
    let name = program.get_name().to_owned();
    program.set_bin_name(name);
    program.build();
    arguments.shell.try_generate(program, output)
}
