//! Tests of copying blobs between stores in their stored form.

use crate::support::{dir, noise, open, reopen, text};
use blobstore::{BlobId, BlobStore, CHUNK_BYTES, Error, GroupId, PackedChunks, UnixSeconds};
use disk::Disk;
use proptest::prelude::*;
use sim_disk::SimDisk;

const GROUP: GroupId = GroupId(1);
const NOW: UnixSeconds = UnixSeconds(1);

fn read_packed(store: &BlobStore, blob: BlobId) -> blobstore::Result<Vec<PackedChunks>> {
    let mut reader = store.reader(GROUP, &blob, 0..u64::MAX)?;
    std::iter::from_fn(|| reader.next_packed()).collect()
}

fn packed(bytes: &[u8]) -> Vec<PackedChunks> {
    let store = open(&SimDisk::new(1));
    let mut upload = store.begin(GROUP);
    upload.push(bytes).unwrap();
    read_packed(&store, upload.finish(NOW).unwrap()).unwrap()
}

/// Lengths at and around chunk boundaries.
fn lengths() -> impl Strategy<Value = usize> {
    (0..10_usize, prop_oneof![0..2_usize, 0..CHUNK_BYTES])
        .prop_map(|(chunks, rest)| chunks * CHUNK_BYTES + rest)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn copy_has_the_same_bytes_after_a_restart(
        prefix in prop_oneof![Just(0), Just(CHUNK_BYTES), lengths()],
        compressible in lengths(),
        incompressible in prop_oneof![Just(0), lengths()],
    ) {
        let bytes = [text(prefix + compressible), noise(incompressible)].concat();
        let disk = SimDisk::new(2);
        let mut upload = open(&disk).begin(GROUP);
        upload.push(&bytes[..prefix]).unwrap();
        for chunks in packed(&bytes[prefix..]) {
            upload.push_packed(&chunks).unwrap();
        }
        let blob = upload.finish(NOW).unwrap();
        prop_assert_eq!(blob, BlobId::of(&bytes));
        prop_assert!(reopen(&disk).read(GROUP, &blob, 0..u64::MAX).unwrap() == bytes);
    }
}

#[test]
fn chunks_are_not_compressed_again() {
    // The store itself would compress these.
    let chunk = text(CHUNK_BYTES);
    let entry = [u32::try_from(CHUNK_BYTES).unwrap(), crc32c::crc32c(&chunk)].map(u32::to_le_bytes);
    let chunks = PackedChunks {
        len: 3 * CHUNK_BYTES as u64,
        content: [entry.concat().repeat(3), chunk.repeat(3)].concat().into(),
    };
    assert!(packed(&chunk.repeat(3))[0].content.len() < CHUNK_BYTES);
    let store = open(&SimDisk::new(1));
    let mut upload = store.begin(GROUP);
    upload.push_packed(&chunks).unwrap();
    assert!(read_packed(&store, upload.finish(NOW).unwrap()).unwrap() == [chunks]);
}

#[test]
fn receiver_rejects_damaged_chunks() {
    let PackedChunks { len, content } = packed(&text(2 * CHUNK_BYTES)).remove(0);
    let mut cases: Vec<_> = [1, len - 1, len + 1, u64::MAX].map(|len| (len, content.clone())).into();
    for offset in 0..content.len() {
        let mut flipped = content.to_vec();
        flipped[offset] ^= 0x80;
        cases.extend([(len, flipped.into()), (len, content.slice(..offset))]);
    }
    let store = open(&SimDisk::new(1));
    for (len, content) in cases {
        let chunks = PackedChunks { len, content };
        let pushed = store.begin(GROUP).push_packed(&chunks);
        assert!(matches!(pushed, Err(Error::InvalidChunks)), "{chunks:?}: {pushed:?}");
    }
}

#[test]
fn sender_marks_a_damaged_blob_for_repair() {
    let disk = SimDisk::new(1);
    let store = open(&disk);
    let blob = store.put(GROUP, &noise(3 * CHUNK_BYTES), NOW).unwrap();
    let names = disk.list(&dir()).unwrap();
    let segment = names.iter().find(|name| name.ends_with(".blobs")).unwrap();
    let file = disk.open(&dir().join(segment).unwrap()).unwrap();
    file.write_all_at(b"damage", 2 * CHUNK_BYTES as u64).unwrap();
    assert!(matches!(read_packed(&store, blob), Err(Error::Corrupt { .. })));
    assert_eq!(store.len(GROUP, &blob).unwrap(), None);
}
