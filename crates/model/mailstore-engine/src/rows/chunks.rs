//! Splits the rows of a subject into the chunks that a slot move copies.

use bytes::Bytes;
use mailstore::slots::{CopiedRow, INSTALL_BYTES_MAX};

/// Splits the rows of a subject into chunks for [`InstallRows::rows`](mailstore::slots::InstallRows::rows) of at most about [`INSTALL_BYTES_MAX`] each.
/// Returns at least one chunk.
#[must_use]
pub fn into_chunks(rows: impl IntoIterator<Item = (Bytes, Bytes)>) -> Vec<Vec<CopiedRow>> {
    let mut chunks = vec![Vec::new()];
    let mut capacity = INSTALL_BYTES_MAX;
    for (key, value) in rows.into_iter().filter(|(key, _)| crate::layout::key::is_copied(key)) {
        let mut rest = value;
        let mut append = false;
        loop {
            if capacity < key.len() + rest.len() && capacity < INSTALL_BYTES_MAX {
                chunks.push(Vec::new());
                capacity = INSTALL_BYTES_MAX;
            }
            let value = rest.split_to(rest.len().min(capacity.saturating_sub(key.len()).max(1)));
            capacity = capacity.saturating_sub(key.len() + value.len());
            let key = key.clone();
            if let Some(chunk) = chunks.last_mut() {
                chunk.push(CopiedRow { key, value, append });
            }
            append = true;
            if rest.is_empty() {
                break;
            }
        }
    }
    chunks
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(size: usize) -> (Bytes, Bytes) {
        (Bytes::from_static(b"\x06key"), Bytes::from(vec![7; size]))
    }

    fn check(sizes: &[usize], expected: &[&[(usize, bool)]]) {
        let chunks = into_chunks(sizes.iter().map(|size| row(*size)));
        let found: Vec<Vec<_>> = chunks
            .iter()
            .map(|chunk| chunk.iter().map(|row| (row.value.len(), row.append)).collect())
            .collect();
        assert_eq!(found, expected);
    }

    #[test]
    fn rows_are_split_into_chunks_that_fit_an_entry() {
        const MAX: usize = INSTALL_BYTES_MAX;
        check(&[], &[&[]]);
        check(&[0, 5], &[&[(0, false), (5, false)]]);
        check(&[MAX - 10, 10], &[&[(MAX - 10, false)], &[(10, false)]]);
        check(&[2 * MAX], &[&[(MAX - 4, false)], &[(MAX - 4, true)], &[(8, true)]]);
    }

    #[test]
    fn copy_progress_row_is_not_copied() {
        let arrival = Bytes::from_static(crate::layout::key::ARRIVAL);
        assert_eq!(into_chunks([(arrival, Bytes::new())]), [[]]);
    }
}
