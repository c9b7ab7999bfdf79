//! Builds the messages for `replace` and `enclose` (RFC 5703 §5, §6).

use mail_message::entity::fields_named;

use super::{Body, address_field, field, message_id, token};
use crate::mail::address::NamedAddress;
use crate::mail::{Field, Mail};

/// Returns the message with a new body. Overridden fields are preserved with an `Original-` prefix.
pub(crate) fn replaced(
    mail: &Mail<'_>,
    body: &Body,
    subject: Option<&str>,
    from: Option<&[NamedAddress]>,
) -> Vec<u8> {
    let given = [
        ("subject", subject.map(|subject| field("Subject", subject))),
        ("from", from.map(|from| address_field("From", from))),
    ];
    let mut out = Vec::new();
    for kept in mail.fields() {
        let mut values = given.iter().filter(|(_, value)| value.is_some());
        let is_given = values.any(|(name, _)| mail.is_named(kept, name.as_bytes()));
        if is_given {
            out.extend_from_slice(b"Original-");
        }
        if is_given || !describes_body(mail, kept) {
            push_raw(mail, kept, &mut out);
        }
    }
    out.extend(given.into_iter().filter_map(|(_, value)| value).flatten());
    body.end_message(&mut out);
    out
}

/// A new message that encloses the original (RFC 5703 §6).
pub(crate) struct Enclosure<'a> {
    /// The subject; defaults to the original's.
    pub subject: Option<String>,
    /// The names of the fields that are copied from the old message.
    pub headers: Vec<String>,
    pub text: String,
    pub date: String,
    /// The address of the account.
    pub address: &'a str,
}

impl Enclosure<'_> {
    /// Returns the new message, with the original embedded byte for byte.
    pub fn message(&self, mail: &Mail<'_>, message: &[u8]) -> Vec<u8> {
        let mut out = Vec::with_capacity(message.len() + self.text.len() + 1024);
        for kept in mail.fields() {
            let is_named = |name: &str| mail.is_named(kept, name.as_bytes());
            let is_copied = if is_named("subject") {
                self.subject.is_none()
            } else {
                self.headers.iter().any(|name| is_named(name))
            };
            if is_copied && !describes_body(mail, kept) {
                push_raw(mail, kept, &mut out);
            }
        }
        let own = NamedAddress { name: None, address: self.address.to_owned() };
        let old_id = mail.first("message-id").unwrap_or_default();
        let id = message_id(&[b"enclose", old_id.as_bytes(), self.date.as_bytes()], self.address);
        let made = [
            ("From", address_field("From", &[own])),
            ("Date", field("Date", &self.date)),
            ("Message-ID", field("Message-ID", &id)),
        ];
        for (name, made) in made {
            if fields_named(&out, name).next().is_none() {
                out.extend(made);
            }
        }
        if let Some(subject) = &self.subject {
            out.extend(field("Subject", subject));
        }
        self.end(message, &mut out);
        out
    }

    /// Appends the MIME fields and the multipart body.
    fn end(&self, message: &[u8], out: &mut Vec<u8>) {
        let boundary = boundary(message, self.text.as_bytes());
        // message/rfc822 must not be transfer-encoded (RFC 2046 §5.2.1).
        let encoding = if message.is_ascii() { "" } else { "Content-Transfer-Encoding: 8bit\r\n" };
        let kind = format!("Content-Type: multipart/mixed; boundary=\"{boundary}\"\r\n");
        out.extend_from_slice(
            format!("MIME-Version: 1.0\r\n{kind}{encoding}\r\n--{boundary}\r\n").as_bytes(),
        );
        out.extend(Body::of_text(&self.text).entity());
        let kind = "Content-Type: message/rfc822\r\n";
        out.extend_from_slice(format!("\r\n--{boundary}\r\n{kind}{encoding}\r\n").as_bytes());
        out.extend_from_slice(message);
        out.extend_from_slice(format!("\r\n--{boundary}--\r\n").as_bytes());
    }
}

fn push_raw(mail: &Mail<'_>, field: &Field, out: &mut Vec<u8>) {
    out.extend_from_slice(mail.raw(field));
    if !out.ends_with(b"\n") {
        out.extend_from_slice(b"\r\n");
    }
}

fn describes_body(mail: &Mail<'_>, field: &Field) -> bool {
    let name = mail.raw(field).get(..8).unwrap_or_default();
    name.eq_ignore_ascii_case(b"content-") || mail.is_named(field, b"mime-version")
}

/// Returns a boundary that occurs in neither input.
pub(super) fn boundary(message: &[u8], text: &[u8]) -> String {
    let mut number = 0_u32;
    loop {
        let name = token(&[&number.to_le_bytes(), text]);
        let is_inside = |bytes: &[u8]| memchr::memmem::find(bytes, name.as_bytes()).is_some();
        if !is_inside(message) && !is_inside(text) {
            return name;
        }
        number += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// RFC 5703 §6, §11: a signature in the old message stays valid.
    #[test]
    fn enclosed_message_is_unchanged() {
        let message = "From: a@b\r\nTo: c@d\r\nSubject:  x\r\n\r\nété  \r\nbare\n";
        let enclosure = Enclosure {
            subject: None,
            headers: vec!["to".to_owned()],
            text: "look".to_owned(),
            date: "now".to_owned(),
            address: "me@example.org",
        };
        let made = enclosure.message(&Mail::new(message.as_bytes(), 100), message.as_bytes());
        let made = String::from_utf8(made).expect("UTF-8");
        let header = "To: c@d\r\nSubject:  x\r\nFrom: me@example.org\r\nDate: now\r\nMessage-ID: <";
        assert!(made.starts_with(header), "{made}");
        let part =
            format!("Content-Type: message/rfc822\r\nContent-Transfer-Encoding: 8bit\r\n\r\n{message}\r\n--");
        assert!(made.contains(&part), "{made}");
    }
}
