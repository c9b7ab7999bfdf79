//! Keeps a MAILBOXID (RFC 8474 §4) with its mailbox when an account is recreated, and never gives it to another.

use mailstore::StoreError;
use mailstore::command::{AccountCommand, Command};
use mailstore::numbering::{Leap, NumberingCommand};
use mailstore_engine::read;
use topology::FeatureLevel;

use super::counters::{ClientKnowledge, numbers};
use super::target::Target;
use super::{Restorer, Saved, WantedMailbox};
use crate::show::uids_of;

/// Mailboxes that one entry creates.
const MAILBOXES_PER_ENTRY: usize = 200;

impl Restorer {
    /// Creates the mailboxes that keep their UIDVALIDITY under their saved IDs. All others get IDs that no client has seen.
    pub(super) async fn restore_mailbox_ids(
        &self,
        target: &Target,
        saved: Saved<'_>,
        wanted: &[WantedMailbox],
    ) -> Result<(), StoreError> {
        let store = &self.service.backups.store;
        let last = match saved.known {
            _ if store.feature_level() < FeatureLevel::IDENTITIES => return Ok(()),
            ClientKnowledge::Nothing => saved.state,
            ClientKnowledge::Until(last) | ClientKnowledge::Anything(last) => last,
        };
        let mut kept = Vec::new();
        for WantedMailbox {
            mailbox, messages, ..
        } in wanted
        {
            if numbers(mailbox, &uids_of(messages), saved.known, store.steady_now())?.uid_validity
                == mailbox.uid_validity
            {
                kept.push((mailbox.id, mailbox.name.clone()));
            }
        }
        kept.sort_by_key(|(_, name)| name.as_str().len());
        let next = Leap::since(last.as_of, store.steady_now()).mailbox_id(read::next_mailbox_id(&last.rows)?);
        // The first entry is needed even without a mailbox.
        for mailboxes in kept
            .chunks(MAILBOXES_PER_ENTRY)
            .chain(kept.is_empty().then_some(&[][..]))
        {
            let command = NumberingCommand::RestoreIds {
                next,
                mailboxes: mailboxes.to_vec(),
            };
            self.change(target, Command::Account(AccountCommand::Numbering(command)))
                .await?;
        }
        Ok(())
    }
}
