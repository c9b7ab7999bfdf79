//! Tests of the encrypted disk through its public API.

use std::sync::Barrier;

use crate::support::{DiskFixture, path, whole};
use disk::{Disk, DiskPath, Error};
use encryption::{FileHeader, HEADER_BYTES};

/// Returns the number of the data key that a file needs, or 0 if it is not encrypted.
fn key_of(fixture: &DiskFixture, path: &DiskPath) -> u32 {
    let bytes = whole(&fixture.disk, path);
    let header = bytes.get(..HEADER_BYTES).and_then(FileHeader::read);
    header.map_or(0, |header| header.key().0)
}

#[test]
fn files_are_encrypted_and_file_operations_work() {
    let fixture = DiskFixture::new(1);
    let (disk, _) = fixture.mount();
    disk.create_dir_all(&path("log")).unwrap();
    let file = disk.create_new(&path("log/1")).unwrap();
    file.write_all_at(b"a marked message", 700).unwrap();
    assert!(matches!(disk.create_new(&path("log/1")), Err(Error::AlreadyExists { .. })));
    disk.rename(&path("log/1"), &path("log/2")).unwrap();
    file.write_all_at(b"more", 716).unwrap();
    assert_eq!(disk.list(&path("log")).unwrap(), ["2"]);
    let again = fixture.mount().0;
    let bytes = whole(&again, &path("log/2"));
    assert_eq!(bytes.get(700..), Some(&b"a marked messagemore"[..]));
    fixture.assert_hidden(&path("log"), b"marked");
    let past = again.open(&path("log/2")).unwrap().read_exact_at(&mut [0; 9], 712);
    assert!(matches!(past, Err(Error::PastEnd { offset: 712, len: 9, .. })));
    disk.remove(&path("log/2")).unwrap();
    assert!(matches!(disk.open(&path("log/2")), Err(Error::NotFound { .. })));
}

#[test]
fn plaintext_file_is_readable_and_encrypted_before_first_write() {
    let fixture = DiskFixture::new(1);
    for name in ["read", "written", "cut", "renewed"] {
        let file = fixture.disk.create_new(&path(name)).unwrap();
        file.write_all_at(&b"a marked message ".repeat(100), 0).unwrap();
    }
    let (disk, _) = fixture.mount();
    let written = disk.open(&path("written")).unwrap();
    written.write_all_at(b"A", 0).unwrap();
    disk.open(&path("cut")).unwrap().set_len(17).unwrap();
    disk.reencrypt(&path("renewed")).unwrap();
    let keys = ["read", "written", "cut", "renewed"].map(|name| key_of(&fixture, &path(name)));
    assert_eq!(keys, [0, 1, 1, 1]);
    let before = b"a marked message ".repeat(100);
    for name in ["read", "renewed"] {
        assert_eq!(whole(&disk, &path(name)), before);
    }
    assert_eq!(whole(&disk, &path("cut")), b"a marked message ");
    assert!(whole(&disk, &path("written")).starts_with(b"A marked message a marked"));
    // Temporary files left by a killed re-encryption are hidden and get removed.
    fixture.disk.create_new(&path("read.3.sealing")).unwrap();
    assert!(!disk.list(&DiskPath::root()).unwrap().contains(&"read.3.sealing".to_owned()));
    disk.reencrypt(&path("read.3.sealing")).unwrap();
    assert!(fixture.disk.open(&path("read.3.sealing")).is_err());
}

#[test]
fn file_is_reencrypted_during_concurrent_writes() {
    let fixture = DiskFixture::new(1);
    let (disk, keys) = fixture.mount();
    let file = disk.create_new(&path("log")).unwrap();
    // An unbounded writer could grow the file faster than it is copied.
    let (rounds, records) = (20, 50_u64);
    for round in 0..rounds {
        keys.add(&fixture.masters).unwrap();
        let together = Barrier::new(2);
        std::thread::scope(|scope| {
            scope.spawn(|| {
                together.wait();
                for number in round * records..(round + 1) * records {
                    file.write_all_at(&number.to_le_bytes().repeat(100), number * 800).unwrap();
                    file.sync_data().unwrap();
                }
            });
            together.wait();
            disk.reencrypt(&path("log")).unwrap();
        });
        assert_eq!(key_of(&fixture, &path("log")), keys.newest().0);
    }
    assert_eq!(keys.remove_unused(|_| false, &fixture.masters).unwrap(), 20);
    let bytes = whole(&fixture.mount().0, &path("log"));
    let expected = (0..rounds * records).flat_map(|number| number.to_le_bytes().repeat(100));
    assert!(bytes.into_iter().eq(expected));
}

#[test]
fn file_with_missing_key_is_refused_and_unchanged() {
    let fixture = DiskFixture::new(1);
    let (disk, keys) = fixture.mount();
    disk.create_new(&path("old")).unwrap().write_all_at(b"mail", 0).unwrap();
    keys.add(&fixture.masters).unwrap();
    keys.remove_unused(|_| false, &fixture.masters).unwrap();
    let before = whole(&fixture.disk, &path("old"));
    let refused = fixture.mount().0.open(&path("old")).unwrap_err();
    assert!(matches!(refused, Error::Io { .. }));
    assert_eq!(whole(&fixture.disk, &path("old")), before);
}

#[test]
fn reencryption_survives_power_loss() {
    for seed in 0..100 {
        let fixture = DiskFixture::new(seed);
        let file = fixture.disk.create_new(&path("log")).unwrap();
        file.write_all_at(&b"plain".repeat(1000), 0).unwrap();
        file.sync_data().unwrap();
        fixture.disk.sync_dir(&DiskPath::root()).unwrap();
        let (disk, _) = fixture.mount();
        fixture.disk.cut_power_after(1 + seed % 9);
        let renewed = disk.reencrypt(&path("log"));
        fixture.disk.crash();
        assert_eq!(whole(&fixture.mount().0, &path("log")), b"plain".repeat(1000), "seed {seed}");
        assert!(renewed.is_err() || key_of(&fixture, &path("log")) == 1, "seed {seed}");
    }
}
