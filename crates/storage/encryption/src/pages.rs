//! The pages of an encrypted file.
//!
//! ```text
//! file    header | page | page | …
//! page    length u16 | ciphertext of that length | tag 16 bytes | zeros
//! ```
//!
//! A page holds 512 plaintext bytes, the engines' sector size. Their writes never share a sector with durable data, so
//! the same holds for pages. On disk a page takes 530 bytes, or less if the file ends within it.
//!
//! Trailing zeros of a page are not encrypted, and an all-zero page is stored as zeros. A file can therefore be
//! extended or truncated within zeros without rewriting a page, which a power loss could tear. Rewriting unchanged data
//! yields the same ciphertext, because the page number is the nonce.

use disk::{DiskFile, Result, SECTOR_BYTES};

use crate::cipher::{Cipher, Key, TAG_BYTES, nonce};
use crate::header::HEADER_BYTES;

const PAGE_BYTES: usize = SECTOR_BYTES;
const LENGTH_BYTES: usize = 2;
/// Per-page overhead.
const FRAME_BYTES: usize = LENGTH_BYTES + TAG_BYTES;
const SLOT_BYTES: usize = FRAME_BYTES + PAGE_BYTES;
/// Maximum size of one read.
const PIECE_BYTES: usize = 128 * PAGE_BYTES;

/// Fills a page that fails authentication. It is neither a valid record of any engine nor free space.
const UNREADABLE: u8 = 0xff;

/// The outcome of a read.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ReadOutcome {
    /// All pages are intact.
    Intact,
    /// A page is corrupt or being written.
    Unreadable,
    /// The range extends past the end of the file.
    PastEnd,
}

/// Reads and writes the pages of one file.
#[derive(Debug)]
pub(crate) struct Pages(Cipher);

impl Pages {
    pub(crate) fn new(file_key: &Key) -> Self {
        Self(Cipher::new(file_key))
    }

    /// Fills `bytes` with the plaintext at `offset`.
    pub(crate) fn read(&self, file: &dyn DiskFile, bytes: &mut [u8], offset: u64) -> Result<ReadOutcome> {
        let mut found = ReadOutcome::Intact;
        let mut at = offset;
        let mut rest = bytes;
        while !rest.is_empty() {
            let len = rest.len().min(PIECE_BYTES - within_page(at));
            let (piece, behind) = rest.split_at_mut(len);
            match self.read_piece(file, piece, at)? {
                ReadOutcome::Intact => {}
                ReadOutcome::Unreadable => found = ReadOutcome::Unreadable,
                ReadOutcome::PastEnd => return Ok(ReadOutcome::PastEnd),
            }
            at += len as u64;
            rest = behind;
        }
        Ok(found)
    }

    fn read_piece(&self, file: &dyn DiskFile, piece: &mut [u8], offset: u64) -> Result<ReadOutcome> {
        let first = offset / PAGE_BYTES as u64;
        let mut within = within_page(offset);
        let count = (within + piece.len()).div_ceil(PAGE_BYTES);
        let disk_offset = page_offset(first);
        let mut slots = vec![0; count * SLOT_BYTES];
        match file.read_exact_at(&mut slots, disk_offset) {
            // The last page is shorter if the file ends within it.
            Err(disk::Error::PastEnd { .. }) => {
                let end = file.len()?;
                if offset + piece.len() as u64 > plaintext_len(end) {
                    return Ok(ReadOutcome::PastEnd);
                }
                slots.truncate(usize::try_from(end - disk_offset).unwrap_or(usize::MAX));
                file.read_exact_at(&mut slots, disk_offset)?;
            }
            read => read?,
        }
        let mut found = ReadOutcome::Intact;
        let mut rest = piece;
        for (number, slot) in (first..).zip(slots.chunks_mut(SLOT_BYTES)) {
            let page = self.open(number, slot).unwrap_or_else(|| {
                found = ReadOutcome::Unreadable;
                [UNREADABLE; PAGE_BYTES]
            });
            let wanted = page.get(within..).unwrap_or_default();
            let (part, behind) = rest.split_at_mut(wanted.len().min(rest.len()));
            part.copy_from_slice(wanted.get(..part.len()).unwrap_or_default());
            rest = behind;
            within = 0;
        }
        Ok(found)
    }

    /// Writes `bytes` at `offset`, preserving the rest of the affected pages.
    pub(crate) fn write(&self, file: &dyn DiskFile, bytes: &[u8], offset: u64) -> Result<()> {
        let len = plaintext_len(file.len()?);
        let end = offset + bytes.len() as u64;
        let start = offset - within_page(offset) as u64;
        let stop = end.next_multiple_of(PAGE_BYTES as u64).min(len).max(end);
        let mut pages = vec![0; usize::try_from(stop - start).unwrap_or(usize::MAX)];
        let (before, from) = pages.split_at_mut(within_page(offset));
        let (written, behind) = from.split_at_mut(bytes.len());
        let kept = usize::try_from(len.saturating_sub(start)).unwrap_or(usize::MAX);
        let kept = kept.min(before.len());
        self.read(file, before.get_mut(..kept).unwrap_or_default(), start)?;
        written.copy_from_slice(bytes);
        self.read(file, behind, end)?;
        let first = start / PAGE_BYTES as u64;
        let mut slots = Vec::with_capacity(pages.len().div_ceil(PAGE_BYTES) * SLOT_BYTES);
        for (number, page) in (first..).zip(pages.chunks(PAGE_BYTES)) {
            self.seal(number, page, &mut slots);
        }
        file.write_all_at(&slots, page_offset(first))
    }

    /// Truncates the file, or extends it with zeros.
    pub(crate) fn set_len(&self, file: &dyn DiskFile, len: u64) -> Result<()> {
        let old = plaintext_len(file.len()?);
        let within = within_page(len);
        if within > 0 && len < old {
            let start = len - within as u64;
            let end = old.min(start + PAGE_BYTES as u64);
            let mut page = vec![0; usize::try_from(end - start).unwrap_or(PAGE_BYTES)];
            self.read(file, &mut page, start)?;
            let (kept, cut) = page.split_at(within);
            // Truncated data must not reappear when the file is extended.
            if cut.iter().any(|byte| *byte != 0) {
                let number = start / PAGE_BYTES as u64;
                let mut slot = Vec::with_capacity(SLOT_BYTES);
                self.seal(number, kept, &mut slot);
                file.write_all_at(&slot, page_offset(number))?;
            }
        }
        file.set_len(stored_len(len))
    }

    /// Encrypts a page of up to 512 bytes and appends it to `slots`.
    fn seal(&self, number: u64, page: &[u8], slots: &mut Vec<u8>) {
        let end = slots.len() + FRAME_BYTES + page.len();
        let used = page.iter().rposition(|byte| *byte != 0);
        let used = used.and_then(|last| page.get(..=last)).unwrap_or_default();
        if !used.is_empty() {
            let length = u16::try_from(used.len()).expect("invariant: a page has at most 512 bytes");
            slots.extend(length.to_le_bytes());
            let start = slots.len();
            slots.extend_from_slice(used);
            let bytes = slots.get_mut(start..).unwrap_or_default();
            let tag = self.0.seal(nonce(number), &[], bytes);
            slots.extend(tag);
        }
        slots.resize(end, 0);
    }

    /// Decrypts a page; `None` if authentication fails.
    fn open(&self, number: u64, slot: &mut [u8]) -> Option<[u8; PAGE_BYTES]> {
        let mut page = [0; PAGE_BYTES];
        if slot.iter().all(|byte| *byte == 0) {
            return Some(page);
        }
        let (length, behind) = slot.split_first_chunk_mut::<LENGTH_BYTES>()?;
        let length = usize::from(u16::from_le_bytes(*length));
        let sealed = behind.get_mut(..length + TAG_BYTES)?;
        let bytes = self.0.open(nonce(number), &[], sealed)?;
        page.get_mut(..length)?.copy_from_slice(bytes);
        Some(page)
    }
}

fn within_page(offset: u64) -> usize {
    usize::try_from(offset % PAGE_BYTES as u64).expect("invariant: a remainder is smaller than its divisor")
}

/// Returns the on-disk offset of a page.
fn page_offset(page: u64) -> u64 {
    HEADER_BYTES as u64 + page * SLOT_BYTES as u64
}

/// Converts an on-disk file length to the plaintext length.
pub(crate) fn plaintext_len(stored: u64) -> u64 {
    let pages = stored.saturating_sub(HEADER_BYTES as u64);
    let last = (pages % SLOT_BYTES as u64).saturating_sub(FRAME_BYTES as u64);
    pages / SLOT_BYTES as u64 * PAGE_BYTES as u64 + last
}

/// Converts a plaintext length to the on-disk file length.
fn stored_len(plaintext: u64) -> u64 {
    let last = match within_page(plaintext) {
        0 => 0,
        within => (FRAME_BYTES + within) as u64,
    };
    page_offset(plaintext / PAGE_BYTES as u64) + last
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use disk::{Disk, DiskPath};
    use proptest::prelude::*;
    use sim_disk::SimDisk;

    use super::*;
    use crate::cipher::derive;

    /// Computed with an independent implementation of the algorithm.
    const KNOWN_PAGE: [u8; 41] = [
        0x15, 0x00, 0x98, 0x55, 0x94, 0x00, 0xa9, 0xf9, 0xd7, 0xa3, 0xf0, 0xb8, 0x9a, 0x69, 0x3e, 0x98, 0x7f,
        0x6b, 0x1e, 0xf1, 0x23, 0xee, 0x7d, 0x7a, 0x7b, 0x12, 0xc7, 0x3d, 0x3f, 0x75, 0xe0, 0x81, 0x19, 0x7b,
        0xad, 0x16, 0x7e, 0xba, 0x70, 0x00, 0x00,
    ];

    fn pages() -> Pages {
        Pages::new(&derive("test", &[b"file"]))
    }

    fn file(disk: &SimDisk) -> Arc<dyn DiskFile> {
        let file = disk.create_new(&DiskPath::new("f").expect("a name")).expect("made");
        file.set_len(HEADER_BYTES as u64).expect("a header");
        file
    }

    fn stored(file: &dyn DiskFile) -> Vec<u8> {
        let mut bytes = vec![0; usize::try_from(file.len().expect("a length")).expect("short")];
        file.read_exact_at(&mut bytes, 0).expect("read");
        bytes
    }

    #[test]
    fn plaintext_length_follows_from_file_length() {
        for plaintext in (0..1100).chain([1 << 40]) {
            assert_eq!(plaintext_len(stored_len(plaintext)), plaintext);
        }
        // A torn last page does not affect the pages before it.
        for torn in 0..SLOT_BYTES as u64 {
            assert!((512..1024).contains(&plaintext_len(stored_len(512) + torn)), "{torn}");
        }
    }

    #[test]
    fn page_format_is_stable() {
        let (disk, pages) = (SimDisk::new(1), Pages::new(&crate::cipher::Key::new([7; 32])));
        let file = file(&disk);
        pages.write(&*file, b"Subject: known answer\0\0", 512).expect("written");
        let stored = stored(&*file);
        assert_eq!(stored.get(HEADER_BYTES + SLOT_BYTES..), Some(&KNOWN_PAGE[..]));
    }

    #[test]
    fn rewriting_yields_same_ciphertext() {
        let (disk, pages) = (SimDisk::new(1), pages());
        let file = file(&disk);
        pages.write(&*file, &[5; 1300], 100).expect("written");
        let before = stored(&*file);
        let mut bytes = vec![0; 1200];
        assert_eq!(pages.read(&*file, &mut bytes, 150).expect("read"), ReadOutcome::Intact);
        pages.write(&*file, &bytes, 150).expect("written");
        assert_eq!(stored(&*file), before);
        assert!(before.windows(8).all(|bytes| bytes != [5; 8]));
    }

    #[test]
    fn only_modified_or_moved_page_is_unreadable() {
        let pages = pages();
        let check = |change: &dyn Fn(&SimDisk, &dyn DiskFile)| {
            let disk = SimDisk::new(1);
            let file = file(&disk);
            pages.write(&*file, &[5; 3 * PAGE_BYTES], 0).expect("written");
            change(&disk, &*file);
            let mut bytes = vec![0; 3 * PAGE_BYTES];
            let found = pages.read(&*file, &mut bytes, 0).expect("read");
            assert_eq!(found, ReadOutcome::Unreadable);
            let expected = [[5; PAGE_BYTES], [UNREADABLE; PAGE_BYTES], [5; PAGE_BYTES]];
            assert_eq!(bytes, expected.concat());
        };
        let second = page_offset(1);
        for byte in [0, 1, 2, 300, LENGTH_BYTES + PAGE_BYTES, SLOT_BYTES - 1] {
            check(&|disk, _| {
                let path = DiskPath::new("f").expect("a name");
                assert!(disk.flip_bits(&path, second + byte as u64, 4));
            });
        }
        check(&|_, file| {
            let first = stored(file);
            let first = first.get(HEADER_BYTES..HEADER_BYTES + SLOT_BYTES).expect("a page");
            file.write_all_at(first, second).expect("written");
        });
    }

    proptest! {
        /// After any writes and truncations, the file reads like a plaintext file.
        #[test]
        fn encrypted_file_behaves_like_plain_file(
            changes in proptest::collection::vec((any::<bool>(), 0..3000_u64, any::<u8>(), 0..1500_usize), 1..12),
        ) {
            let (disk, plain_disk, pages) = (SimDisk::new(1), SimDisk::new(2), pages());
            let file = file(&disk);
            let plain = plain_disk.create_new(&DiskPath::new("f").expect("a name")).expect("made");
            for (cuts, at, byte, len) in changes {
                if cuts {
                    pages.set_len(&*file, at).expect("cut");
                    plain.set_len(at).expect("cut");
                } else if len > 0 {
                    // Half of it may be zeros, which are not encrypted.
                    let bytes = [vec![byte; len.div_ceil(2)], vec![0; len / 2]].concat();
                    pages.write(&*file, &bytes, at).expect("written");
                    plain.write_all_at(&bytes, at).expect("written");
                }
                let expected = stored(&*plain);
                prop_assert_eq!(plaintext_len(file.len().expect("a length")), expected.len() as u64);
                let mut bytes = vec![0; expected.len()];
                prop_assert_eq!(pages.read(&*file, &mut bytes, 0).expect("read"), ReadOutcome::Intact);
                prop_assert!(bytes == expected);
                let mut beyond = [0; 2];
                let end = (expected.len() as u64).saturating_sub(1);
                prop_assert_eq!(pages.read(&*file, &mut beyond, end).expect("read"), ReadOutcome::PastEnd);
            }
        }
    }
}
