//! Differential tests against Debian's Dovecot.
//!
//! The corpus, the intentional differences and their RFC sections come from `mail-message`
//! (`crates/model/mail-message/corpus`). That crate's tests compare its summaries with recorded responses; here both servers
//! run, so that the whole path from APPEND to FETCH is compared with the installed Dovecot. `mail.rs` adds mail with
//! much searchable content, and `search.rs` compares search results. `account_migration.rs` migrates all of it from Dovecot, and
//! `site_migration.rs` the rest of a site's data.

mod account_migration;
mod differences;
mod expunged;
mod folders;
mod mail;
mod mail_files;
mod namespaces;
mod same_behaviour;
mod search;
mod site_migration;
mod sloppy_headers;

use std::path::Path;

use cluster_tests::imap::value::{self, Value};
use cluster_tests::stand_in::Target;
use cluster_tests::{Imap, Server, binary};
use differences::Differences;

/// The FETCH items compared for each message.
const ITEMS: [&str; 4] = ["ENVELOPE", "BODY", "BODYSTRUCTURE", "RFC822.SIZE"];

/// Guards against a corpus that has shrunk too far to be meaningful.
const MESSAGES_MIN: usize = 300;

struct Message {
    name: String,
    bytes: Vec<u8>,
}

/// Returns the corpus, sorted by name.
fn corpus(folder: &Path) -> Vec<Message> {
    let entries = std::fs::read_dir(folder.join("messages")).expect("the corpus");
    let paths = entries.map(|entry| entry.expect("a file of the corpus").path());
    let mut messages: Vec<Message> = paths
        .filter(|path| path.extension().is_some_and(|end| end == "eml"))
        .map(|path| Message {
            name: path.file_stem().unwrap_or_default().to_string_lossy().into_owned(),
            bytes: std::fs::read(&path).expect("a message of the corpus"),
        })
        // Dovecot rejects empty messages. We reject NUL, which a literal cannot hold (RFC 3501 §9, CHAR8), whereas
        // Dovecot substitutes another byte.
        .filter(|message| !message.bytes.is_empty() && !message.bytes.contains(&0))
        .collect();
    messages.sort_by(|left, right| left.name.cmp(&right.name));
    messages
}

/// Appends a message and returns the server's FETCH response, item by item.
fn append_and_fetch(client: &mut Imap, message: &Message) -> Vec<String> {
    let uid = client.append_to_inbox(&message.bytes);
    let response = client.ok(format!("UID FETCH {uid} ({})", ITEMS.join(" ")));
    let fetched = response.untagged.iter().find_map(|line| value::fetched(line));
    let fetched = fetched.unwrap_or_default();
    let normal = |item: &&str| {
        let value = fetched.iter().find(|(name, _)| name == item);
        format!("{item} {}", value.map_or(&Value::Nil, |(_, value)| value))
    };
    ITEMS.iter().map(normal).collect()
}

#[test]
fn envelope_and_structure_match_except_for_documented_differences() {
    let folder = binary::repository().join("crates/model/mail-message/corpus");
    let mut messages = corpus(&folder);
    assert!(messages.len() >= MESSAGES_MIN, "{} messages", messages.len());
    messages.extend(mail::messages());
    let mut differences = Differences::read(&folder.join("differences.txt"), &messages);
    let (ours, theirs) = (Server::start(), Target::dovecot());
    let (mut our_client, mut their_client) = (Imap::login(ours.access()), Imap::login(theirs.access()));
    our_client.ok("SELECT INBOX");
    their_client.ok("SELECT INBOX");
    let mut unexplained = Vec::new();
    for message in &messages {
        let responses = append_and_fetch(&mut our_client, message)
            .into_iter()
            .zip(append_and_fetch(&mut their_client, message));
        for (ours, theirs) in responses.filter(|(ours, theirs)| ours != theirs) {
            if !differences.explain(&message.name, &theirs, &ours) {
                unexplained.push(format!("{}\nDovecot: {theirs}\nours:    {ours}", message.name));
            }
        }
    }
    assert!(
        unexplained.is_empty(),
        "{} undocumented differences:\n{}",
        unexplained.len(),
        unexplained.join("\n\n")
    );
    let gone = differences.left_over();
    assert!(gone.is_empty(), "documented differences that no longer occur:\n{}", gone.join("\n"));
}

#[test]
fn messages_come_back_byte_for_byte() {
    let server = Server::start();
    let mut client = Imap::login(server.access());
    let mut messages = corpus(&binary::repository().join("crates/model/mail-message/corpus"));
    messages.extend(mail::messages());
    for message in &messages {
        client.append_to_inbox(&message.bytes);
    }
    let stored = client.dump("INBOX");
    assert_eq!(stored.len(), messages.len());
    let changed = messages.iter().zip(&stored).filter(|(sent, stored)| sent.bytes != stored.body);
    let changed: Vec<&str> = changed.map(|(sent, _)| sent.name.as_str()).collect();
    assert!(changed.is_empty(), "changed: {changed:?}");
}
