//! The result of an import or export: message counts, and everything that was not copied unchanged.

use std::error::Error;
use std::fmt::{self, Display};
use std::ops::AddAssign;

/// The result for one account or one mailbox.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// Number of mailboxes at the source, without the excluded ones.
    pub mailboxes: usize,
    /// Message counts by outcome.
    pub balance: Balance,
    /// Total size of the stored messages, in bytes.
    pub bytes: u64,
    /// Everything that did not arrive unchanged.
    pub findings: Vec<Finding>,
}

impl Report {
    /// Returns whether everything arrived unchanged, apart from what the operator excluded.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.findings.iter().all(|finding| !finding.kind.is_loss())
    }

    /// Returns whether no message is missing, apart from those that the operator excluded, and nothing has failed.
    #[must_use]
    pub fn has_all_mail(&self) -> bool {
        self.findings.iter().all(|finding| match finding.kind {
            FindingKind::Failed => false,
            FindingKind::Skipped => finding.messages == 0,
            FindingKind::Changed | FindingKind::Excluded | FindingKind::Notice => true,
        })
    }

    /// Adds findings, and counts their messages as found and as skipped or failed.
    pub fn record(&mut self, findings: impl IntoIterator<Item = Finding>) {
        for finding in findings {
            let counter = match finding.kind {
                FindingKind::Failed => Some(&mut self.balance.failed),
                FindingKind::Skipped | FindingKind::Excluded => Some(&mut self.balance.skipped),
                FindingKind::Changed | FindingKind::Notice => None,
            };
            if let Some(counter) = counter {
                *counter += finding.messages;
                self.balance.found += finding.messages;
            }
            self.findings.push(finding);
        }
    }
}

impl AddAssign for Report {
    fn add_assign(&mut self, other: Self) {
        self.mailboxes += other.mailboxes;
        self.balance += other.balance;
        self.bytes += other.bytes;
        self.findings.extend(other.findings);
    }
}

/// Message counts, with `found = stored + present + skipped + failed`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Balance {
    /// Messages at the source.
    pub found: u64,
    /// Messages that this run wrote to the target.
    pub stored: u64,
    /// Messages that the target had received before.
    pub present: u64,
    /// Messages that were left out, on request or not.
    pub skipped: u64,
    /// Messages that could not be read or written.
    pub failed: u64,
    /// Messages that this run removed from the target because the source no longer has them.
    pub removed: u64,
}

impl Display for Balance {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { found, stored, present, skipped, failed, removed } = self;
        write!(
            formatter,
            "found {found} = stored {stored} + already present {present} + skipped {skipped} + failed {failed}; removed {removed}"
        )
    }
}

impl AddAssign for Balance {
    fn add_assign(&mut self, other: Self) {
        self.found += other.found;
        self.stored += other.stored;
        self.present += other.present;
        self.skipped += other.skipped;
        self.failed += other.failed;
        self.removed += other.removed;
    }
}

/// Something that did not arrive unchanged, with the reason.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Finding {
    /// What happened to the item.
    pub kind: FindingKind,
    /// The item: a path, a mailbox, `INBOX UID 7`, `script main`.
    pub subject: String,
    /// The reason.
    pub reason: String,
    /// Number of messages that are missing from the target because of it; zero if none or unknown.
    pub messages: u64,
    /// The optional part of an account that it concerns. If the operator skips that part, the finding does not count as
    /// a loss.
    pub part: Option<Part>,
    /// Whether this notice names something that is not copied, which the summary repeats.
    pub is_omission: bool,
}

/// What happened to the subject of a [`Finding`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum FindingKind {
    /// The item could not be read or written. Use this for everything that may hide mail, such as an unreadable directory: nothing
    /// is removed from the target on the evidence of a source that was not read completely.
    Failed,
    /// The item was left out because it is not mail or the target cannot hold it.
    Skipped,
    /// The item arrived in a different form: without a keyword, under another name, or split by a guess.
    Changed,
    /// The item was left out at the operator's request.
    Excluded,
    /// Nothing was lost, but the operator should know.
    Notice,
}

/// A part of an account that the operator may skip.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Part {
    /// Sieve scripts.
    Scripts,
    /// Access rights (RFC 4314).
    Rights,
    /// Annotations (RFC 5464).
    Annotations,
    /// Keywords and flags that the target cannot hold.
    Keywords,
}

impl FindingKind {
    /// Returns whether a finding of this kind makes the exit code non-zero.
    #[must_use]
    pub fn is_loss(self) -> bool {
        match self {
            Self::Failed | Self::Skipped | Self::Changed => true,
            Self::Excluded | Self::Notice => false,
        }
    }

    /// Returns the kind's name in text and JSON output.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Failed => "failed",
            Self::Skipped => "skipped",
            Self::Changed => "changed",
            Self::Excluded => "excluded",
            Self::Notice => "notice",
        }
    }
}

impl Finding {
    /// Returns a finding that concerns no known number of messages.
    pub fn new(kind: FindingKind, subject: impl Display, reason: impl Display) -> Self {
        Self {
            kind,
            subject: subject.to_string(),
            reason: reason.to_string(),
            messages: 0,
            part: None,
            is_omission: false,
        }
    }

    /// Returns a [`FindingKind::Failed`] whose reason is the error with its causes.
    pub fn failed(subject: impl Display, error: &dyn Error) -> Self {
        Self::new(FindingKind::Failed, subject, log_lines::with_causes(error))
    }

    /// Returns a [`FindingKind::Skipped`].
    pub fn skipped(subject: impl Display, reason: impl Display) -> Self {
        Self::new(FindingKind::Skipped, subject, reason)
    }

    /// Returns a [`FindingKind::Changed`].
    pub fn changed(subject: impl Display, reason: impl Display) -> Self {
        Self::new(FindingKind::Changed, subject, reason)
    }

    /// Returns a [`FindingKind::Notice`].
    pub fn notice(subject: impl Display, reason: impl Display) -> Self {
        Self::new(FindingKind::Notice, subject, reason)
    }

    /// Returns a notice about something that the command does not copy.
    pub fn omitted(subject: impl Display, reason: impl Display) -> Self {
        Self { is_omission: true, ..Self::notice(subject, reason) }
    }

    /// Sets the number of missing messages. Count only messages that no [`Listing`](crate::Listing) has.
    #[must_use]
    pub fn with_messages(self, messages: u64) -> Self {
        Self { messages, ..self }
    }

    /// Sets the part that the finding concerns.
    #[must_use]
    pub fn about(self, part: Part) -> Self {
        let part = Some(part);
        Self { part, ..self }
    }
}
