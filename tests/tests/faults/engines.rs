//! The fjall table engine: its tables survive power cuts, and are rebuilt after damage or a change of engine.

use std::path::{Path, PathBuf};

use cluster_tests::chaos::CheckedLoad;
use cluster_tests::damage::files;
use cluster_tests::disk::{Disk, FileSystem};
use cluster_tests::imap::Status;
use cluster_tests::{Imap, Program, Scratch, Server, ServerOptions, binary, mail, wait};
use rustix::process::Signal;

const DISCARDED: &str = "discarded the tables";
const LOST: &str = "is lost";
const LOADED: &str = "loading a snapshot";

/// Options with which memtables are flushed, snapshots written and the log purged every few hundred changes.
fn on_fjall() -> ServerOptions {
    ServerOptions::default()
        .set("log", "filter", "\"consensus::state_machine=debug\"")
        .set("storage", "engine", "\"fjall\"")
        .set("storage", "groups", "4")
        .set("storage", "cache_bytes", "\"8MiB\"")
        .set("storage", "snapshot_log_bytes", "\"64KiB\"")
        .set("storage", "wal_segment_bytes", "\"1MiB\"")
        .set("storage", "blob_segment_bytes", "\"1MiB\"")
}

fn encrypted(options: ServerOptions, scratch: &Scratch) -> ServerOptions {
    let key = Program::new(binary::path()).arguments(["encryption", "key"]).run();
    let path = scratch.join("encryption.keys");
    std::fs::write(&path, key.text()).expect("a keys file");
    options.set("encryption", "keys_file", &format!("{:?}", path.to_string_lossy()))
}

fn begin(options: ServerOptions) -> (Server, CheckedLoad) {
    let server = Server::start_with(options);
    let load = CheckedLoad::begin_standalone(server.access(), 4);
    (server, load)
}

/// Returns the names and values of a round's annotations, which fill a third of a memtable.
fn annotations(round: usize) -> impl Iterator<Item = (String, String)> {
    (0..6).map(move |at| {
        let value = format!("{round:04}-{at} ").repeat(4_000);
        (format!("/private/comment/r{round}-{at}"), value)
    })
}

/// Annotates the second account; only the checked clients modify the first.
fn annotate(server: &Server, round: usize) {
    let access = server.access();
    let mut client = Imap::try_login(access, &access.other_user).expect("a login");
    for (name, value) in annotations(round) {
        client.ok(format!("SETMETADATA INBOX ({name} {{{}+}}\r\n{value})", value.len()));
    }
}

/// Reads a round's annotations. A read may fail during a rebuild, but must not return anything else.
fn check_annotations(server: &Server, round: usize) {
    let access = server.access();
    wait::until("the annotations", || {
        let mut client = Imap::try_login(access, &access.other_user).ok()?;
        annotations(round).try_for_each(|(name, value)| {
            let response = client.run(format!("GETMETADATA INBOX {name}")).ok();
            let response = response.filter(|response| response.status == Status::Ok)?;
            assert!(response.lines().concat().contains(&value), "{name} is wrong");
            Some(())
        })
    });
}

/// Returns the files to which fjall has flushed memtables.
fn flushed_files(server: &Server) -> Vec<PathBuf> {
    let mut found = files(&server.data().join("tables"));
    found.retain(|file| file.parent().is_some_and(|parent| parent.ends_with("keyspaces/1/tables")));
    found
}

/// Returns an offset within the value of the first annotation, if a file has that.
fn first_annotation(file: &Path) -> Option<usize> {
    let bytes = std::fs::read(file).ok()?;
    bytes.windows(14).position(|part| part == b"0000-0 0000-0 ")
}

fn has_snapshot(server: &Server) -> bool {
    server.output().contains("wrote a snapshot")
}

/// Restarts a server and checks its mail. Returns which signs of a rebuild it has logged.
fn restart(server: &mut Server, load: &mut CheckedLoad) -> Vec<&'static str> {
    server.restart();
    load.check();
    let output = server.output();
    let signs = [DISCARDED, LOST, LOADED].into_iter();
    signs.filter(|sign| output.contains(sign)).collect()
}

fn cut_power_repeatedly(kind: FileSystem, options: ServerOptions, cuts: usize) {
    let disk = Disk::make(kind, 400);
    let (mut server, mut load) = begin(options.data(&disk.path().join("data")));
    for cut in 0..cuts {
        let changes = load.choose(5..80);
        load.during(changes, || {
            annotate(&server, cut);
            disk.cut_power();
            server.kill();
        });
        disk.power_up();
        let signs = restart(&mut server, &mut load);
        assert!(signs.is_empty(), "cut {cut}: {signs:?}\n{}", server.output());
    }
    (0..cuts).for_each(|round| check_annotations(&server, round));
    assert!(!flushed_files(&server).is_empty(), "no memtable was flushed");
    // A rebuild would not have gone unnoticed.
    server.kill();
    std::fs::remove_dir_all(server.data().join("tables")).expect("tables to delete");
    assert_eq!(restart(&mut server, &mut load), [LOADED]);
}

#[test]
fn tables_survive_twenty_power_cuts() {
    cut_power_repeatedly(FileSystem::Ext4, on_fjall(), 20);
}

#[test]
fn encrypted_tables_survive_power_cuts_on_xfs() {
    let scratch = Scratch::new();
    cut_power_repeatedly(FileSystem::Xfs, encrypted(on_fjall(), &scratch), 5);
}

/// Whichever write fails first, the server must neither hang nor lose mail.
#[test]
fn completely_full_disk_loses_nothing() {
    let disk = Disk::make(FileSystem::Ext4, 256);
    let (mut server, mut load) = begin(on_fjall().data(&disk.path().join("data")));
    load.during(40, || {
        annotate(&server, 0);
        let filler = disk.fill_up_to(0);
        // The annotations are still in the write buffer, so stopping writes them to the full disk.
        server.signal(Signal::TERM);
        server.ended().expect("a server that was started");
        drop(filler);
    });
    restart(&mut server, &mut load);
    check_annotations(&server, 0);
}

#[test]
fn change_of_engine_rebuilds_the_tables_once() {
    let (mut server, mut load) = begin(on_fjall());
    for (round, engine) in ["\"sled\"", "\"fjall\"", "\"sled\""].into_iter().enumerate() {
        load.during(40, || {
            annotate(&server, round);
            wait::until("a snapshot", || has_snapshot(&server).then_some(()));
            server.kill();
        });
        server.reconfigure(|options| options.set("storage", "engine", engine));
        assert_eq!(restart(&mut server, &mut load), [DISCARDED, LOADED], "{engine}");
        assert!(server.output().contains("the engine has changed"));
        server.stop();
        assert_eq!(restart(&mut server, &mut load), [""; 0], "{engine}");
        (0..=round).for_each(|round| check_annotations(&server, round));
    }
}

/// Returns the engine that has written the tables of a server.
fn stored_engine(server: &Server) -> &'static str {
    let files = files(&server.data().join("tables"));
    let marker = files.iter().find(|file| file.ends_with("shelf-00/marker"));
    let marker = std::fs::read_to_string(marker.expect("a marker")).expect("readable");
    if marker.contains("fjall") { "fjall" } else { "sled" }
}

fn automatic(options: ServerOptions) -> ServerOptions {
    options.set("storage", "engine", "\"auto\"")
}

#[test]
fn new_directory_gets_fjall_unless_memory_is_short() {
    for (budget, engine) in [("\"272MiB\"", "fjall"), ("\"271MiB\"", "sled")] {
        let options = automatic(ServerOptions::default()).set("server", "memory_budget_bytes", budget);
        let mut server = Server::start_with(options);
        assert_eq!(stored_engine(&server), engine);
        server.stop();
        server.reconfigure(|options| options.set("server", "memory_budget_bytes", "\"240MiB\""));
        match server.try_restart() {
            Ok(()) => assert_eq!(engine, "sled"),
            Err(refused) => assert!(engine == "fjall" && refused.contains("minimum of 272MiB"), "{refused}"),
        }
        assert_eq!(stored_engine(&server), engine);
    }
}

#[test]
fn server_and_offline_commands_keep_the_engine_of_the_directory() {
    for (engine, is_encrypted) in [("sled", false), ("sled", true), ("fjall", true)] {
        let scratch = Scratch::new();
        let mut options = on_fjall().set("storage", "engine", &format!("{engine:?}"));
        if is_encrypted {
            options = encrypted(options, &scratch);
        }
        let (mut server, mut load) = begin(options);
        load.during(20, || {
            annotate(&server, 0);
            wait::until("a snapshot", || has_snapshot(&server).then_some(()));
            server.kill();
        });
        server.reconfigure(automatic);
        assert_eq!(restart(&mut server, &mut load), [""; 0], "{engine}");
        if is_encrypted {
            server.admin_ok(&["encryption", "rotate"]);
            wait::until("another data key", || server.has_logged(&["rotated the data key"]).then_some(()));
        }
        server.stop();
        server.admin_ok(&["salvage", "--to", &scratch.join("mail").to_string_lossy()]);
        server.admin_ok(&["recover", "--yes"]);
        assert_eq!(stored_engine(&server), engine);
        server.restart();
        check_annotations(&server, 0);
        assert_eq!(stored_engine(&server), engine);
    }
}

#[test]
fn doctor_advises_fjall_for_large_tables_of_sled() {
    for (engine, is_advised) in [("\"sled\"", true), ("\"fjall\"", false)] {
        let server = Server::start_with(ServerOptions::default().set("storage", "engine", engine));
        let doctor = || {
            wait::until("a healthy server", || {
                let ended = server.administer(&["doctor"], "");
                ended.status.success().then(|| ended.text())
            })
        };
        assert!(!doctor().contains("fjall"));
        let sparse = std::fs::File::create(server.data().join("tables/shelf-00/ballast")).expect("a file");
        sparse.set_len(1 << 30).expect("a length");
        let report = doctor();
        assert_eq!(report.contains("Set `storage.engine` to `fjall`"), is_advised, "{report}");
    }
}

/// Damages every flushed file of a stopped server, and checks that a rebuild follows.
fn check_damage(damage: fn(&Path), signs: &[&str]) {
    let (mut server, mut load) = begin(on_fjall());
    let mut rounds = 0;
    load.during(40, || {
        wait::until("a flushed annotation and a snapshot", || {
            annotate(&server, rounds);
            rounds += 1;
            let is_flushed = flushed_files(&server).iter().any(|file| first_annotation(file).is_some());
            (is_flushed && has_snapshot(&server)).then_some(())
        });
        server.stop();
    });
    flushed_files(&server).iter().for_each(|file| damage(file));
    server.restart();
    (0..rounds).for_each(|round| check_annotations(&server, round));
    load.check();
    let output = server.output();
    let is_noticed = signs.iter().any(|sign| output.contains(sign));
    assert!(is_noticed && output.contains(LOADED), "{output}");
}

#[test]
fn missing_file_rebuilds_the_tables_at_start() {
    check_damage(|file| std::fs::remove_file(file).expect("a file to lose"), &[DISCARDED]);
}

/// The damage is in an annotation, because a file also has outdated rows that nothing reads.
#[test]
fn damaged_block_rebuilds_the_tables_when_it_is_read() {
    let flip = |file: &Path| {
        if let Some(at) = first_annotation(file) {
            let mut bytes = std::fs::read(file).expect("a file");
            bytes[at] ^= 1;
            std::fs::write(file, bytes).expect("a writable file");
        }
    };
    check_damage(flip, &[LOST, DISCARDED]);
}

#[test]
fn offline_commands_and_key_rotation_work() {
    let scratch = Scratch::new();
    let mut server = Server::start_with(encrypted(on_fjall(), &scratch));
    let mut client = Imap::login(server.access());
    client.ok("CREATE UnmistakableName");
    client.ok("SETMETADATA INBOX (/private/vendor/test/unmistakable \"value\")");
    client.append_all("INBOX", &vec![mail::message("Kept", "by every command"); 3]);
    server.admin_ok(&["encryption", "rotate"]);
    wait::until("another data key", || {
        let status = server.admin_ok(&["encryption", "status"]);
        status.contains("current data key: 2").then_some(())
    });
    server.stop();
    for file in files(&server.data().join("tables")) {
        let bytes = std::fs::read(&file).expect("a file");
        assert!(!bytes.windows(11).any(|part| part == b"nmistakable"), "{file:?}");
    }
    let salvaged = server.admin_ok(&["salvage", "--to", &scratch.join("mail").to_string_lossy()]);
    assert!(salvaged.contains("alice@example.org: 3 messages"), "{salvaged}");
    assert!(server.admin_ok(&["repair"]).contains("the log is not damaged"));
    server.admin_ok(&["recover", "--yes"]);
    server.restart();
    assert_eq!(Imap::login(server.access()).count("INBOX"), 3);
    assert!(!server.data().join("tables/key-1-v2").exists());
}
