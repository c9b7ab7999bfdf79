//! A full disk: new mail is deferred, and everything else keeps working (docs/internals/reliability.md, fault 7).

use std::time::Duration;

use cluster_tests::chaos::CheckedLoad;
use cluster_tests::disk::{Disk, FileSystem};
use cluster_tests::imap::Status;
use cluster_tests::server::{ACCOUNTS, Access};
use cluster_tests::{Imap, Program, Server, ServerOptions, log, mail, wait, watch};

const MIB: u64 = 1 << 20;

/// Returns the options of a server that reserves 32 MiB of a 256 MiB disk.
fn options_on(disk: &Disk) -> ServerOptions {
    ServerOptions::default()
        .data(&disk.path().join("data"))
        .set("storage", "reserve_bytes", "\"32MiB\"")
        .set("storage", "wal_segment_bytes", "\"1MiB\"")
        .set("storage", "blob_segment_bytes", "\"4MiB\"")
}

/// Delivers a message over LMTP and returns swaks's transcript.
fn deliver_to(access: &Access, user: &str) -> String {
    Program::new("swaks")
        .arguments(["--protocol", "LMTP", "--server", &access.lmtp.to_string()])
        .arguments(["--from", "ada@example.net", "--to", user])
        .run()
        .text()
}

fn append(client: &mut Imap) -> (Status, String) {
    let response =
        client.append("INBOX", "", &mail::large_message("More", 100_000)).expect("a response to APPEND");
    (response.status, response.text)
}

#[test]
fn only_new_mail_is_rejected_until_space_is_freed() {
    let disk = Disk::make(FileSystem::Ext4, 256);
    let server = Server::start_with(options_on(&disk));
    let access = server.access();
    let mut client = Imap::login(access);
    let before = mail::message("Before", "there was space");
    client.append_to_inbox(&before);
    let filler = disk.fill_up_to(8 * MIB);
    // Free space is checked periodically, not per message.
    let (status, text) =
        wait::until("a refusal", || Some(append(&mut client)).filter(|(status, _)| *status != Status::Ok));
    assert_eq!(status, Status::No, "{text}");
    assert!(
        text.starts_with("[LIMIT]") || text.starts_with("[UNAVAILABLE]") || text.starts_with("[OVERQUOTA]"),
        "{text}"
    );
    let delivery = deliver_to(access, &access.user);
    assert!(delivery.contains("<** 452") || delivery.contains("<** 451"), "{delivery}");
    let dump = client.dump("INBOX");
    assert!(dump.iter().any(|message| message.body == before), "reading does not work");
    client.ok("UID STORE 1 +FLAGS.SILENT (\\Seen)");
    client.ok("UID STORE 2:* +FLAGS.SILENT (\\Deleted)");
    client.ok("EXPUNGE");
    drop(filler);
    wait::until("space to be noticed", || {
        Some(append(&mut client)).filter(|(status, _)| *status == Status::Ok)
    });
    let delivery = deliver_to(access, &access.user);
    assert!(delivery.contains("<-  250"), "{delivery}");
}

#[test]
fn completely_full_disk_loses_nothing() {
    let disk = Disk::make(FileSystem::Ext4, 256);
    let mut server = Server::start_with(options_on(&disk));
    let mut client = Imap::login(server.access());
    let message = mail::message("Kept", "through it all");
    client.append_to_inbox(&message);
    let filler = disk.fill_up_to(0);
    let response = client.append("INBOX", "", &mail::large_message("More", 2 << 20));
    assert!(
        !response.is_ok_and(|response| response.status == Status::Ok),
        "mail was accepted without free space"
    );
    server.kill();
    drop(filler);
    server.restart();
    let dump = Imap::login(server.access()).dump("INBOX");
    assert_eq!(dump.len(), 1);
    assert!(dump.iter().all(|kept| kept.body == message));
}

/// Fills the disk under load for two seconds. The server resumes, or exits and resumes after a restart.
/// `FACTEUR_ROUNDS` sets the number of rounds.
fn survives_another_program(engine: &str) {
    let rounds = std::env::var("FACTEUR_ROUNDS").map_or(2, |rounds| rounds.parse().expect("a number"));
    let mut exits = 0;
    for _ in 0..rounds {
        let disk = Disk::make(FileSystem::Ext4, 256);
        let mut server =
            Server::start_with(options_on(&disk).set("storage", "engine", &format!("{engine:?}")));
        let mut load = CheckedLoad::begin_standalone(server.access(), 4);
        load.during(30, || {
            let filler = disk.fill_up_to(0);
            wait::pass(Duration::from_secs(2));
            drop(filler);
            wait::until("new mail to be accepted", || {
                if !server.runs() {
                    assert_eq!(server.ended().and_then(|status| status.code()), Some(74));
                    server.restart();
                    exits += 1;
                }
                deliver_to(server.access(), ACCOUNTS[1]).contains("<-  250 2.0.0").then_some(())
            });
        });
        if !server.runs() {
            server.restart();
        }
        load.check();
        server.stop();
    }
    log::info(&format!("{engine}: {exits} exits in {rounds} rounds"));
}

#[test]
fn disk_filled_by_another_program_never_hangs_sled() {
    survives_another_program("sled");
}

#[test]
fn disk_filled_by_another_program_never_hangs_fjall() {
    survives_another_program("fjall");
}

/// Each disk has a reserve of its own size.
#[test]
fn reserve_holds_on_each_file_system_of_the_data_directory() {
    let (small, large) = (Disk::make(FileSystem::Ext4, 256), Disk::make(FileSystem::Ext4, 1024));
    let (data, blobs) = (small.path().join("data"), large.path().join("blobs"));
    for directory in [&data, &blobs] {
        std::fs::create_dir(directory).expect("a directory");
    }
    std::os::unix::fs::symlink(blobs, data.join("blobs")).expect("a link");
    let mut server = Server::start_with(options_on(&small).set("storage", "reserve_percent", "10"));
    let mut client = Imap::login(server.access());
    let bytes = |directory: &str, kind: &str| {
        let name = format!("facteur_disk_bytes{{directory=\"{directory}\",kind=\"{kind}\"}}");
        watch::metric(&server, &name).expect("a metric") / MIB as f64
    };
    assert!((32.0..33.0).contains(&bytes(".", "reserve")) && bytes("blobs", "reserve") > 90.0);
    let capacity = watch::metric(&server, "facteur_disk_capacity_bytes").expect("a metric");
    assert!(capacity > (800 * MIB) as f64, "{capacity}");

    for (disk, mib_left, directory) in [(&large, 64, data.join("blobs")), (&small, 24, data.clone())] {
        let uid = client.append_to_inbox(&mail::message("Before", "there was space"));
        let filler = disk.fill_up_to(mib_left * MIB);
        wait::until("mail to be deferred", || {
            deliver_to(server.access(), ACCOUNTS[1]).contains("<** 452").then_some(())
        });
        assert_eq!(append(&mut client).0, Status::No);
        let finding = format!("that holds {} has reached its reserve", directory.display());
        wait::until("the doctor's finding", || {
            let report = server.administer(&["doctor", "--output", "json"], "").text();
            report.contains(&finding).then_some(())
        });
        let status = server.admin_json(&["status"]);
        let shown = status[0]["disk_free_bytes"].as_u64().expect("a number");
        assert!(shown.abs_diff(large.free_bytes()) < 4 * MIB, "{status}");
        client.ok("SELECT INBOX");
        client.ok(format!("UID STORE {uid} +FLAGS.SILENT (\\Deleted)"));
        client.ok("EXPUNGE");
        drop(filler);
        wait::until("space to be noticed", || (append(&mut client).0 == Status::Ok).then_some(()));
    }
    assert!(server.runs());
}
