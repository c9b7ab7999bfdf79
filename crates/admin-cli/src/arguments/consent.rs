//! The confirmation prompt shared by all commands that destroy or move data.
//!
//! The operator must name the target: at the prompt or, without a terminal, on the command line. Scripts written before
//! the prompt existed therefore keep working.

use clap::Args;

use crate::console::PasswordPrompt;
use crate::error::CliError;

/// Whether to prompt for confirmation.
#[derive(Clone, Copy, Debug, Args)]
pub struct ConsentArguments {
    /// Do not prompt for confirmation
    #[arg(long)]
    pub(crate) yes: bool,
}

/// The text that the operator must type to confirm.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Answer<'a> {
    /// Text that the command line already contains. Without a terminal, the command proceeds.
    Given(&'a str),
    /// Text that the command line lacks, or an irreversible operation. Without a terminal, the command fails.
    Open(&'a str),
}

impl ConsentArguments {
    /// Describes the operation and waits for confirmation. Every destructive command calls this first.
    ///
    /// # Errors
    ///
    /// Fails if the operator does not confirm, or if the answer is `Answer::Open` and there is no terminal.
    pub fn obtain(
        self,
        prompt: &mut dyn PasswordPrompt,
        what: &str,
        answer: Answer<'_>,
    ) -> Result<(), CliError> {
        if self.yes {
            return Ok(());
        }
        let (Answer::Given(expected) | Answer::Open(expected)) = answer;
        match prompt.ask_with_echo(&format!("{what}\nType {expected} to continue: ")) {
            Ok(typed) if typed == expected => Ok(()),
            Ok(_) => Err(CliError::NotConfirmed),
            Err(error) => match answer {
                Answer::Given(_) => Ok(()),
                Answer::Open(_) => Err(CliError::Confirmation(error)),
            },
        }
    }
}
