//! What all crates need to report a problem: an error with its causes on one line, and a limit on repeated lines.
//!
//! Not here: where the log goes and how it is formatted, which is in `observability`.
#![deny(missing_docs)]

mod throttle;

use std::error::Error;

pub use throttle::{LogPermit, LogRate, LogThrottle};

/// Formats an error with its causes, omitting any cause whose text is already included.
pub fn with_causes(error: &dyn Error) -> String {
    let causes = std::iter::successors(error.source(), |cause| (*cause).source());
    causes
        .map(ToString::to_string)
        .fold(error.to_string(), |text, cause| match text.contains(&cause) {
            true => text,
            false => format!("{text}: {cause}"),
        })
}
