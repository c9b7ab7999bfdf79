//! Restores where imported mail came from, so that the next import does not bring back what the user has deleted or moved.

use mailstore::import::ImportedMailbox;
use mailstore::import::tracked::{ImportStep, OriginRecord, TrackedImport};
use mailstore::limits::IMPORT_MESSAGES_MAX;
use mailstore::mailbox::Mailbox;
use mailstore::ports::Import;
use mailstore::query::MailboxRef;
use mailstore::{ModSeq, StoreError};
use mailstore_engine::read;

use super::target::Target;
use super::{Restorer, Saved};
use crate::show::{messages_of, own_mailboxes, uids_of};

const UNTRACKED: &str = "the record of an import below feature level 7 is left out; repeating that import brings back mail that \
                         the user has deleted or moved";

impl Restorer {
    /// Gives the mailboxes of an account that is being created their import origins. Call it after their messages are stored.
    pub(super) async fn add_origins(&self, target: &mut Target, saved: Saved<'_>) -> Result<(), StoreError> {
        let rows = &saved.state.rows;
        let mut imported = Vec::new();
        for (mailbox, is_subscribed) in own_mailboxes(rows)? {
            let status = read::import_status(rows, Some(mailbox.id))??;
            if !status.origins.is_empty() {
                imported.push((mailbox, is_subscribed, status.origins));
            } else if !status.untracked.is_empty() {
                target.note(UNTRACKED);
            }
        }
        if imported.is_empty() || self.request.is_dry_run {
            return Ok(());
        }
        let restored = self.current_rows(target.id).await?;
        for (mailbox, is_subscribed, records) in imported {
            // A rejected mailbox has been reported already.
            let Some(here) = read::mailbox(&restored, &MailboxRef::Name(mailbox.name.clone()))? else {
                continue;
            };
            // A message that could not be restored stays unknown, so that a later restore or import adds it.
            let failed =
                uids_of(&messages_of(rows, &mailbox)?).difference(&read::imported(&restored, here.id)?);
            for mut record in records {
                record.uids.retain(|_, local| !failed.contains(*local));
                self.add_origin(target, &here, is_subscribed, record).await?;
            }
        }
        Ok(())
    }

    async fn add_origin(
        &self,
        target: &Target,
        mailbox: &Mailbox,
        subscribed: bool,
        record: OriginRecord,
    ) -> Result<(), StoreError> {
        let mut steps = vec![ImportStep::Open(ImportedMailbox {
            name: mailbox.name.clone(),
            special_use: mailbox.special_use,
            subscribed,
            uid_validity: Some(mailbox.uid_validity),
            uid_next: None,
            highest_modseq: ModSeq::ZERO,
        })];
        let pairs: Vec<_> = record.uids.into_iter().collect();
        steps.extend(
            pairs
                .chunks(IMPORT_MESSAGES_MAX)
                .map(|pairs| ImportStep::Link { mailbox: mailbox.id, uids: pairs.iter().copied().collect() }),
        );
        for step in steps {
            let import = TrackedImport::new(record.origin.clone(), step);
            self.service.router.import_step(&target.selector(), import).await?;
        }
        Ok(())
    }
}
