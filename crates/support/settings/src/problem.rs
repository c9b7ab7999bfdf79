//! Errors in settings and their locations.

use std::fmt;
use std::path::PathBuf;

/// Where a value comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Origin {
    /// The default.
    Default,
    /// The settings file. Line and column start at 1, and are 0 for the file as a whole.
    File {
        /// The path as given.
        path: PathBuf,
        /// The line.
        line: usize,
        /// The column, in characters.
        column: usize,
    },
    /// An environment variable.
    Environment {
        /// The variable's name.
        variable: String,
    },
    /// The command line.
    Argument {
        /// The argument's name, such as `--data-dir`.
        name: String,
    },
    /// A combination of several values.
    Combination,
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Default => f.write_str("default"),
            Self::File { path, line: 0, .. } => write!(f, "{}", path.display()),
            Self::File { path, line, column } => write!(f, "{}:{line}:{column}", path.display()),
            Self::Environment { variable } => write!(f, "environment variable {variable}"),
            Self::Argument { name } => write!(f, "argument {name}"),
            Self::Combination => f.write_str("settings"),
        }
    }
}

/// An error with its location. All are reported at once.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{origin}: {fault}")]
pub struct Problem {
    /// The error's location.
    pub origin: Origin,
    /// What is wrong.
    pub fault: Fault,
}

/// What is wrong with a setting.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Fault {
    /// The file cannot be read.
    #[error("failed to read the file: {reason}")]
    Unreadable {
        /// The cause.
        reason: String,
    },
    /// The file is not valid TOML.
    #[error("{message}")]
    Syntax {
        /// The parser's message.
        message: String,
    },
    /// There is no such option or section.
    #[error("unknown setting `{key}`{}", hint(.nearest.as_deref()))]
    Unknown {
        /// The key as written.
        key: String,
        /// The closest known name.
        nearest: Option<String>,
    },
    /// The value cannot be parsed as the option's type.
    #[error("`{key}`: {message}")]
    Invalid {
        /// The key as written.
        key: String,
        /// What is wrong with the value.
        message: String,
    },
    /// The value is outside the option's range.
    #[error("`{key}`: {value} is outside the range {min} to {max}")]
    OutOfRange {
        /// The key as written.
        key: String,
        /// The value.
        value: String,
        /// The minimum.
        min: &'static str,
        /// The maximum.
        max: &'static str,
    },
    /// Individually valid values conflict.
    #[error("{message}")]
    Conflict {
        /// A description of the conflict.
        message: String,
    },
}

fn hint(nearest: Option<&str>) -> String {
    nearest.map(|name| format!("; did you mean `{name}`?")).unwrap_or_default()
}

/// The category of a problem.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProblemKind {
    /// The file cannot be read.
    Environment,
    /// The input is invalid.
    Input,
}

impl Problem {
    pub(crate) fn new(origin: Origin, fault: Fault) -> Self {
        Self { origin, fault }
    }

    /// Returns the problem's category.
    pub fn kind(&self) -> ProblemKind {
        match self.fault {
            Fault::Unreadable { .. } => ProblemKind::Environment,
            Fault::Syntax { .. }
            | Fault::Unknown { .. }
            | Fault::Invalid { .. }
            | Fault::OutOfRange { .. }
            | Fault::Conflict { .. } => ProblemKind::Input,
        }
    }

    /// Returns whether a retry with the same settings may succeed, which it never does.
    pub fn is_retryable(&self) -> bool {
        false
    }
}
