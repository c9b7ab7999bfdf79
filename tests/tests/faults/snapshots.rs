//! One bit of a snapshot flips while the tables are intact.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

use cluster_tests::damage::{change_boot_id, files, flip};
use cluster_tests::{Imap, Program, Scratch, Server, ServerOptions, binary, bulk, mail, wait, watch};

const KEPT: &str = "keeping the old tables";
const REPLACED: &str = "replaced a damaged snapshot";
const LOADED: &str = "loading a snapshot";
const OLD_TABLES: &str = "found a damaged snapshot at its start";

fn on(engine: &str) -> ServerOptions {
    ServerOptions::default()
        .set("log", "filter", "\"consensus::state_machine=debug\"")
        .set("storage", "engine", &format!("{engine:?}"))
        .set("storage", "groups", "1")
        .set("storage", "snapshot_log_bytes", "\"64KiB\"")
}

fn encrypted(options: ServerOptions, scratch: &Scratch) -> ServerOptions {
    let key = Program::new(binary::path()).arguments(["encryption", "key"]).succeed();
    let keys = scratch.file("keys", key);
    options.set("encryption", "keys_file", &format!("{:?}", keys.to_string_lossy()))
}

/// Returns a server with three messages and a snapshot, which takes no further snapshots by itself.
fn with_snapshot(options: ServerOptions) -> Server {
    // More entries than a log keeps behind its snapshot.
    with_snapshot_after(1_300, options)
}

fn with_snapshot_after(entries: u64, options: ServerOptions) -> Server {
    let mut server = Server::start_with(options);
    Imap::login(server.access()).append_all("INBOX", &vec![mail::message("Kept", "in every case"); 3]);
    bulk::fill_log(server.access(), entries);
    wait::until("a snapshot", || server.has_logged(&["wrote a snapshot"]).then_some(()));
    server.stop();
    server.reconfigure(|options| options.set("storage", "snapshot_log_bytes", "\"64MiB\""));
    server.restart();
    server
}

fn snapshot_files(server: &Server, prefix: &str) -> Vec<PathBuf> {
    let mut found = files(&server.data().join("snapshots"));
    found.retain(|file| file.file_name().is_some_and(|name| name.to_string_lossy().starts_with(prefix)));
    assert!(!found.is_empty(), "no {prefix}");
    found
}

/// The newest pack has no outdated parts, so the damage is in one that a rebuild needs.
fn damage_pack(server: &Server) {
    flip(snapshot_files(server, "pack-").last().expect("a pack"));
}

fn damage_manifest(server: &Server) {
    flip(&snapshot_files(server, "manifest")[0]);
}

fn remove_manifest(server: &Server) {
    std::fs::remove_file(&snapshot_files(server, "manifest")[0]).expect("removed");
}

fn doctor(server: &Server) -> String {
    server.administer(&["doctor"], "").text()
}

fn assert_has_mail(server: &Server) {
    assert_eq!(Imap::login(server.access()).count("INBOX"), 3);
}

/// Starts with a change that needs a rebuild. The first start must keep the tables, and the second rebuild them.
fn check_change(
    server: &mut Server,
    damage: fn(&Server),
    change: impl FnOnce(ServerOptions) -> ServerOptions,
) {
    server.stop();
    damage(server);
    server.reconfigure(change);
    server.restart();
    assert_has_mail(server);
    assert!(server.has_logged(&[KEPT]) && !server.has_logged(&[LOADED]), "{}", server.output());
    wait::until("a new snapshot", || server.has_logged(&[REPLACED]).then_some(()));
    assert!(doctor(server).contains(OLD_TABLES));
}

fn check_rebuild(server: &mut Server) {
    server.stop();
    server.restart();
    assert_has_mail(server);
    assert!(server.has_logged(&[LOADED]) && !server.has_logged(&[KEPT]), "{}", server.output());
    assert!(!doctor(server).contains(OLD_TABLES));
}

#[test]
fn scrub_has_a_damaged_snapshot_rewritten() {
    let mut server = with_snapshot(on("sled").set("storage", "scrub_interval", "\"1s\""));
    let damaged = |server: &Server| watch::metric(server, "facteur_snapshots_damaged_total");
    wait::until("a pass", || server.has_logged(&["verified all snapshots"]).then_some(()));
    assert_eq!(damaged(&server), Some(0.0));
    damage_pack(&server);
    wait::until("a new snapshot", || server.has_logged(&[REPLACED]).then_some(()));
    wait::until("the count", || damaged(&server).filter(|count| *count >= 1.0));
    server.reconfigure(|options| options.set("storage", "engine", "\"fjall\""));
    check_rebuild(&mut server);
}

#[test]
fn change_of_engine_or_shards_waits_for_an_intact_snapshot() {
    let mut server = with_snapshot(on("sled").set("storage", "scrub_interval", "\"0s\""));
    let changes: [(fn(&Server), _, _); 4] = [
        (damage_pack, "engine", "\"fjall\""),
        (damage_manifest, "engine", "\"sled\""),
        (damage_pack, "kv_shards", "3"),
        (remove_manifest, "engine", "\"fjall\""),
    ];
    for (damage, option, value) in changes {
        check_change(&mut server, damage, |options| options.set("storage", option, value));
        check_rebuild(&mut server);
    }
}

#[test]
fn new_data_key_waits_for_an_intact_snapshot() {
    const PLAINTEXT: &str = "the tables are not encrypted yet";
    let scratch = Scratch::new();
    let mut server = with_snapshot(on("fjall"));
    let status = |server: &Server| server.admin_ok(&["encryption", "status"]);
    check_change(&mut server, damage_pack, |options| encrypted(options, &scratch));
    assert!(status(&server).contains(PLAINTEXT));
    check_rebuild(&mut server);
    assert!(!status(&server).contains(PLAINTEXT));

    server.admin_ok(&["encryption", "rotate"]);
    wait::until("the rotation", || server.has_logged(&["all files are encrypted", "key=2"]).then_some(()));
    check_change(&mut server, damage_pack, |options| options);
    // Only the tables still use the first key, and the second of these starts needs it again.
    check_change(&mut server, damage_pack, |options| options);
    check_rebuild(&mut server);
    wait::until("the old key to go", || server.has_logged(&["dropped unused data keys"]).then_some(()));
}

#[test]
fn power_cut_deletes_no_tables_that_cannot_be_rebuilt() {
    let mut server = with_snapshot(on("sled"));
    server.kill();
    change_boot_id(&server.data());
    let tables = files(&server.data().join("tables"));
    let pack = snapshot_files(&server, "pack-").pop().expect("a pack");
    let intact = std::fs::read(&pack).expect("readable");
    flip(&pack);
    let refusal = server.try_restart().expect_err("a refused start");
    assert!(refusal.contains("nothing was deleted"), "{refusal}");
    assert_eq!(files(&server.data().join("tables")), tables);

    std::fs::write(&pack, intact).expect("written");
    server.restart();
    assert_has_mail(&server);
    assert!(server.has_logged(&[LOADED]));
}

#[test]
fn damaged_tables_are_kept_while_a_snapshot_is_damaged() {
    for (engine, name) in [("fjall", "current"), ("fjall", "marker"), ("sled", "db")] {
        let mut server = with_snapshot_after(40, on(engine).set("storage", "kv_shards", "1"));
        server.stop();
        let tables = files(&server.data().join("tables"));
        let file = tables.iter().find(|file| file.ends_with(name)).expect("such a file");
        let intact = std::fs::read(file).expect("readable");
        std::fs::write(file, "damaged").expect("written");
        damage_pack(&server);
        let refusal = server.try_restart().expect_err("a refused start");
        assert!(refusal.contains("nothing was deleted"), "{refusal}");
        assert_eq!(files(&server.data().join("tables")), tables);

        std::fs::write(file, intact).expect("written");
        server.restart();
        assert_has_mail(&server);
    }
}

/// The snapshot is intact in one round: an error that is no damage is no reason for a rebuild either.
#[test]
fn file_without_permission_stops_the_start_and_is_named() {
    for (engine, name, is_damaged) in
        [("fjall", "current", true), ("fjall", "0.jnl", false), ("sled", "db", false)]
    {
        let mut server = with_snapshot_after(40, on(engine).set("storage", "kv_shards", "1"));
        server.stop();
        let tables = files(&server.data().join("tables"));
        let file = tables.iter().find(|file| file.ends_with(name)).expect("such a file");
        std::fs::set_permissions(file, Permissions::from_mode(0o000)).expect("locked");
        if is_damaged {
            damage_pack(&server);
        }
        // Root may open any file, unless it gives up these capabilities.
        let refused = Program::new("setpriv")
            .arguments(["--bounding-set=-dac_override,-dac_read_search".as_ref(), binary::path().as_os_str()])
            .arguments(["serve".as_ref(), "--config".as_ref(), server.config_path().as_os_str()])
            .run();
        assert!(refused.errors.contains(&format!("{}: Permission denied", file.display())), "{refused}");
        assert_eq!(files(&server.data().join("tables")), tables);

        std::fs::set_permissions(file, Permissions::from_mode(0o600)).expect("unlocked");
        server.restart();
        assert_has_mail(&server);
    }
}
