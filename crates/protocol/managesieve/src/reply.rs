//! Final replies, and the only place that decides what a client learns about an error.

use std::borrow::Cow;

use line_protocol::Refusal;
use mailstore::forwarding::ForwardingError;
use mailstore::ports::LoginFailure;
use mailstore::{ErrorKind, Rejection, StoreError};

use crate::wire::write_string;

/// `OK`, `NO` or `BYE`, with human-readable text.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Reply {
    status: Status,
    code: Option<Code>,
    text: Cow<'static, str>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Status {
    Ok,
    No,
    Bye,
}

/// A machine-readable response code (RFC 5804 §1.3).
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Code {
    /// The operation is not allowed on the active script.
    Active,
    /// A script of that name already exists.
    AlreadyExists,
    /// The command requires TLS.
    EncryptNeeded,
    /// The script exceeds the size limit.
    MaxSize,
    /// The limit on the number of scripts is reached.
    MaxScripts,
    /// There is no such script.
    Nonexistent,
    /// The total size of all scripts exceeds the quota.
    Quota,
    /// The argument of NOOP.
    Tag(Vec<u8>),
    /// A transient failure.
    TryLater,
    /// The script is valid, but may not do what was intended.
    Warnings,
}

impl Reply {
    pub(crate) fn ok(text: impl Into<Cow<'static, str>>) -> Self {
        Self::new(Status::Ok, text)
    }

    pub(crate) fn no(text: impl Into<Cow<'static, str>>) -> Self {
        Self::new(Status::No, text)
    }

    /// Returns the final reply before the connection is closed.
    pub(crate) fn bye(text: impl Into<Cow<'static, str>>) -> Self {
        Self::new(Status::Bye, text)
    }

    fn new(status: Status, text: impl Into<Cow<'static, str>>) -> Self {
        Self { status, code: None, text: text.into() }
    }

    pub(crate) fn with(self, code: Code) -> Self {
        Self { code: Some(code), ..self }
    }
}

impl line_protocol::Reply for Reply {
    fn done(text: &'static str) -> Self {
        Self::ok(text)
    }

    fn is_ok(&self) -> bool {
        self.status == Status::Ok
    }

    fn append_text(&mut self, text: &str) {
        self.text.to_mut().push_str(text);
    }

    fn refused(refusal: Refusal) -> Self {
        let reply = Self::no(refusal.text());
        match refusal {
            Refusal::TlsFirst => reply.with(Code::EncryptNeeded),
            Refusal::SyntaxError(_)
            | Refusal::LoggedIn
            | Refusal::NoTls
            | Refusal::Mechanism
            | Refusal::Cancelled
            | Refusal::Encoding => reply,
        }
    }

    fn refusal(failure: LoginFailure) -> Self {
        let reply = Self::no(logins::explain(failure));
        match failure {
            LoginFailure::Credentials
            | LoginFailure::AccessToken(_)
            | LoginFailure::Certificate
            | LoginFailure::Forbidden(_)
            | LoginFailure::Malformed
            | LoginFailure::Cancelled => reply,
            LoginFailure::TooManySessions(_)
            | LoginFailure::Limited(_)
            | LoginFailure::Mechanism
            | LoginFailure::Unavailable => reply.with(Code::TryLater),
        }
    }

    fn failure(error: &StoreError) -> Self {
        if let StoreError::Rejected(rejection) = error
            && let Some((code, text)) = explain(rejection)
        {
            return Self::no(text).with(code);
        }
        if matches!(error, StoreError::Rejected(Rejection::Forwarding(ForwardingError::NoSmarthost))) {
            return Self::no(
                "This server is not set up to send mail, so a script cannot redirect, notify or reply",
            );
        }
        if let StoreError::Limit(limit) = error {
            let reply = Self::no("The command exceeds a resource limit");
            return if limit.is_temporary() { reply.with(Code::TryLater) } else { reply };
        }
        match error.kind() {
            ErrorKind::Client => Self::no("Session is not valid any more"),
            ErrorKind::Transient => {
                Self::no("Scripts are not available at present, try again").with(Code::TryLater)
            }
            ErrorKind::Internal => Self::no("Scripts cannot be read"),
        }
    }

    fn goodbye(text: &'static str, kind: ErrorKind) -> Self {
        let reply = Self::bye(text);
        match kind {
            ErrorKind::Transient => reply.with(Code::TryLater),
            ErrorKind::Client | ErrorKind::Internal => reply,
        }
    }

    /// Always includes a text, because some clients require one.
    fn encode(&self, out: &mut Vec<u8>) {
        let status: &[u8] = match self.status {
            Status::Ok => b"OK ",
            Status::No => b"NO ",
            Status::Bye => b"BYE ",
        };
        out.extend_from_slice(status);
        if let Some(code) = &self.code {
            out.push(b'(');
            out.extend_from_slice(code.word().as_bytes());
            if let Code::Tag(tag) = code {
                out.push(b' ');
                write_string(tag, out);
            }
            out.extend_from_slice(b") ");
        }
        write_string(self.text.as_bytes(), out);
        out.extend_from_slice(b"\r\n");
    }
}

/// Returns the response code and text for a script-related rejection.
fn explain(rejection: &Rejection) -> Option<(Code, &'static str)> {
    Some(match rejection {
        Rejection::NoSuchScript => (Code::Nonexistent, "There is no script of this name"),
        Rejection::ScriptExists => (Code::AlreadyExists, "There is already a script of this name"),
        Rejection::ScriptActive => (Code::Active, "The active script cannot be deleted"),
        Rejection::ScriptTooLarge => (Code::MaxSize, "The script is too large"),
        Rejection::TooManyScripts => (Code::MaxScripts, "There are too many scripts, delete one first"),
        Rejection::OverQuota => {
            (Code::Quota, "There is not enough space for the script, delete another one first")
        }
        _ => return None,
    })
}

impl Code {
    fn word(&self) -> &'static str {
        match self {
            Self::Active => "ACTIVE",
            Self::AlreadyExists => "ALREADYEXISTS",
            Self::EncryptNeeded => "ENCRYPT-NEEDED",
            Self::MaxSize => "QUOTA/MAXSIZE",
            Self::MaxScripts => "QUOTA/MAXSCRIPTS",
            Self::Nonexistent => "NONEXISTENT",
            Self::Quota => "QUOTA",
            Self::Tag(_) => "TAG",
            Self::TryLater => "TRYLATER",
            Self::Warnings => "WARNINGS",
        }
    }
}

#[cfg(test)]
mod tests {
    use line_protocol::Reply as _;

    use super::*;

    fn line(reply: &Reply) -> String {
        let mut out = Vec::new();
        reply.encode(&mut out);
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn errors_have_a_code_and_no_internal_detail() {
        for (error, expected) in [
            (StoreError::unavailable("secret"), "NO (TRYLATER) \"Scripts are not"),
            (StoreError::Internal("secret".to_owned()), "NO \"Scripts cannot"),
            (StoreError::Unauthorized, "NO \"Session is not"),
            (Rejection::NoSuchAccount.into(), "NO \"Session is not"),
            (Rejection::ScriptActive.into(), "NO (ACTIVE) \"The active"),
            (Rejection::OverQuota.into(), "NO (QUOTA) \"There is not enough space"),
        ] {
            let line = line(&Reply::failure(&error));
            assert!(line.starts_with(expected) && !line.contains("secret"), "{line}");
        }
    }

    /// RFC 5804 §1.3: a tag and a text may be any string.
    #[test]
    fn unquotable_strings_become_literals() {
        let reply = Reply::ok("Still here").with(Code::Tag(b"a\nb".to_vec()));
        assert_eq!(line(&reply), "OK (TAG {3}\r\na\nb) \"Still here\"\r\n");
        assert_eq!(line(&Reply::no("one\r\ntwo")), "NO {8}\r\none\r\ntwo\r\n");
    }
}
