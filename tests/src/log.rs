//! Diagnostic output of tests.

use std::time::Instant;

/// Writes a line to stderr, where the test runner captures it.
pub fn info(text: &str) {
    eprintln!("{text}");
}

/// Logs a step and then its duration.
pub fn timed<T>(what: &str, work: impl FnOnce() -> T) -> T {
    eprint!("{what} ... ");
    let began = Instant::now();
    let done = work();
    eprintln!("{:.1} s", began.elapsed().as_secs_f64());
    done
}

/// Fails the test with a reason.
pub fn fail(reason: &str) -> ! {
    panic!("{reason}")
}
