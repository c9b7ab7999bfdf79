//! Compares SEARCH results with Debian's Dovecot: ENVELOPE words in the corpus, and every search key on `mail.rs`.

mod queries;
mod reasons;

use std::collections::BTreeSet;

use cluster_tests::imap::value::{self, Value};
use cluster_tests::stand_in::Target;
use cluster_tests::{Imap, Server, binary};
use queries::{Query, queries};
use reasons::Reasons;

use crate::{Message, corpus, mail};

/// SEARCH keys, and the index of their field in ENVELOPE.
const KEYS: [(&str, usize); 4] = [("SUBJECT", 1), ("FROM", 2), ("TO", 5), ("CC", 6)];

/// Shorter words occur in half of the messages.
const WORD_MIN: usize = 3;

/// Maximum number of words searched per field; some fields have hundreds of similar ones.
const WORDS_MAX: usize = 6;

/// Dovecot's placeholders for unparsable parts of an address.
const PLACEHOLDERS: [&str; 4] = ["missing_mailbox", "missing_domain", "syntax_error", "invalid_route"];

/// Messages with malformed addresses or, in one case, line endings. We find what their authors wrote; Dovecot finds
/// only some of it.
fn is_malformed(message: &str) -> bool {
    message.starts_with("address-") || message == "lines-cr-only"
}

/// Returns a search for each word in a server's ENVELOPE fields.
fn searches(client: &mut Imap) -> BTreeSet<String> {
    let response = client.ok("FETCH 1:* ENVELOPE");
    let items = response.untagged.iter().filter_map(|line| value::fetched(line)).flatten();
    let mut searches = BTreeSet::new();
    for (_, envelope) in items {
        let Value::List(fields) = envelope else { continue };
        for (key, at) in KEYS {
            let shown = fields[at].to_string().to_ascii_lowercase();
            let words = shown.split(|c: char| !(c.is_ascii_alphanumeric() || "@.-_".contains(c)));
            let words =
                words.filter(|word| word.len() >= WORD_MIN && *word != "nil" && !PLACEHOLDERS.contains(word));
            let words = words.take(WORDS_MAX);
            searches.extend(words.map(|word| format!("{key} \"{word}\"")));
        }
    }
    searches
}

/// Both servers with the same messages.
struct Servers<'m> {
    messages: &'m [Message],
    ours: Imap,
    theirs: Imap,
    // The servers run until this is dropped.
    _running: (Server, Target),
}

impl<'m> Servers<'m> {
    fn with(messages: &'m [Message]) -> Self {
        let running = (Server::start(), Target::dovecot());
        let bytes: Vec<Vec<u8>> = messages.iter().map(|message| message.bytes.clone()).collect();
        let [ours, theirs] = [running.0.access(), running.1.access()].map(|access| {
            let mut client = Imap::login(access);
            client.append_all("INBOX", &bytes);
            client.ok("SELECT INBOX");
            client
        });
        Self { messages, ours, theirs, _running: running }
    }

    /// Returns the names of the messages that we find, and of those that Dovecot finds.
    fn found(&mut self, command: &str) -> [BTreeSet<&'m str>; 2] {
        let messages = self.messages;
        [&mut self.ours, &mut self.theirs].map(|client| {
            let numbers = client.ok(command).found();
            let names = numbers.into_iter().filter_map(|number| {
                let message = messages.get(usize::try_from(number).ok()?.checked_sub(1)?)?;
                Some(message.name.as_str())
            });
            names.collect()
        })
    }
}

#[test]
fn search_misses_nothing_that_dovecot_finds() {
    let messages = corpus(&binary::repository().join("crates/model/mail-message/corpus"));
    let mut servers = Servers::with(&messages);
    let mut searches = searches(&mut servers.ours);
    searches.extend(self::searches(&mut servers.theirs));
    let mut unexplained = Vec::new();
    for query in &searches {
        let [ours, theirs] = servers.found(&format!("SEARCH {query}"));
        let missed: Vec<_> = theirs.difference(&ours).collect();
        let added: Vec<_> = ours.difference(&theirs).filter(|name| !is_malformed(name)).collect();
        if !missed.is_empty() || !added.is_empty() {
            unexplained.push(format!("{query}: only Dovecot's {missed:?}, only ours {added:?}"));
        }
    }
    assert!(
        unexplained.is_empty(),
        "{} of {} searches differ:\n{}",
        unexplained.len(),
        searches.len(),
        unexplained.join("\n")
    );
}

#[test]
fn every_key_matches_except_for_documented_differences() {
    let messages = mail::messages();
    let mut servers = Servers::with(&messages);
    let (mut reasons, mut unexplained) = (Reasons::default(), Vec::new());
    for Query { wanted, command } in queries() {
        let [ours, theirs] = servers.found(&command);
        for message in ours.symmetric_difference(&theirs) {
            if !reasons.explain(message, wanted) {
                let finder = if ours.contains(message) { "Facteur" } else { "Dovecot" };
                unexplained.push(format!("{command:?}: {message}, found only by {finder}"));
            }
        }
    }
    assert!(
        unexplained.is_empty(),
        "{} undocumented differences:\n{}",
        unexplained.len(),
        unexplained.join("\n")
    );
    let gone = reasons.left_over();
    assert!(gone.is_empty(), "documented differences that no longer occur: {gone:?}");
}
