//! Input and output of commands.

use std::io::{self, BufRead, Write};

/// The streams of a command: the process's own in the binary, buffers in tests.
pub struct Console<'a> {
    /// Standard input, for `--password-stdin`.
    pub input: &'a mut dyn BufRead,
    /// Standard output, for results.
    pub output: &'a mut dyn Write,
    /// Standard error, for errors, warnings and progress.
    pub errors: &'a mut dyn Write,
    /// Prompts for passwords and confirmations.
    pub prompt: &'a mut dyn PasswordPrompt,
    /// Whether standard error is a terminal that can show progress bars.
    pub bars: bool,
}

/// Escapes the control characters in names that users have chosen, which would reorder the text around them.
pub(crate) struct Escaping<'a>(pub(crate) &'a mut dyn Write);

impl Write for Escaping<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        // Formatting and JSON output write whole characters.
        let text = String::from_utf8_lossy(bytes);
        self.0.write_all(audit::escape_controls(&text).as_bytes())?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

/// Prompts the operator.
pub trait PasswordPrompt {
    /// Shows the prompt and reads a line without echo.
    ///
    /// # Errors
    ///
    /// Fails if there is no terminal.
    fn ask(&mut self, message: &str) -> io::Result<String>;

    /// Shows the prompt and reads a line with echo.
    ///
    /// # Errors
    ///
    /// Fails if there is no terminal.
    fn ask_with_echo(&mut self, message: &str) -> io::Result<String>;
}
