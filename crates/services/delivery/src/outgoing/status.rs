//! The delivery status of a message for one recipient.

use mailstore::outgoing::{DsnNotify, OutgoingMail, OutgoingRecipient};
use mailstore::support::{RecipientOutcome, RecipientReport};
use smarthost::{RecipientResult, Refusal};

/// The delivery status of a message for one recipient.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum RecipientStatus {
    /// The smarthost accepted it. `reports`: the smarthost sends the requested DSNs.
    Sent { reports: bool },
    /// Queued for the next attempt.
    Deferred(Refusal),
    /// Permanently rejected.
    Refused(Refusal),
    /// The mail's queue lifetime has passed.
    Expired(Refusal),
}

/// All values that [`RecipientStatus::label`] returns.
pub(super) const LABELS: [&str; 4] = ["sent", "deferred", "refused", "expired"];

/// Returns what the record of a submission is to say about the recipients that have failed.
pub(super) fn failures(
    mail: &OutgoingMail,
    statuses: &[(&OutgoingRecipient, RecipientStatus)],
) -> Vec<RecipientReport> {
    let failed = statuses.iter().filter(|(_, status)| mail.submission.is_some() && status.is_failure());
    failed
        .map(|(to, status)| RecipientReport {
            address: to.address.clone(),
            outcome: RecipientOutcome::Failed.into(),
            reason: status.refusal().map(super::report::reason).unwrap_or_default(),
        })
        .collect()
}

impl RecipientStatus {
    /// Returns the status for an SMTP reply. `is_expired`: there is no time left for another attempt.
    pub(super) fn of(result: RecipientResult, is_expired: bool) -> Self {
        match result {
            RecipientResult::Accepted { reports } => Self::Sent { reports },
            RecipientResult::Refused(refusal) => Self::Refused(refusal),
            RecipientResult::Deferred(refusal) if is_expired => Self::Expired(refusal),
            RecipientResult::Deferred(refusal) => Self::Deferred(refusal),
        }
    }

    /// Returns the label used in logs and metrics.
    pub(super) fn label(&self) -> &'static str {
        match self {
            Self::Sent { .. } => "sent",
            Self::Deferred(_) => "deferred",
            Self::Refused(_) => "refused",
            Self::Expired(_) => "expired",
        }
    }

    pub(super) fn refusal(&self) -> Option<&Refusal> {
        match self {
            Self::Sent { .. } => None,
            Self::Deferred(refusal) | Self::Refused(refusal) | Self::Expired(refusal) => Some(refusal),
        }
    }

    /// Returns whether delivery has failed permanently.
    pub(super) fn is_failure(&self) -> bool {
        match self {
            Self::Sent { .. } | Self::Deferred(_) => false,
            Self::Refused(_) | Self::Expired(_) => true,
        }
    }

    /// Returns whether the sender wants a DSN that no other server will send (RFC 3461 §5.2). The default is to report
    /// failures.
    pub(super) fn is_reported(&self, recipient: &OutgoingRecipient) -> bool {
        let wants = |kind: DsnNotify| recipient.reports.unwrap_or(DsnNotify::FAILURE).0 & kind.0 != 0;
        match self {
            Self::Sent { reports } => !reports && wants(DsnNotify::SUCCESS),
            Self::Deferred(_) => false,
            Self::Refused(_) | Self::Expired(_) => wants(DsnNotify::FAILURE),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// RFC 3461 §4.1 and §5.2.
    #[test]
    fn dsn_is_sent_if_requested_and_not_delegated() {
        let refusal = || Refusal::local("4.4.2");
        let check = |result: RecipientResult, is_expired, reports: &[Option<DsnNotify>]| {
            let status = RecipientStatus::of(result, is_expired);
            let all = [None, Some(DsnNotify::NONE), Some(DsnNotify::SUCCESS), Some(DsnNotify::FAILURE)];
            let reported = all.into_iter().filter(|reports| {
                status.is_reported(&OutgoingRecipient {
                    address: String::new(),
                    reports: *reports,
                    original: None,
                    account: None,
                })
            });
            assert_eq!(reported.collect::<Vec<_>>(), reports, "{status:?}");
        };
        let failure = [None, Some(DsnNotify::FAILURE)];
        check(RecipientResult::Accepted { reports: true }, true, &[]);
        check(RecipientResult::Accepted { reports: false }, false, &[Some(DsnNotify::SUCCESS)]);
        check(RecipientResult::Refused(refusal()), false, &failure);
        check(RecipientResult::Deferred(refusal()), false, &[]);
        check(RecipientResult::Deferred(refusal()), true, &failure);
    }
}
