//! Removes messages from the target once all mailboxes are copied. A message that has left one mailbox may have moved to any
//! other, so its absence counts only if the whole source was read and stored.

use mailstore::UidSet;
use mailstore::name::MailboxName;
use mailstore::plural::counted;
use tokio::sync::Mutex;

use crate::mover::Mover;
use crate::report::{Finding, FindingKind, Report};
use crate::state::Seen;
use crate::target::{Outcome, Writer};

/// What a copied mailbox leaves for the end of the run.
#[derive(Default)]
pub(super) struct Pending {
    /// See [`Listing::doubt`](crate::Listing::doubt).
    pub(super) doubt: Option<String>,
    pub(super) removal: Option<Removal>,
    /// The record to write when the run ends, if the next run must not skip the mailbox before that.
    pub(super) seen: Option<Seen>,
}

/// Messages of a finished mailbox that the source no longer has.
pub(super) struct Removal {
    pub(super) writer: Box<dyn Writer>,
    pub(super) gone: UidSet,
    /// Number of the messages to remove, including the superseded ones.
    pub(super) count: u64,
}

impl Mover<'_> {
    /// Applies the pending removal of a mailbox, unless there is a doubt.
    pub(super) async fn remove(
        &self,
        name: &MailboxName,
        pending: &mut Pending,
        doubt: Option<&str>,
        report: &mut Report,
    ) {
        let Some(Removal { writer, gone, count }) = pending.removal.take() else {
            return;
        };
        let writer = Mutex::new(writer);
        let outcome = match doubt {
            Some(doubt) => kept(name, count, doubt),
            None => self
                .with_retries(|| async { writer.lock().await.remove(&gone).await })
                .await
                .unwrap_or_else(|error| Outcome::deferred(Finding::failed(name, &error))),
        };
        if outcome.is_deferred {
            pending.seen = None;
        }
        report.balance.removed += outcome.removed;
        report.record(outcome.findings);
    }
}

/// Returns why the target may lack a message of the source.
pub(super) fn doubt(report: &Report, pending: &[(&MailboxName, Pending)]) -> Option<String> {
    let is_doubtful = |finding: &&Finding| {
        let is_missing = finding.kind == FindingKind::Skipped && finding.messages > 0;
        finding.part.is_none() && (finding.kind == FindingKind::Failed || is_missing)
    };
    let finding = report.findings.iter().find(is_doubtful);
    finding
        .map(|finding| format!("{} was not copied completely", finding.subject))
        .or_else(|| pending.iter().find_map(|(_, pending)| pending.doubt.clone()))
}

/// Returns the outcome of a removal that is not applied.
pub(super) fn kept(name: &MailboxName, count: u64, doubt: &str) -> Outcome {
    let count = counted(count, "message");
    let reason = format!("kept {count} that the source no longer lists: {doubt}");
    Outcome::deferred(Finding::notice(name, reason))
}
