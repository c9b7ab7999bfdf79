//! The messages of PLAIN (RFC 4616), LOGIN and EXTERNAL.

use crate::claimed_names::{ClaimedNames, NameRules};
use crate::secret::Secret;

/// A parsed PLAIN message.
#[derive(Debug)]
pub(crate) struct PlainMessage<'a> {
    /// The authorization identity; empty if the user acts for themselves.
    pub(crate) authzid: &'a str,
    pub(crate) authcid: &'a str,
    pub(crate) password: &'a str,
}

impl<'a> PlainMessage<'a> {
    /// RFC 4616 §2: `message = [authzid] UTF8NUL authcid UTF8NUL passwd`.
    pub(crate) fn parse(message: &'a [u8]) -> Option<Self> {
        let text = std::str::from_utf8(message).ok()?;
        let mut fields = text.split('\0');
        let authzid = fields.next()?;
        let authcid = fields.next()?;
        let password = fields.next()?;
        let complete = fields.next().is_none() && !authcid.is_empty() && !password.is_empty();
        complete.then_some(Self { authzid, authcid, password })
    }

    pub(crate) fn named(&self, rules: &NameRules) -> ClaimedNames {
        ClaimedNames::new(self.authcid, Some(self.authzid), rules)
    }
}

/// Returns the PLAIN message of a user name and password, for commands such as IMAP's LOGIN that
/// carry them without SASL. `None` when either contains NUL.
pub fn plain_message(user: &str, password: &str) -> Option<Secret<Vec<u8>>> {
    let valid = !user.contains('\0') && !password.contains('\0');
    valid.then(|| Secret::new([b"\0", user.as_bytes(), b"\0", password.as_bytes()].concat()))
}

/// Returns the name in LOGIN's first message. Some clients terminate it with NUL.
pub(crate) fn login_user(message: &[u8]) -> Option<&str> {
    let text = std::str::from_utf8(message).ok()?;
    let name = text.strip_suffix('\0').unwrap_or(text);
    (!name.is_empty()).then_some(name)
}

/// Returns the name in an EXTERNAL message; empty means the certificate's subject (RFC 4422 appendix A.2).
pub(crate) fn external_user(message: &[u8]) -> Option<&str> {
    let text = std::str::from_utf8(message).ok()?;
    (!text.contains('\0')).then_some(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_messages_are_parsed() {
        let check = |message: &[u8], expected| {
            let parsed = PlainMessage::parse(message);
            assert_eq!(parsed.map(|p| (p.authzid, p.authcid, p.password)), expected, "{message:?}");
        };
        // The examples of RFC 4616 §4.
        check(b"\0tim\0tanstaaftanstaaf", Some(("", "tim", "tanstaaftanstaaf")));
        check(b"Ursel\0Kurt\0xipj3plmq", Some(("Ursel", "Kurt", "xipj3plmq")));
        check("\0user\0pässword with space".as_bytes(), Some(("", "user", "pässword with space")));
        for malformed in [
            &b""[..],
            b"\0",
            b"\0\0",
            b"user",
            b"user\0pass",
            b"\0user\0",
            b"\0\0pass",
            b"\0a\0b\0c",
            b"\0a\0\xff",
        ] {
            check(malformed, None);
        }
    }

    #[test]
    fn login_command_becomes_plain_message() {
        let message = plain_message("user", "a \" b").unwrap();
        assert_eq!(message.expose(), b"\0user\0a \" b");
        assert!(plain_message("us\0er", "x").is_none());
        assert!(plain_message("user", "\0").is_none());
    }
}
