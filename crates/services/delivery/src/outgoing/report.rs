//! Delivery status notifications for outgoing mail (RFC 3464, in the format of RFC 6522).

use std::fmt::Write;

use bytes::Bytes;
use mailstore::address::with_ascii_domain;
use mailstore::outgoing::{DsnNotify, DsnReturn, Outgoing, OutgoingMail, OutgoingRecipient};
use mailstore::ports::DeliveryContent;
use mailstore::time::Timestamp;
use smarthost::Refusal;

use super::status::RecipientStatus;
use crate::owner_notices::date;

/// The status of mail that an administrator has removed (RFC 3463 §3.1).
pub(super) const STOPPED: &str = "5.0.0";
/// The statuses of scheduled mail that may not leave when it is due.
pub(super) const NOT_ALLOWED: &str = "5.7.0";
pub(super) const OVER_BUDGET: &str = "5.5.3";
/// The status of a copy whose recipient the identity source does not confirm (RFC 3463 §3.2).
pub(super) const UNCONFIRMED: &str = "4.1.0";
/// The status of a copy that waits for the identity source to answer (RFC 3463 §3.5).
pub(super) const SOURCE_DOWN: &str = "4.4.3";
/// The beginning of every report. Queued reports of all versions are recognized by it.
pub(super) const FROM_PREFIX: &str = "From: Mail Delivery System <MAILER-DAEMON@";
/// Maximum number of characters of the smarthost's reply that a report quotes.
const REPLY_CHARS_MAX: usize = 400;

/// The recipient of a report.
#[derive(Clone, Copy)]
pub(super) enum ReportRecipient<'a> {
    /// The sender of the message.
    Sender,
    /// The owner of the sending account, with their address. The sender is not notified.
    Owner(&'a str),
}

/// A delivery status notification.
pub(super) struct Report<'a> {
    /// The reporting MTA.
    pub(super) host_name: &'a str,
    /// The recipient of the report.
    pub(super) reader: ReportRecipient<'a>,
    /// The message that is reported on.
    pub(super) outgoing: &'a Outgoing,
    /// The delivery status for each recipient.
    pub(super) statuses: &'a [(&'a OutgoingRecipient, RecipientStatus)],
    /// The returned message or header; `None` if the content is lost.
    pub(super) returned: Option<(DsnReturn, Vec<u8>)>,
    /// The date of the report.
    pub(super) now: Timestamp,
    /// Used for the Message-ID and the MIME boundary.
    pub(super) name: [u8; 16],
}

impl Report<'_> {
    /// Returns the report as outgoing mail to the sender, with a null reverse-path and no DSN requested.
    pub(super) fn mail(&self) -> OutgoingMail {
        OutgoingMail {
            sender: String::new(),
            recipients: vec![OutgoingRecipient {
                address: self.outgoing.mail.sender.clone(),
                reports: Some(DsnNotify::NONE),
                original: None,
                account: None,
            }],
            // If it cannot be delivered, the account's owner gets it in full.
            reported: Some(DsnReturn::Full),
            envelope_id: None,
            deliver_by: None,
            head: Bytes::new(),
            content: DeliveryContent::Inline(self.message_bytes().into()),
            notify_owner: true,
            fallback: None,
            expansion: None,
            submission: None,
        }
    }

    /// Returns the report as a message.
    pub(super) fn message_bytes(&self) -> Vec<u8> {
        let name = hex::encode(self.name);
        let host = self.host_name;
        let date = date(self.now);
        let is_failure = self.statuses.iter().any(|(_, status)| status.refusal().is_some());
        let (to, subject, what) = match self.reader {
            ReportRecipient::Sender if is_failure => {
                (self.outgoing.mail.sender.as_str(), "Undelivered mail returned to sender", "Your mail")
            }
            ReportRecipient::Sender => {
                (self.outgoing.mail.sender.as_str(), "Your mail was relayed", "Your mail")
            }
            ReportRecipient::Owner(owner) => (
                owner,
                "Mail from your account was not delivered",
                "You are the only one notified that mail from your account",
            ),
        };
        let to = with_ascii_domain(to);
        let mut text = format!(
            "{FROM_PREFIX}{host}>\r\nTo: <{to}>\r\nSubject: {subject}\r\nDate: {date}\r\n\
             Message-ID: <{name}@{host}>\r\nAuto-Submitted: auto-replied\r\nMIME-Version: 1.0\r\n\
             Content-Type: multipart/report; report-type=delivery-status;\r\n\tboundary=\"{name}\"\r\n\r\n\
             --{name}\r\nContent-Type: text/plain; charset=us-ascii\r\n\r\nThis is {host}. {what}"
        );
        self.write_explanation(&mut text);
        // Writing to a string cannot fail, here and below.
        let _ = write!(text, "\r\n--{name}\r\nContent-Type: message/delivery-status\r\n\r\n");
        self.write_status(&mut text);
        let mut message_bytes = text.into_bytes();
        if let Some((kind, returned)) = &self.returned {
            let kind = match kind {
                DsnReturn::Full => "message/rfc822",
                DsnReturn::Headers => "text/rfc822-headers",
            };
            let encoding = if returned.is_ascii() { "7bit" } else { "8bit" };
            let part = format!(
                "\r\n--{name}\r\nContent-Type: {kind}\r\nContent-Transfer-Encoding: {encoding}\r\n\r\n"
            );
            message_bytes.extend_from_slice(part.as_bytes());
            message_bytes.extend_from_slice(returned);
        }
        message_bytes.extend_from_slice(format!("\r\n--{name}--\r\n").as_bytes());
        message_bytes
    }

    /// Writes the human-readable part.
    fn write_explanation(&self, text: &mut String) {
        for (recipient, status) in self.statuses {
            let address = ascii(&with_ascii_domain(&recipient.address));
            let explanation = match status {
                RecipientStatus::Sent { .. } => {
                    "was relayed to a server that does not send delivery notifications".to_owned()
                }
                RecipientStatus::Refused(refusal) | RecipientStatus::Deferred(refusal) => {
                    format!("could not be delivered: {}", reason(refusal))
                }
                RecipientStatus::Expired(refusal) => {
                    format!("could not be delivered in time. The last response was: {}", reason(refusal))
                }
            };
            let _ = write!(text, "\r\n\r\nto {address}\r\n{explanation}");
        }
        text.push_str("\r\n");
    }

    /// Writes the machine-readable part (RFC 3464 §2).
    fn write_status(&self, text: &mut String) {
        let _ = write!(text, "Reporting-MTA: dns; {}\r\n", self.host_name);
        if let Some(id) = &self.outgoing.mail.envelope_id {
            let _ = write!(text, "Original-Envelope-Id: {}\r\n", ascii(id));
        }
        let _ = write!(text, "Arrival-Date: {}\r\n", date(self.outgoing.created));
        for (recipient, status) in self.statuses {
            text.push_str("\r\n");
            if let Some((kind, original)) = recipient.original.as_ref().and_then(|text| text.split_once(';'))
            {
                let _ = write!(
                    text,
                    "Original-Recipient: {}; {}\r\n",
                    ascii(kind),
                    ascii(&with_ascii_domain(original))
                );
            }
            let address = with_ascii_domain(&recipient.address);
            // RFC 6533 §3: non-ASCII addresses have the type `utf-8`.
            let kind = if address.is_ascii() { "rfc822" } else { "utf-8" };
            let _ = write!(text, "Final-Recipient: {kind}; {}\r\n", ascii(&address));
            let (action, code) = match status {
                RecipientStatus::Sent { .. } => ("relayed", "2.0.0"),
                RecipientStatus::Refused(refusal) | RecipientStatus::Deferred(refusal) => {
                    ("failed", refusal.status.as_str())
                }
                RecipientStatus::Expired(_) => ("failed", "4.4.7"),
            };
            let _ = write!(text, "Action: {action}\r\nStatus: {code}\r\n");
            if let Some(reply) = status.refusal().and_then(|refusal| refusal.reply.as_ref()) {
                let explanation = shortened(&reply.to_string());
                let _ = write!(text, "Diagnostic-Code: smtp; {explanation}\r\n");
            }
        }
    }
}

/// Returns why a message was not accepted: the smarthost's reply, or our own description if there is none.
pub(super) fn reason(refusal: &Refusal) -> String {
    let explanation = match (&refusal.reply, refusal.status.as_str()) {
        (Some(reply), _) => return shortened(&reply.to_string()),
        (None, "4.4.1") => "the next server cannot be reached",
        (None, "4.2.2") => "the mailbox is full",
        (None, "4.3.0") => "the mailbox is temporarily unavailable",
        (None, UNCONFIRMED) => "the user directory cannot confirm the recipient",
        (None, SOURCE_DOWN) => "the user directory cannot be reached",
        (None, "4.4.5") => "the team address has sent too much mail",
        (None, "5.1.1") => "there is no such address",
        (None, "5.4.6") => "the address passes its mail on in a circle",
        (None, "5.7.1") => "the recipient has rejected it",
        (None, NOT_ALLOWED) => "the account may no longer send from this address",
        (None, OVER_BUDGET) => "it exceeds the sending limit of the account",
        (None, STOPPED) => "an administrator removed it from the queue",
        (None, "5.1.3" | "5.1.7") => "the mail address is invalid",
        (None, "5.3.3") => "the next server cannot guarantee delivery in time",
        (None, "5.3.4") => "it is too large for the next server",
        (None, "5.4.7") => "its delivery deadline has passed",
        (None, "5.6.3" | "5.6.7") => "the next server does not support its character encoding",
        (None, _) => "the connection to the next server was lost",
    };
    explanation.to_owned()
}

fn shortened(explanation: &str) -> String {
    let printable = |c: char| if c.is_ascii_graphic() || c == ' ' { c } else { '?' };
    explanation.chars().take(REPLY_CHARS_MAX).map(printable).collect()
}

/// `utf-8-addr-xtext` (RFC 6533 §3), which leaves ASCII as it is.
fn ascii(text: &str) -> String {
    let mut written = String::with_capacity(text.len());
    for c in text.chars() {
        if c.is_ascii_graphic() || c == ' ' {
            written.push(c);
        } else {
            let _ = write!(written, "\\x{{{:X}}}", u32::from(c));
        }
    }
    written
}

#[cfg(test)]
mod tests {
    use mailstore::outgoing::OutgoingNumber;

    use super::*;

    fn recipient(address: &str) -> OutgoingRecipient {
        OutgoingRecipient {
            address: address.to_owned(),
            reports: None,
            original: Some("rfc822;ada@example.org".to_owned()),
            account: None,
        }
    }

    fn refusal(status: &str) -> Refusal {
        Refusal::local(status)
    }

    /// RFC 3464 §2 and RFC 6522 §3.
    #[test]
    fn report_has_human_and_machine_readable_parts() {
        let (eve, joe) = (recipient("eve@example.net"), recipient("jürgen@example.net"));
        let outgoing = Outgoing {
            number: OutgoingNumber(7),
            mail: OutgoingMail {
                sender: "bob@example.com".to_owned(),
                recipients: vec![eve.clone(), joe.clone()],
                reported: None,
                envelope_id: Some("QQ314159".to_owned()),
                deliver_by: None,
                head: Bytes::new(),
                content: DeliveryContent::Inline(Bytes::new()),
                notify_owner: true,
                fallback: None,
                expansion: None,
                submission: None,
            },
            created: Timestamp(1_767_225_600_000),
            lifetime_start: Timestamp(1_767_225_600_000),
            attempts: 3,
            due: Timestamp(0),
            last_result: None,
        };
        let statuses = [
            (&eve, RecipientStatus::Refused(refusal("5.3.4"))),
            (&joe, RecipientStatus::Expired(refusal("4.0.0"))),
        ];
        let report = Report {
            host_name: "mail.example.org",
            reader: ReportRecipient::Sender,
            outgoing: &outgoing,
            statuses: &statuses,
            returned: Some((DsnReturn::Headers, b"Subject: x\r\n".to_vec())),
            now: Timestamp(1_767_229_200_000),
            name: [0xab; 16],
        };
        let mail = report.mail();
        assert_eq!((mail.sender.as_str(), mail.recipients[0].address.as_str()), ("", "bob@example.com"));
        assert_eq!(mail.recipients[0].reports, Some(DsnNotify::NONE));
        let name = "ab".repeat(16);
        let expected = format!(
            "From: Mail Delivery System <MAILER-DAEMON@mail.example.org>\r\nTo: <bob@example.com>\r\n\
             Subject: Undelivered mail returned to sender\r\nDate: Thu, 1 Jan 2026 01:00:00 +0000\r\n\
             Message-ID: <{name}@mail.example.org>\r\nAuto-Submitted: auto-replied\r\nMIME-Version: 1.0\r\n\
             Content-Type: multipart/report; report-type=delivery-status;\r\n\tboundary=\"{name}\"\r\n\r\n\
             --{name}\r\nContent-Type: text/plain; charset=us-ascii\r\n\r\nThis is mail.example.org. Your mail\r\n\r\n\
             to eve@example.net\r\ncould not be delivered: it is too large for the next server\r\n\r\n\
             to j\\x{{FC}}rgen@example.net\r\ncould not be delivered in time. The last response was: \
             the connection to the next server was lost\r\n\r\n\
             --{name}\r\nContent-Type: message/delivery-status\r\n\r\nReporting-MTA: dns; mail.example.org\r\n\
             Original-Envelope-Id: QQ314159\r\nArrival-Date: Thu, 1 Jan 2026 00:00:00 +0000\r\n\r\n\
             Original-Recipient: rfc822; ada@example.org\r\nFinal-Recipient: rfc822; eve@example.net\r\n\
             Action: failed\r\nStatus: 5.3.4\r\n\r\n\
             Original-Recipient: rfc822; ada@example.org\r\nFinal-Recipient: utf-8; j\\x{{FC}}rgen@example.net\r\n\
             Action: failed\r\nStatus: 4.4.7\r\n\r\n\
             --{name}\r\nContent-Type: text/rfc822-headers\r\nContent-Transfer-Encoding: 7bit\r\n\r\nSubject: x\r\n\r\n\
             --{name}--\r\n"
        );
        let DeliveryContent::Inline(message_bytes) = &mail.content else {
            panic!("{mail:?}");
        };
        assert_eq!(String::from_utf8_lossy(message_bytes), expected);
    }
}
