//! Tests the WAL and the blob store on an encrypted disk that loses power at any step.
//!
//! Acknowledged data must survive, and a torn tail must not be reported as corruption.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::support::{DiskFixture, path};
use blobstore::{BlobId, BlobStore, BlobStoreOptions, UnixSeconds};
use wal::{Entry, LogIndex, LogPosition, Operation, Record, Term, Wal, WalOptions};

const LIVES: u64 = 6;
const MARKER: &[u8] = b"a marked message";

fn entry(index: u64) -> Entry {
    let payload = format!("{index} a marked message ").repeat(usize::try_from(index % 70).unwrap());
    Entry {
        position: LogPosition { term: Term(1), index: LogIndex(index), id: String::new().into() },
        payload: payload.into(),
    }
}

fn wal_options() -> WalOptions {
    WalOptions { segment_bytes: 16 * 1024, grow_bytes: 4 * 1024, reserve_bytes: 0, ..WalOptions::default() }
}

#[test]
fn acknowledged_log_entries_survive() {
    let group = wal::GroupId(1);
    for seed in 0..80 {
        let fixture = DiskFixture::new(seed);
        let mut acknowledged = 0;
        for life in 0..LIVES {
            let disk = Arc::new(fixture.mount().0);
            fixture.disk.cut_power_after(1 + (seed * 31 + life * 17) % 90);
            match Wal::open(disk, path("log"), wal_options()) {
                Ok(mut wal) => {
                    let there = (1..).take_while(|index| {
                        let read = wal.read(group, LogIndex(*index));
                        read.is_ok_and(|read| read == entry(*index))
                    });
                    let last = there.last().unwrap_or(0);
                    assert!(last >= acknowledged, "seed {seed}: {last} of {acknowledged}");
                    acknowledged = last;
                    let write = |wal: &mut Wal, index| {
                        let operation = Operation::Append(entry(index));
                        wal.write_batch(&[Record { group, operation }])
                    };
                    while write(&mut wal, acknowledged + 1).is_ok() {
                        acknowledged += 1;
                    }
                }
                Err(error) => assert!(!matches!(error, wal::Error::Damaged(_)), "seed {seed}: {error}"),
            }
            fixture.disk.crash();
        }
        let wal = Wal::open(Arc::new(fixture.mount().0), path("log"), wal_options()).unwrap();
        assert!(acknowledged == 0 || wal.read(group, LogIndex(acknowledged)).is_ok());
        fixture.assert_hidden(&path("log"), MARKER);
    }
}

fn blob_options() -> BlobStoreOptions {
    BlobStoreOptions {
        segment_bytes: 256 * 1024,
        upload_buffer_bytes_max: 60 * 1024,
        reserve_bytes: 0,
        salt: 42,
        ..BlobStoreOptions::default()
    }
}

/// Stores a body by put or by streaming upload.
fn store_body(store: &BlobStore, number: u64) -> blobstore::Result<(BlobId, Vec<u8>)> {
    let (group, now) = (blobstore::GroupId(1), UnixSeconds(number));
    let length = usize::try_from(number * number * 37 % 4000).unwrap();
    let body = format!("{number} a marked message, ").repeat(length);
    let body = body.into_bytes();
    let blob = match number % 3 {
        0 => {
            let mut upload = store.begin(group);
            body.chunks(20_000).try_for_each(|piece| upload.push(piece))?;
            upload.finish(now)?
        }
        _ => store.put(group, &body, now)?,
    };
    if number.is_multiple_of(10) {
        store.checkpoint()?;
    }
    Ok((blob, body))
}

#[test]
fn acknowledged_blobs_survive() {
    let group = blobstore::GroupId(1);
    for seed in 0..40 {
        let fixture = DiskFixture::new(seed);
        let (mut acknowledged, mut number) = (BTreeMap::new(), seed);
        for life in 0..LIVES {
            let disk = Arc::new(fixture.mount().0);
            fixture.disk.cut_power_after(1 + (seed * 31 + life * 17) % 60);
            if let Ok((engine, report)) = blobstore::Engine::open(disk, path("blobs"), blob_options()) {
                assert_eq!(report.damaged, [], "seed {seed}");
                let store = BlobStore::inline(engine);
                for (blob, body) in &acknowledged {
                    let read = store.read(group, blob, 0..u64::MAX);
                    assert!(read.unwrap() == *body, "seed {seed}: {blob}");
                }
                loop {
                    number += 1;
                    match store_body(&store, number) {
                        Ok((blob, body)) => drop(acknowledged.insert(blob, body)),
                        Err(_) => break,
                    }
                }
            }
            fixture.disk.crash();
        }
        assert!(!acknowledged.is_empty(), "seed {seed}");
        fixture.assert_hidden(&path("blobs"), MARKER);
    }
}

#[test]
fn start_reads_no_header_of_an_old_segment() {
    let reads_of_start = |bodies: u64| {
        let fixture = DiskFixture::new(1);
        let open = || blobstore::Engine::open(Arc::new(fixture.mount().0), path("blobs"), blob_options());
        let store = BlobStore::inline(open().unwrap().0);
        for number in 0..bodies {
            store_body(&store, number).unwrap();
            store.seal().unwrap();
        }
        drop(store);
        let before = fixture.disk.read_count();
        assert!(open().unwrap().1.from_checkpoint);
        fixture.disk.read_count() - before
    };
    assert!(reads_of_start(105) < reads_of_start(5) + 20);
}
