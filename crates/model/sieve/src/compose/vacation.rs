//! Replies of `vacation` (RFC 5230 §5).

use super::{Body, address_field, field, message_id};
use crate::mail::Mail;
use crate::mail::address::{NamedAddress, outbound};

/// Maximum identifiers in References: the first, which identifies the thread, and the most recent.
const REFERENCES_MAX: usize = 20;

/// The inputs of a reply.
pub(crate) struct Reply<'a> {
    pub date: String,
    pub to: &'a str,
    /// The address of the account.
    pub address: &'a str,
    pub from: Option<Vec<NamedAddress>>,
    pub subject: Option<String>,
    pub body: Body,
}

impl Reply<'_> {
    /// Builds the reply to a message.
    pub fn message(&self, mail: &Mail<'_>) -> Vec<u8> {
        let own = NamedAddress { name: None, address: self.address.to_owned() };
        let to =
            NamedAddress { name: None, address: srs_original(self.to).unwrap_or_else(|| self.to.to_owned()) };
        let answered = mail.first("message-id").unwrap_or_default();
        let id = message_id(
            &[b"vacation", answered.as_bytes(), self.to.as_bytes(), self.date.as_bytes()],
            self.address,
        );
        let mut out = address_field("From", self.from.as_deref().unwrap_or(&[own]));
        out.extend(address_field("To", &[to]));
        out.extend(field("Subject", &self.subject(mail)));
        out.extend(field("Date", &self.date));
        out.extend(field("Message-ID", &id));
        if !answered.is_empty() {
            out.extend(field("In-Reply-To", answered));
            out.extend(field("References", &references(mail, answered)));
        }
        // RFC 3834 §5; older software checks Precedence instead.
        out.extend_from_slice(b"Auto-Submitted: auto-replied (vacation)\r\nPrecedence: bulk\r\n");
        out.extend_from_slice(b"X-Auto-Response-Suppress: All\r\n");
        self.body.end_message(&mut out);
        out
    }

    /// RFC 5230 §5.3
    fn subject(&self, mail: &Mail<'_>) -> String {
        match (&self.subject, mail.first("subject")) {
            (Some(subject), _) => subject.clone(),
            (None, Some(subject)) if !subject.is_empty() => format!("Auto: {subject}"),
            (None, _) => "Automated reply".to_owned(),
        }
    }
}

/// Returns the address that the recipient knows as their own.
fn srs_original(address: &str) -> Option<String> {
    outbound(crate::srs::original(address)?.as_bytes()).map(|person| person.address)
}

/// RFC 5322 §3.6.4
fn references(mail: &Mail<'_>, answered: &str) -> String {
    let before = mail.first("references").or_else(|| mail.first("in-reply-to")).unwrap_or_default();
    let mut ids: Vec<&str> = before.split_whitespace().filter(|id| id.starts_with('<')).collect();
    ids.retain(|id| *id != answered);
    if ids.len() >= REFERENCES_MAX {
        ids.drain(1..=ids.len() - REFERENCES_MAX + 1);
    }
    ids.push(answered);
    ids.join(" ")
}
