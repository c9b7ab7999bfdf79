//! Property test of range reads over arbitrarily split uploads.

use crate::support::counting::CountingDisk;
use crate::support::{dir, noise, open, options, text};
use blobstore::{BlobId, BlobStore, CHUNK_BYTES, Engine, GroupId, UnixSeconds};
use proptest::prelude::*;
use sim_disk::SimDisk;

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn range_read_equals_slice(
        len in 0..400_000_usize,
        compressible in any::<bool>(),
        piece in 1..200_000_usize,
        range in (0..450_000_usize, 0..450_000_usize),
    ) {
        let bytes = if compressible { text(len) } else { noise(len) };
        let store = open(&SimDisk::new(1));
        let mut upload = store.begin(GroupId(1));
        bytes.chunks(piece).for_each(|piece| upload.push(piece).unwrap());
        let blob = upload.finish(UnixSeconds(1)).unwrap();
        prop_assert_eq!(blob, BlobId::of(&bytes));
        let expected = bytes.get(range.0.min(len)..range.1.min(len)).unwrap_or_default();
        let read = store.read(GroupId(1), &blob, range.0 as u64..range.1 as u64).unwrap();
        prop_assert!(read == expected);
        let chunks = store.reader(GroupId(1), &blob, range.0 as u64..range.1 as u64).unwrap();
        prop_assert!(chunks.map(|chunk| chunk.unwrap().len()).all(|len| len <= blobstore::CHUNK_BYTES));
    }
}

#[test]
fn reading_chunk_by_chunk_reads_the_table_once() {
    let (disk, reads) = CountingDisk::new(&SimDisk::new(1));
    let store = BlobStore::inline(Engine::open(disk, dir(), options()).unwrap().0);
    let bytes = noise(60 * CHUNK_BYTES);
    let mut upload = store.begin(GroupId(1));
    upload.push(&bytes).unwrap();
    let blob = upload.finish(UnixSeconds(1)).unwrap();
    let read_in = |piece: usize| {
        reads.take();
        for (expected, start) in bytes.chunks(piece).zip((0..).step_by(piece)) {
            assert_eq!(store.read(GroupId(1), &blob, start..start + piece as u64).unwrap(), expected);
        }
        reads.take().0
    };
    assert_eq!(read_in(CHUNK_BYTES), read_in(bytes.len()));
}
