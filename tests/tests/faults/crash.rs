//! `kill -9` at arbitrary points.

use std::time::{Duration, Instant};

use cluster_tests::chaos::CheckedLoad;
use cluster_tests::{Imap, Server, ServerOptions, bulk};

/// Minimum number of crashes, even on a machine that exceeds the time budget.
const CRASHES_MIN: u32 = 3;

/// Time budget for crashing under load; `FACTEUR_CRASH_SECONDS` overrides it for long runs.
fn budget() -> Duration {
    let seconds = std::env::var("FACTEUR_CRASH_SECONDS").ok();
    let seconds = seconds.and_then(|seconds| seconds.parse().ok());
    Duration::from_secs(seconds.unwrap_or(20))
}

/// Repeatedly crashes a server under load, and verifies its data after each restart.
///
/// Up to `bulk` extra log entries right before each crash trigger snapshots.
fn crash_repeatedly(mut server: Server, bulk: u64) {
    let started = Instant::now();
    let mut load = CheckedLoad::begin_standalone(server.access(), 4);
    let mut crashes = 0;
    while crashes < CRASHES_MIN || started.elapsed() < budget() {
        let changes = load.choose(5..200);
        let access = server.access().clone();
        let bulk = load.choose(0..bulk.max(1));
        load.during(changes, || {
            bulk::fill_log(&access, bulk);
            server.kill();
        });
        server.restart();
        load.check();
        crashes += 1;
    }
    assert!(load.acknowledged() >= u64::from(crashes), "too few changes were acknowledged");
}

#[test]
fn nothing_acknowledged_is_lost_by_kill_9() {
    crash_repeatedly(Server::start(), 0);
}

#[test]
fn nothing_acknowledged_is_lost_during_snapshots_and_log_compaction() {
    let options = ServerOptions::default()
        .set("storage", "snapshot_log_bytes", "\"64KiB\"")
        .set("storage", "wal_segment_bytes", "\"1MiB\"")
        .set("storage", "blob_segment_bytes", "\"1MiB\"");
    crash_repeatedly(Server::start_with(options), 40);
}

#[test]
fn graceful_shutdown_keeps_acknowledged_changes() {
    let mut server = Server::start();
    let mut load = CheckedLoad::begin_standalone(server.access(), 4);
    let mut status = None;
    load.during(50, || status = server.stop());
    assert!(status.is_some_and(|status| status.success()), "{status:?}");
    server.restart();
    load.check();
}

#[test]
fn uids_of_expunged_messages_are_not_reused_after_crash() {
    let mut server = Server::start();
    let mut client = Imap::login(server.access());
    let message = cluster_tests::mail::message("Gone", "soon");
    let last = (0..3).map(|_| client.append_to_inbox(&message)).last().unwrap_or_default();
    let validity = client.ok("SELECT INBOX").code_numbers("UIDVALIDITY");
    client.ok("STORE 1:* +FLAGS.SILENT (\\Deleted)");
    client.ok("EXPUNGE");
    server.kill();
    server.restart();
    let mut client = Imap::login(server.access());
    let select = client.ok("SELECT INBOX");
    assert_eq!(select.code_numbers("UIDVALIDITY"), validity);
    assert_eq!(select.code_numbers("UIDNEXT"), [last + 1]);
    assert!(client.append_to_inbox(&message) > last);
}

#[test]
fn doctor_finds_all_well_as_soon_as_mail_is_served() {
    let mut server = Server::start();
    for _ in 0..3 {
        server.restart();
        cluster_tests::Imap::login(server.access()).ok("SELECT INBOX");
        let doctor = server.administer(&["doctor"], "");
        assert!(doctor.status.success(), "{doctor}");
    }
}
