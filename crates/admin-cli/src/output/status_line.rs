//! Progress display for operations of unknown length.

use std::io;

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use tokio::time::Instant;

use crate::console::Console;
use crate::output::progress::LINE_INTERVAL;

/// A status line that is cleared on drop.
pub(crate) struct StatusLine {
    spinner: Option<ProgressBar>,
    last_printed: Instant,
}

impl StatusLine {
    pub(crate) fn begin(console: &Console<'_>) -> Self {
        let spinner = || ProgressBar::with_draw_target(None, ProgressDrawTarget::stderr());
        Self {
            spinner: console.bars.then(|| spinner().with_style(ProgressStyle::default_spinner())),
            last_printed: Instant::now(),
        }
    }

    /// Replaces the line on a terminal; otherwise prints it periodically.
    pub(crate) fn show(&mut self, line: String, console: &mut Console<'_>) -> io::Result<()> {
        if let Some(spinner) = &self.spinner {
            spinner.set_message(line);
            spinner.tick();
            return Ok(());
        }
        let now = Instant::now();
        if now - self.last_printed >= LINE_INTERVAL {
            self.last_printed = now;
            writeln!(console.errors, "{line}")?;
            console.errors.flush()?;
        }
        Ok(())
    }
}
