//! The destination of an import or export.

use async_trait::async_trait;
use mailstore::flags::NamedFlags;
use mailstore::import::ImportedMailbox;
use mailstore::name::MailboxName;
use mailstore::ports::{AccountExtras, MessageWithContent};
use mailstore::{Uid, UidSet};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use crate::error::ImportError;
use crate::extras::Coverage;
use crate::report::Finding;
use crate::source::{AccountInventory, Alteration, FoundMailbox, Reader, SourceCounters};

/// Whether a target may write.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Mode {
    /// The target writes.
    #[default]
    Write,
    /// The target creates and changes nothing, and returns from every call what it would return after writing.
    DryRun,
}

/// One account that receives mail.
#[async_trait]
pub trait Target: Send + Sync {
    /// Checks that the target may take this source. Called before [`prepare`](Self::prepare), and writes nothing.
    ///
    /// # Errors
    /// Fails if the source is meant for another account.
    async fn accept(&self, _inventory: &AccountInventory) -> Result<(), ImportError> {
        Ok(())
    }

    /// Checks the target before the first mailbox is opened. `mailboxes` are all that will be opened.
    ///
    /// # Errors
    /// Fails if nothing may be written, for example because the target belongs to another account.
    async fn prepare(&self, _mailboxes: &[FoundMailbox], _mode: Mode) -> Result<Vec<Finding>, ImportError> {
        Ok(Vec::new())
    }

    /// Opens a mailbox, and creates it if it is missing. Different mailboxes may be open at the same time. After a transient
    /// error the writer is dropped and the mailbox opened again.
    ///
    /// # Errors
    /// When the mailbox cannot be written. Its messages count as failed, and the other mailboxes continue.
    async fn open(&self, mailbox: &ImportedMailbox, mode: Mode) -> Result<Box<dyn Writer>, ImportError>;

    /// Stores subscriptions without a mailbox, scripts, rights and annotations, after all mailboxes. Returns a finding for
    /// each that it does not store; see `unsupported`.
    async fn extras(&self, extras: AccountExtras, mode: Mode) -> Result<Vec<Finding>, ImportError>;

    /// Like [`extras`](Self::extras), for a target that also handles what the source has removed since an earlier run.
    async fn sync_extras(
        &self,
        extras: AccountExtras,
        _coverage: &Coverage<'_>,
        mode: Mode,
    ) -> Result<Vec<Finding>, ImportError> {
        self.extras(extras, mode).await
    }

    /// Lists the mailboxes that earlier runs copied from the source, if the target records them.
    fn earlier_mailboxes(&self) -> Vec<MailboxName> {
        Vec::new()
    }

    /// Removes the messages copied from a mailbox that the source no longer has. Writes only at the operator's request.
    async fn retire(&self, name: &MailboxName, _mode: Mode) -> Result<Outcome, ImportError> {
        Ok(Outcome::deferred(Finding::notice(name, "no longer at the source; kept at the target")))
    }
}

/// An open mailbox of a target. All UIDs are those of the source. Calls are sequential, in the order of the methods.
#[async_trait]
pub trait Writer: Send {
    /// Returns the messages that earlier runs stored. They are not read again.
    fn present(&self) -> UidSet;

    /// Returns the present messages that were stored before the source was restored from a backup, and that it has not
    /// listed since. It may have lost them.
    fn before_restore(&self) -> UidSet {
        UidSet::new()
    }

    /// Returns whether added messages are lost unless [`finish`](Self::finish) succeeds.
    fn commits_at_finish(&self) -> bool {
        false
    }

    /// Lets the target read samples of the `listed` messages, to recognize mail of unrecorded origin as present.
    async fn identify(&mut self, _source: &mut dyn Reader, _listed: &UidSet) -> Result<(), ImportError> {
        Ok(())
    }

    /// Adds messages in ascending UID order. A message that [`Added`] does not list counts as stored.
    ///
    /// # Errors
    /// Fails if the mailbox accepts no more messages. An error that concerns one message belongs in [`Added::refused`].
    async fn add(&mut self, messages: Vec<MessageWithContent>) -> Result<Added, ImportError>;

    /// Names the flag that is set while [`add`](Self::add) waits for disk space.
    fn report_waits_to(&mut self, _is_waiting: &Arc<AtomicBool>) {}

    /// Sets the current flags of present messages, changed or not.
    async fn update(&mut self, flags: Vec<(Uid, NamedFlags)>) -> Result<Outcome, ImportError>;

    /// Completes the mailbox. `is_complete` is false if a source message failed, or was skipped without the operator
    /// asking for it.
    async fn finish(&mut self, numbers: SourceCounters, is_complete: bool) -> Result<Outcome, ImportError>;

    /// Removes present messages that the source no longer has, and the [superseded](Outcome::superseded) ones. Called once all
    /// mailboxes are finished, and again after a transient error.
    async fn remove(&mut self, gone: &UidSet) -> Result<Outcome, ImportError>;
}

/// The messages of a batch that were not stored as they are.
#[derive(Debug, Default)]
pub struct Added {
    /// Messages that turned out to be there already.
    pub present: UidSet,
    /// Messages that the target refused.
    pub refused: Vec<(Uid, ImportError)>,
    /// Messages that were stored in a different form.
    pub altered: Vec<(Uid, Alteration)>,
}

/// The result of a step that adds no message.
#[derive(Debug, Default)]
pub struct Outcome {
    /// Number of messages removed from the target.
    pub removed: u64,
    /// Number of messages from an earlier UIDVALIDITY of the source that are left to [`Writer::remove`].
    pub superseded: u64,
    /// What the operator should know.
    pub findings: Vec<Finding>,
    /// Whether changes of the source were not applied, so that the next run must compare the whole mailbox again.
    pub is_deferred: bool,
}

impl Outcome {
    /// Records that a change at the source was not applied.
    pub(crate) fn defer(&mut self, mailbox: &MailboxName, reason: String) {
        self.findings.push(Finding::notice(mailbox, reason));
        self.is_deferred = true;
    }

    /// Returns the outcome of a step that was not taken.
    #[must_use]
    pub fn deferred(finding: Finding) -> Self {
        Self { findings: vec![finding], is_deferred: true, ..Self::default() }
    }
}

/// Returns a finding for every script, right and annotation. A target first removes those that it stores.
pub(crate) fn unsupported(extras: &AccountExtras, reason: &str) -> Vec<Finding> {
    let subjects = crate::extras::subjects(extras);
    subjects.map(|(part, subject)| Finding::skipped(subject, reason).about(part)).collect()
}
