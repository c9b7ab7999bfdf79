//! The container format of backups and offloaded mail: a header, frames, and a trailer that locates the
//! last frame.
//!
//! Each frame is compressed and sealed separately, so it can be read on its own. Its tag also covers the header, the
//! frame number and the last-frame flag, so reordering, truncation and appended data are detected.

use std::cell::RefCell;

use aws_lc_rs::rand;
use bytes::{Buf, Bytes};
use zstd::bulk::{Compressor, Decompressor};

use crate::error::{Error, Result};
use crate::seal::{FrameNumber, Seal, SealKey, TAG_BYTES};

const MAGIC: &[u8; 8] = b"facteurB";
/// Size of the header.
pub const HEADER_BYTES: usize = 26;
/// Size of each frame's length prefix.
pub const LENGTH_BYTES: usize = 4;
/// Size of the trailer: the last frame's length (including its prefix) and number.
pub const TRAILER_BYTES: usize = 8;

/// Halves mail text, faster than a disk can write.
const COMPRESSION_LEVEL: i32 = 1;
/// Shorter content does not compress.
const COMPRESSED_BYTES_MIN: usize = 64;
/// Maximum decompressed frame size, so that a crafted file cannot force an unbounded allocation.
const CONTENT_BYTES_MAX: u32 = 1 << 30;

thread_local! {
    /// Cached, because creating one costs as much as processing a small message.
    static COMPRESSOR: RefCell<Option<Compressor<'static>>> = RefCell::new(Compressor::new(COMPRESSION_LEVEL).ok());
    static DECOMPRESSOR: RefCell<Option<Decompressor<'static>>> = RefCell::new(Decompressor::new().ok());
}

/// What a file holds.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(u8)]
pub enum Kind {
    /// Message bodies and account rows.
    Pack = 1,
    /// The record of a run.
    Run = 2,
    /// Committed entries.
    Log = 3,
    /// Packs marked for deletion.
    Condemned = 4,
    /// The list of a group's runs and log files.
    Manifest = 5,
    /// The cache of the bodies that log files reference.
    LogReferences = 6,
    /// The offloaded bodies of one account.
    Mail = 7,
    /// What a catch-up has done and left out.
    Report = 8,
}

/// A file's permanent, random ID. It is an input to the key of its frames.
pub type FileId = [u8; 16];

/// Returns a new unique ID.
#[must_use]
pub fn new_id() -> FileId {
    let mut id = FileId::default();
    rand::fill(&mut id).expect("invariant: the system RNG is available");
    id
}

/// Returns a file's header. It is derived from the file's identity, so frames can be read without fetching it.
fn header(kind: Kind, is_encrypted: bool, id: FileId) -> [u8; HEADER_BYTES] {
    let mut header = [0; HEADER_BYTES];
    header[..8].copy_from_slice(MAGIC);
    header[8] = kind as u8;
    header[9] = u8::from(is_encrypted);
    header[10..].copy_from_slice(&id);
    header
}

/// Builds a file in memory.
pub struct FileWriter {
    data: Vec<u8>,
    seal: Seal,
    frames: u32,
}

impl FileWriter {
    /// Starts a file, which is encrypted if there is a key.
    #[must_use]
    pub fn new(key: Option<&SealKey>, kind: Kind, id: FileId) -> Self {
        let header = header(kind, key.is_some(), id);
        Self { data: header.to_vec(), seal: Seal::new(key, &header), frames: 0 }
    }

    /// Adds a frame and returns its size, including the length prefix.
    pub fn add(&mut self, content: &[u8]) -> u32 {
        self.close(content, false)
    }

    /// Adds the last frame.
    #[must_use]
    pub fn finish(mut self, content: &[u8]) -> Bytes {
        let number = self.frames;
        let length = self.close(content, true);
        self.data.extend_from_slice(&trailer(length, number));
        self.data.into()
    }

    fn close(&mut self, content: &[u8], is_last: bool) -> u32 {
        let mut frame = encoded(content);
        let number = FrameNumber { number: self.frames, is_last };
        self.seal.close(number, &mut frame);
        self.frames += 1;
        let length = u32::try_from(frame.len()).expect("invariant: a message is smaller than 1 GiB");
        self.data.extend_from_slice(&length.to_be_bytes());
        self.data.append(&mut frame);
        length + u32::BITS / 8
    }
}

fn trailer(length: u32, number: u32) -> [u8; TRAILER_BYTES] {
    (u64::from(length) << u32::BITS | u64::from(number)).to_be_bytes()
}

/// Parses the trailer into the length and number of the last frame.
#[must_use]
pub fn last_frame(trailer: [u8; TRAILER_BYTES]) -> (u32, u32) {
    let [a, b, c, d, e, f, g, h] = trailer;
    (u32::from_be_bytes([a, b, c, d]), u32::from_be_bytes([e, f, g, h]))
}

/// Verifies and decodes the frames of one file.
pub struct FrameReader {
    seal: Seal,
}

impl FrameReader {
    /// Returns the reader of the file with this ID.
    #[must_use]
    pub fn new(key: Option<&SealKey>, kind: Kind, id: FileId) -> Self {
        let header = header(kind, key.is_some(), id);
        Self { seal: Seal::new(key, &header) }
    }

    /// Returns the content of a length-prefixed frame, or `None` if it is damaged.
    #[must_use]
    pub fn open(&self, mut data: Bytes, number: u32, is_last: bool) -> Option<Bytes> {
        let length = data.try_get_u32().ok()?;
        if data.len() != usize::try_from(length).ok()? {
            return None;
        }
        let mut frame = Vec::from(data);
        let content = self.seal.open(FrameNumber { number, is_last }, &mut frame)?;
        let length = content.len();
        frame.truncate(length);
        decoded(frame.into())
    }
}

/// Reads a whole file, verifying every byte, and returns the content of its frames.
///
/// # Errors
/// [`Error::Damaged`]; no frames are returned in that case.
pub fn read(key: Option<&SealKey>, kind: Kind, name: &str, data: Bytes) -> Result<(FileId, Vec<Bytes>)> {
    let mut frames = Frames::begin(key, kind, data).ok_or_else(|| Error::damaged(name, "header"))?;
    let mut contents = Vec::new();
    for content in frames.by_ref() {
        contents.push(content.ok_or_else(|| Error::damaged(name, "content"))?);
    }
    Ok((frames.id, contents))
}

/// Iterates over a file's frames, yielding `None` for a damaged one. Stops after the first frame whose end cannot be
/// determined.
pub struct Frames {
    /// The ID of the file.
    pub id: FileId,
    reader: FrameReader,
    rest: Option<Bytes>,
    number: u32,
}

impl Frames {
    /// Returns `None` if the header is not valid for this kind of file.
    #[must_use]
    pub fn begin(key: Option<&SealKey>, kind: Kind, mut data: Bytes) -> Option<Self> {
        let begins = data.get(..HEADER_BYTES)?;
        let id: FileId = begins.get(10..)?.try_into().ok()?;
        if begins != header(kind, key.is_some(), id) {
            return None;
        }
        data.advance(HEADER_BYTES);
        Some(Self { id, reader: FrameReader::new(key, kind, id), rest: Some(data), number: 0 })
    }
}

impl Iterator for Frames {
    type Item = Option<Bytes>;

    fn next(&mut self) -> Option<Option<Bytes>> {
        let mut rest = self.rest.take()?;
        let length = rest.get(..LENGTH_BYTES).and_then(|length| length.try_into().ok());
        let Some(length) = length.map(u32::from_be_bytes).and_then(|length| usize::try_from(length).ok())
        else {
            return Some(None);
        };
        if length < TAG_BYTES || rest.len() < LENGTH_BYTES + length {
            return Some(None);
        }
        let frame = rest.split_to(LENGTH_BYTES + length);
        let is_last = rest.len() == TRAILER_BYTES;
        if is_last && rest[..] != trailer(u32::try_from(frame.len()).unwrap_or_default(), self.number) {
            return Some(None);
        }
        let content = self.reader.open(frame, self.number, is_last);
        self.number += 1;
        self.rest = (!is_last).then_some(rest);
        Some(content)
    }
}

/// Encoding of a frame's content.
const UNCOMPRESSED: u8 = 0;
const COMPRESSED: u8 = 1;

/// Compresses content if that saves more than a tenth.
fn encoded(content: &[u8]) -> Vec<u8> {
    if content.len() >= COMPRESSED_BYTES_MIN {
        let compressed = COMPRESSOR.with_borrow_mut(|compressor| compressor.as_mut()?.compress(content).ok());
        if let Some(compressed) = compressed.filter(|compressed| compressed.len() * 10 < content.len() * 9) {
            let length = u32::try_from(content.len()).expect("invariant: a message is smaller than 1 GiB");
            let mut encoded = Vec::with_capacity(compressed.len() + 5 + TAG_BYTES);
            encoded.push(COMPRESSED);
            encoded.extend_from_slice(&length.to_be_bytes());
            encoded.extend_from_slice(&compressed);
            return encoded;
        }
    }
    let mut encoded = Vec::with_capacity(content.len() + 1 + TAG_BYTES);
    encoded.push(UNCOMPRESSED);
    encoded.extend_from_slice(content);
    encoded
}

fn decoded(mut encoded: Bytes) -> Option<Bytes> {
    match encoded.try_get_u8().ok()? {
        UNCOMPRESSED => Some(encoded),
        COMPRESSED => {
            let length = encoded.try_get_u32().ok().filter(|length| *length <= CONTENT_BYTES_MAX)?;
            let length = usize::try_from(length).ok()?;
            let content = DECOMPRESSOR
                .with_borrow_mut(|decompressor| decompressor.as_mut()?.decompress(&encoded, length).ok())?;
            (content.len() == length).then(|| content.into())
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use zeroize::Zeroizing;

    use super::*;

    fn file(key: Option<&SealKey>, contents: &[&[u8]]) -> Bytes {
        let mut writer = FileWriter::new(key, Kind::Log, new_id());
        let (last, others) = contents.split_last().expect("a frame");
        for content in others {
            writer.add(content);
        }
        writer.finish(last)
    }

    #[test]
    fn frames_round_trip_and_any_corrupt_byte_is_detected() {
        let text = b"Received: from a by b; ".repeat(9);
        let contents: [&[u8]; 4] = [b"first", b"", &text, b"last"];
        let key = SealKey::from_key_file(&Zeroizing::new("0".repeat(32))).expect("a key");
        for key in [None, Some(&key)] {
            let whole = file(key, &contents);
            let (_, read_back) = read(key, Kind::Log, "file", whole.clone()).expect("whole");
            assert_eq!(read_back, contents);
            for at in 0..whole.len() {
                let mut damaged = whole.to_vec();
                damaged[at] ^= 1 << (at % 8);
                assert!(read(key, Kind::Log, "file", damaged.into()).is_err(), "{at}");
                assert!(read(key, Kind::Log, "file", whole.slice(..at)).is_err(), "{at}");
            }
            let longer = [&whole[..], &[0]].concat();
            assert!(read(key, Kind::Log, "file", longer.into()).is_err());
            assert!(read(key, Kind::Run, "file", whole).is_err());
        }
    }

    #[test]
    fn a_damaged_frame_does_not_hide_the_others() {
        let whole = file(None, &[b"first", b"second", b"third"]);
        let mut damaged = whole.to_vec();
        let at = damaged.windows(6).position(|part| part == b"second").expect("exists");
        damaged[at] = b'S';
        let frames = Frames::begin(None, Kind::Log, damaged.into()).expect("a file");
        let read: Vec<_> = frames.collect();
        assert_eq!(read, [Some(Bytes::from_static(b"first")), None, Some(Bytes::from_static(b"third"))]);
    }
}
