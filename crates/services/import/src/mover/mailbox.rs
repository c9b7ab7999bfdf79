//! One attempt to synchronize a target mailbox with the source.

use mailstore::import::ImportedMailbox;
use mailstore::{ModSeq, UidSet};

use crate::error::ImportError;
use crate::mover::Mover;
use crate::mover::removal::{Removal, kept};
use crate::mover::stats::MailboxStats;
use crate::report::{Finding, FindingKind};
use crate::source::{Batch, Batches, FoundMailbox, Listing, Reader, SourceCounters};
use crate::state::Seen;
use crate::target::{Mode, Writer};
use crate::{uidl, uids};

impl Mover<'_> {
    /// Synchronizes one mailbox with the source.
    pub(super) async fn mailbox(
        &self,
        found: &FoundMailbox,
        stats: &mut MailboxStats,
    ) -> Result<(), ImportError> {
        let mut reader = self.source.open(found).await?;
        let numbers = reader.numbers();
        stats.announced = u64::from(numbers.messages);
        let mailbox = ImportedMailbox {
            name: found.name.clone(),
            special_use: found.special_use,
            subscribed: found.subscribed,
            uid_validity: numbers.uid_validity,
            uid_next: numbers.uid_next,
            highest_modseq: ModSeq::ZERO,
        };
        let seen = self.last_run(&mailbox, &numbers).await?;
        let mut writer = self.target.open(&mailbox, self.options.mode).await?;
        stats.present = writer.present();
        if found.name.is_inbox() && self.options.sieve.is_some() {
            stats.findings.extend(self.check_uidls(&stats.present)?);
        }
        // The target may have been emptied since, and the operator who forces a run wants local changes undone.
        let seen = seen.filter(|seen| stats.present.len() >= u64::from(seen.messages) && !self.options.force);
        let is_same_size = stats.announced > 0 && stats.present.len() == stats.announced;
        if is_same_size && seen.is_some_and(|seen| seen.is_unchanged(&numbers)) {
            stats.listed = Some(stats.present.clone());
            return Ok(());
        }
        let (mut listing, listed) = list(&mut *reader, seen, &stats.present).await?;
        stats.listed = Some(listed.clone());
        stats.findings.append(&mut listing.findings);
        stats.pending.doubt = listing.doubt.take();
        writer.identify(&mut *reader, &listed).await?;
        stats.present = writer.present();
        let commits_at_finish = writer.commits_at_finish();
        let done = async {
            self.copy(&mut *reader, &mut *writer, stats).await?;
            let gone = self.update(found, &mut *writer, listing, stats).await?;
            Ok((gone, writer.finish(numbers, stats.is_complete()).await?))
        };
        let (gone, outcome) = done.await.inspect_err(|_: &ImportError| {
            if commits_at_finish {
                stats.stored = UidSet::new();
                stats.bytes = 0;
            }
        })?;
        let count = gone.len() + outcome.superseded;
        stats.record(outcome);
        stats.pending.removal = (count > 0).then_some(Removal { writer, gone, count });
        let is_current = stats.is_complete() && !stats.is_deferred;
        // Removals and the printing of findings wait until the account ends. After an interruption, the next run has to find
        // them again.
        let mut findings = stats.findings.iter();
        let is_pending = count > 0 || findings.any(|finding| finding.kind == FindingKind::Changed);
        stats.pending.seen = (is_current && is_pending).then(|| Seen::of(&numbers, true));
        self.state.set_seen(&found.name, Seen::of(&numbers, is_current && !is_pending))
    }

    /// Reports the messages in INBOX that an earlier run copied with other UIDLs. A message keeps its first one.
    fn check_uidls(&self, present: &UidSet) -> Result<Option<Finding>, ImportError> {
        let wanted = self.options.uidls.as_deref().unwrap_or_default();
        let used = self.state.uidls(present.is_empty().then_some(wanted))?;
        if wanted.is_empty() || used.is_none_or(|used| used == wanted) {
            return Ok(None);
        }
        let cause = "an earlier run copied them without this --uidl; import them into a new account";
        Ok(uidl::lost(usize::try_from(present.len()).unwrap_or(usize::MAX), cause))
    }

    /// Returns the last run's record of the mailbox, unless the source's UIDVALIDITY has changed since.
    async fn last_run(
        &self,
        mailbox: &ImportedMailbox,
        numbers: &SourceCounters,
    ) -> Result<Option<Seen>, ImportError> {
        let seen = self.state.seen(&mailbox.name);
        let Some(error) = seen.and_then(|seen| seen.renumbered(numbers)) else {
            return Ok(seen);
        };
        // A target that matches by UID alone would mistake new messages for ones that it has.
        if !self.target.open(mailbox, Mode::DryRun).await?.present().is_empty() {
            return Err(error);
        }
        self.state.forget(&mailbox.name)?;
        Ok(None)
    }

    /// Reads the missing messages and stores them concurrently. Messages already read are stored even if the source
    /// then fails.
    async fn copy(
        &self,
        reader: &mut dyn Reader,
        writer: &mut dyn Writer,
        stats: &mut MailboxStats,
    ) -> Result<(), ImportError> {
        let wanted = stats.wanted();
        self.progress.add_found(wanted.len());
        let (mut batches, mut received) = Batches::channel();
        let read = async move {
            let read = reader.read(&wanted, &mut batches).await;
            batches.flush().await;
            Ok::<_, ImportError>(read)
        };
        let write = async {
            while let Some(batch) = received.recv().await {
                self.store(writer, batch, stats).await?;
            }
            Ok(())
        };
        let (read, ()) = futures::try_join!(read, write)?;
        if let Err(error @ ImportError::ClosedByServer(_)) = &read {
            stats.record_stall(error);
        }
        read
    }

    async fn store(
        &self,
        writer: &mut dyn Writer,
        batch: Batch,
        stats: &mut MailboxStats,
    ) -> Result<(), ImportError> {
        stats.fail(batch.lost);
        let sizes = batch.messages.iter();
        let mut sizes: Vec<_> =
            sizes.filter_map(|message| Some((message.uid?, message.content.len()))).collect();
        if !sizes.is_empty() {
            writer.report_waits_to(&self.progress.is_waiting);
            let added = writer.add(batch.messages).await?;
            let refused: UidSet = added.refused.iter().map(|(uid, _)| *uid).collect();
            let count = sizes.len();
            sizes.retain(|(uid, _)| !refused.contains(*uid) && !added.present.contains(*uid));
            let bytes: usize = sizes.iter().map(|(_, size)| size).sum();
            self.progress.add(count, bytes);
            stats.bytes += bytes as u64;
            stats.stored.extend(sizes.iter().map(|(uid, _)| *uid));
            uids::add(&mut stats.present, &added.present);
            stats.fail(added.refused);
            stats.alter(added.altered);
        }
        stats.alter(batch.altered);
        Ok(())
    }

    /// Gives present messages their current flags, and returns those that are to be removed.
    async fn update(
        &self,
        found: &FoundMailbox,
        writer: &mut dyn Writer,
        listing: Listing,
        stats: &mut MailboxStats,
    ) -> Result<UidSet, ImportError> {
        let listed = stats.listed.clone().unwrap_or_default();
        let mut flags = listing.messages;
        flags.retain(|(uid, _)| stats.present.contains(*uid));
        let gone = stats.present.difference(&listed);
        if flags.is_empty() && gone.is_empty() {
            return Ok(gone);
        }
        if self.options.only_new {
            stats.is_deferred = true;
            return Ok(UidSet::new());
        }
        stats.record(writer.update(flags).await?);
        // A listing that is known to be partial stops all removals, with its own reason.
        if self.options.follow_source || stats.has_failure() || stats.pending.doubt.is_some() {
            return Ok(gone);
        }
        let (doubtful, doubt) = if listed.is_empty() {
            // A source that fails may show empty mailboxes.
            let doubt = match self.refusal_to_retire(&found.name).await {
                Some(_) => "the mailbox is empty at the source",
                None => "the mailbox is empty at the source; --follow-source removes them",
            };
            (gone.clone(), doubt)
        } else {
            let doubt = "the account was restored from a backup; --follow-source removes them";
            (gone.intersection(&writer.before_restore()), doubt)
        };
        if !doubtful.is_empty() {
            stats.record(kept(&found.name, doubtful.len(), doubt));
        }
        Ok(gone.difference(&doubtful))
    }
}

/// Lists the mailbox, or only its changes where they account for all its messages. Also returns all UIDs that it has.
async fn list(
    reader: &mut dyn Reader,
    seen: Option<Seen>,
    present: &UidSet,
) -> Result<(Listing, UidSet), ImportError> {
    let mut since = seen.map(|seen| ModSeq(seen.highest_modseq)).filter(|since| *since != ModSeq::ZERO);
    loop {
        let listing = reader.list(since).await?;
        let mut listed: UidSet = listing.messages.iter().map(|(uid, _)| *uid).collect();
        if let Some(gone) = &listing.gone {
            uids::add(&mut listed, &present.difference(gone));
        }
        let is_consistent = listing.gone.is_none() || listed.len() == u64::from(reader.numbers().messages);
        if is_consistent || since.take().is_none() {
            return Ok((listing, listed));
        }
    }
}
