//! Cuts the rows of a large subject into parts at boundaries that depend on the rows alone, so that a change alters few parts.

use kv::Row;
use xxhash_rust::xxh3::xxh3_64;

use super::PART_BYTES;

/// A change rewrites about twice this much, and each part takes about 20 bytes of every manifest.
const PART_BYTES_MEAN: u64 = 8 * 1024;

/// The rows of one subject that belong to no part yet.
#[derive(Default)]
pub(super) struct Cutter {
    rows: Vec<Row>,
    bytes: usize,
    has_begun: bool,
}

impl Cutter {
    /// Takes the next rows, and returns the parts that they complete. A subject that arrives at once is small, and stays whole.
    pub(super) fn cut(&mut self, rows: Vec<Row>, is_last: bool) -> Vec<Vec<Row>> {
        let is_large = self.has_begun || !is_last;
        self.has_begun = true;
        let mut parts = Vec::new();
        for row in rows {
            let bytes = row.key.len() + row.value.len();
            let is_boundary = is_large && xxh3_64(&row.key) % PART_BYTES_MEAN < bytes as u64;
            self.bytes += bytes;
            self.rows.push(row);
            if is_boundary || self.bytes >= PART_BYTES {
                parts.push(self.take());
            }
        }
        if is_last && !self.rows.is_empty() {
            parts.push(self.take());
        }
        parts
    }

    fn take(&mut self) -> Vec<Row> {
        self.bytes = 0;
        std::mem::take(&mut self.rows)
    }
}
