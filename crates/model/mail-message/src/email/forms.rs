//! The parsed forms of a header field (RFC 8621 §4.1.2).

use unicode_normalization::UnicodeNormalization;

use crate::entity::HeaderField;
use crate::header::address::{Address, Mailbox, parse_typed_addresses};
use crate::header::date::{SentDate, parse_date};
use crate::header::encoded_word::decode_words;
use crate::header::field::cut_line_ending;
use crate::header::message_id::message_ids;
use crate::text::charset::decode;

/// A mailbox in an address field.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EmailAddress {
    /// The display name, decoded.
    pub name: Option<String>,
    /// The address, which need not be valid.
    pub email: String,
}

/// A group, or consecutive mailboxes outside any.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AddressGroup {
    /// The display name of a group.
    pub name: Option<String>,
    /// The group's mailboxes.
    pub addresses: Vec<EmailAddress>,
}

impl HeaderField<'_> {
    /// Returns everything after the colon, without the final line ending and any NUL.
    pub fn as_raw(&self) -> String {
        let raw = cut_line_ending(self.0.raw);
        let value = raw.iter().position(|byte| *byte == b':').and_then(|colon| raw.get(colon + 1..));
        String::from_utf8_lossy(value.unwrap_or_default()).replace('\0', "")
    }

    /// Returns the value unfolded, decoded and normalised.
    pub fn as_text(&self) -> String {
        normal_text(decode_words(&self.0.unfolded()).trim_start_matches([' ', '\t']))
    }

    /// Returns the addresses, in their groups.
    pub fn as_groups(&self) -> Vec<AddressGroup> {
        let mut list = Vec::new();
        let mut groups = Vec::<AddressGroup>::new();
        let mut is_open = false;
        parse_typed_addresses(self.0.body, &mut list);
        let group = |name| AddressGroup { name, addresses: Vec::new() };
        for address in list {
            match address {
                Address::GroupStart(name) => {
                    groups.push(group(display_name(&name)));
                    is_open = true;
                }
                Address::GroupEnd => is_open = false,
                Address::Mailbox(mailbox) => {
                    let Some(address) = email_address(&mailbox) else {
                        continue;
                    };
                    if !std::mem::replace(&mut is_open, true) {
                        groups.push(group(None));
                    }
                    groups.last_mut().into_iter().for_each(|group| group.addresses.push(address.clone()));
                }
            }
        }
        groups
    }

    /// Returns the addresses without their groups.
    pub fn as_addresses(&self) -> Vec<EmailAddress> {
        self.as_groups().into_iter().flat_map(|group| group.addresses).collect()
    }

    /// Returns the message identifiers without their brackets; `None` if there is none.
    pub fn as_message_ids(&self) -> Option<Vec<String>> {
        let ids: Vec<_> = message_ids(self.0.body).map(|id| decode(b"", &id)).collect();
        (!ids.is_empty()).then_some(ids)
    }

    /// Returns the date that the field consists of.
    pub fn as_date(&self) -> Option<SentDate> {
        parse_date(self.0.body)
    }

    /// Returns the URLs in angle brackets, without white space and outside comments (RFC 2369 §2); `None` if there is none.
    pub fn as_urls(&self) -> Option<Vec<String>> {
        let mut urls = Vec::new();
        let mut open = None::<String>;
        let mut depth = 0_usize;
        for character in self.as_raw().chars().filter(|character| !character.is_whitespace()) {
            match (&mut open, character) {
                (Some(_), '>') => urls.extend(open.take()),
                (Some(url), other) => url.push(other),
                (None, '(') => depth += 1,
                (None, ')') => depth = depth.saturating_sub(1),
                (None, '<') if depth == 0 => open = Some(String::new()),
                (None, _) => {}
            }
        }
        (!urls.is_empty()).then_some(urls)
    }
}

/// Returns text in NFC, without the control characters that encoded words can hold.
pub(super) fn normal_text(text: &str) -> String {
    text.nfc().filter(|character| !character.is_control() || *character == '\t').collect()
}

fn display_name(raw: &[u8]) -> Option<String> {
    Some(normal_text(decode_words(raw).trim())).filter(|name| !name.is_empty())
}

fn email_address(mailbox: &Mailbox) -> Option<EmailAddress> {
    let mut email = decode(b"", &mailbox.local);
    if !mailbox.is_broken() {
        // The parser has removed the quotes.
        let needs_quotes =
            |character: char| character.is_ascii_whitespace() || "()<>[]:;@\\,\"".contains(character);
        if email.contains(needs_quotes) {
            email = format!("\"{}\"", email.replace('\\', "\\\\").replace('"', "\\\""));
        }
        email = format!("{email}@{}", decode(b"", &mailbox.domain));
    }
    let name = mailbox.name.as_deref().and_then(display_name);
    (name.is_some() || !email.is_empty()).then_some(EmailAddress { name, email })
}
