//! The trace fields prepended to a delivered message (RFC 5321 §4.4).

use std::fmt::Write as _;
use std::net::IpAddr;

use jiff::tz::TimeZone;
use lmtp_wire::{ForwardPath, ReversePath};
use mailstore::address::with_ascii_domain;
use mailstore::time::Timestamp;

use crate::transaction_id::TransactionId;

/// Upper bound on the size of the trace fields; the grammar bounds every name in them.
pub const TRACE_BYTES_MAX: u64 = 4096;

/// The contents of the trace fields.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Trace<'a> {
    pub(crate) reverse_path: &'a ReversePath,
    /// The name that the client gave in LHLO.
    pub(crate) client_name: &'a str,
    /// The client's address, unless it is local.
    pub(crate) client: Option<IpAddr>,
    pub(crate) host_name: &'a str,
    pub(crate) smtputf8: bool,
    pub(crate) encrypted: bool,
    pub(crate) transaction: TransactionId,
    /// The recipient, if there is only one: all recipients share the same bytes and must not learn of each other.
    pub(crate) recipient: Option<&'a ForwardPath>,
    pub(crate) now: Timestamp,
}

impl Trace<'_> {
    /// Encodes the header fields.
    ///
    /// Final delivery records the reverse-path in one line (RFC 5321 §4.4). An existing `Return-Path:` stays below it:
    /// messages are never modified, and the first one counts. The same holds for `Delivered-To:` (RFC 9228), which
    /// records the address at which the user received the message.
    ///
    /// The recipient is written with A-labels, because its fields stay in a redirected message, which would otherwise need SMTPUTF8.
    pub(crate) fn encode(&self) -> String {
        let recipient = self.recipient.map(|ForwardPath(mailbox)| mailbox.to_string());
        let recipient = recipient.as_deref().map(with_ascii_domain);
        let mut text = String::with_capacity(512);
        let mut write = |arguments: std::fmt::Arguments<'_>| {
            text.write_fmt(arguments).expect("invariant: writing to a String cannot fail");
        };
        write(format_args!("Return-Path: {}\r\n", self.reverse_path));
        if let Some(recipient) = &recipient {
            write(format_args!("Delivered-To: {recipient}\r\n"));
        }
        write(format_args!("Received: from {}", self.client_name));
        match self.client {
            // RFC 5321 §4.1.3: an IPv6 address is tagged.
            Some(IpAddr::V6(address)) => write(format_args!(" ([IPv6:{address}])")),
            Some(IpAddr::V4(address)) => write(format_args!(" ([{address}])")),
            None => {}
        }
        let host = self.host_name;
        let protocol = self.protocol();
        write(format_args!("\r\n\tby {host} with {protocol} id {}", self.transaction));
        if let Some(recipient) = &recipient {
            write(format_args!("\r\n\tfor <{recipient}>"));
        }
        write(format_args!(";\r\n\t{}\r\n", date(self.now)));
        text
    }

    /// RFC 3848 §2, RFC 6531 §4.3.
    fn protocol(&self) -> &'static str {
        match (self.smtputf8, self.encrypted) {
            (false, false) => "LMTP",
            (false, true) => "LMTPS",
            (true, false) => "UTF8LMTP",
            (true, true) => "UTF8LMTPS",
        }
    }
}

/// RFC 5322 §3.3, in UTC.
fn date(now: Timestamp) -> String {
    let seconds = i64::try_from(now.seconds()).unwrap_or(i64::MAX);
    let instant = jiff::Timestamp::from_second(seconds).unwrap_or_default();
    let zoned = instant.to_zoned_datetime(TimeZone::UTC);
    // Formatting fails only for years after 9999, which no timestamp has.
    jiff::fmt::rfc2822::to_string(&zoned).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use lmtp_wire::Mailbox;

    use super::*;

    struct Zeros;

    impl listener::Environment for Zeros {
        fn now(&self) -> Timestamp {
            Timestamp(0)
        }
        fn fill_random(&self, bytes: &mut [u8]) {
            bytes.fill(0xab);
        }
    }

    fn trace(reverse_path: &ReversePath) -> Trace<'_> {
        Trace {
            reverse_path,
            client_name: "mta.example.org",
            client: None,
            host_name: "mail.example.org",
            smtputf8: false,
            encrypted: false,
            transaction: TransactionId::new(&Zeros),
            recipient: None,
            now: Timestamp(1_700_000_000_999),
        }
    }

    /// RFC 5321 §4.4.
    #[test]
    fn trace_fields_record_the_delivery() {
        assert_eq!(
            trace(&ReversePath::Null).encode(),
            "Return-Path: <>\r\n\
             Received: from mta.example.org\r\n\
             \tby mail.example.org with LMTP id abababababababababab;\r\n\
             \tTue, 14 Nov 2023 22:13:20 +0000\r\n"
        );
        let mailbox = |text| Mailbox::parse(text).expect("an address");
        let (sender, recipient) =
            (ReversePath::Mailbox(mailbox("\"a b\"@example.org")), ForwardPath(mailbox("ünï@example.org")));
        let full = Trace {
            client: Some(IpAddr::from([0x2001, 0xdb8, 0, 0, 0, 0, 0, 1])),
            smtputf8: true,
            encrypted: true,
            recipient: Some(&recipient),
            ..trace(&sender)
        };
        assert_eq!(
            full.encode(),
            "Return-Path: <\"a b\"@example.org>\r\n\
             Delivered-To: ünï@example.org\r\n\
             Received: from mta.example.org ([IPv6:2001:db8::1])\r\n\
             \tby mail.example.org with UTF8LMTPS id abababababababababab\r\n\
             \tfor <ünï@example.org>;\r\n\
             \tTue, 14 Nov 2023 22:13:20 +0000\r\n"
        );
        let plain = Trace {
            client: Some(IpAddr::from([192, 0, 2, 1])),
            encrypted: true,
            ..trace(&ReversePath::Null)
        };
        assert!(plain.encode().contains("([192.0.2.1])"));
        assert!(plain.encode().contains("with LMTPS id"));
    }

    /// RFC 6531 §3.2.
    #[test]
    fn recipient_is_recorded_with_a_labels() {
        let recipient = ForwardPath(Mailbox::parse("anna@bücher.example").expect("an address"));
        let named = Trace { recipient: Some(&recipient), ..trace(&ReversePath::Null) };
        let encoded = named.encode();
        assert!(encoded.contains("Delivered-To: anna@xn--bcher-kva.example\r\n"));
        assert!(encoded.contains("\tfor <anna@xn--bcher-kva.example>;"));
    }

    #[test]
    fn the_longest_names_stay_within_the_bound() {
        let label = "x".repeat(61);
        let domain = [label.as_str(); 4].join(".");
        let longest = format!("\"{}\"@{domain}", "\\\"".repeat(256));
        let mailbox = Mailbox::parse(&longest).expect("an address");
        let (sender, recipient) = (ReversePath::Mailbox(mailbox.clone()), ForwardPath(mailbox));
        let longest = Trace {
            client_name: &domain,
            host_name: &domain,
            recipient: Some(&recipient),
            client: Some(IpAddr::from([0xffff; 8])),
            ..trace(&sender)
        };
        let encoded = longest.encode();
        assert!(encoded.len() as u64 <= TRACE_BYTES_MAX);
        assert!(encoded.lines().all(|line| line.len() <= 998));
    }
}
