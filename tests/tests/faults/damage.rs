//! File corruption while the server is down. It is repaired if no data is lost, and otherwise reported and refused.

use std::path::PathBuf;

use cluster_tests::chaos::CheckedLoad;
use cluster_tests::damage::{content_end, files, flip, next_sector, overwrite, truncate};
use cluster_tests::{Imap, Server, ServerOptions, bulk, mail};

/// Returns a server that was killed under load, and the record of what it acknowledged.
fn loaded(options: ServerOptions) -> (Server, CheckedLoad) {
    let mut server = Server::start_with(options);
    let mut load = CheckedLoad::begin_standalone(server.access(), 4);
    load.during(150, || server.kill());
    (server, load)
}

/// Options with small files, so that snapshots and log compaction happen soon.
fn small_files() -> ServerOptions {
    ServerOptions::default()
        .set("storage", "snapshot_log_bytes", "\"64KiB\"")
        .set("storage", "wal_segment_bytes", "\"1MiB\"")
        .set("storage", "blob_segment_bytes", "\"1MiB\"")
}

fn tables(server: &Server) -> PathBuf {
    server.data().join("tables")
}

/// Returns the non-empty log segments, oldest first.
fn segments(server: &Server) -> Vec<PathBuf> {
    let mut segments = files(&server.data().join("log"));
    segments.retain(|file| file.extension().is_some_and(|end| end == "wal") && content_end(file) > 0);
    segments
}

/// Returns the newest log segment.
fn last_segment(server: &Server) -> PathBuf {
    segments(server).pop().expect("a segment of the log")
}

/// Returns pseudo-random bytes that match no format's header.
fn noise(length: u32) -> Vec<u8> {
    (1..=length).map(|at| at.wrapping_mul(2_654_435_761).to_le_bytes()[3]).collect()
}

fn assert_recovers(mut server: Server, mut load: CheckedLoad) {
    server.restart();
    load.check();
    // It also accepts new writes.
    load.during(20, || server.kill());
    server.restart();
    load.check();
}

#[test]
fn deleted_tables_are_rebuilt() {
    let (server, load) = loaded(ServerOptions::default());
    std::fs::remove_dir_all(tables(&server)).expect("tables to delete");
    assert_recovers(server, load);
}

#[test]
fn deleted_tables_are_rebuilt_from_snapshots() {
    let mut server = Server::start_with(small_files());
    let mut load = CheckedLoad::begin_standalone(server.access(), 4);
    let access = server.access().clone();
    load.during(100, || {
        bulk::fill_log(&access, 40);
        server.kill();
    });
    let snapshots = files(&server.data().join("snapshots"));
    assert!(!snapshots.is_empty(), "no snapshot was written");
    std::fs::remove_dir_all(tables(&server)).expect("tables to delete");
    assert_recovers(server, load);
}

#[test]
fn corrupt_tables_are_rebuilt() {
    let (server, load) = loaded(ServerOptions::default());
    let files = files(&tables(&server));
    assert!(!files.is_empty(), "no tables to damage");
    for file in files {
        let end = content_end(&file);
        for at in (0..end).step_by(3_001) {
            overwrite(&file, at, &noise(300));
        }
    }
    assert_recovers(server, load);
}

#[test]
fn garbage_after_end_of_log_is_truncated() {
    let (server, load) = loaded(ServerOptions::default());
    let segment = last_segment(&server);
    overwrite(&segment, next_sector(&segment), &noise(5_000));
    assert_recovers(server, load);
}

#[test]
fn torn_record_is_truncated() {
    let (server, load) = loaded(ServerOptions::default());
    let segment = last_segment(&server);
    let bytes = std::fs::read(&segment).expect("a segment");
    // After a power loss a disk may expose stale sectors that were valid elsewhere.
    let half = bytes.get(512..2_048).unwrap_or_default();
    overwrite(&segment, next_sector(&segment), half);
    assert_recovers(server, load);
}

#[test]
fn log_without_its_unused_tail_is_readable() {
    let (server, load) = loaded(ServerOptions::default());
    let segment = last_segment(&server);
    truncate(&segment, next_sector(&segment));
    assert_recovers(server, load);
}

#[test]
fn corruption_within_log_is_reported_and_refused() {
    let (mut server, _history) = loaded(ServerOptions::default());
    let segment = last_segment(&server);
    flip(&segment);
    let refused = server.try_restart().expect_err("damage must not be served");
    assert!(refused.contains("the write-ahead log is corrupt: segment "), "{refused}");
    assert!(refused.contains(" at byte "), "the error names no offset:\n{refused}");
    assert!(refused.contains("repair"), "the error suggests no remedy:\n{refused}");
    let inspection = server.administer(&["repair"], "");
    assert_eq!(inspection.status.code(), Some(65), "{inspection}");
    assert!(inspection.text().contains("damage: "), "{inspection}");
    // Inspection changes nothing.
    server.try_restart().expect_err("damage must not be served");
    // There is no terminal to prompt on, and naming the policy counts as confirmation.
    let repaired = server.administer(&["repair", "--apply", "keep-prefix"], "");
    assert!(repaired.status.success(), "{repaired}");
}

#[test]
fn log_with_missing_segment_is_refused() {
    let options = ServerOptions::default().set("storage", "wal_segment_bytes", "\"1MiB\"");
    let mut server = Server::start_with(options);
    bulk::fill_log(server.access(), 400);
    server.kill();
    let segments = segments(&server);
    let middle = segments.get(segments.len() / 2).filter(|_| segments.len() >= 3);
    let middle = middle.expect("a log of several segments");
    std::fs::remove_file(middle).expect("a segment to lose");
    server.try_restart().expect_err("a log with a gap must not be served");
}

#[test]
fn corrupt_message_is_never_served() {
    let mut server = Server::start();
    let message = mail::incompressible_message("Damaged", 200_000);
    let mut client = Imap::login(server.access());
    let uid = client.append_to_inbox(&message);
    server.kill();
    let blobs = files(&server.data().join("blobs"));
    let largest = blobs.iter().max_by_key(|file| content_end(file)).expect("a segment with the message");
    flip(largest);
    if server.try_restart().is_err() {
        return;
    }
    let mut client = Imap::login(server.access());
    client.ok("SELECT INBOX");
    // The server may also close the connection.
    if let Ok(response) = client.run(format!("UID FETCH {uid} (BODY.PEEK[])")) {
        let served = response.fetched();
        assert!(served.iter().all(|fetched| fetched.body.is_empty()), "damaged bytes were served");
        assert_ne!(response.status, cluster_tests::imap::Status::Ok, "{}", response.text);
    }
}
