//! Keeps a MAILBOXID (RFC 8474 §4) with its mailbox when an account is recreated, and never gives it to another.

use mailstore::StoreError;
use mailstore::command::{AccountCommand, Command};
use mailstore::numbering::{Leap, NumberingCommand};
use mailstore_engine::read;

use super::counters::{ClientKnowledge, numbers};
use super::target::Target;
use super::{Restorer, Saved, WantedMailbox};
use crate::show::uids_of;

/// Mailboxes that one entry creates.
const MAILBOXES_PER_ENTRY: usize = 200;

impl Restorer {
    /// Creates the mailboxes that keep their UIDVALIDITY under their saved IDs. All others get IDs that no client has seen.
    /// The same entries complete the mailboxes without messages, which are then removed from `wanted`.
    pub(super) async fn create_mailboxes(
        &self,
        target: &mut Target,
        saved: Saved<'_>,
        wanted: &mut Vec<WantedMailbox>,
    ) -> Result<(), StoreError> {
        let store = &self.service.backups.store;
        let last = match saved.known {
            ClientKnowledge::Nothing => saved.state,
            ClientKnowledge::Until(last) | ClientKnowledge::Anything(last) => last,
        };
        let mut kept = Vec::new();
        for WantedMailbox { mailbox, messages, .. } in &*wanted {
            if numbers(mailbox, &uids_of(messages), saved.known, store.steady_now())?.uid_validity
                == mailbox.uid_validity
            {
                kept.push((mailbox.id, mailbox.name.clone()));
            }
        }
        kept.sort_by_key(|(_, name)| name.as_str().len());
        let next = Leap::since(last.as_of, store.steady_now()).mailbox_id(read::next_mailbox_id(&last.rows)?);
        let mut empty = Vec::new();
        for mailbox in wanted.iter().filter(|wanted| wanted.messages.is_empty()) {
            empty.push(self.recreated(target, saved, mailbox)?);
        }
        let restore = |mailboxes: &[_], empty: &[_]| {
            let mailboxes = mailboxes.to_vec();
            let empty = empty.to_vec();
            let command = NumberingCommand::RestoreIds { next, mailboxes, empty };
            self.change(target, Command::Account(AccountCommand::Numbering(command)))
        };
        // No mailbox is imported before all have their IDs. One entry is needed even without any mailbox.
        let mut ids = kept.chunks(MAILBOXES_PER_ENTRY);
        let mut last_ids = ids.next_back().unwrap_or_default();
        for mailboxes in ids {
            restore(mailboxes, &[]).await?;
        }
        for mailboxes in empty.chunks(MAILBOXES_PER_ENTRY).chain(empty.is_empty().then_some(&[][..])) {
            match restore(last_ids, mailboxes).await {
                // One by one, the mailbox that is at fault is reported.
                Err(StoreError::Rejected(_)) if !mailboxes.is_empty() => return restore(last_ids, &[]).await,
                outcome => outcome?,
            }
            last_ids = &[];
        }
        wanted.retain(|wanted| !wanted.messages.is_empty());
        Ok(())
    }
}
