//! Lists the messages that a search has to consider, without reading more of the mailbox than the search names.

use account_store::tables;
use mailstore::flags::SystemFlag;
use mailstore::mailbox::Mailbox;
use mailstore::message::MessageState;
use mailstore::query::MailboxRef;
use mailstore::search::{Comparator, SearchKey};
use mailstore::{ModSeq, Rejection, StoreError, UidSet};
use mailstore_engine::read::{self, CountedFlag};

use super::MailboxSearch;
use crate::matcher::Matcher;

/// A search of at least this many messages of a mailbox counts as a search of the account, as does one of half the mailbox.
/// Smaller ones are mostly updates for new mail, which is not indexed yet.
const ACCOUNT_SEARCH_MESSAGES_MIN: usize = 16;

/// The messages that flags and UIDs do not rule out.
pub(super) struct Candidates {
    pub(super) matcher: Matcher,
    /// The mailbox as of the start of the search.
    pub(super) mailbox: Mailbox,
    /// Ascending by UID.
    pub(super) states: Vec<MessageState>,
    /// The number of messages that an answer of the account's index would serve.
    pub(super) index_scope: u64,
}

impl MailboxSearch<'_> {
    /// Compiles the search key, and returns its candidates among `within`.
    pub(super) async fn candidates(
        &self,
        key: SearchKey,
        comparator: Comparator,
        within: UidSet,
    ) -> Result<Candidates, StoreError> {
        let id = self.mailbox;
        let since = self.since;
        let flags = counted_flags(&key);
        let within = if self.counts_none(flags.clone()).await? { UidSet::new() } else { within };
        let query = self.service.store.read_messages(self.account, within.len(), move |rows| {
            let reference = MailboxRef::Id(id);
            let mailbox = read::mailbox(rows, &reference)?.ok_or(Rejection::NoSuchMailbox)?;
            let matcher = Matcher::new(&key, comparator, &mailbox.keywords);
            let changed_after = since.max(matches_changed_after(&key));
            let mut states = match flags.into_iter().min_by_key(|flag| flag.count(&mailbox)) {
                Some(flag) => read::counted_states(rows, id, flag, &within)?,
                None if changed_after > ModSeq::ZERO => {
                    read::changed_states(rows, id, changed_after, &within)?
                }
                None => read::present_states(rows, id, &within)?,
            };
            states.retain(|state| state.modseq > since && !matcher.excludes(state));
            // A client searches the other mailboxes next, and the index's answer is cached for them. JMAP leaves out the
            // messages that its other conditions exclude, and those that are also in another mailbox.
            let is_wide = states.len() >= ACCOUNT_SEARCH_MESSAGES_MIN
                || since == ModSeq::ZERO && within.len() * 2 >= u64::from(mailbox.messages);
            let index_scope = if is_wide && !states.is_empty() && !matcher.queries().is_empty() {
                tables::account(rows)?.usage.messages
            } else {
                0
            };
            let index_scope = index_scope.max(states.len() as u64);
            Ok(Candidates { matcher, mailbox, states, index_scope })
        });
        query.await
    }

    /// Returns whether the mailbox has no message that meets one of these conditions. That is usual, and unlike a scan it needs no
    /// other thread to find out.
    async fn counts_none(&self, flags: Vec<CountedFlag>) -> Result<bool, StoreError> {
        if flags.is_empty() {
            return Ok(false);
        }
        let reference = MailboxRef::Id(self.mailbox);
        let query = self.service.store.read_account(self.account, move |rows| {
            let mailbox = read::mailbox(rows, &reference)?.ok_or(Rejection::NoSuchMailbox)?;
            Ok(flags.iter().any(|flag| flag.count(&mailbox) == 0))
        });
        query.await
    }
}

/// Returns the counted conditions that every match meets.
fn counted_flags(key: &SearchKey) -> Vec<CountedFlag> {
    match key {
        SearchKey::And(keys) => keys.iter().flat_map(counted_flags).collect(),
        SearchKey::Flag(SystemFlag::Deleted) => vec![CountedFlag::Deleted],
        SearchKey::Not(key) if matches!(**key, SearchKey::Flag(SystemFlag::Seen)) => {
            vec![CountedFlag::Unseen]
        }
        _ => Vec::new(),
    }
}

/// Returns a modification sequence after which every match has changed (RFC 7162 §3.1.5).
fn matches_changed_after(key: &SearchKey) -> ModSeq {
    match key {
        SearchKey::And(keys) => keys.iter().map(matches_changed_after).max().unwrap_or(ModSeq::ZERO),
        SearchKey::ModSeq(modseq) => ModSeq(modseq.0.saturating_sub(1)),
        _ => ModSeq::ZERO,
    }
}
