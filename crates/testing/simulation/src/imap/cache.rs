//! What a disconnected client keeps of a mailbox (RFC 4549).

use std::collections::{BTreeMap, BTreeSet};

use testkit::ResumeRule;

use super::wire::Response;

pub(super) type Flags = BTreeSet<String>;

/// A mailbox as a client has been told it.
#[derive(Clone, Default, Debug)]
pub(super) struct Cache {
    pub(super) validity: u32,
    pub(super) resume: ResumeRule,
    pub(super) messages: BTreeMap<u32, Flags>,
    /// The highest UID that a search for new messages has found.
    pub(super) last_seen: u32,
    /// Messages that the client has changed without learning the outcome.
    pub(super) doubtful: BTreeSet<u32>,
}

impl Cache {
    /// Applies an untagged response. EXPUNGE is ignored: without QRESYNC a client compares UIDs when it reconnects.
    pub(super) fn read(&mut self, response: &Response) {
        self.resume.read_untagged(&response.text);
        if let Some(set) = response.text.strip_prefix("* VANISHED ") {
            for range in set.trim_start_matches("(EARLIER) ").split(',') {
                let (first, last) = range.split_once(':').unwrap_or((range, range));
                let range = first.parse().unwrap_or(0)..=last.parse().unwrap_or(0);
                self.messages.retain(|uid, _| !range.contains(uid));
            }
        }
        self.messages.extend(flags_of(response));
    }
}

/// Returns the UID and the flags in a FETCH response.
pub(super) fn flags_of(response: &Response) -> Option<(u32, Flags)> {
    let (_, rest) = response.text.split_once(" FETCH (")?.1.split_once("FLAGS (")?;
    let flags = rest.split(')').next()?.split_whitespace();
    let flags = flags.filter(|flag| *flag != "\\Recent").map(str::to_owned);
    Some((response.number_after("UID")?, flags.collect()))
}
