//! The stored form of a page.
//!
//! | Bytes | Content |
//! |---|---|
//! | 1 | The number of entries |
//! | 32 each | Their blob IDs |
//! | 8 | The start of the BLAKE3 hash of the above, which lets the sweep read no further |
//! | 4 | The length of the rest before compression |
//! | the rest | One zstd frame with the version (2 bytes), the length (4) and the bytes of each summary |
//!
//! Numbers are little-endian. A summary that is too large for the page has version 0 and no bytes.

use blobstore::{Summary, SummaryVersion};
use bytes::Bytes;
use mailstore::BlobId;

use super::PAGE_MESSAGES;

const CHECKSUM_BYTES: usize = 8;
/// The start of a page that suffices for [`blobs_of`].
pub(super) const HEAD_BYTES_MAX: usize = 1 + PAGE_MESSAGES * size_of::<BlobId>() + CHECKSUM_BYTES;
/// A larger summary is worth a read of its own.
const SUMMARY_BYTES_MAX: usize = 64 * 1024;
const RAW_BYTES_MAX: usize = PAGE_MESSAGES * (2 + 4 + SUMMARY_BYTES_MAX);
const OMITTED: SummaryVersion = SummaryVersion(0);
const ZSTD_LEVEL: i32 = 3;

/// A message in a page.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Entry {
    pub(super) blob: BlobId,
    /// `None` if it did not fit.
    pub(super) summary: Option<Summary>,
}

impl Entry {
    fn len(&self) -> usize {
        self.summary.as_ref().map_or(0, |summary| summary.bytes.len())
    }
}

/// Encodes a page of at most `bytes_max`, and omits the largest summaries as far as necessary. Returns `None` if that is not enough.
pub(super) fn encode(mut entries: Vec<Entry>, bytes_max: usize) -> Option<Bytes> {
    assert!(entries.len() <= PAGE_MESSAGES, "invariant: a page has one row");
    for entry in &mut entries {
        entry
            .summary
            .take_if(|summary| summary.bytes.len() > SUMMARY_BYTES_MAX);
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
            surplus = surplus.saturating_sub(largest.summary.take()?.bytes.len());
        }
    }
}

fn encode_all(entries: &[Entry]) -> Option<Vec<u8>> {
    let mut page = vec![u8::try_from(entries.len()).ok()?];
    let mut raw = Vec::new();
    for Entry { blob, summary } in entries {
        let (version, bytes) = summary.as_ref().map_or((OMITTED, &[][..]), |summary| {
            (summary.version, &summary.bytes[..])
        });
        page.extend(blob.0);
        raw.extend(version.0.to_le_bytes());
        raw.extend(u32::try_from(bytes.len()).ok()?.to_le_bytes());
        raw.extend_from_slice(bytes);
    }
    page.extend(checksum(&page));
    page.extend(u32::try_from(raw.len()).ok()?.to_le_bytes());
    page.extend(zstd::bulk::compress(&raw, ZSTD_LEVEL).ok()?);
    Some(page)
}

/// Returns the blobs that the start of a page names, or `None` if it is damaged.
pub(super) fn blobs_of(page: &[u8]) -> Option<Vec<BlobId>> {
    split_head(page).map(|(blobs, _)| blobs)
}

fn split_head(page: &[u8]) -> Option<(Vec<BlobId>, &[u8])> {
    let count = Some(usize::from(*page.first()?)).filter(|count| *count <= PAGE_MESSAGES)?;
    let (head, rest) = page.split_at_checked(1 + count * size_of::<BlobId>())?;
    let rest = rest.strip_prefix(&checksum(head))?;
    let (blobs, _) = head.get(1..)?.as_chunks();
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
        let (version, after) = rest.split_first_chunk()?;
        let (len, after) = after.split_first_chunk()?;
        let (bytes, after) = after.split_at_checked(u32::from_le_bytes(*len) as usize)?;
        rest = after;
        let version = SummaryVersion(u16::from_le_bytes(*version));
        let summary = (version != OMITTED).then(|| Summary {
            version,
            bytes: raw.slice_ref(bytes),
        });
        Some(Entry { blob, summary })
    });
    entries.collect()
}

fn checksum(head: &[u8]) -> [u8; CHECKSUM_BYTES] {
    let mut checksum = [0; CHECKSUM_BYTES];
    blake3::Hasher::new()
        .update(head)
        .finalize_xof()
        .fill(&mut checksum);
    checksum
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns entries whose summaries have these lengths, and cannot be compressed.
    fn entries(lengths: impl IntoIterator<Item = usize>) -> Vec<Entry> {
        let entry = |(len, number): (usize, u8)| {
            let mut bytes = vec![0; len];
            blake3::Hasher::new()
                .update(&[number])
                .finalize_xof()
                .fill(&mut bytes);
            let summary = Summary {
                version: SummaryVersion(1 + u16::from(number)),
                bytes: bytes.into(),
            };
            Entry {
                blob: BlobId([number; 32]),
                summary: Some(summary),
            }
        };
        lengths.into_iter().zip(0..).map(entry).collect()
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
            let page = encode(
                entries([1_000, 30_000, SUMMARY_BYTES_MAX + 1, 20_000, 10_000]),
                bytes_max,
            )?;
            assert!(page.len() <= bytes_max);
            Some(Vec::from_iter(decode(&page)?.iter().map(Entry::len)))
        };
        assert_eq!(kept(1 << 20), Some(vec![1_000, 30_000, 0, 20_000, 10_000]));
        assert_eq!(kept(40_000), Some(vec![1_000, 0, 0, 20_000, 10_000]));
        assert_eq!(kept(5_000), Some(vec![1_000, 0, 0, 0, 0]));
        assert_eq!(kept(100), None);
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
