//! `salvage` and `repair` on a data directory in which one file after the other is damaged.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use cluster_tests::damage::{content_end, files, flip, overwrite};
use cluster_tests::{Imap, Program, Scratch, Server, ServerOptions, binary, bulk, mail, wait};

const MARK: &str = "Salvaged number";

/// A library for `LD_PRELOAD` that fails each read of the byte `BAD_OFFSET` in the file `BAD_FILE`, as a bad sector does.
const BAD_SECTOR: &str = r#"
#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

ssize_t pread64(int file, void *buffer, size_t length, off_t offset) {
    struct stat bad, own;
    off_t at = atoll(getenv("BAD_OFFSET"));
    if (offset <= at && at < offset + (off_t)length && !stat(getenv("BAD_FILE"), &bad) && !fstat(file, &own)
        && bad.st_dev == own.st_dev && bad.st_ino == own.st_ino) {
        errno = EIO;
        return -1;
    }
    return syscall(SYS_pread64, file, buffer, length, offset);
}
"#;

/// A stopped server with snapshots and later entries in its log, and the messages that it has.
struct Site {
    server: Server,
    stored: BTreeSet<Vec<u8>>,
    scratch: Scratch,
}

/// The exit code of a salvage, what it has printed, and how many of the stored messages it lacks.
struct Salvaged {
    code: Option<i32>,
    output: String,
    lacking: usize,
}

fn without_carriage_returns(mut message: Vec<u8>) -> Vec<u8> {
    message.retain(|byte| *byte != b'\r');
    message
}

fn find(bytes: &[u8], text: &str) -> Option<usize> {
    bytes.windows(text.len()).position(|part| part == text.as_bytes())
}

impl Site {
    /// A log keeps a thousand of its `entries` behind its snapshot.
    fn new(engine: &str, is_encrypted: bool, entries: u64) -> Self {
        let scratch = Scratch::new();
        let mut options = ServerOptions::default()
            .set("log", "filter", "\"consensus::state_machine=debug\"")
            .set("storage", "engine", &format!("{engine:?}"))
            .set("storage", "groups", "2")
            .set("storage", "kv_shards", "1")
            .set("storage", "snapshot_log_bytes", "\"64KiB\"");
        if is_encrypted {
            let keys =
                scratch.file("keys", Program::new(binary::path()).arguments(["encryption", "key"]).succeed());
            options = options.set("encryption", "keys_file", &format!("{:?}", keys.to_string_lossy()));
        }
        let mut site = Self { server: Server::start_with(options), stored: BTreeSet::new(), scratch };
        site.append(0..5);
        bulk::fill_log(site.server.access(), entries);
        wait::until("a snapshot", || site.server.has_logged(&["wrote a snapshot"]).then_some(()));
        site.server.stop();
        site.server.reconfigure(|options| options.set("storage", "snapshot_log_bytes", "\"64MiB\""));
        site.server.restart();
        site.append(5..8);
        Imap::login(site.server.access()).ok("CREATE UnmistakableName");
        site.append(8..10);
        site.server.stop();
        site
    }

    fn append(&mut self, numbers: std::ops::Range<usize>) {
        let mut client = Imap::login(self.server.access());
        for number in numbers {
            let message =
                mail::incompressible_message(&format!("{MARK} {number}"), [100_000, 2_000][number % 2]);
            client.append_to_inbox(&message);
            self.stored.insert(without_carriage_returns(message));
        }
    }

    fn salvage(&self) -> Salvaged {
        self.salvage_with(Program::new(binary::path()))
    }

    fn salvage_with_bad_sector(&self, file: &Path, at: usize) -> Salvaged {
        let library = self.scratch.join("bad_sector.so");
        if !library.exists() {
            let compiler = Program::new("cc").arguments(["-shared", "-fPIC", "-x", "c", "-", "-o"]);
            compiler.arguments([&library]).input(BAD_SECTOR).succeed();
        }
        let program = Program::new(binary::path())
            .variable("LD_PRELOAD", library)
            .variable("BAD_FILE", file)
            .variable("BAD_OFFSET", at.to_string());
        let salvaged = self.salvage_with(program);
        assert!(salvaged.output.contains("the disk failed to read 4096 bytes"), "{}", salvaged.output);
        salvaged
    }

    fn salvage_with(&self, program: Program) -> Salvaged {
        let out = self.scratch.join("out");
        let config = self.server.config_path();
        let ended = program
            .arguments(["--config", &config.to_string_lossy(), "salvage", "--to", &out.to_string_lossy()])
            .run();
        let written =
            files(&out).into_iter().map(|file| without_carriage_returns(fs::read(file).expect("readable")));
        let written: BTreeSet<_> = written.filter(|message| find(message, MARK).is_some()).collect();
        assert!(written.is_subset(&self.stored), "a message was altered: {ended}");
        drop(fs::remove_dir_all(out));
        Salvaged {
            code: ended.status.code(),
            output: ended.to_string(),
            lacking: self.stored.len() - written.len(),
        }
    }

    /// Flips a bit in the entry that creates a mailbox. Two messages follow it.
    fn damage_entry(&self) {
        let segment = self.last_file("log", ".wal");
        let at = find(&fs::read(&segment).expect("readable"), "UnmistakableName").expect("the entry");
        overwrite(&segment, at as u64, b"T");
    }

    fn last_file(&self, directory: &str, part_of_name: &str) -> PathBuf {
        let mut found = files(&self.server.data().join(directory));
        found.retain(|file| file.to_string_lossy().contains(part_of_name));
        found.pop().expect("such a file")
    }

    fn remove_tables(&self) {
        fs::remove_dir_all(self.server.data().join("tables")).expect("removed");
    }

    /// Only the bodies exist once, and only an unreadable part of the log may hide whether it had a last change.
    fn check_without(&self, file: &Path, damage: fn(&Path)) {
        let intact = fs::read(file).expect("readable");
        damage(file);
        let Salvaged { code, output, lacking } = self.salvage();
        fs::write(file, intact).expect("written");
        let case = format!("{}: {output}", file.display());
        if file.extension().is_some_and(|end| end == "blobs") && lacking > 0 {
            assert_eq!(code, Some(65), "{case}");
            assert!(output.matches("INBOX UID").count() >= lacking, "{case}");
        } else {
            assert_eq!(lacking, 0, "{case}");
            assert!(code == Some(0) || (code == Some(65) && output.contains("may ")), "{case}");
        }
    }

    fn check_every_file(&self, damage: fn(&Path)) {
        let mut all = files(&self.server.data());
        all.retain(|file| file.is_file() && content_end(file) > 0);
        assert!(all.len() > 15, "{all:?}");
        for file in &all {
            self.check_without(file, damage);
        }
    }
}

#[test]
fn bit_flip_in_any_file_costs_at_most_a_named_body() {
    Site::new("fjall", false, 40).check_every_file(flip);
}

#[test]
fn loss_of_any_file_costs_at_most_named_bodies() {
    for (engine, is_encrypted) in [("sled", false), ("fjall", true)] {
        let site = Site::new(engine, is_encrypted, 1_300);
        site.check_every_file(|file| fs::remove_file(file).expect("removed"));
        site.check_every_file(flip);
    }
}

#[test]
fn tables_replace_a_damaged_entry() {
    let mut site = Site::new("fjall", false, 40);
    site.damage_entry();
    let salvaged = site.salvage();
    assert_eq!((salvaged.code, salvaged.lacking), (Some(0), 0), "{}", salvaged.output);
    assert!(salvaged.output.contains("damage: log: segment"), "{}", salvaged.output);

    let report = site.server.administer(&["repair"], "").text();
    let groups: Vec<_> = report.lines().filter(|line| !line.starts_with("damage: ")).collect();
    let is_true =
        |group| groups[0].starts_with(&format!("group {group} loses nothing: the tables have entries "));
    assert!(groups.len() == 1 && (is_true(1) || is_true(2)), "{report}");
    site.server.admin_ok(&["repair", "--apply", "keep-prefix"]);
    let salvaged = site.salvage();
    assert_eq!(salvaged.lacking, 0, "{}", salvaged.output);
    // Only the tables have the entries that were cut.
    let (tables, aside) = (site.server.data().join("tables"), site.server.data().join("aside"));
    fs::rename(&tables, &aside).expect("moved");
    let salvaged = site.salvage();
    assert_eq!((salvaged.code, salvaged.lacking), (Some(65), 2), "{}", salvaged.output);
    assert!(salvaged.output.contains("are in neither the snapshot nor the log"), "{}", salvaged.output);
    fs::rename(aside, tables).expect("moved");
    // A change of engine must wait until a snapshot has those entries.
    site.server.reconfigure(|options| options.set("storage", "engine", "\"sled\""));
    for is_kept in [true, false] {
        site.server.restart();
        assert_eq!(site.server.has_logged(&["keeping the old tables"]), is_kept);
        assert_eq!(Imap::login(site.server.access()).count("INBOX"), 10);
        site.server.stop();
    }
}

#[test]
fn bad_sector_in_the_log_costs_no_more_than_corruption() {
    let site = Site::new("fjall", false, 40);
    let segment = site.last_file("log", ".wal");
    let entry = find(&fs::read(&segment).expect("readable"), "UnmistakableName").expect("the entry");
    for (file, at) in [(segment.clone(), 0), (segment.clone(), entry), (site.last_file("log", "synced"), 0)] {
        let Salvaged { code, output, lacking } = site.salvage_with_bad_sector(&file, at);
        assert_eq!(lacking, 0, "{output}");
        assert!(code == Some(0) || (code == Some(65) && output.contains("may ")), "{output}");
    }
    site.remove_tables();
    let salvaged = site.salvage_with_bad_sector(&segment, entry);
    assert!(salvaged.code == Some(65) && salvaged.lacking <= 5, "{}", salvaged.output);
}

#[test]
fn without_tables_the_losses_are_named_and_the_rest_is_written() {
    let site = Site::new("sled", false, 40);
    site.remove_tables();
    site.damage_entry();
    let salvaged = site.salvage();
    assert_eq!((salvaged.code, salvaged.lacking), (Some(65), 0), "{}", salvaged.output);
    assert!(salvaged.output.contains("are in neither the snapshot nor the log"), "{}", salvaged.output);
    let report = site.server.administer(&["repair"], "").text();
    assert!(report.contains(" loses entries "), "{report}");

    flip(&site.last_file("snapshots", "pack-"));
    let salvaged = site.salvage();
    assert_eq!(salvaged.code, Some(65), "{}", salvaged.output);
    assert!(salvaged.output.contains("damage: group "), "{}", salvaged.output);
    assert!(
        salvaged.lacking == 0 || salvaged.output.contains("is in a damaged part of the snapshot"),
        "{}",
        salvaged.output
    );
}
