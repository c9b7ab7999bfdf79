//! The stored form of a page.
//!
//! | Bytes | Content |
//! |---|---|
//! | 2 | The version of its summaries |
//! | 2 | The number of entries |
//! | 32 each | Their blob IDs |
//! | 8 | The start of the BLAKE3 hash of the above, which lets background jobs read no further |
//! | 4 | The length of the rest before compression |
//! | the rest | One zstd frame with the length (4 bytes) and the bytes of each slim summary |
//!
//! Numbers are little-endian. A summary that is too large for the page has no bytes.

use bytes::Bytes;
use mailstore::BlobId;

use super::PAGE_MESSAGES;
use crate::stored_content::SUMMARY_VERSION;

const CHECKSUM_BYTES: usize = 8;
const BLOBS_AT: usize = 4;
/// The start of a page that suffices for [`blobs_of`].
pub(super) const HEAD_BYTES_MAX: usize = BLOBS_AT + PAGE_MESSAGES * size_of::<BlobId>() + CHECKSUM_BYTES;
/// A larger summary is worth a read of its own.
const SUMMARY_BYTES_MAX: usize = 16 * 1024;
const RAW_BYTES_MAX: usize = PAGE_MESSAGES * (4 + SUMMARY_BYTES_MAX);
const ZSTD_LEVEL: i32 = 3;

/// A message in a page.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Entry {
    pub(super) blob: BlobId,
    /// The message's slim summary of the current version, or `None` if that did not fit.
    pub(super) slim: Option<Bytes>,
}

impl Entry {
    fn len(&self) -> usize {
        self.slim.as_ref().map_or(0, Bytes::len)
    }
}

/// Encodes a page of at most `bytes_max`, and omits the largest summaries as far as necessary. Returns `None` if that is not enough.
pub(super) fn encode(mut entries: Vec<Entry>, bytes_max: usize) -> Option<Bytes> {
    assert!(entries.len() <= PAGE_MESSAGES, "invariant: a page has one row");
    for entry in &mut entries {
        entry.slim.take_if(|slim| slim.len() > SUMMARY_BYTES_MAX);
    }
    loop {
        let page = encode_all(&entries)?;
        if page.len() <= bytes_max {
            return Some(page.into());
        }
        // Assuming that all compress equally well.
        let raw_bytes: usize = entries.iter().map(Entry::len).sum();
        let mut surplus = (raw_bytes - raw_bytes * bytes_max / page.len()).max(1);
        while surplus > 0 {
            let largest = entries.iter_mut().max_by_key(|entry| entry.len())?;
            surplus = surplus.saturating_sub(largest.slim.take()?.len());
        }
    }
}

fn encode_all(entries: &[Entry]) -> Option<Vec<u8>> {
    let mut page = SUMMARY_VERSION.0.to_le_bytes().to_vec();
    page.extend(u16::try_from(entries.len()).ok()?.to_le_bytes());
    let mut raw = Vec::new();
    for entry in entries {
        page.extend(entry.blob.0);
        raw.extend(u32::try_from(entry.len()).ok()?.to_le_bytes());
        raw.extend_from_slice(entry.slim.as_deref().unwrap_or_default());
    }
    page.extend(checksum(&page));
    page.extend(u32::try_from(raw.len()).ok()?.to_le_bytes());
    page.extend(zstd::bulk::compress(&raw, ZSTD_LEVEL).ok()?);
    Some(page)
}

/// Returns the blobs that the start of a page names, or `None` if it is damaged or its summaries have another version.
pub(super) fn blobs_of(page: &[u8]) -> Option<Vec<BlobId>> {
    split_head(page).map(|(blobs, _)| blobs)
}

fn split_head(page: &[u8]) -> Option<(Vec<BlobId>, &[u8])> {
    let count = page.strip_prefix(&SUMMARY_VERSION.0.to_le_bytes())?.first_chunk()?;
    let count = Some(usize::from(u16::from_le_bytes(*count))).filter(|count| *count <= PAGE_MESSAGES)?;
    let (head, rest) = page.split_at_checked(BLOBS_AT + count * size_of::<BlobId>())?;
    let rest = rest.strip_prefix(&checksum(head))?;
    let (blobs, _) = head.get(BLOBS_AT..)?.as_chunks();
    Some((blobs.iter().copied().map(BlobId).collect(), rest))
}

/// Decodes a page, unless it is damaged. The summaries share one buffer.
pub(super) fn decode(page: &[u8]) -> Option<Vec<Entry>> {
    let (blobs, rest) = split_head(page)?;
    let (raw_len, frame) = rest.split_first_chunk()?;
    let raw_len = Some(u32::from_le_bytes(*raw_len) as usize).filter(|len| *len <= RAW_BYTES_MAX)?;
    let raw = Bytes::from(zstd::bulk::decompress(frame, raw_len).ok()?);
    let mut rest = &raw[..];
    let entries = blobs.into_iter().map(|blob| {
        let (len, after) = rest.split_first_chunk()?;
        let (bytes, after) = after.split_at_checked(u32::from_le_bytes(*len) as usize)?;
        rest = after;
        let slim = (!bytes.is_empty()).then(|| raw.slice_ref(bytes));
        Some(Entry { blob, slim })
    });
    entries.collect()
}

fn checksum(head: &[u8]) -> [u8; CHECKSUM_BYTES] {
    let mut checksum = [0; CHECKSUM_BYTES];
    blake3::Hasher::new().update(head).finalize_xof().fill(&mut checksum);
    checksum
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns entries whose summaries have these lengths, and cannot be compressed.
    fn entries(lengths: impl IntoIterator<Item = usize>) -> Vec<Entry> {
        let entry = |(len, number): (usize, u8)| {
            let mut bytes = vec![0; len];
            blake3::Hasher::new().update(&[number]).finalize_xof().fill(&mut bytes);
            Entry { blob: BlobId([number; 32]), slim: (len > 0).then(|| bytes.into()) }
        };
        lengths.into_iter().zip(0..=u8::MAX).map(entry).collect()
    }

    #[test]
    fn page_round_trips_and_its_head_names_every_blob() {
        for count in [0, 1, PAGE_MESSAGES] {
            let entries = entries((0..count).map(|number| 10 * number));
            let page = encode(entries.clone(), usize::MAX).unwrap();
            let blobs = entries.iter().map(|entry| entry.blob).collect();
            assert_eq!(blobs_of(&page[..page.len().min(HEAD_BYTES_MAX)]), Some(blobs));
            assert_eq!(decode(&page), Some(entries));
        }
    }

    #[test]
    fn largest_summaries_are_omitted_but_still_named() {
        let kept = |bytes_max| {
            let page = encode(entries([500, 15_000, SUMMARY_BYTES_MAX + 1, 10_000, 5_000]), bytes_max)?;
            assert!(page.len() <= bytes_max);
            Some(Vec::from_iter(decode(&page)?.iter().map(Entry::len)))
        };
        assert_eq!(kept(1 << 20), Some(vec![500, 15_000, 0, 10_000, 5_000]));
        assert_eq!(kept(20_000), Some(vec![500, 0, 0, 10_000, 5_000]));
        assert_eq!(kept(2_500), Some(vec![500, 0, 0, 0, 0]));
        assert_eq!(kept(100), None);
    }

    #[test]
    fn page_of_the_first_format_names_nothing() {
        let mut page = vec![1];
        page.extend([7; 32]);
        page.extend(checksum(&page));
        assert_eq!(blobs_of(&page), None);
    }

    #[test]
    fn damage_never_panics_and_never_changes_the_named_blobs() {
        let page = encode(entries([40, 0, 70]), usize::MAX).unwrap();
        let blobs = blobs_of(&page);
        for at in 0..page.len() {
            assert_eq!(decode(&page[..at]), None, "cut at {at}");
            for bit in 0..8 {
                let mut damaged = page.to_vec();
                damaged[at] ^= 1 << bit;
                drop(decode(&damaged));
                assert!([&None, &blobs].contains(&&blobs_of(&damaged)), "byte {at}");
            }
        }
    }
}
