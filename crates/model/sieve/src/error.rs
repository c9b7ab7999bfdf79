//! Compile errors, runtime errors and failures of the execution context.

use std::fmt;

/// The category of an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorKind {
    /// The script is at fault.
    Client,
    /// A transient failure.
    Transient,
}

/// A user-facing compile diagnostic.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("line {line}, column {column}: {message}")]
pub struct CompileError {
    /// The 1-based line.
    pub line: u32,
    /// The 1-based column, in characters.
    pub column: u32,
    /// Describes the problem and, if known, the fix.
    pub message: String,
}

/// The first diagnostics of a rejected script, in source order. Never empty.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CompileErrors(Vec<CompileError>);

impl CompileErrors {
    /// Returns the diagnostics.
    pub fn all(&self) -> &[CompileError] {
        &self.0
    }

    /// Returns the error's category.
    pub fn kind(&self) -> ErrorKind {
        ErrorKind::Client
    }

    /// Returns whether a retry may succeed; always false.
    pub fn is_retryable(&self) -> bool {
        false
    }
}

impl fmt::Display for CompileErrors {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, error) in self.0.iter().enumerate() {
            let line_end = if at == 0 { "" } else { "\n" };
            write!(f, "{line_end}{error}")?;
        }
        Ok(())
    }
}

impl std::error::Error for CompileErrors {}

/// A runtime error that aborted a script. The message is kept (RFC 5228 §2.10.6).
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("line {line} of {}: {message}", self.script_label())]
pub struct RunError {
    /// The 0-based index of the top-level script.
    pub script: usize,
    /// The included script in which the error occurred, if any.
    pub included: Option<String>,
    /// The 1-based line.
    pub line: u32,
    /// Describes the problem.
    pub message: String,
}

impl RunError {
    fn script_label(&self) -> String {
        match &self.included {
            Some(name) => format!("the included script \"{name}\""),
            None => format!("script {}", self.script + 1),
        }
    }

    /// Returns the error's category.
    pub fn kind(&self) -> ErrorKind {
        ErrorKind::Client
    }

    /// Returns whether a retry may succeed; false, since the same inputs fail again.
    pub fn is_retryable(&self) -> bool {
        false
    }
}

/// Data that a script needs is temporarily unavailable. No action may be taken on the message; the sender retries.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Unavailable(pub String);

impl Unavailable {
    /// Returns the error's category.
    pub fn kind(&self) -> ErrorKind {
        ErrorKind::Transient
    }

    /// Returns whether a retry may succeed; always true.
    pub fn is_retryable(&self) -> bool {
        true
    }
}

/// A diagnostic with its byte offset in the script.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Diagnostic {
    pub at: usize,
    pub message: String,
    /// Whether the cause is a missing extension, which `ihave` defers to run time.
    pub is_missing_extension: bool,
}

impl Diagnostic {
    pub fn new(at: usize, message: impl Into<String>) -> Self {
        Self { at, message: message.into(), is_missing_extension: false }
    }

    pub fn missing_extension(at: usize, message: impl Into<String>) -> Self {
        Self { is_missing_extension: true, ..Self::new(at, message) }
    }
}

/// Maximum number of diagnostics reported.
pub(crate) const DIAGNOSTICS_MAX: usize = 20;

/// Sorts and truncates diagnostics, and resolves their offsets to line and column.
pub(crate) fn located(source: &[u8], mut diagnostics: Vec<Diagnostic>) -> CompileErrors {
    diagnostics.sort_by_key(|diagnostic| diagnostic.at);
    diagnostics.dedup();
    diagnostics.truncate(DIAGNOSTICS_MAX);
    let errors = diagnostics.into_iter().map(|diagnostic| {
        let (line, column) = position(source, diagnostic.at);
        CompileError { line, column, message: diagnostic.message }
    });
    CompileErrors(errors.collect())
}

/// Returns the line and column of a byte offset.
pub(crate) fn position(source: &[u8], at: usize) -> (u32, u32) {
    let before = source.get(..at).unwrap_or(source);
    let line_end = crate::syntax::line_end(source);
    let line_start = memchr::memrchr(line_end, before).map_or(0, |end| end + 1);
    let line = memchr::memchr_iter(line_end, before).count() + 1;
    let before = before.get(line_start..).unwrap_or_default();
    let column = String::from_utf8_lossy(before).trim_start_matches('\u{feff}').chars().count() + 1;
    let short = |number: usize| u32::try_from(number).unwrap_or(u32::MAX);
    (short(line), short(column))
}
