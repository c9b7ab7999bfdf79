//! `facteur completions`.

use admin_cli::CompletionsArguments;
use clap::CommandFactory;
use host::exit::{Exit, Failure, OrExit};
use host::output;

use crate::arguments::Arguments;

/// Prints a shell's completion script.
pub fn run(arguments: &CompletionsArguments) -> Result<(), Failure> {
    output::print(&script(arguments)?)
}

fn script(arguments: &CompletionsArguments) -> Result<String, Failure> {
    let mut script = Vec::new();
    let written = admin_cli::write_completions(arguments, &mut Arguments::command(), &mut script);
    written.or_exit(Exit::Software, "completions")?;
    Ok(String::from_utf8_lossy(&script).into_owned())
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::arguments::Command;

    #[test]
    fn scripts_list_the_commands() {
        for shell in ["bash", "zsh", "fish"] {
            let parsed = Arguments::try_parse_from(["facteur", "completions", shell]).expect("valid");
            let Command::Completions(arguments) = parsed.command else {
                panic!("not completions");
            };
            let script = script(&arguments).expect("a script");
            for word in ["serve", "config", "demo", "data-dir", "account"] {
                assert!(script.contains(word), "{shell}: {word}");
            }
        }
    }
}
