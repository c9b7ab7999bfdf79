//! Packs of offloaded mail: a [file](crate::file) with one frame for each body, and an empty last one.
//!
//! The pack's row holds its key and the size of each frame, so one request reads any run of bodies.

use bytes::Bytes;
use mailstore::BlobId;
use mailstore::offload::{BodyName, PackContents, PackId, PackKey, PackedBody};

use crate::file::{FileWriter, FrameReader, HEADER_BYTES, Kind};
use crate::seal::SealKey;

/// The offset of the first body's frame.
pub const FIRST_FRAME: u64 = HEADER_BYTES as u64;

/// Builds a pack in memory. An ID and a key serve for one pack only, or nonces would repeat.
pub struct PackWriter(FileWriter);

impl PackWriter {
    /// Starts a pack.
    #[must_use]
    pub fn new(id: PackId, key: &PackKey) -> Self {
        Self(FileWriter::new(Some(&SealKey::from_secret(&key.0)), Kind::Mail, id.0))
    }

    /// Adds a body, and returns the size of its frame.
    pub fn add(&mut self, body: &[u8]) -> u32 {
        self.0.add(body)
    }

    /// Returns the object.
    #[must_use]
    pub fn finish(self) -> Bytes {
        self.0.finish(&[])
    }
}

/// Opens consecutive frames, of which the first has the number `first`. Yields `None` for each body that is damaged, cut off
/// or another than its row says.
pub fn open<'a>(
    id: PackId,
    key: &PackKey,
    first: u32,
    bodies: &'a [PackedBody],
    mut frames: Bytes,
) -> impl Iterator<Item = Option<(BlobId, Bytes)>> + use<'a> {
    let reader = FrameReader::new(Some(&SealKey::from_secret(&key.0)), Kind::Mail, id.0);
    bodies.iter().zip(first..).map(move |(expected, number)| {
        let frame = frames.split_to(frames.len().min(expected.frame_bytes as usize));
        let body = reader.open(frame, number, false)?;
        let blob = BlobId::of(&body);
        (BodyName::of(blob) == expected.name).then_some((blob, body))
    })
}

/// Returns whether the frames of a whole pack hold every body that its row names.
#[must_use]
pub fn is_intact(id: PackId, contents: &PackContents, frames: Bytes) -> bool {
    let mut bodies = open(id, &contents.key, 0, &contents.bodies, frames).zip(&contents.bodies);
    bodies.all(|(body, row)| body.is_some() || row.name == BodyName::RETURNED)
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: PackId = PackId([1; 16]);
    const KEY: PackKey = PackKey([2; 32]);

    #[test]
    fn a_body_is_returned_whole_or_not_at_all() {
        let text = b"Subject: compressible\r\n".repeat(40);
        let bodies: [&[u8]; 3] = [b"first", b"", &text];
        let mut writer = PackWriter::new(ID, &KEY);
        let rows = bodies.map(|body| PackedBody {
            name: BodyName::of(BlobId::of(body)),
            frame_bytes: writer.add(body),
            summary_bytes: 0,
        });
        let frames = writer.finish().slice(HEADER_BYTES..);
        assert!(frames.len() < 200 && !frames.windows(5).any(|part| part == b"first"));
        let count = |id, key, frames: Bytes| {
            let opened = open(id, key, 0, &rows, frames).zip(bodies);
            let intact = opened.filter_map(|(opened, body)| Some((opened?.1, body)));
            intact.inspect(|(opened, body)| assert_eq!(opened, body)).count()
        };
        assert_eq!(count(ID, &KEY, frames.clone()), 3);
        assert_eq!(count(PackId([3; 16]), &KEY, frames.clone()), 0);
        assert_eq!(count(ID, &PackKey([3; 32]), frames.clone()), 0);
        for at in 0..rows.iter().map(|row| row.frame_bytes as usize).sum() {
            let mut damaged = frames.to_vec();
            damaged[at] ^= 1;
            assert_eq!(count(ID, &KEY, damaged.into()), 2, "{at}");
            assert!(count(ID, &KEY, frames.slice(..at)) < 3, "{at}");
        }
        let renamed = [PackedBody { name: rows[1].name, ..rows[0] }];
        assert_eq!(open(ID, &KEY, 0, &renamed, frames).next(), Some(None));
    }
}
