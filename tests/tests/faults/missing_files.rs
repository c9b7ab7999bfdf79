//! Every file and directory of a data directory is absent for one start, and then returns.

mod mounts;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use cluster_tests::damage::files;
use cluster_tests::{Imap, Program, Scratch, Server, ServerOptions, bulk, mail, wait};

/// The words with which a start is refused for a missing file.
const CAUSES: [&str; 4] = ["is missing", "are missing", "log is corrupt", "are in neither"];

/// A stopped server, the messages in its INBOX by UID, and a copy of its data directory.
struct Site {
    server: Server,
    inbox: BTreeMap<u64, Vec<u8>>,
    scratch: Scratch,
}

fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to.parent().expect("a parent")).expect("a directory");
    Program::new("cp").arguments(["-aT".as_ref(), from.as_os_str(), to.as_os_str()]).succeed();
}

fn remove(path: &Path) {
    fs::remove_dir_all(path).or_else(|_| fs::remove_file(path)).expect("removed");
}

impl Site {
    /// Fills several segments of the log and the blob store, and a snapshot. `is_killed` ends the server uncleanly.
    fn new(engine: &str, is_encrypted: bool, is_killed: bool) -> Self {
        let scratch = Scratch::new();
        let mut options = ServerOptions::default()
            .set("storage", "engine", &format!("{engine:?}"))
            .set("storage", "groups", "1")
            .set("storage", "kv_shards", "1")
            .set("storage", "snapshot_log_bytes", "\"64KiB\"")
            .set("storage", "wal_segment_bytes", "\"1MiB\"")
            .set("storage", "blob_segment_bytes", "\"1MiB\"");
        if is_encrypted {
            let key = Program::new(cluster_tests::binary::path()).arguments(["encryption", "key"]).succeed();
            let keys = scratch.file("keys", key);
            options = options.set("encryption", "keys_file", &format!("{:?}", keys.to_string_lossy()));
        }
        let mut site = Self { server: Server::start_with(options), inbox: BTreeMap::new(), scratch };
        site.append(0..4);
        bulk::fill_log(site.server.access(), 150);
        let data = site.server.data();
        wait::until("a snapshot and the placement", || {
            let has = |name| files(&data).iter().any(|file| file.ends_with(name));
            (has("manifest") && has("placement/current")).then_some(())
        });
        site.append(4..8);
        if is_killed {
            site.server.kill();
        } else {
            site.server.stop();
        }
        copy(&data, &site.scratch.join("whole"));
        site
    }

    /// Appends large and small messages in turn, and checks that no UID is used again.
    fn append(&mut self, numbers: std::ops::Range<usize>) {
        let mut client = Imap::login(self.server.access());
        for number in numbers {
            let bytes = [700_000, 2_000][number % 2] + number;
            let message = mail::incompressible_message(&format!("Number {number}"), bytes);
            let uid = client.append_to_inbox(&message);
            assert!(self.inbox.keys().all(|older| *older < uid), "UID {uid} is used again");
            self.inbox.insert(uid, message);
        }
    }

    fn assert_whole(&self, case: &str) {
        let found = Imap::login(self.server.access()).dump("INBOX");
        let found: BTreeMap<_, _> = found.into_iter().map(|message| (message.uid, message.body)).collect();
        assert!(found == self.inbox, "{case}: {:?}", found.keys());
    }

    /// Returns the files and directories, relative to the data directory.
    fn entries(&self) -> BTreeSet<PathBuf> {
        let whole = self.scratch.join("whole");
        let files = files(&whole);
        let entries = files.iter().flat_map(|file| file.strip_prefix(&whole).expect("below").ancestors());
        entries.filter(|entry| entry.parent().is_some()).map(Path::to_owned).collect()
    }

    /// Resets the data directory, and removes these entries.
    fn take_away(&mut self, entries: &[&Path]) {
        self.server.kill();
        self.inbox = self.inbox.clone().into_iter().take(8).collect();
        remove(&self.server.data());
        copy(&self.scratch.join("whole"), &self.server.data());
        entries.iter().for_each(|entry| remove(&self.server.data().join(entry)));
    }

    /// Copies entries back over whatever has their names now, and checks that all mail is there.
    fn put_back(&mut self, entries: &[&Path]) {
        self.server.stop();
        for entry in entries {
            copy(&self.scratch.join("whole").join(entry), &self.server.data().join(entry));
        }
        let case = format!("{entries:?} returned");
        assert_eq!(self.server.try_restart(), Ok(()), "{case}");
        self.assert_whole(&case);
    }

    /// Starts without the entries: the server names the cause or serves everything. Compaction runs at every start.
    fn check_without(&mut self, entries: &[&Path]) {
        self.take_away(entries);
        match self.server.try_restart() {
            Ok(()) => {
                self.assert_whole(&format!("without {entries:?}"));
                self.append(8..10);
            }
            Err(output) => {
                assert!(CAUSES.iter().any(|cause| output.contains(cause)), "{entries:?}: {output}")
            }
        }
        self.put_back(entries);
    }

    fn check_every_entry(mut self) {
        let entries = self.entries();
        assert!(entries.len() > 30, "{entries:?}");
        for entry in &entries {
            self.check_without(&[entry]);
        }
        // Without the tables, the log and the snapshots are the only record.
        let is_record = |entry: &&PathBuf| entry.starts_with("log") || entry.starts_with("snapshots");
        for entry in entries.iter().filter(is_record) {
            self.check_without(&[entry, Path::new("tables")]);
        }
    }
}

#[test]
fn any_entry_may_be_away_after_a_shutdown_with_sled() {
    Site::new("sled", false, false).check_every_entry();
}

#[test]
fn any_entry_may_be_away_after_a_crash_with_fjall_and_encryption() {
    Site::new("fjall", true, true).check_every_entry();
}

#[test]
fn segment_that_was_given_up_is_read_when_it_returns() {
    let mut site = Site::new("sled", false, false);
    let segment = [Path::new("blobs/0000000000000001.blobs")];
    site.take_away(&segment);
    let refused = site.server.try_restart().expect_err("a segment is missing");
    assert!(refused.contains("0000000000000001.blobs is missing"), "{refused}");
    let inspected = site.server.administer(&["repair"], "");
    assert_eq!(inspected.status.code(), Some(65), "{inspected}");
    site.server.try_restart().expect_err("inspecting changes nothing");
    site.server.admin_ok(&["repair", "--accept-missing"]);
    site.server.restart();
    site.append(8..10);
    wait::until("the doctor to report the missing messages", || {
        let doctor = site.server.administer(&["doctor"], "");
        doctor.text().contains("message bodies").then_some(())
    });
    site.put_back(&segment);
}

#[test]
fn log_without_its_end_continues_only_under_a_new_uidvalidity() {
    let mut site = Site::new("sled", false, false);
    site.take_away(&[Path::new("log/synced")]);
    let salvage = ["salvage", "--to", &site.scratch.join("mail").to_string_lossy()].map(str::to_owned);
    for command in [&salvage.each_ref().map(String::as_str)[..], &["repair", "--accept-missing"]] {
        let refused = site.server.administer(command, "");
        assert_eq!(refused.status.code(), Some(65), "{refused}");
    }
    site.server.try_restart().expect_err("nothing has changed");
    site.server.admin_ok(&["recover", "--confirm", "node-1"]);
    site.server.restart();
    let found = Imap::login(site.server.access()).dump("INBOX");
    assert!(found.iter().map(|message| &message.body).eq(site.inbox.values()));
    assert!(found.iter().all(|message| !site.inbox.contains_key(&message.uid)));
}
