//! Status lines, and the only place that decides what a client learns about an error.

use std::borrow::Cow;

use line_protocol::Refusal;
use mailstore::ports::LoginFailure;
use mailstore::{ErrorKind, Rejection, StoreError};

/// fetchmail ignores the response code, and takes a failed login without these words for a wrong password.
const UNAVAILABLE: &str = "Service unavailable, try again";

/// `+OK` or `-ERR`, with human-readable text.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Reply {
    is_ok: bool,
    code: Option<Code>,
    text: Cow<'static, str>,
}

/// A machine-readable response code for an error.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Code {
    /// The user name or password is wrong (RFC 3206 §5).
    Auth,
    /// Another session must end first (RFC 2449 §8.1.2).
    InUse,
    /// A transient failure (RFC 3206 §4).
    SysTemp,
    /// A permanent failure that needs human intervention (RFC 3206 §4).
    SysPerm,
}

impl Reply {
    pub(crate) fn ok(text: impl Into<Cow<'static, str>>) -> Self {
        Self { is_ok: true, code: None, text: text.into() }
    }

    pub(crate) fn error(text: impl Into<Cow<'static, str>>) -> Self {
        Self { is_ok: false, code: None, text: text.into() }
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
        self.is_ok
    }

    fn append_text(&mut self, text: &str) {
        self.text.to_mut().push_str(text);
    }

    fn refused(refusal: Refusal) -> Self {
        Self::error(refusal.text())
    }

    /// Returns the reply to a failed login. Only bad credentials get `[AUTH]`, so that users are not prompted for their
    /// password needlessly.
    fn refusal(failure: LoginFailure) -> Self {
        let reply = Self::error(logins::explain(failure));
        match failure {
            LoginFailure::Credentials | LoginFailure::AccessToken(_) | LoginFailure::Certificate => {
                reply.with(Code::Auth)
            }
            LoginFailure::Forbidden(_) => reply.with(Code::SysPerm),
            LoginFailure::Malformed | LoginFailure::Cancelled => reply,
            LoginFailure::TooManySessions(_) => reply.with(Code::InUse),
            LoginFailure::Limited(_) | LoginFailure::Mechanism => reply.with(Code::SysTemp),
            LoginFailure::Unavailable => Self::error(UNAVAILABLE).with(Code::SysTemp),
        }
    }

    fn failure(error: &StoreError) -> Self {
        if *error == StoreError::Rejected(Rejection::NoSuchMessage) {
            return Self::error("Another client has removed this message");
        }
        let kind = match error {
            StoreError::ContentUnavailable => ErrorKind::Transient,
            StoreError::Rejected(Rejection::ContentLost) => ErrorKind::Internal,
            error => error.kind(),
        };
        match kind {
            ErrorKind::Client => Self::error("Session is not valid any more"),
            ErrorKind::Transient => Self::error(UNAVAILABLE).with(Code::SysTemp),
            ErrorKind::Internal => Self::error("Message cannot be read").with(Code::SysPerm),
        }
    }

    fn goodbye(text: &'static str, kind: ErrorKind) -> Self {
        let reply = Self::error(text);
        match kind {
            ErrorKind::Client => reply,
            ErrorKind::Transient => reply.with(Code::SysTemp),
            ErrorKind::Internal => reply.with(Code::SysPerm),
        }
    }

    fn encode(&self, out: &mut Vec<u8>) {
        let code = self.code.map_or("", Code::word);
        let status: &[u8] = if self.is_ok { b"+OK " } else { b"-ERR " };
        for part in [status, code.as_bytes(), self.text.as_bytes(), b"\r\n"] {
            out.extend_from_slice(part);
        }
    }
}

impl Code {
    fn word(self) -> &'static str {
        match self {
            Self::Auth => "[AUTH] ",
            Self::InUse => "[IN-USE] ",
            Self::SysTemp => "[SYS/TEMP] ",
            Self::SysPerm => "[SYS/PERM] ",
        }
    }
}

#[cfg(test)]
mod tests {
    use line_protocol::Reply as _;
    use mailstore::ports::{AccessTokenFault, LoginLimit};

    use super::*;

    fn line(reply: &Reply) -> String {
        let mut out = Vec::new();
        reply.encode(&mut out);
        String::from_utf8(out).unwrap()
    }

    /// RFC 3206: a client prompts for a new password only on `[AUTH]`.
    #[test]
    fn only_bad_credentials_get_the_auth_code() {
        let code = |failure| {
            let line = line(&Reply::refusal(failure));
            let rest = line.strip_prefix("-ERR ").unwrap();
            let code = rest.strip_prefix('[').and_then(|rest| rest.split_once(']'));
            code.map_or_else(String::new, |(code, _)| code.to_owned())
        };
        assert_eq!(code(LoginFailure::Credentials), "AUTH");
        assert_eq!(code(LoginFailure::AccessToken(AccessTokenFault::Expired)), "AUTH");
        assert_eq!(code(LoginFailure::Malformed), "");
        assert_eq!(code(LoginFailure::Unavailable), "SYS/TEMP");
        assert_eq!(code(LoginFailure::Limited(LoginLimit::FailuresPerUser)), "SYS/TEMP");
        assert_eq!(code(LoginFailure::TooManySessions(LoginLimit::SessionsPerUser)), "IN-USE");
    }

    #[test]
    fn errors_reveal_no_internal_detail() {
        for (error, expected) in [
            (StoreError::unavailable("secret"), "-ERR [SYS/TEMP] "),
            (StoreError::Internal("secret".to_owned()), "-ERR [SYS/PERM] "),
            (StoreError::Unauthorized, "-ERR Session"),
            (Rejection::NoSuchMessage.into(), "-ERR Another client"),
        ] {
            let line = line(&Reply::failure(&error));
            assert!(line.starts_with(expected) && !line.contains("secret"), "{line}");
        }
    }
}
