//! The clock and the records of a run.

use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use history_checker::{Command, Outcome, Record};

/// The state shared by all threads of a run. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Journal {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    begin: Instant,
    records: Mutex<Vec<Record>>,
    records_count: AtomicU64,
    faults: AtomicU64,
    acknowledged: AtomicU64,
    /// Whether clients must stop after their current command.
    paused: AtomicBool,
}

impl Journal {
    pub fn begin() -> Self {
        Self {
            shared: Arc::new(Shared {
                begin: Instant::now(),
                records: Mutex::new(Vec::new()),
                records_count: AtomicU64::new(0),
                faults: AtomicU64::new(0),
                acknowledged: AtomicU64::new(0),
                paused: AtomicBool::new(false),
            }),
        }
    }

    /// Returns the microseconds since the start.
    pub fn now(&self) -> u64 {
        u64::try_from(self.shared.begin.elapsed().as_micros()).unwrap_or(u64::MAX)
    }

    pub fn add(&self, record: Record) {
        self.shared.records_count.fetch_add(1, Ordering::Relaxed);
        if record.command.is_write() && record.outcome == Outcome::Ok {
            self.shared.acknowledged.fetch_add(1, Ordering::Relaxed);
        }
        if matches!(record.command, Command::Fault { .. }) {
            self.shared.faults.fetch_add(1, Ordering::Relaxed);
        }
        let mut records = self.shared.records.lock().unwrap_or_else(PoisonError::into_inner);
        records.push(record);
    }

    /// Counts the faults of all rounds.
    pub fn faults(&self) -> u64 {
        self.shared.faults.load(Ordering::Relaxed)
    }

    /// Counts the records of all rounds.
    pub fn count(&self) -> u64 {
        self.shared.records_count.load(Ordering::Relaxed)
    }

    /// Counts the acknowledged writes of all rounds.
    pub fn acknowledged(&self) -> u64 {
        self.shared.acknowledged.load(Ordering::Relaxed)
    }

    pub fn set_paused(&self, paused: bool) {
        self.shared.paused.store(paused, Ordering::SeqCst);
    }

    pub fn is_paused(&self) -> bool {
        self.shared.paused.load(Ordering::SeqCst)
    }

    /// Takes the records added since the last call.
    pub fn take(&self) -> Vec<Record> {
        let mut records = self.shared.records.lock().unwrap_or_else(PoisonError::into_inner);
        std::mem::take(&mut records)
    }
}

/// Writes records as JSON lines.
pub fn keep(records: &[Record], path: &Path) -> std::io::Result<()> {
    let mut file = BufWriter::new(File::create(path)?);
    for record in records {
        file.write_all(history_checker::write(record).as_bytes())?;
    }
    file.flush()
}
