//! Exit codes from sysexits(3) and the error messages that go with them.

use std::error::Error;
use std::fmt::Display;
use std::process::ExitCode;

use log_lines::with_causes;

use crate::output;

/// The sysexits(3) codes in use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    /// The command line is invalid.
    Usage = 64,
    /// The requested object does not exist, or the request was rejected.
    Data = 65,
    /// A required service is unavailable.
    Unavailable = 69,
    /// A bug or corruption. A server uses this code only if every restart would fail the same way, so a supervisor
    /// should leave it to an operator.
    Software = 70,
    /// The data directory is missing.
    Gone = 72,
    /// A file cannot be created.
    CannotCreate = 73,
    /// An I/O error.
    Io = 74,
    /// A retry may succeed, for example after a server crash.
    TemporaryFailure = 75,
    /// Permission was denied.
    NoPermission = 77,
    /// The settings are invalid.
    Config = 78,
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        Self::from(exit as u8)
    }
}

/// A fatal error: an exit code and its messages.
#[derive(Debug, PartialEq, Eq)]
pub struct Failure {
    exit: Exit,
    lines: Vec<String>,
    restarts: bool,
}

impl Failure {
    /// Creates a failure with one message.
    pub fn new(exit: Exit, line: impl Into<String>) -> Self {
        Self::of_lines(exit, vec![line.into()])
    }

    /// Creates a failure with one message per problem.
    pub fn of_lines(exit: Exit, lines: Vec<String>) -> Self {
        Self { exit, lines, restarts: false }
    }

    /// Creates the reason for which a server replaces its process with a new one.
    pub fn restart(line: impl Into<String>) -> Self {
        Self { restarts: true, ..Self::new(Exit::TemporaryFailure, line) }
    }

    /// Returns whether the failure was created by [`restart`](Self::restart).
    pub fn restarts(&self) -> bool {
        self.restarts
    }

    /// Appends a hint.
    pub fn advise(mut self, line: impl Into<String>) -> Self {
        self.lines.push(line.into());
        self
    }

    /// Returns the exit code.
    pub fn exit(&self) -> Exit {
        self.exit
    }

    /// Returns the messages.
    pub fn lines(&self) -> &[String] {
        &self.lines
    }

    /// Writes the lines to standard error and returns the exit code.
    pub fn report(&self) -> ExitCode {
        // A server that has failed must exit, or nothing restarts it.
        if !observability::is_stderr_stalled() {
            for line in &self.lines {
                output::print_error(line);
            }
        }
        self.exit.into()
    }
}

/// Converts component errors into fatal errors.
pub trait OrExit<T> {
    /// Maps an error to this exit code, with the attempted operation and the whole cause chain as its message.
    fn or_exit(self, exit: Exit, attempt: impl Display) -> Result<T, Failure>;
}

impl<T, E: Error> OrExit<T> for Result<T, E> {
    fn or_exit(self, exit: Exit, attempt: impl Display) -> Result<T, Failure> {
        self.map_err(|error| Failure::new(exit, format!("{attempt}: {}", with_causes(&error))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failure_names_the_operation() {
        let failed: Result<(), _> = Err(std::io::Error::other("no such file"));
        let failure = failed.or_exit(Exit::Io, "blobs").expect_err("a failure");
        assert_eq!((failure.exit(), failure.lines()), (Exit::Io, &["blobs: no such file".to_owned()][..]));
    }
}
