//! Prefilters the messages of a search without reading their content.

use std::sync::Arc;

use mailstore::StoreError;
use mailstore::message::{MessageRecord, MessageState};
use mailstore_engine::read;

use super::MailboxSearch;
use crate::matcher::Matcher;

/// The result of prefiltering.
pub(super) struct Prefiltered {
    /// Messages known to match, in any order.
    pub(super) matching: Vec<MessageState>,
    /// Messages whose content has to be read, ascending by UID.
    pub(super) open: Vec<(MessageState, MessageRecord)>,
}

impl MailboxSearch<'_> {
    /// Classifies messages, ascending by UID, using rows and the full-text index's response. With relevancy, matching
    /// messages need their content read too. Messages that have disappeared in the meantime are omitted.
    pub(super) async fn prefilter(
        &self,
        matcher: &Arc<Matcher>,
        messages: Vec<MessageState>,
        with_relevancy: bool,
    ) -> Result<Prefiltered, StoreError> {
        let is_known = |state: &MessageState| !with_relevancy && matcher.includes(state);
        let (matching, others): (Vec<_>, Vec<_>) = messages.into_iter().partition(is_known);
        let mut prefiltered = Prefiltered { matching, open: Vec::new() };
        if others.is_empty() {
            return Ok(prefiltered);
        }
        let mailbox = self.mailbox;
        let count = others.len() as u64;
        let matcher = Arc::clone(matcher);
        let budget = self.budget.clone();
        let lookup = self.service.store.read_messages(self.account, count, move |rows| {
            let mut classify = |state: &MessageState, record: MessageRecord| {
                let matches = matcher.decide(state, &record);
                match matches {
                    Some(false) => {}
                    Some(true) if !with_relevancy => prefiltered.matching.push(*state),
                    Some(true) | None => prefiltered.open.push((*state, record)),
                }
            };
            budget.spend(|| Ok(read::with_records(rows, mailbox, &others, &mut classify)?))?;
            // Messages expunged in the meantime were visited last.
            prefiltered.open.sort_unstable_by_key(|(state, _)| state.uid);
            Ok(prefiltered)
        });
        lookup.await
    }
}
