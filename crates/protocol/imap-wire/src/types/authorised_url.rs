//! URLAUTH URLs, which grant their bearer access to a message (RFC 4467, RFC 5092).

use super::url::{decoded, number, optional, read, split};
use super::{Date, DateTime, MessageUrl};

/// The only token mechanism.
const INTERNAL: &str = "internal";
/// Minimum number of hexadecimal digits in a token (RFC 4467 §9).
const TOKEN_DIGITS_MIN: usize = 32;

/// A URLAUTH URL: a message or part, who may read it, and the token that authorises them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AuthorisedUrl {
    /// The URL up to and including the access identifier, from which the token is computed. It is used verbatim:
    /// RFC 4467 §5 treats two spellings of a URL as different.
    pub rump: String,
    /// The user who owns the message.
    pub owner: String,
    /// The server's host name, without the port.
    pub host: String,
    /// The message, with its mailbox.
    pub message: MessageUrl,
    /// The expiry time.
    pub expires: Option<DateTime>,
    /// Who may read the message.
    pub access: UrlAccess,
    /// The token; `None` if the URL is not signed yet.
    pub token: Option<Vec<u8>>,
}

/// The access identifier of a URL (RFC 4467 §3).
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum UrlAccess {
    /// `anonymous`: anyone.
    Anonymous,
    /// `authuser`: any authenticated user.
    AuthUser,
    /// `user+`: the named user.
    User(String),
    /// `submit+`: a submission server acting on behalf of the named user.
    Submit(String),
}

/// Why an [`AuthorisedUrl`] failed to parse.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AuthorisedUrlError {
    /// The text is not an absolute message URL, or part of it violates the grammar.
    Malformed,
    /// The URL names no owner.
    NoOwner,
    /// The URL has no access identifier.
    NoAccess,
}

impl AuthorisedUrl {
    /// Parses a URL with or without its token.
    ///
    /// `authimapurl = "imap://" enc-user [iauth] "@" hostport "/" imessagepart` and `iurlauth = [";EXPIRE=" date-time]
    /// ";URLAUTH=" access ":" mechanism ":" 32*HEXDIG` (RFC 4467 §9, RFC 5092 §11)
    pub fn parse(url: &[u8]) -> Result<Self, AuthorisedUrlError> {
        let url = std::str::from_utf8(url)
            .ok()
            .filter(|url| url.is_ascii())
            .ok_or(AuthorisedUrlError::Malformed)?;
        let after_scheme = split(url, "imap://").filter(|(before, _)| before.is_empty());
        let (server, path) =
            after_scheme.and_then(|(_, rest)| rest.split_once('/')).ok_or(AuthorisedUrlError::Malformed)?;
        let (owner, host) = owner(server)?;
        let (message, authorisation) = split(path, ";urlauth=").ok_or(AuthorisedUrlError::NoAccess)?;
        let (access, token) = match authorisation.split_once(':') {
            Some((access, token)) => (access, Some(token)),
            None => (authorisation, None),
        };
        let (message, expires) = optional(message, ";expire=");
        let rump = match token {
            Some(token) => url.get(..url.len() - token.len() - 1),
            None => Some(url),
        };
        let parts = || {
            Some(Self {
                rump: rump?.to_owned(),
                owner,
                host,
                message: MessageUrl::parse(format!("/{message}").as_bytes())?,
                expires: read(expires, date_time)?,
                access: UrlAccess::parse(access)?,
                token: read(token, token_of)?,
            })
        };
        parts().ok_or(AuthorisedUrlError::Malformed)
    }
}

impl UrlAccess {
    /// `access = ("submit+" enc-user) / ("user+" enc-user) / "authuser" / "anonymous"` (RFC 5092 §11)
    fn parse(text: &str) -> Option<Self> {
        if text.eq_ignore_ascii_case("anonymous") {
            return Some(Self::Anonymous);
        }
        if text.eq_ignore_ascii_case("authuser") {
            return Some(Self::AuthUser);
        }
        let (kind, name) = text.split_once('+')?;
        let name = user(name)?;
        if kind.eq_ignore_ascii_case("user") {
            Some(Self::User(name))
        } else {
            kind.eq_ignore_ascii_case("submit").then_some(Self::Submit(name))
        }
    }
}

/// `iserver = [iuserinfo "@"] host [":" port]`, `iuserinfo = enc-user [iauth]` (RFC 5092 §11): the user and the host.
fn owner(server: &str) -> Result<(String, String), AuthorisedUrlError> {
    let (info, server) = server.rsplit_once('@').ok_or(AuthorisedUrlError::NoOwner)?;
    let host = match server.rsplit_once(':') {
        Some((host, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => host,
        _ => server,
    };
    if host.is_empty() {
        return Err(AuthorisedUrlError::Malformed);
    }
    match optional(info, ";auth=").0 {
        "" => Err(AuthorisedUrlError::NoOwner),
        name => {
            let owner = user(name).ok_or(AuthorisedUrlError::Malformed)?;
            Ok((owner, host.to_owned()))
        }
    }
}

/// `enc-user`: UTF-8, percent-encoded (RFC 5092 §11).
fn user(text: &str) -> Option<String> {
    String::from_utf8(decoded(text)?).ok().filter(|name| !name.is_empty())
}

/// `iurlauth-verifier = ":" uauth-mechanism ":" enc-urlauth` (RFC 5092 §11), from after its first colon.
fn token_of(text: &str) -> Option<Vec<u8>> {
    let (mechanism, digits) = text.split_once(':')?;
    if !mechanism.eq_ignore_ascii_case(INTERNAL) || digits.len() < TOKEN_DIGITS_MIN {
        return None;
    }
    hex::decode(digits).ok()
}

/// `date-time` (RFC 3339 §5.6); fractional seconds are ignored.
fn date_time(text: &str) -> Option<DateTime> {
    let (date, time) = text.split_once(['T', 't'])?;
    let [year, month, day] = numbers(date, '-', [4, 2, 2])?;
    let date = Date::new(year, u8::try_from(month).ok()?, u8::try_from(day).ok()?)?;
    let zone_at = time.find(['Z', 'z', '+', '-'])?;
    let (time, zone) = time.split_at(zone_at);
    let (time, fraction) = time.split_once('.').unwrap_or((time, "0"));
    if fraction.is_empty() || !fraction.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let [hour, minute, second] = numbers(time, ':', [2, 2, 2])?.map(|number| u8::try_from(number).ok());
    DateTime::new(date, hour?, minute?, second?, zone_minutes(zone)?)
}

/// `time-offset = "Z" / ("+" / "-") time-hour ":" time-minute` (RFC 3339 §5.6)
fn zone_minutes(text: &str) -> Option<i16> {
    if text.eq_ignore_ascii_case("z") {
        return Some(0);
    }
    let (sign, offset) = text.split_at_checked(1)?;
    let [hours, minutes] = numbers(offset, ':', [2, 2])?;
    if minutes >= 60 {
        return None;
    }
    let minutes = i16::try_from(hours * 60 + minutes).ok()?;
    Some(if sign == "-" { -minutes } else { minutes })
}

/// Parses fixed-width numbers, of the widths in `digits`, separated by `separator`.
fn numbers<const N: usize>(text: &str, separator: char, digits: [usize; N]) -> Option<[u16; N]> {
    let mut parts = text.split(separator);
    let mut numbers = [0_u16; N];
    for (value, digits) in numbers.iter_mut().zip(digits) {
        *value = number(parts.next().filter(|part| part.len() == digits)?)?;
    }
    parts.next().is_none().then_some(numbers)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{MailboxName, Section, Uid};
    use std::num::NonZeroU32;

    const TOKEN: &str = "91354a473744909de610943775f92038";

    fn nz(number: u32) -> NonZeroU32 {
        NonZeroU32::new(number).expect("not zero")
    }

    fn parse(url: &str) -> Result<AuthorisedUrl, AuthorisedUrlError> {
        AuthorisedUrl::parse(url.as_bytes())
    }

    /// RFC 4467 §7
    #[test]
    fn rfc_example_parses() {
        let rump = "imap://joe@example.com/INBOX/;uid=20/;section=1.2;urlauth=submit+fred";
        let expected = AuthorisedUrl {
            rump: rump.to_owned(),
            owner: "joe".to_owned(),
            host: "example.com".to_owned(),
            message: MessageUrl {
                mailbox: Some(MailboxName::inbox()),
                uid_validity: None,
                uid: Uid(nz(20)),
                section: Section { part: vec![nz(1), nz(2)], text: None },
                partial: None,
            },
            expires: None,
            access: UrlAccess::Submit("fred".to_owned()),
            token: None,
        };
        assert_eq!(parse(rump), Ok(expected.clone()));
        let signed = AuthorisedUrl {
            token: Some(vec![
                0x91, 0x35, 0x4a, 0x47, 0x37, 0x44, 0x90, 0x9d, 0xe6, 0x10, 0x94, 0x37, 0x75, 0xf9, 0x20,
                0x38,
            ]),
            ..expected
        };
        assert_eq!(parse(&format!("{rump}:internal:{TOKEN}")), Ok(signed.clone()));
        assert_eq!(parse(&format!("{rump}:INTERNAL:{}", TOKEN.to_uppercase())), Ok(signed));
    }

    /// RFC 5092 §3.2, RFC 3339 §5.8
    #[test]
    fn owner_expiry_and_access() {
        let url = |user: &str, suffix: &str| parse(&format!("IMAP://{user}@h:143/a%2Fb/;UID=1{suffix}"));
        let parsed = url("j%C3%B6%40x;AUTH=*", ";EXPIRE=1996-12-19T16:39:57.5-08:00;URLAUTH=user+a%2Bb")
            .expect("a URL with everything");
        assert_eq!(parsed.owner, "j\u{f6}@x");
        assert_eq!(parsed.host, "h");
        assert_eq!(parsed.access, UrlAccess::User("a+b".to_owned()));
        assert_eq!(parsed.expires.map(DateTime::unix_seconds), Some(851_042_397)); // 1996-12-20T00:39:57Z
        let access = |text: &str| url("j", &format!(";urlauth={text}")).map(|url| url.access);
        assert_eq!(access("anonymous"), Ok(UrlAccess::Anonymous));
        assert_eq!(access("AuthUser"), Ok(UrlAccess::AuthUser));
        let expires = |text: &str| {
            let url = url("j", &format!(";expire={text};urlauth=anonymous"));
            url.map(|url| url.expires.map(DateTime::unix_seconds))
        };
        assert_eq!(expires("1970-01-01T00:00:01Z"), Ok(Some(1)));
        for wrong in [
            "",
            "1970-01-01",
            "1970-01-01T00:00:01",
            "1970-1-01T00:00:01Z",
            "1970-13-01T00:00:01Z",
            "1970-01-01T25:00:01Z",
            "1970-01-01T00:00:01.Z",
            "1970-01-01T00:00:01+0100",
            "1970-01-01T00:00:01+01:60",
            "+970-01-01T00:00:01Z",
        ] {
            assert_eq!(expires(wrong), Err(AuthorisedUrlError::Malformed), "{wrong}");
        }
    }

    /// RFC 4467 §7: what GENURLAUTH refuses.
    #[test]
    fn invalid_urls() {
        for (url, fault) in [
            ("", AuthorisedUrlError::Malformed),
            ("/INBOX/;uid=1;urlauth=anonymous", AuthorisedUrlError::Malformed),
            ("imap://joe@example.com", AuthorisedUrlError::Malformed),
            ("http://joe@example.com/INBOX/;uid=1;urlauth=anonymous", AuthorisedUrlError::Malformed),
            ("imap://joe@/INBOX/;uid=1;urlauth=anonymous", AuthorisedUrlError::Malformed),
            ("imap://joe@:143/INBOX/;uid=1;urlauth=anonymous", AuthorisedUrlError::Malformed),
            ("imap://joe@example.com/INBOX;urlauth=anonymous", AuthorisedUrlError::Malformed),
            ("imap://joe@example.com/INBOX/;uid=1;urlauth=", AuthorisedUrlError::Malformed),
            ("imap://joe@example.com/INBOX/;uid=1;urlauth=user+", AuthorisedUrlError::Malformed),
            ("imap://joe@example.com/INBOX/;uid=1;urlauth=frob+x", AuthorisedUrlError::Malformed),
            ("imap://joe@example.com/INBOX/;uid=1;urlauth=anonymous:internal", AuthorisedUrlError::Malformed),
            (
                "imap://joe@example.com/INBOX/;uid=1;urlauth=anonymous:internal:abcd",
                AuthorisedUrlError::Malformed,
            ),
            ("imap://example.com/INBOX/;uid=1;urlauth=anonymous", AuthorisedUrlError::NoOwner),
            ("imap://;AUTH=*@example.com/INBOX/;uid=1;urlauth=anonymous", AuthorisedUrlError::NoOwner),
            ("imap://joe@example.com/INBOX/;uid=1", AuthorisedUrlError::NoAccess),
        ] {
            assert_eq!(parse(url), Err(fault), "{url}");
        }
        let signed = |mechanism: &str, token: &str| {
            let rump = "imap://joe@example.com/INBOX/;uid=1;urlauth=anonymous";
            parse(&format!("{rump}:{mechanism}:{token}")).map(|_| ())
        };
        assert_eq!(signed("internal", TOKEN), Ok(()));
        assert_eq!(signed("frob", TOKEN), Err(AuthorisedUrlError::Malformed));
        assert_eq!(signed("internal", &format!("{TOKEN}0")), Err(AuthorisedUrlError::Malformed));
        assert_eq!(signed("internal", &TOKEN.replace('9', "g")), Err(AuthorisedUrlError::Malformed));
    }
}
