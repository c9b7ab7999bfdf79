//! The disposition notification (RFC 8098) sent for `reject` (RFC 5429 §2.2.1).

use super::edit::boundary;
use super::{Body, address_field, field, message_id};
use crate::mail::Mail;
use crate::mail::address::NamedAddress;

/// The inputs of a report.
pub(crate) struct Report<'a> {
    pub reason: &'a str,
    pub date: String,
    /// The address of the account.
    pub address: &'a str,
    pub sender: &'a str,
}

impl Report<'_> {
    /// Builds the report for a message, including its original header.
    pub fn message(&self, message: &[u8]) -> Vec<u8> {
        let mail = Mail::new(message, 0);
        let id = mail.first("message-id").unwrap_or_default();
        let text = format!(
            "The message was refused by the recipient's mail filtering program.\r\n\
             The reason given was as follows:\r\n\r\n{}\r\n",
            self.reason
        );
        let header: Vec<u8> = mail.fields().flat_map(|field| mail.raw(field)).copied().collect();
        let boundary = boundary(&header, text.as_bytes());
        let person = |address: &str| NamedAddress { name: None, address: address.to_owned() };
        let mut out = address_field("From", &[person(self.address)]);
        out.extend(address_field("To", &[person(self.sender)]));
        out.extend(field("Subject", "Automatically rejected mail"));
        out.extend(field("Date", &self.date));
        out.extend(field(
            "Message-ID",
            &message_id(&[b"reject", id.as_bytes(), self.sender.as_bytes()], self.address),
        ));
        out.extend_from_slice(b"Auto-Submitted: auto-replied (rejected)\r\nMIME-Version: 1.0\r\n");
        let kind = "multipart/report; report-type=disposition-notification";
        out.extend_from_slice(
            format!("Content-Type: {kind};\r\n boundary=\"{boundary}\"\r\n\r\n").as_bytes(),
        );
        let mut part = |bytes: &[u8]| {
            out.extend_from_slice(format!("--{boundary}\r\n").as_bytes());
            out.extend_from_slice(bytes);
            out.extend_from_slice(b"\r\n");
        };
        part(&Body::of_text(&text).entity());
        let mut disposition = b"Content-Type: message/disposition-notification\r\n\r\n".to_vec();
        disposition.extend(field("Final-Recipient", &format!("rfc822; {}", self.address)));
        if !id.is_empty() {
            disposition.extend(field("Original-Message-ID", id));
        }
        disposition.extend_from_slice(b"Disposition: automatic-action/MDN-sent-automatically; deleted\r\n");
        part(&disposition);
        part(&[b"Content-Type: text/rfc822-headers\r\n\r\n".as_slice(), &header].concat());
        out.extend_from_slice(format!("--{boundary}--\r\n").as_bytes());
        out
    }
}
