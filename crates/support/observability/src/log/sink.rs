//! Non-blocking log output.

use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use opentelemetry::metrics::Meter;
use tracing_subscriber::fmt::MakeWriter;

use crate::error::Error;

/// Maximum bytes of queued lines.
const QUEUE_BYTES_MAX: usize = 4 * 1024 * 1024;
/// How long a flush waits for queued lines to be written.
const FLUSH_MAX: Duration = Duration::from_secs(1);

/// The sinks of the installed subscriber, that of the general log first.
static INSTALLED: OnceLock<Vec<Sink>> = OnceLock::new();

/// A shared log destination in which lines never interleave. A dedicated thread does the writing, so a stalled reader
/// never blocks a caller; lines are dropped and counted instead.
#[derive(Clone)]
pub struct Sink(Arc<Queue>);

#[derive(Default)]
struct Queue {
    /// The file's path, if the sink was opened from one.
    path: Option<PathBuf>,
    waiting: Mutex<Pending>,
    changed: Condvar,
    /// Lines that were dropped or could not be written.
    lost: AtomicU64,
}

#[derive(Default)]
struct Pending {
    lines: Vec<u8>,
    /// Lines dropped because the queue was full.
    dropped: u64,
    /// Since when the thread is writing a batch.
    writing: Option<Instant>,
    /// The reopened file, which receives all queued and later lines.
    next: Option<File>,
}

impl Sink {
    /// Creates a sink for any writer, with a thread that lives as long as the process.
    pub fn new(writer: impl Write + Send + 'static) -> Result<Self, Error> {
        Self::start(Box::new(writer), None)
    }

    fn start(writer: Box<dyn Write + Send>, path: Option<PathBuf>) -> Result<Self, Error> {
        let queue = Arc::new(Queue { path, ..Queue::default() });
        let taken = Arc::clone(&queue);
        let thread = std::thread::Builder::new().name("log-writer".to_owned());
        thread.spawn(move || taken.write_to(writer)).map_err(Error::LogThread)?;
        Ok(Self(queue))
    }

    /// Returns a sink for stderr.
    ///
    /// # Errors
    ///
    /// As [`Sink::new`].
    pub fn stderr() -> Result<Self, Error> {
        Self::new(io::stderr())
    }

    /// Opens a file for appending, readable only by its owner and group.
    ///
    /// # Errors
    ///
    /// Fails if the file cannot be opened or created, and as [`Sink::new`].
    pub fn file(path: &Path) -> Result<Self, Error> {
        Self::start(Box::new(open(path)?), Some(path.to_owned()))
    }

    /// Reopens the file by path after log rotation. No line is lost: written lines stay in the old file and all others
    /// go to the new one. Blocks.
    ///
    /// # Errors
    ///
    /// Fails if the file cannot be opened or created; the old one then stays in use.
    pub(crate) fn reopen(&self) -> Result<(), Error> {
        let Some(path) = &self.0.path else {
            return Ok(());
        };
        let file = open(path)?;
        self.0.lock().next = Some(file);
        self.0.changed.notify_all();
        Ok(())
    }

    /// Queues one line, or drops it if the queue is full.
    pub(crate) fn write_line(&self, line: &str) {
        let mut waiting = self.0.lock();
        if waiting.lines.len() + line.len() > QUEUE_BYTES_MAX {
            waiting.dropped += 1;
            self.0.lost.fetch_add(1, Ordering::Relaxed);
            return;
        }
        waiting.lines.extend_from_slice(line.as_bytes());
        drop(waiting);
        self.0.changed.notify_all();
    }

    /// Reports the number of lost lines as a counter.
    pub(crate) fn observe_losses(&self, meter: &Meter, name: &'static str) {
        let queue = Arc::clone(&self.0);
        meter
            .u64_observable_counter(name)
            .with_callback(move |observer| observer.observe(queue.lost.load(Ordering::Relaxed), &[]))
            .build();
    }

    /// Waits, with a short timeout, until the queued lines are written.
    pub(crate) fn flush(&self) {
        let unwritten = |waiting: &mut Pending| waiting.writing.is_some() || !waiting.is_idle();
        let Queue { changed, .. } = &*self.0;
        drop(changed.wait_timeout_while(self.0.lock(), FLUSH_MAX, unwritten));
    }

    /// Returns whether a write has been blocked for at least half of a flush.
    fn is_stalled(&self) -> bool {
        self.flush();
        let writing = self.0.lock().writing;
        writing.is_some_and(|since| since.elapsed() >= FLUSH_MAX / 2)
    }
}

fn open(path: &Path) -> Result<File, Error> {
    let mut options = OpenOptions::new();
    let opened = options.create(true).append(true).mode(0o640).open(path);
    opened.map_err(|source| Error::LogFile { path: path.to_owned(), source })
}

impl Pending {
    fn is_idle(&self) -> bool {
        self.lines.is_empty() && self.next.is_none()
    }
}

impl Queue {
    fn lock(&self) -> MutexGuard<'_, Pending> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn write_to(&self, mut writer: Box<dyn Write + Send>) {
        loop {
            let waited = self.changed.wait_while(self.lock(), |waiting| waiting.is_idle());
            let mut waiting = waited.unwrap_or_else(PoisonError::into_inner);
            let lines = std::mem::take(&mut waiting.lines);
            let dropped = std::mem::take(&mut waiting.dropped);
            let next = waiting.next.take();
            waiting.writing = Some(Instant::now());
            drop(waiting);
            if let Some(file) = next {
                writer = Box::new(file);
            }
            if dropped > 0 {
                // The queue has space again, so this warning lands where the dropped lines would have been.
                tracing::warn!(lines = dropped, "dropped log lines because the log output was too slow");
            }
            // A full log disk must not stop mail service.
            if writer.write_all(&lines).is_err() {
                let count = lines.iter().filter(|byte| **byte == b'\n').count();
                self.lost.fetch_add(count as u64, Ordering::Relaxed);
            }
            self.lock().writing = None;
            self.changed.notify_all();
        }
    }
}

/// Registers the process's sinks and flushes them on a panic.
pub(crate) fn install(sinks: Vec<Sink>) {
    if INSTALLED.set(sinks).is_err() {
        return;
    }
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        flush_log();
        match stalled_stderr() {
            Some(sink) => sink.write_line(&format!("{panic}\n")),
            None => report(panic),
        }
    }));
}

/// Waits, with a short timeout, until the log is written. Call it before the process exits.
pub fn flush_log() {
    INSTALLED.get().into_iter().flatten().for_each(Sink::flush);
}

/// Returns whether the log goes to stderr and its reader has stopped. A direct write would then block for ever, also to stdout,
/// which is usually the same pipe. Waits as [`flush_log`] does.
#[must_use]
pub fn is_stderr_stalled() -> bool {
    stalled_stderr().is_some()
}

fn stalled_stderr() -> Option<&'static Sink> {
    let log = INSTALLED.get()?.first()?;
    (log.0.path.is_none() && log.is_stalled()).then_some(log)
}

/// Buffers one event and queues it as a whole line.
pub struct LineWriter {
    sink: Sink,
    buffer: Vec<u8>,
}

impl Write for LineWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.buffer.extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Drop for LineWriter {
    fn drop(&mut self) {
        self.sink.write_line(&String::from_utf8_lossy(&self.buffer));
    }
}

impl<'a> MakeWriter<'a> for Sink {
    type Writer = LineWriter;

    fn make_writer(&'a self) -> LineWriter {
        LineWriter { sink: self.clone(), buffer: Vec::new() }
    }
}
