//! Plays every transcript in `tests/transcripts`, each on its own server. `BLESS=1` rewrites mismatches.

use std::path::{Path, PathBuf};

use crate::support::{PASSWORD, Server, credentials, local_options};
use mailstore::account::{QuotaLimits, QuotaUsage};
use mailstore::name::MailboxName;
use mailstore::undelete::SelfServicePolicy;
use testkit::transcript::{ReplayOutcome, Transcript, play};

fn files() -> Vec<PathBuf> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../tests/transcripts");
    let entries = std::fs::read_dir(folder).unwrap();
    let paths = entries.map(|entry| entry.unwrap().path());
    let mut files: Vec<_> = paths.filter(|path| path.extension().is_some_and(|end| end == "imap")).collect();
    files.sort();
    files
}

fn server(transcript: &Transcript) -> Server {
    let mut options = local_options();
    let (mut limits, mut sets_quota) = (QuotaLimits::default(), false);
    let mut deleted = SelfServicePolicy::default();
    for (name, value) in &transcript.settings {
        match (name.as_str(), value.as_str()) {
            ("plaintext", "no") => options.logins.plaintext_on_loopback = false,
            ("access-tokens", "yes") => options.logins.access_tokens = true,
            ("append-bytes-max", bytes) => options.command.append_bytes_max = bytes.parse().unwrap(),
            ("messages-max", count) => options.command.messages_max = count.parse().ok(),
            ("saved-max", count) => options.command.saved_max = count.parse().ok(),
            ("sieve-server", url) => options.sieve_server = Some(url.to_owned().leak()),
            ("quota-storage", bytes) => limits.storage_bytes = Some(bytes.parse().unwrap()),
            ("quota-messages", count) => limits.messages = Some(count.parse().unwrap()),
            ("quota-mailboxes", count) => limits.mailboxes = Some(count.parse().unwrap()),
            ("sets-quota", "yes") => sets_quota = true,
            ("undelete-mailbox", name) => deleted.mailbox = MailboxName::parse(name).ok(),
            ("undelete-purge", "yes") => deleted.purge = true,
            other => panic!("{}: unknown setting {other:?}", transcript.path.display()),
        }
    }
    let server = Server::new(options, limits);
    // The defaults, which the same transcripts get on a real server.
    server.store.set_trash_allowance(QuotaUsage { storage_bytes: 1 << 30, messages: 10_000 });
    if sets_quota {
        server.store.let_sessions_set_limits();
    }
    if deleted.mailbox.is_some() {
        server.store.keep_deleted(deleted);
    }
    // The user that mailboxes are shared with, and the one from the examples of RFC 7628 §4.1.
    let _ = server.store.add_account("user@example.org", PASSWORD, limits);
    let _ = server.store.add_account("user@example.com", PASSWORD, limits);
    let token = "vF9dft4qmTc2Nvb3RlckBhbHRhdmlzdGEuY29tCg==";
    server.store.add_token(token, "user@example.com");
    server
}

#[tokio::test(start_paused = true)]
async fn transcripts() {
    let bless = std::env::var_os("BLESS").is_some();
    let only = std::env::var("TRANSCRIPT").unwrap_or_default();
    let mut failures = Vec::new();
    let mut played = 0;
    for path in files() {
        if !path.to_string_lossy().contains(&only) {
            continue;
        }
        let transcript = Transcript::load(&path).unwrap();
        let server = server(&transcript);
        match play(&transcript, &server, &credentials(), bless).await {
            Ok(ReplayOutcome::Passed) => played += 1,
            Ok(ReplayOutcome::Skipped) => {
                failures.push(format!("{}: a capability is missing", path.display()))
            }
            Ok(ReplayOutcome::Rewritten(text)) => std::fs::write(&path, text).unwrap(),
            Err(failure) => failures.push(failure.to_string()),
        }
    }
    assert!(failures.is_empty(), "{played} passed; {}", failures.join("\n"));
}
