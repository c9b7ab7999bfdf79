//! Builds the MAIL and RCPT commands according to the server's extensions.

use std::fmt::Write;

use lmtp_wire::Mailbox;
use mailstore::address::with_ascii_domain;
use mailstore::outgoing::{DeliverBy, DsnReturn, OutgoingRecipient};
use mailstore::time::Timestamp;

use crate::client::Protocol;
use crate::port::{Message, Refusal};
use crate::reply::Reply;

/// The extensions in a server's EHLO reply (RFC 5321 §4.1.1.1).
#[derive(Debug, Default)]
pub(crate) struct EhloExtensions(Vec<String>);

impl EhloExtensions {
    pub(crate) fn of(hello: Reply) -> Self {
        Self(hello.lines.into_iter().skip(1).collect())
    }

    /// Returns the parameters of an extension, if it is advertised.
    pub(crate) fn find(&self, keyword: &str) -> Option<&str> {
        let lines = self.0.iter().map(String::as_str);
        let lines = lines.map(|line| line.split_once(' ').unwrap_or((line, "")));
        let mut named = lines.filter(|(word, _)| word.eq_ignore_ascii_case(keyword));
        named.next().map(|(_, parameters)| parameters)
    }

    pub(crate) fn has(&self, keyword: &str) -> bool {
        self.find(keyword).is_some()
    }

    /// Returns the maximum message size (RFC 1870 §4), if it is known.
    pub(crate) fn size_max(&self) -> Option<u64> {
        let size: Option<u64> = self.find("SIZE")?.trim().parse().ok();
        size.filter(|size| *size > 0)
    }
}

/// The commands that begin a transaction.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Envelope {
    pub(crate) mail: String,
    /// For each recipient, the RCPT command or the reason why there is none.
    pub(crate) recipients: Vec<Result<String, Refusal>>,
}

impl Envelope {
    /// Returns the envelope of a message.
    ///
    /// # Errors
    /// Returns a refusal if this server cannot accept the message for any recipient.
    pub(crate) fn of(
        protocol: Protocol,
        offers: &EhloExtensions,
        message: &Message<'_>,
    ) -> Result<Self, Refusal> {
        if offers.size_max().is_some_and(|most| message.size > most) {
            return Err(Refusal::local("5.3.4"));
        }
        let mail = message.mail;
        let has_smtputf8 = offers.has("SMTPUTF8");
        // RFC 6531 §3.2.
        if message.is_international && !has_smtputf8 {
            return Err(Refusal::local("5.6.7"));
        }
        let sender = match mail.sender.as_str() {
            "" => String::new(),
            sender => path(protocol, offers, sender).map_err(AddressError::of_sender)?,
        };
        let recipients = mail.recipients.iter();
        let recipients: Vec<_> = recipients.map(|to| rcpt(protocol, offers, to)).collect();
        let mut words = vec![format!("MAIL FROM:<{sender}>")];
        if offers.has("SIZE") {
            words.push(format!("SIZE={}", message.size));
        }
        if offers.has("8BITMIME") {
            words.push("BODY=8BITMIME".to_owned());
        }
        // With this parameter, the smarthost may bounce the message for every recipient whose server lacks the extension.
        let is_ascii = sender.is_ascii() && recipients.iter().flatten().all(|command| command.is_ascii());
        if message.is_international || !is_ascii {
            words.push("SMTPUTF8".to_owned());
        }
        if offers.has("DSN") {
            words.extend(mail.reported.map(|reported| match reported {
                DsnReturn::Full => "RET=FULL".to_owned(),
                DsnReturn::Headers => "RET=HDRS".to_owned(),
            }));
            words.extend(mail.envelope_id.as_ref().map(|id| format!("ENVID={}", xtext(id))));
        }
        if let Some(deliver_by) = mail.deliver_by {
            words.extend(by(offers, deliver_by, message.now)?);
        }
        Ok(Self { recipients, mail: words.join(" ") })
    }
}

/// Returns the BY parameter with the remaining delivery time, if the server supports DELIVERBY.
///
/// # Errors
/// Returns a refusal if the message must be bounced instead: its deadline has passed, or the server lacks the extension and
/// might deliver it late (RFC 2852 §4).
fn by(offers: &EhloExtensions, deliver_by: DeliverBy, now: Timestamp) -> Result<Option<String>, Refusal> {
    let until = deliver_by.time.seconds();
    let now = now.seconds();
    // RFC 2852 §4: return mode requires a positive by-time.
    if deliver_by.returns && until <= now {
        return Err(Refusal::local("5.4.7"));
    }
    match (offers.has("DELIVERBY"), deliver_by.returns) {
        (false, true) => Err(Refusal::local("5.3.3")),
        (false, false) => Ok(None),
        (true, returns) => {
            let sign = if until < now { "-" } else { "" };
            let seconds = until.abs_diff(now).min(999_999_999);
            let mode = if returns { "R" } else { "N" };
            let trace = if deliver_by.traces { "T" } else { "" };
            Ok(Some(format!("BY={sign}{seconds};{mode}{trace}")))
        }
    }
}

/// Returns the RCPT command for a recipient.
///
/// # Errors
/// Returns a refusal if the address cannot be sent to this server.
pub(crate) fn rcpt(
    protocol: Protocol,
    offers: &EhloExtensions,
    recipient: &OutgoingRecipient,
) -> Result<String, Refusal> {
    let address = path(protocol, offers, &recipient.address).map_err(AddressError::of_recipient)?;
    let mut words = vec![format!("RCPT TO:<{address}>")];
    if offers.has("DSN") {
        words.extend(recipient.reports.map(|reports| format!("NOTIFY={reports}")));
        words.extend(recipient.original.as_deref().and_then(orcpt));
    }
    Ok(words.join(" "))
}

/// Returns the ORCPT parameter: `addr-type ";" xtext` (RFC 3461 §4.2). There is none for an address without an ASCII form, which
/// needs another encoding (RFC 6533).
fn orcpt(original: &str) -> Option<String> {
    let (kind, address) = original.split_once(';')?;
    let address = with_ascii_domain(address);
    (kind.is_ascii() && address.is_ascii()).then(|| format!("ORCPT={};{}", xtext(kind), xtext(&address)))
}

/// `xtext = *( xchar / hexchar )` (RFC 3461 §4).
fn xtext(text: &str) -> String {
    let mut encoded = String::with_capacity(text.len());
    for byte in text.bytes() {
        match byte {
            b'!'..=b'~' if !matches!(byte, b'+' | b'=') => encoded.push(byte.into()),
            _ => {
                // Writing to a string cannot fail.
                let _ = write!(encoded, "+{byte:02X}");
            }
        }
    }
    encoded
}

/// Why an address cannot be used in a command.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum AddressError {
    /// The text is not a valid address.
    Syntax,
    /// The address needs SMTPUTF8.
    International,
}

impl AddressError {
    fn of_sender(self) -> Refusal {
        Refusal::local(match self {
            Self::Syntax => "5.1.7",
            Self::International => "5.6.7",
        })
    }

    fn of_recipient(self) -> Refusal {
        Refusal::local(match self {
            Self::Syntax => "5.1.3",
            Self::International => "5.6.7",
        })
    }
}

/// Formats an address for use between angle brackets. It is validated because it may come from a Sieve script.
fn path(protocol: Protocol, offers: &EhloExtensions, address: &str) -> Result<String, AddressError> {
    let mailbox = Mailbox::parse(address).ok_or(AddressError::Syntax)?.to_string();
    let has_smtputf8 = offers.has("SMTPUTF8");
    if protocol == Protocol::Lmtp && has_smtputf8 {
        // A backend is the last hop, and may know its user by this spelling only.
        return Ok(mailbox);
    }
    let written = with_ascii_domain(&mailbox);
    if has_smtputf8 || written.is_ascii() {
        Ok(written.into_owned())
    } else {
        Err(AddressError::International)
    }
}
