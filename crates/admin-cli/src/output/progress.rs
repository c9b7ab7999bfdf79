//! Progress reporting for long-running operations.

use std::io;
use std::time::Duration;

use indicatif::{MultiProgress, ProgressBar, ProgressDrawTarget, ProgressStyle};
use tokio::time::Instant;

use crate::arguments::size::human;
use crate::console::Console;

/// Minimum interval between progress lines while only the byte count changes.
pub(crate) const LINE_INTERVAL: Duration = Duration::from_secs(15);
const TEMPLATE: &str = "{bar:30} {msg}";

/// One unit of remaining work.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Part {
    /// Display name.
    pub(crate) name: String,
    /// Total size in bytes.
    pub(crate) bytes: u64,
    /// Bytes copied so far.
    pub(crate) copied: u64,
    /// Whether work on the part has started.
    pub(crate) begun: bool,
}

/// Tracks and displays the progress of an operation.
pub(crate) struct Progress {
    noun: &'static str,
    began: Instant,
    parts: usize,
    bytes: u64,
    /// The bytes that were copied before tracking began, which say nothing about the rate.
    bytes_before: Option<u64>,
    screen: Screen,
}

enum Screen {
    Bars(MultiProgress, Vec<ProgressBar>),
    Lines { last_printed: Option<(usize, Instant)> },
}

/// A progress measurement.
#[derive(Clone, PartialEq, Eq, Debug)]
struct Measure {
    done: usize,
    parts: usize,
    bytes_done: u64,
    bytes: u64,
    left: Option<Duration>,
}

impl Progress {
    /// Starts tracking; `noun` names the parts in the output.
    pub(crate) fn begin(noun: &'static str, console: &Console<'_>) -> Self {
        let screen = if console.bars {
            let target = ProgressDrawTarget::stderr();
            Screen::Bars(MultiProgress::with_draw_target(target), Vec::new())
        } else {
            Screen::Lines { last_printed: None }
        };
        Self::on(noun, screen)
    }

    fn on(noun: &'static str, screen: Screen) -> Self {
        Self { noun, began: Instant::now(), parts: 0, bytes: 0, bytes_before: None, screen }
    }

    /// Updates the display from the remaining parts.
    pub(crate) fn show(&mut self, remaining: &[Part], console: &mut Console<'_>) -> io::Result<()> {
        let measure = self.measure(remaining);
        let line = measure.line(self.noun);
        match &mut self.screen {
            Screen::Bars(screen, bars) => draw(screen, bars, &measure, line, remaining),
            Screen::Lines { last_printed } => {
                let now = Instant::now();
                let due =
                    last_printed.is_none_or(|(done, at)| done != measure.done || now - at >= LINE_INTERVAL);
                if due {
                    *last_printed = Some((measure.done, now));
                    writeln!(console.errors, "{line}")?;
                    console.errors.flush()?;
                }
            }
        }
        Ok(())
    }

    /// Clears the progress bars.
    pub(crate) fn end(self) {
        if let Screen::Bars(screen, _) = self.screen {
            // This only fails if the terminal is gone.
            let _ = screen.clear();
        }
    }

    fn measure(&mut self, remaining: &[Part]) -> Measure {
        // Newly discovered work increases the total, so that progress never becomes negative.
        self.parts = self.parts.max(remaining.len());
        let missing: u64 = remaining.iter().map(|part| part.bytes.saturating_sub(part.copied)).sum();
        self.bytes = self.bytes.max(missing).max(remaining.iter().map(|part| part.bytes).sum());
        let done = self.parts - remaining.len();
        let bytes_done = self.bytes - missing;
        let took = self.began.elapsed();
        let bytes_since = bytes_done.saturating_sub(*self.bytes_before.get_or_insert(bytes_done));
        let left = match (bytes_since, done) {
            (0, 0) => None,
            (0, _) => estimate_remaining(took, remaining.len() as u64, done as u64),
            _ => estimate_remaining(took, missing, bytes_since),
        };
        Measure { done, parts: self.parts, bytes_done, bytes: self.bytes, left }
    }
}

fn estimate_remaining(took: Duration, missing: u64, done: u64) -> Option<Duration> {
    let seconds = u128::from(took.as_secs()) * u128::from(missing) / u128::from(done.max(1));
    Some(Duration::from_secs(u64::try_from(seconds).ok()?))
}

impl Measure {
    fn line(&self, noun: &str) -> String {
        let mut line = format!("{} of {} {noun}", self.done, self.parts);
        if self.bytes > 0 {
            line = format!("{line}, {} of {}", human(self.bytes_done), human(self.bytes));
        }
        if let Some(left) = self.left.filter(|left| !left.is_zero()) {
            line = format!("{line}, about {} left", humantime::format_duration(left));
        }
        line
    }

    /// Returns the position and length of the bar.
    fn bar(&self) -> (u64, u64) {
        if self.bytes > 0 {
            return (self.bytes_done, self.bytes);
        }
        (self.done as u64, self.parts.max(1) as u64)
    }
}

fn style() -> ProgressStyle {
    ProgressStyle::with_template(TEMPLATE).unwrap_or_else(|_| ProgressStyle::default_bar())
}

/// A single progress bar, or periodic lines without a terminal, for callers that count progress themselves.
#[derive(Debug)]
pub struct Gauge {
    bar: Option<ProgressBar>,
    last_printed: Instant,
}

impl Gauge {
    /// Starts reporting, with a bar on standard error if that is a terminal.
    #[must_use]
    pub fn begin(is_terminal: bool) -> Self {
        let target = ProgressDrawTarget::stderr;
        let bar = is_terminal.then(|| ProgressBar::with_draw_target(Some(1), target()).with_style(style()));
        let last_printed = Instant::now();
        Self { bar, last_printed }
    }

    /// Updates the bar. Without a bar, returns whether the caller should print a line.
    pub fn show(&mut self, done: u64, all: u64, line: &str) -> bool {
        if let Some(bar) = &self.bar {
            bar.set_length(all.max(1));
            bar.set_position(done);
            bar.set_message(line.to_owned());
            return false;
        }
        let is_due = self.last_printed.elapsed() >= LINE_INTERVAL;
        if is_due {
            self.last_printed = Instant::now();
        }
        is_due
    }

    /// Hides the bar while `write` prints.
    pub fn suspend(&self, write: impl FnOnce()) {
        match &self.bar {
            Some(bar) => bar.suspend(write),
            None => write(),
        }
    }

    /// Clears the bar.
    pub fn end(self) {
        if let Some(bar) = self.bar {
            bar.finish_and_clear();
        }
    }
}

fn draw(
    screen: &MultiProgress,
    bars: &mut Vec<ProgressBar>,
    measure: &Measure,
    line: String,
    remaining: &[Part],
) {
    let begun: Vec<&Part> = remaining.iter().filter(|part| part.begun).collect();
    while bars.len() <= begun.len() {
        bars.push(screen.add(ProgressBar::new(1).with_style(style())));
    }
    for spare in bars.split_off(begun.len() + 1) {
        screen.remove(&spare);
    }
    let whole = (measure.bar(), line);
    let parts = begun.iter().map(|part| {
        let size = human(part.bytes);
        let line = format!("{}, {} of {size}", part.name, human(part.copied.min(part.bytes)));
        ((part.copied.min(part.bytes), part.bytes.max(1)), line)
    });
    for (bar, ((position, length), line)) in bars.iter().zip(std::iter::once(whole).chain(parts)) {
        bar.set_length(length);
        bar.set_position(position);
        bar.set_message(line);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn part(bytes: u64, copied: u64) -> Part {
        Part { name: String::new(), bytes, copied, begun: true }
    }

    #[tokio::test(start_paused = true)]
    async fn remaining_time_is_estimated_from_progress() {
        let mut progress = Progress::on("replicas", Screen::Lines { last_printed: None });
        let mut check = |remaining: &[Part], expected: &str| {
            assert_eq!(progress.measure(remaining).line("replicas"), expected);
        };
        check(&[part(2048, 0), part(2048, 0)], "0 of 2 replicas, 0 B of 4.0 KiB");
        tokio::time::advance(Duration::from_secs(10)).await;
        check(&[part(2048, 1024), part(2048, 0)], "0 of 2 replicas, 1.0 KiB of 4.0 KiB, about 30s left");
        tokio::time::advance(Duration::from_secs(10)).await;
        check(&[part(2048, 0)], "1 of 2 replicas, 2.0 KiB of 4.0 KiB, about 20s left");
        check(&[], "2 of 2 replicas, 4.0 KiB of 4.0 KiB");
    }

    #[tokio::test(start_paused = true)]
    async fn earlier_progress_does_not_shorten_the_estimate() {
        let mut progress = Progress::on("replicas", Screen::Lines { last_printed: None });
        assert_eq!(progress.measure(&[part(1000, 500)]).left, None);
        tokio::time::advance(Duration::from_secs(10)).await;
        assert_eq!(progress.measure(&[part(1000, 600)]).left, Some(Duration::from_secs(40)));
    }

    #[tokio::test(start_paused = true)]
    async fn lines_are_throttled_without_a_terminal() {
        let mut gauge = Gauge::begin(false);
        assert!(!gauge.show(1, 2, "half"));
        tokio::time::advance(LINE_INTERVAL).await;
        assert!(gauge.show(1, 2, "half"));
        assert!(!gauge.show(2, 2, "all"));
    }
}
