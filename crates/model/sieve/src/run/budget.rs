//! The resource budget of an evaluation.

use std::cell::Cell;

use super::Halt;
use crate::options::RunOptions;

/// The remaining budget, shared by all scripts of an evaluation.
pub(super) struct Budget {
    /// In scanned bytes. Counted in whole steps, short strings would be free, and there can be many.
    bytes_left: Cell<u64>,
    edits_left: usize,
    includes_left: usize,
}

/// The number of scanned bytes that cost as much as one command.
const BYTES_PER_STEP: u64 = 64;

/// The fixed cost of a string, added to its length.
pub(super) const STRING_OVERHEAD_BYTES: usize = 8;

impl Budget {
    pub fn new(options: &RunOptions) -> Self {
        Self {
            bytes_left: Cell::new(options.steps_max.saturating_mul(BYTES_PER_STEP)),
            edits_left: options.edits_max,
            includes_left: options.includes_max,
        }
    }

    pub fn step(&self, steps: u64) -> Result<(), Halt> {
        self.pay(steps.saturating_mul(BYTES_PER_STEP))
    }

    /// Charges for scanning this many bytes.
    pub fn charge_scan(&self, bytes: usize) -> Result<(), Halt> {
        self.pay(u64::try_from(bytes).unwrap_or(u64::MAX))
    }

    fn pay(&self, bytes: u64) -> Result<(), Halt> {
        let left = self.bytes_left.get().checked_sub(bytes);
        self.bytes_left.set(left.ok_or("The scripts exceeded the execution limit.")?);
        Ok(())
    }

    pub fn edit(&mut self) -> Result<(), Halt> {
        let left = self.edits_left.checked_sub(1);
        self.edits_left = left.ok_or("The scripts exceeded the limit on message edits.")?;
        Ok(())
    }

    pub fn include(&mut self) -> Result<(), Halt> {
        let left = self.includes_left.checked_sub(1);
        self.includes_left = left.ok_or("Too many scripts are included.")?;
        Ok(())
    }
}
