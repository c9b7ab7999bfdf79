//! Maps all outcomes to replies (RFC 5321 §4.2, RFC 3463). The texts reveal nothing that a sender must not know.

use lmtp_wire::{Enhanced, Reply, ReplyCode};
use mailstore::ports::{DeliveryOutcome, RecipientRefusal};
use mailstore::{ErrorKind, Rejection, StoreError};

use crate::options::OverQuota;

/// Why a message was not fully received.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Failure {
    /// The message exceeds the size limit.
    TooLarge,
    /// A mail loop was detected.
    Loop,
    /// The storage failed to accept the message.
    Store(StoreError),
}

impl Failure {
    /// Returns what the recipients' histories are to say, unless the sender tries again.
    pub(crate) fn lasting_reason(&self) -> Option<&'static str> {
        match self {
            Self::TooLarge | Self::Store(StoreError::Rejected(Rejection::MessageTooLarge)) => {
                Some("the message is too large")
            }
            Self::Loop => Some("the message is in a mail loop"),
            Self::Store(_) => None,
        }
    }
}

/// Turns outcomes into replies.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Status {
    pub(crate) over_quota: OverQuota,
}

impl Status {
    /// Returns the RCPT reply for a refused recipient.
    pub(crate) fn refusal(self, refusal: &RecipientRefusal) -> Reply {
        match refusal {
            RecipientRefusal::Unknown => no_such_user(),
            RecipientRefusal::OverQuota => self.over_quota.reply(),
            RecipientRefusal::NoSpace => insufficient_storage(),
            RecipientRefusal::Temporary => try_later(),
            RecipientRefusal::Undecided => undecided(),
            RecipientRefusal::NoAccounts => no_accounts(),
        }
    }

    /// Returns the reply for one recipient's delivery result.
    pub(crate) fn delivered(self, delivered: &DeliveryOutcome) -> Reply {
        match delivered {
            DeliveryOutcome::Done => Reply::new(ReplyCode::OK, Enhanced::OTHER, "Delivered"),
            DeliveryOutcome::Refused(rejection) => self.rejection(rejection),
            // RFC 5429 §2.1.1
            DeliveryOutcome::RejectedByScript(reason) => {
                Reply::new(ReplyCode::MAILBOX_UNAVAILABLE, Enhanced::NOT_AUTHORIZED, reason)
            }
            DeliveryOutcome::Loop => {
                Reply::new(ReplyCode::MAILBOX_UNAVAILABLE, Enhanced::ROUTING_LOOP, DeliveryOutcome::LOOP_TEXT)
            }
            DeliveryOutcome::Deferred(error) => self.store_error(error),
        }
    }

    /// Returns the reply for a message that was not fully received.
    pub(crate) fn failure(self, failure: &Failure) -> Reply {
        match failure {
            Failure::TooLarge => too_large(),
            Failure::Loop => {
                Reply::new(ReplyCode::TRANSACTION_FAILED, Enhanced::ROUTING_LOOP, "Mail loop detected")
            }
            Failure::Store(error) => self.store_error(error),
        }
    }

    fn store_error(self, error: &StoreError) -> Reply {
        if error.kind() == ErrorKind::Internal {
            tracing::error!(%error, "delivery failed");
        }
        match error {
            StoreError::Rejected(rejection) => self.rejection(rejection),
            // The disk is full, or the limit on incoming mail is reached.
            StoreError::NoSpace | StoreError::Limit(_) => insufficient_storage(),
            StoreError::SourceUnavailable(_) => undecided(),
            StoreError::Overloaded => Reply::new(
                ReplyCode::LOCAL_ERROR,
                Enhanced::SYSTEM_NOT_ACCEPTING,
                "Server is overloaded, try again later",
            ),
            StoreError::Unauthorized
            | StoreError::Unavailable(_)
            | StoreError::NotLeader { .. }
            | StoreError::WrongGroup { .. }
            | StoreError::OutcomeUnknown
            | StoreError::ContentUnavailable
            | StoreError::OffloadUnavailable
            | StoreError::Refused(_)
            | StoreError::Internal(_) => try_later(),
        }
    }

    fn rejection(self, rejection: &Rejection) -> Reply {
        match rejection {
            Rejection::NoSuchAccount
            | Rejection::NoSuchAddress
            | Rejection::AccountNotActive
            | Rejection::AccountState => no_such_user(),
            Rejection::OverQuota => self.over_quota.reply(),
            Rejection::MessageTooLarge => too_large(),
            // Transient, because the account's owner can free up capacity.
            Rejection::TooManyMailboxes
            | Rejection::TooManyKeywords
            | Rejection::TooManyMessages
            | Rejection::UidsExhausted => Reply::new(
                ReplyCode::LOCAL_ERROR,
                Enhanced::MAILBOX,
                "Mailbox limit reached, try again later",
            ),
            // This clears when the smarthost accepts mail again.
            Rejection::OutgoingQueueFull => Reply::new(
                ReplyCode::LOCAL_ERROR,
                Enhanced::MAILBOX,
                "Outgoing queue of this mailbox is full, try again later",
            ),
            // Nothing that a sender does can cause these.
            Rejection::OutcomeUnknown
            | Rejection::MessagesInTransfer
            | Rejection::TransferQueueFull
            | Rejection::ContentLost
            | Rejection::NoSuchMessage
            | Rejection::AnnotationTooLarge
            | Rejection::TooManyAnnotations
            | Rejection::NotPermitted
            | Rejection::TooManyGrants
            | Rejection::VirtualMailbox
            | Rejection::MailboxHasMessages
            | Rejection::NoSuchScript
            | Rejection::ScriptExists
            | Rejection::ScriptActive
            | Rejection::ScriptTooLarge
            | Rejection::TooManyScripts
            | Rejection::TooManyAliases
            | Rejection::UnusableAddress
            | Rejection::AppPassword(_)
            | Rejection::DecisionConflict
            | Rejection::ImapSieveQueueFull
            | Rejection::BeingRestored
            | Rejection::ImpliedMessageLimit
            | Rejection::Border(_)
            | Rejection::Forwarding(_)
            | Rejection::Members(_)
            | Rejection::Domain(_)
            | Rejection::SlotMoving
            | Rejection::WrongGroup
            | Rejection::SlotStep
            | Rejection::AccountExists
            | Rejection::AddressTaken
            | Rejection::NoSuchMailbox
            | Rejection::MailboxExists
            | Rejection::MailboxHasChildren
            | Rejection::Inbox
            | Rejection::Name(_)
            | Rejection::RenameBelowItself
            | Rejection::SpecialUseTaken
            | Rejection::Secret => try_later(),
        }
    }
}

impl OverQuota {
    /// Returns the over-quota reply.
    #[must_use]
    pub fn reply(self) -> Reply {
        let code = match self {
            Self::Refuse => ReplyCode::EXCEEDED_STORAGE,
            Self::Defer => ReplyCode::INSUFFICIENT_STORAGE,
        };
        Reply::new(code, Enhanced::MAILBOX_FULL, "Mailbox is full")
    }
}

/// RFC 1870 §6.1.
pub(crate) fn too_large() -> Reply {
    Reply::new(ReplyCode::EXCEEDED_STORAGE, Enhanced::MESSAGE_TOO_BIG, "Message is too large")
}

/// If the reply reports a failure of the server, marks the command as failed and adds its support code.
pub(crate) fn with_support_code(reply: Reply, command: &tracing::Span) -> Reply {
    let of_server = [Enhanced::SYSTEM, Enhanced::SYSTEM_FULL, Enhanced::SYSTEM_NOT_ACCEPTING];
    match reply.enhanced().filter(|enhanced| of_server.contains(enhanced)) {
        Some(enhanced) => {
            let text = [reply.text(), &trace_context::mark_failed(command, "unavailable")].concat();
            Reply::new(reply.code(), enhanced, &text)
        }
        None => reply,
    }
}

fn no_such_user() -> Reply {
    Reply::new(ReplyCode::MAILBOX_UNAVAILABLE, Enhanced::BAD_MAILBOX, "No such mailbox here")
}

fn insufficient_storage() -> Reply {
    Reply::new(
        ReplyCode::INSUFFICIENT_STORAGE,
        Enhanced::SYSTEM_FULL,
        "Insufficient storage, try again later",
    )
}

fn undecided() -> Reply {
    let text = "The user directory cannot confirm this recipient now (no storage fault), try again later";
    Reply::new(ReplyCode::LOCAL_ERROR, Enhanced::SYSTEM, text)
}

fn no_accounts() -> Reply {
    Reply::new(ReplyCode::LOCAL_ERROR, Enhanced::SYSTEM, "This server has no accounts yet, try again later")
}

fn try_later() -> Reply {
    Reply::new(ReplyCode::LOCAL_ERROR, Enhanced::SYSTEM, "Storage is not available now, try again later")
}

#[cfg(test)]
mod tests {
    use super::*;

    const STATUS: Status = Status { over_quota: OverQuota::Defer };

    fn check(reply: &Reply, expected: &str) {
        assert!(reply.to_string().starts_with(expected), "{reply} is not {expected}");
    }

    #[test]
    fn every_outcome_has_its_reply() {
        let later = |error| STATUS.delivered(&DeliveryOutcome::Deferred(error));
        let refused = |rejection| STATUS.delivered(&DeliveryOutcome::Refused(rejection));
        check(&STATUS.delivered(&DeliveryOutcome::Done), "250 2.0.0 ");
        check(&later(StoreError::NoSpace), "452 4.3.1 ");
        check(&later(mailstore::ReachedLimit::Spool { setting: "spool".into() }.into()), "452 4.3.1 ");
        check(&later(mailstore::SourceOutage::Timeout.into()), "451 4.3.0 ");
        check(&later(StoreError::Overloaded), "451 4.3.2 ");
        check(&later(StoreError::unavailable("x")), "451 4.3.0 ");
        check(&later(StoreError::NotLeader { hint: None }), "451 4.3.0 ");
        check(&later(StoreError::OutcomeUnknown), "451 4.3.0 ");
        check(&later(StoreError::Unauthorized), "451 4.3.0 ");
        check(&later(StoreError::ContentUnavailable), "451 4.3.0 ");
        check(&later(StoreError::Internal("secret".into())), "451 4.3.0 ");
        check(&later(Rejection::MessageTooLarge.into()), "552 5.3.4 ");
        check(&refused(Rejection::NoSuchAccount), "550 5.1.1 ");
        check(&refused(Rejection::AccountNotActive), "550 5.1.1 ");
        check(&refused(Rejection::OverQuota), "452 4.2.2 ");
        check(&refused(Rejection::UidsExhausted), "451 4.2.0 ");
        check(&refused(Rejection::OutgoingQueueFull), "451 4.2.0 Outgoing queue");
        check(&refused(Rejection::OutcomeUnknown), "451 4.3.0 ");
        check(
            &STATUS.delivered(&DeliveryOutcome::RejectedByScript("No\r\nthanks".into())),
            "550-5.7.1 No\r\n550 5.7.1 thanks\r\n",
        );
        check(&STATUS.refusal(&RecipientRefusal::Unknown), "550 5.1.1 ");
        check(&STATUS.refusal(&RecipientRefusal::OverQuota), "452 4.2.2 ");
        check(&STATUS.refusal(&RecipientRefusal::NoSpace), "452 4.3.1 ");
        check(&STATUS.refusal(&RecipientRefusal::Temporary), "451 4.3.0 ");
        check(&STATUS.refusal(&RecipientRefusal::Undecided), "451 4.3.0 ");
        check(&STATUS.refusal(&RecipientRefusal::NoAccounts), "451 4.3.0 This server has no accounts");
        check(&STATUS.failure(&Failure::TooLarge), "552 5.3.4 ");
        check(&STATUS.failure(&Failure::Loop), "554 5.4.6 ");
        check(&STATUS.delivered(&DeliveryOutcome::Loop), "550 5.4.6 Mail forwarding loop");
        check(&STATUS.failure(&Failure::Store(StoreError::NoSpace)), "452 4.3.1 ");
    }

    #[test]
    fn over_quota_can_be_permanent() {
        let status = Status { over_quota: OverQuota::Refuse };
        check(&status.refusal(&RecipientRefusal::OverQuota), "552 5.2.2 ");
        check(&status.delivered(&DeliveryOutcome::Refused(Rejection::OverQuota)), "552 5.2.2 ");
    }

    #[test]
    fn internal_detail_is_not_revealed() {
        let reply = STATUS.delivered(&DeliveryOutcome::Deferred(StoreError::Internal("disk 3".into())));
        assert!(!reply.to_string().contains("disk"));
    }
}
