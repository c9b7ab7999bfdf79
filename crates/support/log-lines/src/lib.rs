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
    causes.map(ToString::to_string).fold(error.to_string(), |text, cause| {
        if text.contains(&cause) { text } else { format!("{text}: {cause}") }
    })
}

#[cfg(test)]
mod tests {
    use std::fmt::Display;

    use super::*;

    #[derive(Debug)]
    struct Layered(&'static str, Option<Box<Layered>>);

    impl Display for Layered {
        fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            f.write_str(self.0)
        }
    }

    impl Error for Layered {
        fn source(&self) -> Option<&(dyn Error + 'static)> {
            self.1.as_deref().map(|cause| cause as &dyn Error)
        }
    }

    fn layered(words: &[&'static str]) -> Layered {
        let mut words = words.iter().rev();
        let last = Layered(words.next().expect("at least one"), None);
        words.fold(last, |cause, words| Layered(words, Some(Box::new(cause))))
    }

    #[test]
    fn each_cause_appears_once() {
        assert_eq!(with_causes(&layered(&["cannot start"])), "cannot start");
        assert_eq!(with_causes(&layered(&["cannot start", "disk full"])), "cannot start: disk full");
        assert_eq!(
            with_causes(&layered(&["cannot start: disk full", "disk full", "errno 28"])),
            "cannot start: disk full: errno 28"
        );
    }
}
