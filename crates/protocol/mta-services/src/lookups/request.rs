//! Lookup requests and responses, in the three protocols that Postfix supports.
//!
//! The protocol is detected from the start of a request: a netstring length for socketmap_table(5), `get` for
//! tcp_table(5), and an attribute for policy delegation (`SMTPD_POLICY_README`). One listener therefore serves all
//! three.

use mailstore::domain::DomainName;
use mailstore::envelope_address::EnvelopeAddress;
use mailstore::subaddress::Delimiters;
use percent_encoding::{AsciiSet, CONTROLS, percent_decode, utf8_percent_encode};

use super::sending::SendingQuery;
use crate::channel::CloseReason;

/// Maximum number of digits in a netstring's length.
const LENGTH_DIGITS_MAX: usize = 6;

/// The characters that tcp_table(5) percent-encodes; the library adds all non-ASCII ones.
const ENCODED: &AsciiSet = &CONTROLS.add(b' ').add(b'%');

/// A lookup request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct LookupRequest {
    form: Form,
    /// Set if the request is not about a recipient.
    pub(crate) directory: Option<DirectoryQuery>,
    /// Set if the request is about a user who sends.
    pub(crate) sending: Option<SendingQuery>,
    /// The recipient; `None` if the key is not a valid address.
    pub(crate) recipient: Option<EnvelopeAddress>,
    /// The message size in bytes, or 0 if the MTA did not give it.
    pub(crate) size: u64,
}

/// A request for the socketmap `domains` or `senders`. The key is `None` if it is invalid.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum DirectoryQuery {
    Domain(Option<DomainName>),
    Sender(Option<EnvelopeAddress>),
}

/// The protocol in which to respond.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Form {
    Socketmap,
    /// A socketmap request for an unknown map.
    OtherMap,
    Table,
    Policy,
}

/// The text for [`RecipientStatus::Undecided`].
const UNDECIDED: &str = "The user directory cannot confirm this address now (no storage fault)";
/// The text for [`RecipientStatus::NoAccounts`].
const NO_ACCOUNTS: &str = "The mail server has no accounts yet";

/// The status of a recipient.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum RecipientStatus {
    /// The recipient accepts mail.
    Exists,
    /// The recipient exists but is over quota.
    OverQuota,
    /// The recipient does not exist.
    Unknown,
    /// Storage is temporarily unavailable.
    Unavailable,
    /// The identity source is unreachable, or does not show whose the address is.
    Undecided,
    /// The cluster has no account and no domain.
    NoAccounts,
    /// Storage timed out.
    TimedOut,
}

impl LookupRequest {
    /// Consumes the next request from the input; `None` if it is incomplete.
    pub(crate) fn take(rest: &mut &[u8]) -> Result<Option<Self>, CloseReason> {
        let unread = *rest;
        let taken = match unread.first() {
            Some(first) if first.is_ascii_digit() => socketmap(unread)?,
            Some(_) => lines(unread)?,
            None => None,
        };
        Ok(taken.map(|(request, remaining)| {
            *rest = remaining;
            request
        }))
    }

    /// Returns what the request asks about, for traces and metrics.
    pub(crate) fn subject(&self) -> &'static str {
        match self.directory {
            Some(DirectoryQuery::Domain(_)) => "domains",
            Some(DirectoryQuery::Sender(_)) => "senders",
            None if self.sending.is_some() => "policy",
            None => "recipients",
        }
    }

    /// Formats the response. A table lookup returns the address itself, which works for existence checks and is a no-op
    /// for address rewriting.
    pub(crate) fn response(&self, status: RecipientStatus, over_quota: &str) -> String {
        let readings = self.recipient.iter().flat_map(|sent| sent.readings(&Delimiters::default()));
        let address = readings.last().map(|reading| reading.address().quoted()).unwrap_or_default();
        match self.form {
            Form::Socketmap => status.socketmap_response(&address),
            Form::OtherMap => netstring("PERM Unknown map; use `recipients`, `domains` or `senders`"),
            Form::Table => match status {
                RecipientStatus::Exists | RecipientStatus::OverQuota => {
                    format!("200 {}\n", utf8_percent_encode(&address, ENCODED))
                }
                RecipientStatus::Unknown => "500 There is no such recipient\n".to_owned(),
                RecipientStatus::Undecided => format!("400 {UNDECIDED}\n"),
                RecipientStatus::NoAccounts => format!("400 {NO_ACCOUNTS}\n"),
                RecipientStatus::Unavailable | RecipientStatus::TimedOut => {
                    "400 Mail storage is not available\n".to_owned()
                }
            },
            Form::Policy => match status {
                RecipientStatus::OverQuota => format!("action={over_quota}\n\n"),
                // Leave the decision to other restrictions: the recipient may be hosted elsewhere, and mail for a local
                // one can be deferred later.
                RecipientStatus::Exists
                | RecipientStatus::Unknown
                | RecipientStatus::Unavailable
                | RecipientStatus::Undecided
                | RecipientStatus::NoAccounts
                | RecipientStatus::TimedOut => "action=dunno\n\n".to_owned(),
            },
        }
    }
}

impl RecipientStatus {
    /// Formats the response to a socketmap request, with the value to send if the key exists.
    pub(crate) fn socketmap_response(self, value: &str) -> String {
        netstring(&match self {
            Self::Exists | Self::OverQuota => format!("OK {value}"),
            Self::Unknown => "NOTFOUND ".to_owned(),
            Self::Unavailable => "TEMP Mail storage is not available".to_owned(),
            Self::Undecided => format!("TEMP {UNDECIDED}"),
            Self::NoAccounts => format!("TEMP {NO_ACCOUNTS}"),
            Self::TimedOut => "TIMEOUT Mail storage does not answer".to_owned(),
        })
    }

    /// Returns the metric label value.
    pub(crate) fn label(self) -> &'static str {
        match self {
            Self::Exists => "found",
            Self::OverQuota => "over-quota",
            Self::Unknown => "unknown",
            Self::Unavailable | Self::Undecided | Self::NoAccounts | Self::TimedOut => "unavailable",
        }
    }
}

/// A complete request and the remaining input.
type Taken<'a> = Option<(LookupRequest, &'a [u8])>;

/// Parses a netstring with a map name and a key: `27:recipients anna@example.org,`.
fn socketmap(unread: &[u8]) -> Result<Taken<'_>, CloseReason> {
    let Some((digits, remaining)) = split(unread, b':') else {
        return if unread.len() > LENGTH_DIGITS_MAX { Err(CloseReason::ProtocolViolation) } else { Ok(None) };
    };
    let length = std::str::from_utf8(digits).ok().and_then(|digits| digits.parse().ok());
    let Some((text, end)) = remaining.split_at_checked(length.ok_or(CloseReason::ProtocolViolation)?) else {
        return Ok(None);
    };
    let Some((comma, remaining)) = end.split_first() else {
        return Ok(None);
    };
    if *comma != b',' {
        return Err(CloseReason::ProtocolViolation);
    }
    let (map, key) = split(text, b' ').ok_or(CloseReason::ProtocolViolation)?;
    let text = std::str::from_utf8(key).ok();
    let directory =
        |query| LookupRequest { directory: Some(query), ..LookupRequest::new(Form::Socketmap, b"") };
    let request = match map {
        b"recipients" => LookupRequest::new(Form::Socketmap, key),
        b"domains" => directory(DirectoryQuery::Domain(text.and_then(DomainName::for_new_domain))),
        b"senders" => directory(DirectoryQuery::Sender(text.and_then(EnvelopeAddress::parse))),
        _ => LookupRequest::new(Form::OtherMap, b""),
    };
    Ok(Some((request, remaining)))
}

/// Parses a tcp_table line, or the attributes of a policy request, which end with an empty line.
fn lines(unread: &[u8]) -> Result<Taken<'_>, CloseReason> {
    let Some((line, remaining)) = split(unread, b'\n') else {
        return Ok(None);
    };
    if let Some(key) = line.strip_prefix(b"get ") {
        let key: Vec<u8> = percent_decode(key).collect();
        return Ok(Some((LookupRequest::new(Form::Table, &key), remaining)));
    }
    let mut sending = SendingQuery::default();
    let mut rest = unread;
    let mut recipient = &b""[..];
    let mut size = 0;
    while let Some((line, remaining)) = split(rest, b'\n') {
        if line.is_empty() {
            let request = LookupRequest {
                size,
                sending: sending.charging.is_some().then_some(sending),
                ..LookupRequest::new(Form::Policy, recipient)
            };
            return Ok(Some((request, remaining)));
        }
        let (name, value) = split(line, b'=').ok_or(CloseReason::ProtocolViolation)?;
        match name {
            b"recipient" => recipient = value,
            b"size" => size = number(value),
            _ => sending.read(name, value),
        }
        rest = remaining;
    }
    Ok(None)
}

impl LookupRequest {
    fn new(form: Form, key: &[u8]) -> Self {
        let key = std::str::from_utf8(key).ok();
        Self {
            form,
            directory: None,
            sending: None,
            recipient: key.and_then(EnvelopeAddress::parse),
            size: 0,
        }
    }
}

/// Parses a number, or returns 0 if it is invalid.
fn number(digits: &[u8]) -> u64 {
    let digits = std::str::from_utf8(digits).ok();
    digits.and_then(|digits| digits.parse().ok()).unwrap_or(0)
}

/// Splits at the first occurrence of `mark`.
fn split(bytes: &[u8], mark: u8) -> Option<(&[u8], &[u8])> {
    let mut halves = bytes.splitn(2, |byte| *byte == mark);
    halves.next().zip(halves.next())
}

fn netstring(text: &str) -> String {
    format!("{}:{text},", text.len())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Parses all complete requests, and returns them with the number of remaining bytes.
    fn taken(mut bytes: &[u8]) -> (Vec<LookupRequest>, usize) {
        let mut requests = Vec::new();
        while let Ok(Some(request)) = LookupRequest::take(&mut bytes) {
            requests.push(request);
        }
        (requests, bytes.len())
    }

    fn response(bytes: &str, status: RecipientStatus) -> String {
        let (requests, rest) = taken(bytes.as_bytes());
        assert_eq!((requests.len(), rest), (1, 0), "{bytes:?}");
        requests[0].response(status, "452 4.2.2 Mailbox is full")
    }

    #[test]
    fn every_status_has_response_in_every_protocol() {
        let socketmap = "27:recipients Anna@Example.org,";
        let table = "get Anna%2B100%25@example.org\n";
        let policy = "request=smtpd_access_policy\nrecipient=anna@example.org\nsender=\n\n";
        let cases = [
            (
                RecipientStatus::Exists,
                ["19:OK anna@example.org,", "200 anna+100%25@example.org\n", "action=dunno\n\n"],
            ),
            (
                RecipientStatus::OverQuota,
                [
                    "19:OK anna@example.org,",
                    "200 anna+100%25@example.org\n",
                    "action=452 4.2.2 Mailbox is full\n\n",
                ],
            ),
            (
                RecipientStatus::Unknown,
                ["9:NOTFOUND ,", "500 There is no such recipient\n", "action=dunno\n\n"],
            ),
            (
                RecipientStatus::Unavailable,
                [
                    "34:TEMP Mail storage is not available,",
                    "400 Mail storage is not available\n",
                    "action=dunno\n\n",
                ],
            ),
            (
                RecipientStatus::TimedOut,
                [
                    "36:TIMEOUT Mail storage does not answer,",
                    "400 Mail storage is not available\n",
                    "action=dunno\n\n",
                ],
            ),
        ];
        for (status, expected) in cases {
            let responses = [socketmap, table, policy].map(|request| response(request, status));
            assert_eq!(responses, expected, "{status:?}");
        }
        let other = response("24:aliases anna@example.org,", RecipientStatus::Unknown);
        assert!(other.contains(":PERM "), "{other}");
    }

    #[test]
    fn invalid_address_is_still_a_valid_request() {
        for request in [
            "23:recipients @example.org,",
            "14:recipients a\tb,",
            "get %FF@example.org\n",
            "get \n",
            "request=smtpd_access_policy\nprotocol_state=DATA\nrecipient=\n\n",
            "\n",
        ] {
            let (requests, _) = taken(request.as_bytes());
            assert_eq!(requests.len(), 1, "{request:?}");
            assert_eq!(requests[0].recipient, None, "{request:?}");
        }
    }

    #[test]
    fn policy_request_carries_message_size() {
        for (size, expected) in [("12345", 12_345), ("", 0), ("-1", 0)] {
            let (requests, _) = taken(format!("size={size}\nrecipient=a@b\n\n").as_bytes());
            assert_eq!(requests[0].size, expected);
        }
    }

    #[test]
    fn other_protocols_are_rejected() {
        for bytes in [
            "VERSION\t1\t0\nCPID\t1\n",
            "EHLO mx.example.org\r\n",
            "GET / HTTP/1.1\r\n\r\n",
            "12345678",
            "3x:abc,",
            "4:abcd,",
            "3:a bx",
        ] {
            assert!(LookupRequest::take(&mut bytes.as_bytes()).is_err(), "{bytes:?}");
        }
    }

    fn request() -> impl Strategy<Value = String> {
        let key = "[a-z]{0,9}@[a-z]{1,9}";
        prop_oneof![
            key.prop_map(|key| netstring(&format!("recipients {key}"))),
            key.prop_map(|key| format!("get {key}\n")),
            key.prop_map(|key| format!("request=smtpd_access_policy\nrecipient={key}\nsize=0\n\n")),
        ]
    }

    proptest! {
        #[test]
        fn request_is_parsed_only_when_complete(requests in proptest::collection::vec(request(), 1..5)) {
            let text = requests.concat();
            let (whole, rest) = taken(text.as_bytes());
            prop_assert_eq!((whole.len(), rest), (requests.len(), 0));
            let mut ends = requests.iter().scan(0, |end, request| {
                *end += request.len();
                Some(*end)
            });
            let (mut end, mut count) = (ends.next().unwrap_or_default(), 0);
            for length in 0..text.len() {
                if length == end {
                    count += 1;
                    end = ends.next().unwrap_or_default();
                }
                let (some, _) = taken(&text.as_bytes()[..length]);
                prop_assert_eq!(&some[..], &whole[..count]);
            }
        }

        #[test]
        fn arbitrary_input_does_not_panic(bytes in proptest::collection::vec(any::<u8>(), 0..60), text in "[0-9get:, =\n%]{0,60}") {
            let _ = taken(&bytes);
            let _ = taken(text.as_bytes());
        }
    }
}
