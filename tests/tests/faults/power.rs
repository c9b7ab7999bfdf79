//! Power loss: unflushed writes are lost.

use cluster_tests::chaos::CheckedLoad;
use cluster_tests::disk::{Disk, FileSystem};
use cluster_tests::{Server, ServerOptions};

/// Repeatedly cuts the power of a server's disk under load, and verifies its data after each restart.
fn cut_power_repeatedly(kind: FileSystem) {
    let disk = Disk::make(kind, 400);
    let options = ServerOptions::default()
        .data(&disk.path().join("data"))
        .set("storage", "snapshot_log_bytes", "\"256KiB\"")
        .set("storage", "wal_segment_bytes", "\"4MiB\"")
        .set("storage", "blob_segment_bytes", "\"8MiB\"");
    let mut server = Server::start_with(options);
    let mut load = CheckedLoad::begin_standalone(server.access(), 4);
    for _ in 0..3 {
        let changes = load.choose(5..150);
        load.during(changes, || {
            disk.cut_power();
            server.kill();
        });
        disk.power_up();
        server.restart();
        load.check();
    }
}

/// The fault injection itself must work, or the tests below prove nothing.
#[test]
fn power_cut_loses_exactly_the_unflushed_writes() {
    for kind in [FileSystem::Ext4, FileSystem::Xfs] {
        let disk = Disk::make(kind, 400);
        let (flushed, lost) = (disk.path().join("flushed"), disk.path().join("lost"));
        std::fs::write(&flushed, "kept").expect("a file");
        for path in [&flushed, &disk.path().to_owned()] {
            let handle = std::fs::File::open(path).expect("a handle");
            handle.sync_all().expect("a flush");
        }
        std::fs::write(&lost, "gone").expect("a file");
        disk.cut_power();
        assert!(std::fs::write(&lost, "late").is_err(), "{kind:?} accepts writes without power");
        disk.power_up();
        assert_eq!(std::fs::read(&flushed).ok().as_deref(), Some(&b"kept"[..]), "{kind:?}");
        let left = std::fs::read(&lost).unwrap_or_default();
        assert!(left.is_empty(), "{kind:?} kept unflushed data");
    }
}

#[test]
fn nothing_acknowledged_is_lost_on_ext4() {
    cut_power_repeatedly(FileSystem::Ext4);
}

#[test]
fn nothing_acknowledged_is_lost_on_xfs() {
    cut_power_repeatedly(FileSystem::Xfs);
}
