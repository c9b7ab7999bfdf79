//! Encryption at rest: no plaintext in the data directory, online encryption of old data and key rotation, and the
//! recovery tools on encrypted data.

use std::path::{Path, PathBuf};
use std::time::Duration;

use cluster_tests::damage::files;
use cluster_tests::{Imap, Program, Scratch, Server, ServerOptions, binary, mail, wait};

/// Time within which all of a test's data must be re-encrypted.
const REENCRYPTION_LIMIT: Duration = Duration::from_secs(180);

/// Appears in messages, and in the names of a mailbox and a script.
const MARKER: &str = "UnmistakableMarker";

/// Returns a new master key.
fn key() -> String {
    let made = Program::new(binary::path()).arguments(["encryption", "key"]).run();
    assert!(made.status.success(), "{made}");
    made.text()
}

/// Writes a keys file and returns its path, quoted for the settings.
fn keys_file(scratch: &Scratch, lines: &[&str]) -> String {
    let path = scratch.join("encryption.keys");
    std::fs::write(&path, lines.concat()).expect("a keys file");
    format!("{:?}", path.to_string_lossy())
}

fn small_files() -> ServerOptions {
    ServerOptions::default()
        .set("storage", "snapshot_log_bytes", "\"64KiB\"")
        .set("storage", "wal_segment_bytes", "\"1MiB\"")
        .set("storage", "blob_segment_bytes", "\"1MiB\"")
}

/// Returns the files of a data directory that contain `text`.
fn files_containing(data: &Path, text: &str) -> Vec<PathBuf> {
    let mut files = files(data);
    files.retain(|file| {
        // Files may be deleted while the server runs.
        let bytes = std::fs::read(file).unwrap_or_default();
        bytes.windows(text.len()).any(|part| part == text.as_bytes())
    });
    files
}

/// Stores messages that contain the marker, some too large to be inlined in the log.
fn append_to_inbox(client: &mut Imap, count: usize) {
    let message = |number: usize| {
        let lines = if number % 50 == 49 { 4_000 } else { 1 };
        mail::message(MARKER, &format!("{MARKER} {number}\n").repeat(lines))
    };
    let messages: Vec<_> = (0..count).map(message).collect();
    messages.chunks(100).for_each(|some| client.append_all("INBOX", some));
}

/// Waits until no data is left unencrypted or encrypted with an old key.
fn await_reencryption(server: &Server) {
    let renewed = wait::within(REENCRYPTION_LIMIT, || {
        let status = server.administer(&["encryption", "status"], "");
        let total = status.text().lines().last().unwrap_or_default().to_owned();
        let amounts: Vec<_> = total.split_whitespace().collect();
        (amounts.get(3..) == Some(&["0", "MiB", "0", "MiB"][..])).then_some(())
    });
    assert!(renewed.is_some(), "{}", server.administer(&["encryption", "status"], ""));
}

#[test]
fn data_directory_has_no_plaintext() {
    let scratch = Scratch::new();
    let keys = keys_file(&scratch, &[&key()]);
    let mut server = Server::start_with(small_files().set("encryption", "keys_file", &keys));
    let mut client = Imap::login(server.access());
    client.ok(format!("CREATE {MARKER}"));
    append_to_inbox(&mut client, 600);
    client.ok("SELECT INBOX");
    client.ok(format!("COPY 1:20 {MARKER}"));
    // A large mailbox is indexed when it is searched.
    assert_eq!(client.ok(format!("SEARCH BODY \"{MARKER} 599\"")).found(), [600]);
    wait::until("a full-text index", || (!files(&server.data().join("text")).is_empty()).then_some(()));
    for text in [MARKER, &MARKER.to_uppercase(), &server.access().user] {
        assert_eq!(files_containing(&server.data(), text), Vec::<PathBuf>::new(), "{text} while it runs");
    }
    server.stop();
    assert_eq!(files_containing(&server.data(), MARKER), Vec::<PathBuf>::new());
    assert!(!files(&server.data().join("snapshots")).is_empty());
    server.restart();
    let mut client = Imap::login(server.access());
    assert_eq!((client.count("INBOX"), client.count(MARKER)), (600, 20));
    assert!(client.dump(MARKER).iter().all(|stored| stored.body.starts_with(b"From: Ada")));
}

#[test]
fn old_data_is_encrypted_and_keys_rotate_online() {
    let scratch = Scratch::new();
    let (first, second) = (key(), key());
    let mut server = Server::start_with(small_files());
    append_to_inbox(&mut Imap::login(server.access()), 100);
    assert!(!files_containing(&server.data(), MARKER).is_empty());
    let keys = keys_file(&scratch, &[&first]);
    server.reconfigure(|options| options.set("encryption", "keys_file", &keys));
    server.stop();
    server.restart();
    let mut client = Imap::login(server.access());
    append_to_inbox(&mut client, 50);
    await_reencryption(&server);
    assert_eq!(files_containing(&server.data(), MARKER), Vec::<PathBuf>::new());
    wait::until("the deletion of the unencrypted segment to be logged", || {
        let line = ["deleted a blob segment that holds nothing live segment=1"];
        server.has_logged(&line).then_some(())
    });
    // Rotate both the master key and the data key.
    keys_file(&scratch, &[&second, &first]);
    let rotated = server.administer(&["encryption", "rotate"], "");
    assert!(rotated.status.success(), "{rotated}");
    wait::until("another data key", || {
        let status = server.administer(&["encryption", "status"], "").text();
        status.contains("current data key: 2").then_some(())
    });
    append_to_inbox(&mut client, 50);
    await_reencryption(&server);
    append_to_inbox(&mut client, 50);
    // Kill it, so that the tables are rebuilt from the re-encrypted data.
    server.kill();
    keys_file(&scratch, &[&second]);
    server.restart();
    let mut client = Imap::login(server.access());
    assert_eq!(client.count("INBOX"), 250);
    assert!(client.dump("INBOX").iter().all(|stored| stored.body.starts_with(b"From: Ada")));
}

#[test]
fn server_without_a_snapshot_drops_its_old_data_key() {
    let scratch = Scratch::new();
    let keys = keys_file(&scratch, &[&key()]);
    let mut server = Server::start_with(ServerOptions::default().set("encryption", "keys_file", &keys));
    append_to_inbox(&mut Imap::login(server.access()), 3);
    server.admin_ok(&["encryption", "rotate"]);
    wait::until("the rotation", || server.has_logged(&["all files are encrypted", "key=2"]).then_some(()));
    server.stop();
    assert_eq!(files(&server.data().join("snapshots")), Vec::<PathBuf>::new());
    server.restart();
    wait::until("the old key to go", || server.has_logged(&["dropped unused data keys"]).then_some(()));
    server.kill();
    server.restart();
    assert_eq!(Imap::login(server.access()).dump("INBOX").len(), 3);
}

#[test]
fn wrong_keys_fail_startup_and_change_nothing() {
    let scratch = Scratch::new();
    let right = key();
    let keys = keys_file(&scratch, &[&right]);
    let mut server = Server::start_with(ServerOptions::default().set("encryption", "keys_file", &keys));
    append_to_inbox(&mut Imap::login(server.access()), 3);
    server.stop();
    let contents = |server: &Server| {
        let files = files(&server.data()).into_iter();
        files.map(|file| (std::fs::read(&file).unwrap_or_default(), file)).collect::<Vec<_>>()
    };
    let before = contents(&server);
    keys_file(&scratch, &[&key()]);
    let refused = server.try_restart().expect_err("the keys are wrong");
    assert!(refused.contains("none of the keys decrypts the data directory"), "{refused}");
    let checked = server.administer(&["config", "check"], "");
    assert!(checked.errors.contains("none of the keys decrypts the data directory"), "{checked}");
    assert!(contents(&server) == before, "the data directory was changed");
    keys_file(&scratch, &[&right]);
    let target = scratch.join("mail");
    let salvaged = server.administer(&["salvage", "--to", &target.to_string_lossy()], "");
    assert!(salvaged.text().contains("alice@example.org: 3 messages"), "{salvaged}");
    let repaired = server.administer(&["repair"], "");
    assert!(repaired.text().contains("the log is not damaged"), "{repaired}");
    server.restart();
    assert_eq!(Imap::login(server.access()).count("INBOX"), 3);
}
