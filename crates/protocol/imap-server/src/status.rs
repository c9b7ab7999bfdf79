//! The only place that maps storage errors to client-visible responses (RFC 5530).

use imap_wire::response::{Condition, ResponseCode};
pub(crate) use logins::log_error as log;
use mailstore::forwarding::ForwardingError;
use mailstore::limits::ANNOTATION_BYTES_MAX;
use mailstore::name::NameError;
use mailstore::{ReachedLimit, Rejection, StoreError};

use crate::completion::{Code, Completion};

/// Returns the tagged response for an error. The error's own message never reaches the client.
pub(crate) fn to_completion(error: &StoreError) -> Completion {
    let (code, text) = match error {
        StoreError::Rejected(rejection) => rejected(rejection),
        StoreError::Unauthorized => (ResponseCode::AuthorizationFailed, "Session is not valid any more"),
        StoreError::Unavailable(_) | StoreError::NotLeader { .. } | StoreError::WrongGroup { .. } => {
            (ResponseCode::Unavailable, "Mail storage is not available, try again")
        }
        StoreError::SourceUnavailable(_) => {
            (ResponseCode::Unavailable, "Users cannot be looked up at present, try again")
        }
        StoreError::Overloaded => (ResponseCode::Unavailable, "Server is overloaded, try again"),
        StoreError::NoSpace => (ResponseCode::Unavailable, "No room for more mail at present"),
        StoreError::OutcomeUnknown => (ResponseCode::Unavailable, "The outcome of the command is unknown"),
        StoreError::ContentUnavailable | StoreError::OffloadUnavailable => {
            (ResponseCode::Unavailable, "Message content is not available at present")
        }
        StoreError::Limit(ReachedLimit::UploadBudget) => {
            (ResponseCode::Limit, "Too much mail was uploaded recently, try again later")
        }
        StoreError::Limit(ReachedLimit::ScriptBudget) => {
            (ResponseCode::Limit, "Your filters have used too much time, try again later")
        }
        StoreError::Limit(_) => (ResponseCode::Limit, "The command exceeds a resource limit"),
        StoreError::Refused(_) => (ResponseCode::Cannot, "The server does not accept this request"),
        StoreError::Internal(_) => (ResponseCode::ServerBug, "Internal error"),
    };
    Completion { condition: Condition::No, code: Some(Code::Plain(code)), text: text.into() }
}

fn rejected(rejection: &Rejection) -> (ResponseCode<'static>, &'static str) {
    match rejection {
        Rejection::NoSuchAccount
        | Rejection::AccountExists
        | Rejection::AccountNotActive
        | Rejection::AccountState
        | Rejection::AddressTaken
        | Rejection::Secret
        | Rejection::NoSuchAddress => (ResponseCode::AuthorizationFailed, "Account is not active"),
        Rejection::NoSuchMailbox => (ResponseCode::NonExistent, "No such mailbox"),
        Rejection::NoSuchMessage => (ResponseCode::NonExistent, "No such message"),
        Rejection::MailboxExists => (ResponseCode::AlreadyExists, "Mailbox exists already"),
        Rejection::MailboxHasChildren => (ResponseCode::HasChildren, "Mailbox has child mailboxes"),
        Rejection::Inbox => (ResponseCode::Cannot, "Not possible with INBOX"),
        Rejection::Name(error) => (ResponseCode::Cannot, name_text(*error)),
        Rejection::RenameBelowItself => (ResponseCode::Cannot, "Mailbox cannot be moved below itself"),
        Rejection::SpecialUseTaken => (ResponseCode::UseAttr, "Another mailbox has that special use"),
        Rejection::OverQuota => (ResponseCode::OverQuota, "Quota exceeded"),
        Rejection::ImpliedMessageLimit => {
            (ResponseCode::OverQuota, "Too many messages for the size of the quota")
        }
        Rejection::Domain(_) => (ResponseCode::Limit, "The domain does not allow this quota"),
        Rejection::TooManyKeywords => (ResponseCode::Limit, "Mailbox has too many keywords"),
        Rejection::TooManyMailboxes => (ResponseCode::Limit, "Account has too many mailboxes"),
        Rejection::TooManyMessages => (ResponseCode::Limit, "Too many messages in one command"),
        Rejection::TransferQueueFull => (ResponseCode::Limit, "Too many pending transfers to other accounts"),
        Rejection::ImapSieveQueueFull => {
            (ResponseCode::Unavailable, "Your filters have not caught up with earlier changes, try again")
        }
        Rejection::BeingRestored => (ResponseCode::Unavailable, "Account is being restored"),
        Rejection::MessagesInTransfer => (ResponseCode::InUse, "Messages are being moved to another account"),
        Rejection::ContentLost => (ResponseCode::Corruption, "Message content is lost"),
        Rejection::UidsExhausted => (ResponseCode::Limit, "Mailbox can take no more messages"),
        Rejection::MessageTooLarge => (ResponseCode::TooBig, "Message is too large"),
        Rejection::AnnotationTooLarge => {
            (ResponseCode::MetadataMaxSize(ANNOTATION_BYTES_MAX as u64), "The value is too long")
        }
        Rejection::TooManyAnnotations => (ResponseCode::MetadataTooMany, "No room for more annotations"),
        Rejection::Forwarding(ForwardingError::NoSmarthost) => (
            ResponseCode::Cannot,
            "This server is not set up to send mail, so a script cannot redirect or notify",
        ),
        Rejection::NotPermitted | Rejection::Border(_) | Rejection::Forwarding(_) | Rejection::Members(_) => {
            (ResponseCode::NoPerm, "The owner of the mailbox does not permit this")
        }
        Rejection::TooManyGrants => (ResponseCode::Limit, "Too many users have rights in this mailbox"),
        Rejection::VirtualMailbox => (ResponseCode::Cannot, "Not possible with a mailbox of this kind"),
        Rejection::MailboxHasMessages => {
            (ResponseCode::Cannot, "Only an empty mailbox can become a virtual mailbox")
        }
        // No IMAP command can cause these.
        Rejection::NoSuchScript
        | Rejection::ScriptExists
        | Rejection::ScriptActive
        | Rejection::ScriptTooLarge
        | Rejection::TooManyScripts
        | Rejection::TooManyAliases
        | Rejection::UnusableAddress
        | Rejection::AppPassword(_)
        | Rejection::DecisionConflict
        | Rejection::OutgoingQueueFull => (ResponseCode::ServerBug, "Internal error"),
        Rejection::OutcomeUnknown => (ResponseCode::Unavailable, "The outcome of the command is unknown"),
        Rejection::SlotMoving | Rejection::WrongGroup | Rejection::SlotStep => {
            (ResponseCode::Unavailable, "Account is being moved, try again")
        }
    }
}

/// Describes why a mailbox name is invalid. `imap-wire` has the same texts and rejects most such names first.
fn name_text(error: NameError) -> &'static str {
    match error {
        NameError::Empty => "A mailbox name cannot be empty",
        NameError::TooLong => "The mailbox name is too long",
        NameError::TooDeep => "The mailbox name has too many levels",
        NameError::Level => "A mailbox name cannot begin with ~ or have a level that is empty, . or ..",
        NameError::Character => "A mailbox name cannot have control characters",
    }
}

/// Maps a missing APPEND, COPY or MOVE target to TRYCREATE, so that the client can create it and retry (RFC 3501 §7.1).
pub(crate) fn for_target(error: StoreError) -> crate::completion::Failure {
    match error {
        StoreError::Rejected(Rejection::NoSuchMailbox) => {
            Completion::no(ResponseCode::TryCreate, "No such mailbox").into()
        }
        other => other.into(),
    }
}

/// Maps an upload error. Exceeding the account's concurrent upload limit is not this message's fault.
pub(crate) fn for_upload(error: StoreError) -> crate::completion::Failure {
    match error {
        StoreError::Limit(ReachedLimit::Spool { .. }) => {
            let text = "Too many uploads in progress, try again later";
            Completion::no(ResponseCode::Limit, text).into()
        }
        other => other.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(error: impl Into<StoreError>, code: &str) {
        let completion = to_completion(&error.into());
        assert_eq!(completion.condition, Condition::No);
        let mut line = Vec::new();
        completion.status(None).encode(&mut line);
        let line = String::from_utf8(line).unwrap();
        assert!(line.starts_with(&format!("* NO [{code}] ")), "{line}");
        assert!(!line.contains("secret"), "{line}");
    }

    /// RFC 5530 §3 defines the codes; a transient failure is never reported as a wrong password
    /// (docs/internals/client-expectations.md, 10).
    #[test]
    fn every_error_has_a_code_and_leaks_no_details() {
        check(StoreError::Unauthorized, "AUTHORIZATIONFAILED");
        check(StoreError::unavailable("secret"), "UNAVAILABLE");
        check(StoreError::NotLeader { hint: Some("secret".to_owned()) }, "UNAVAILABLE");
        check(StoreError::Overloaded, "UNAVAILABLE");
        check(StoreError::NoSpace, "UNAVAILABLE");
        check(StoreError::OutcomeUnknown, "UNAVAILABLE");
        check(StoreError::ContentUnavailable, "UNAVAILABLE");
        check(ReachedLimit::Unknown { text: "secret".into() }, "LIMIT");
        check(mailstore::Refusal::NotAMember { address: "secret".into() }, "CANNOT");
        check(mailstore::SourceOutage::Timeout, "UNAVAILABLE");
        check(StoreError::Internal("secret".to_owned()), "SERVERBUG");
        check(Rejection::NoSuchAccount, "AUTHORIZATIONFAILED");
        check(Rejection::AccountExists, "AUTHORIZATIONFAILED");
        check(Rejection::AccountNotActive, "AUTHORIZATIONFAILED");
        check(Rejection::AccountState, "AUTHORIZATIONFAILED");
        check(Rejection::AddressTaken, "AUTHORIZATIONFAILED");
        check(Rejection::Secret, "AUTHORIZATIONFAILED");
        check(Rejection::NoSuchAddress, "AUTHORIZATIONFAILED");
        check(Rejection::NoSuchMailbox, "NONEXISTENT");
        check(Rejection::NoSuchMessage, "NONEXISTENT");
        check(Rejection::MailboxExists, "ALREADYEXISTS");
        check(Rejection::MailboxHasChildren, "HASCHILDREN");
        check(Rejection::Inbox, "CANNOT");
        check(Rejection::Name(NameError::Level), "CANNOT");
        check(Rejection::RenameBelowItself, "CANNOT");
        check(Rejection::SpecialUseTaken, "USEATTR");
        check(Rejection::OverQuota, "OVERQUOTA");
        check(Rejection::TooManyKeywords, "LIMIT");
        check(Rejection::TooManyMailboxes, "LIMIT");
        check(Rejection::TooManyMessages, "LIMIT");
        check(Rejection::UidsExhausted, "LIMIT");
        check(Rejection::MessageTooLarge, "TOOBIG");
        check(Rejection::AnnotationTooLarge, "METADATA MAXSIZE 65536");
        check(Rejection::TooManyAnnotations, "METADATA TOOMANY");
        check(Rejection::NotPermitted, "NOPERM");
        check(Rejection::TooManyGrants, "LIMIT");
        check(Rejection::VirtualMailbox, "CANNOT");
        check(Rejection::MailboxHasMessages, "CANNOT");
        check(Rejection::ScriptActive, "SERVERBUG");
        check(Rejection::MessagesInTransfer, "INUSE");
        check(Rejection::TransferQueueFull, "LIMIT");
        check(Rejection::ImapSieveQueueFull, "UNAVAILABLE");
        check(Rejection::ContentLost, "CORRUPTION");
        check(Rejection::OutcomeUnknown, "UNAVAILABLE");
    }
}
