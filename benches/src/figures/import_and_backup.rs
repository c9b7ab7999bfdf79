//! The speed of import, backup and restore on one server.

use std::path::Path;
use std::time::Duration;

use cluster_tests::cluster::timed;
use cluster_tests::dovecot::{Dovecot, DovecotOptions};
use cluster_tests::server::{ACCOUNTS, PASSWORD};
use cluster_tests::{Access, Imap, Program, Scratch, Server, ServerOptions, mail, wait};
use rand::distr::Alphanumeric;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::BenchmarkResult;

/// Bytes per APPEND command while filling an account.
const BATCH_BYTES: usize = 1024 * 1024;
const KIB: usize = 1024;

/// Appends distinct messages of about `size` bytes to INBOX and returns their total size. Their text is random letters,
/// which compress as poorly as attachments.
fn fill(access: &Access, count: usize, size: usize) -> usize {
    let mut random = StdRng::seed_from_u64(1);
    let mut line =
        || (0..76).map(|_| char::from(random.sample(Alphanumeric))).chain(['\n']).collect::<String>();
    let (mut client, mut bytes, numbers) = (Imap::login(access), 0, Vec::from_iter(0..count));
    for numbers in numbers.chunks((BATCH_BYTES / size).max(1)) {
        let mut message = |number| {
            let text: String = (0..size / 78).map(|_| line()).collect();
            mail::message(&format!("Number {number}"), &text)
        };
        let batch: Vec<_> = numbers.iter().map(&mut message).collect();
        bytes += batch.iter().map(Vec::len).sum::<usize>();
        client.append_all("INBOX", &batch);
    }
    bytes
}

fn text(path: &Path) -> String {
    path.display().to_string()
}

/// Measures an import from Debian's Dovecot on the same machine, over TLS.
///
/// # Panics
/// If a message is missing afterwards.
#[must_use]
pub fn import() -> Vec<BenchmarkResult> {
    const MESSAGES: usize = 20_000;
    let dovecot = Dovecot::start(&DovecotOptions {
        settings: "mail_fsync = never\n".to_owned(),
        ..DovecotOptions::default()
    });
    let (old, scratch, server) = (dovecot.access(), Scratch::new(), Server::start());
    fill(old, MESSAGES, 8 * KIB);
    let from = format!("imaps://localhost:{}", old.imaps.port());
    let (password, state) = (text(&scratch.file("password", PASSWORD)), text(&scratch.join("state")));
    let trust = text(&old.certificates.ca);
    let import = [
        "import",
        &old.user,
        "--from",
        &from,
        "--password-file",
        &password,
        "--trust",
        &trust,
        "--state",
        &state,
    ];
    Program::new("sync").succeed();
    let (_, took) = timed(|| server.admin_ok(&import));
    assert_eq!(Imap::login(server.access()).count("INBOX"), MESSAGES as u64);
    vec![BenchmarkResult {
        name: "import of 20,000 messages of 8 KiB from Dovecot".to_owned(),
        value: format!("{:.0} /s", MESSAGES as f64 / took.as_secs_f64()),
        aim: "at least 2000",
    }]
}

/// Measures the bulk creation of accounts from a file of password hashes.
///
/// # Panics
/// If the last account cannot log in afterwards.
#[must_use]
pub fn accounts() -> Vec<BenchmarkResult> {
    const COUNT: usize = 2_000;
    let (scratch, server) = (Scratch::new(), Server::start());
    let hash =
        Program::new("doveadm").arguments(["-O", "pw", "-s", "SHA512-CRYPT", "-p", PASSWORD]).succeed();
    let lines: Vec<String> = (1..=COUNT).map(|number| format!("user{number}@example.org:{hash}")).collect();
    let file = text(&scratch.file("users", lines.concat()));
    let (_, took) = timed(|| server.admin_ok(&["account", "add", "--file", &file]));
    drop(Imap::login_as(server.access(), &format!("user{COUNT}@example.org")));
    vec![BenchmarkResult {
        name: "2,000 accounts with imported hashes".to_owned(),
        value: seconds(took),
        aim: "under 5 s",
    }]
}

/// Measures encrypted backups to a directory on the same disk, and restores from there into a new account.
///
/// # Panics
/// If a message is missing afterwards.
#[must_use]
pub fn backup() -> Vec<BenchmarkResult> {
    let mut results = Vec::new();
    for (count, size, name) in
        [(10_000, 75 * KIB, "10,000 messages of 75 KiB"), (100_000, 8 * KIB, "100,000 messages of 8 KiB")]
    {
        let (bytes, saved, restored) = save_and_restore(count, size);
        let speed = |took: Duration| format!("{:.0} MB/s", bytes as f64 / 1e6 / took.as_secs_f64());
        let result = |what: &str, value, aim| BenchmarkResult { name: format!("{name}, {what}"), value, aim };
        results.push(result("backup", speed(saved), "at least 100"));
        results.push(result("restore", speed(restored), "at least 100"));
        results.push(result("restore to a point in time", seconds(restored), "under 60 s"));
    }
    results
}

/// Returns the total size of the messages, and the durations of the backup and the restore.
fn save_and_restore(count: usize, size: usize) -> (usize, Duration, Duration) {
    let (scratch, mut server, [alice, _]) = (Scratch::new(), Server::start(), ACCOUNTS);
    let bytes = fill(server.access(), count, size);
    server.stop();
    server.reconfigure(|options: ServerOptions| {
        options
            .set("backup", "destination", &format!("{:?}", scratch.join("backups")))
            .set("backup", "key_file", &format!("{:?}", scratch.file("key", "0123456789abcdef".repeat(2))))
            .set("backup", "log_interval", "\"1s\"")
            .set("backup", "bytes_per_second_max", "\"16GiB\"")
    });
    Program::new("sync").succeed();
    server.restart();
    // The first backup run starts with the server.
    let is_saved = || server.administer(&["backup", "list", alice], "").status.success().then_some(());
    let ((), saved) = timed(|| wait::until("the first backup run", || is_saved().or_else(pause)));
    // Make changes that the restore must replay from the log.
    let mut client = Imap::login(server.access());
    client.ok("SELECT INBOX");
    client.ok("STORE 1:* +FLAGS.SILENT (\\Seen)");
    client.ok("CREATE Saved");
    wait::until("the log", || server.admin_ok(&["backup", "show", alice]).contains("Saved").then_some(()));
    let (_, restored) =
        timed(|| server.admin_ok(&["restore", alice, "--at", "0s", "--to", "copy@example.org"]));
    let hash = format!("{{PLAIN}}{}", cluster_tests::server::PASSWORD);
    server.admin_ok(&["account", "passwd", "copy@example.org", "--hash", &hash]);
    let mut copy = Imap::login_as(server.access(), "copy@example.org");
    copy.ok("SELECT INBOX");
    assert_eq!(copy.ok("SEARCH SEEN").found().len(), count);
    (bytes, saved, restored)
}

/// Sleeps between polls, to leave the CPUs to the measured work.
fn pause() -> Option<()> {
    wait::pass(Duration::from_millis(200));
    None
}

fn seconds(took: Duration) -> String {
    format!("{:.1} s", took.as_secs_f64())
}
