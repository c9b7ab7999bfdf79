//! Email notifications (RFC 5436) and `mailto:` URIs (RFC 6068).

use percent_encoding::{percent_decode_str, percent_encode_byte};

use super::{Body, address_field, field, message_id, token};
use crate::mail::Mail;
use crate::mail::address::{NamedAddress, mailbox_list};

/// A parsed `mailto:` URI.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Mailto {
    pub to: Vec<NamedAddress>,
    pub cc: Vec<NamedAddress>,
    pub bcc: Vec<NamedAddress>,
    pub subject: Option<String>,
    pub body: Option<String>,
    /// Other fields, by name.
    pub fields: Vec<(String, String)>,
}

/// Fields that a URI cannot set (RFC 5436 §2.7).
const REFUSED: [&str; 8] =
    ["from", "sender", "date", "message-id", "auto-submitted", "received", "return-path", "mime-version"];

/// Maximum numbers of recipients and of extra fields per URI.
const RECIPIENTS_MAX: usize = 10;
const FIELDS_MAX: usize = 20;

impl Mailto {
    /// Strips the `mailto:` scheme, if present.
    pub fn address(uri: &str) -> Option<&str> {
        let (scheme, address) = uri.split_once(':')?;
        scheme.eq_ignore_ascii_case("mailto").then_some(address)
    }

    /// Parses `"mailto:" [ to ] [ "?" hfname "=" hfvalue *( "&" … ) ]` (RFC 6068). The error is a user-facing message.
    pub fn parse(uri: &str) -> Result<Self, String> {
        let invalid = |what: &str| format!("Invalid notification URI \"{uri}\": {what}.");
        let Some(rest) = Self::address(uri) else {
            return Err(invalid("only \"mailto:\" is supported"));
        };
        let (to, headers) = rest.split_once('?').unwrap_or((rest, ""));
        let mut mailto = Self::default();
        let addresses = |list: &str| {
            // RFC 2368, on which RFC 5436 builds, encodes the comma between addresses; RFC 6068 does not.
            let parts = list.split(',').filter(|part| !part.is_empty());
            let addresses: Option<Vec<Vec<NamedAddress>>> =
                parts.map(|part| mailbox_list(decoded(part)?.as_bytes())).collect();
            addresses.map(|addresses| addresses.concat()).ok_or_else(|| invalid("invalid email address"))
        };
        mailto.to = addresses(to)?;
        for header in headers.split('&').filter(|header| !header.is_empty()) {
            let pair = header.split_once('=').and_then(|(name, value)| Some((decoded(name)?, value)));
            let (name, value) =
                pair.ok_or_else(|| invalid("parameters after \"?\" must have the form \"name=value\""))?;
            let text = || decoded(value).ok_or_else(|| invalid("invalid percent-encoding"));
            match name.to_ascii_lowercase().as_str() {
                "to" => mailto.to.extend(addresses(value)?),
                "cc" => mailto.cc.extend(addresses(value)?),
                "bcc" => mailto.bcc.extend(addresses(value)?),
                "subject" => mailto.subject = Some(text()?),
                "body" => mailto.body = Some(text()?),
                lower if REFUSED.contains(&lower) || lower.starts_with("content-") => {}
                _ if crate::mail::is_field_name(name.as_bytes()) => mailto.fields.push((name, text()?)),
                _ => return Err(invalid("invalid header name")),
            }
        }
        match mailto.recipients().len() {
            0 => Err(invalid("no recipients")),
            count if count > RECIPIENTS_MAX || mailto.fields.len() > FIELDS_MAX => {
                Err(invalid("too many recipients or header fields"))
            }
            _ => Ok(mailto),
        }
    }

    /// Returns the deduplicated recipients.
    pub fn recipients(&self) -> Vec<String> {
        let mut recipients: Vec<String> = Vec::new();
        for person in self.to.iter().chain(&self.cc).chain(&self.bcc) {
            if !recipients.iter().any(|known| known.eq_ignore_ascii_case(&person.address)) {
                recipients.push(person.address.clone());
            }
        }
        recipients
    }
}

/// Percent-encodes all bytes but letters, digits and those in `kept`.
pub(crate) fn encoded(bytes: &[u8], kept: &[u8]) -> String {
    let mut out = String::with_capacity(bytes.len());
    for byte in bytes {
        if byte.is_ascii_alphanumeric() || kept.contains(byte) {
            out.push(char::from(*byte));
        } else {
            out.push_str(percent_encode_byte(*byte));
        }
    }
    out
}

/// Percent-decodes text; `None` if it is malformed.
pub(crate) fn decoded(text: &str) -> Option<String> {
    let decoded = percent_decode_str(text).decode_utf8().ok()?;
    // Each valid escape shortens the text by two bytes.
    let is_valid = decoded.len() + 2 * text.matches('%').count() == text.len();
    is_valid.then(|| decoded.into_owned())
}

/// The inputs of a notification.
pub(crate) struct Notification<'a> {
    pub date: String,
    /// The address of the account.
    pub owner: &'a str,
    pub from: Option<NamedAddress>,
    pub message: Option<String>,
    pub importance: &'a str,
    pub mailto: &'a Mailto,
}

impl Notification<'_> {
    /// Builds the notification for a message (RFC 5436 §2.7).
    pub fn message(&self, mail: &Mail<'_>) -> Vec<u8> {
        let own = NamedAddress { name: None, address: self.owner.to_owned() };
        let about = mail.first("message-id").unwrap_or_default();
        let recipients = self.mailto.recipients().join(",");
        let parts = [b"notify".as_slice(), about.as_bytes(), recipients.as_bytes(), self.date.as_bytes()];
        let subject = self.message.as_deref().or(self.mailto.subject.as_deref()).or(mail.first("subject"));
        let mut out = Vec::new();
        let owner = if self.owner.is_ascii() {
            format!("owner-email=\"{}\"", self.owner.replace(['\\', '"'], ""))
        } else {
            format!("owner-token={}", token(&[self.owner.as_bytes()]))
        };
        out.extend(field("Auto-Submitted", &format!("auto-notified; {owner}")));
        out.extend(address_field("From", std::slice::from_ref(self.from.as_ref().unwrap_or(&own))));
        for (name, list) in [("To", &self.mailto.to), ("Cc", &self.mailto.cc)] {
            if !list.is_empty() {
                out.extend(address_field(name, list));
            }
        }
        out.extend(field("Subject", subject.unwrap_or("New mail")));
        out.extend(field("Date", &self.date));
        out.extend(field("Message-ID", &message_id(&parts, self.owner)));
        if !about.is_empty() {
            out.extend(field("References", about));
        }
        let importance = match self.importance {
            "1" => Some(("1 (Highest)", "High")),
            "3" => Some(("5 (Lowest)", "Low")),
            _ => None,
        };
        if let Some((priority, importance)) = importance {
            out.extend(field("X-Priority", priority));
            out.extend(field("Importance", importance));
        }
        for (name, value) in &self.mailto.fields {
            out.extend(field(name, value));
        }
        Body::of_text(self.mailto.body.as_deref().unwrap_or_default()).end_message(&mut out);
        out
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// RFC 5436 §3, RFC 5435 §6
    #[test]
    fn mailto_uris_are_parsed() {
        let found =
            Mailto::parse("mailto:1@a.example?to=b%40b.example&body=x%20%26y&From=z@z&X-A=b").expect("valid");
        assert_eq!(found.recipients(), ["1@a.example", "b@b.example"]);
        assert_eq!(found.body.as_deref(), Some("x &y"));
        assert_eq!(found.fields, [("X-A".to_owned(), "b".to_owned())]);
        for uri in
            ["mailto:", "tel:+1", "a@b", "mailto:a@b?x", "mailto:a@b?x=%zz", "mailto:a", "mailto:a@b?a%0Ab=c"]
        {
            assert!(Mailto::parse(uri).is_err(), "{uri}");
        }
    }

    /// RFC 2368 §2, RFC 6068 §2
    #[test]
    fn encoded_comma_separates_addresses_outside_quotes() {
        let cases = [
            ("mailto:a@x%2Cb@x", ["a@x", "b@x"]),
            ("mailto:a@x%2C%20b@x", ["a@x", "b@x"]),
            ("mailto:?cc=a@x%2cb@x", ["a@x", "b@x"]),
            ("mailto:%22a%2Cb%22@x,c@x", ["\"a,b\"@x", "c@x"]),
        ];
        for (uri, expected) in cases {
            assert_eq!(Mailto::parse(uri).expect("valid").recipients(), expected);
        }
    }
}
