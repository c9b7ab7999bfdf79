//! Header fields as properties, in both directions (RFC 8621 §4.1.2, §4.1.3).

use mail_builder::headers::HeaderType;
use mail_builder::headers::address::Address as Written;
use mail_builder::headers::message_id::MessageId;
use mail_builder::headers::raw::Raw;
use mail_builder::headers::text::Text;
use mail_builder::headers::url::URL;
use mail_message::email::EmailAddress;
use mail_message::entity::{HeaderField, fields_named, header_fields};
use mailstore::address::with_ascii_domain;
use mailstore::pasted::plain_address;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::dates;
use crate::limits::{FIELDS_MAX, HEADER_BYTES_MAX};

const NAME_BYTES_MAX: usize = 200;
/// The longest piece of a field that cannot be folded (RFC 5322 §2.1.1).
const WORD_BYTES_MAX: usize = 780;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    Raw,
    Text,
    Addresses,
    GroupedAddresses,
    MessageIds,
    Date,
    Urls,
}

const FORMS: [(&str, Form); 7] = [
    ("asRaw", Form::Raw),
    ("asText", Form::Text),
    ("asAddresses", Form::Addresses),
    ("asGroupedAddresses", Form::GroupedAddresses),
    ("asMessageIds", Form::MessageIds),
    ("asDate", Form::Date),
    ("asURLs", Form::Urls),
];

/// The properties of an Email that stand for a field.
const CONVENIENT: [(&str, &str, Form); 11] = [
    ("messageId", "Message-ID", Form::MessageIds),
    ("inReplyTo", "In-Reply-To", Form::MessageIds),
    ("references", "References", Form::MessageIds),
    ("sender", "Sender", Form::Addresses),
    ("from", "From", Form::Addresses),
    ("to", "To", Form::Addresses),
    ("cc", "Cc", Form::Addresses),
    ("bcc", "Bcc", Form::Addresses),
    ("replyTo", "Reply-To", Form::Addresses),
    ("subject", "Subject", Form::Text),
    ("sentAt", "Date", Form::Date),
];

/// An `EmailAddress` from a client.
#[derive(Deserialize, Serialize, Clone, PartialEq, Eq)]
pub(in crate::methods) struct Address {
    name: Option<String>,
    email: Option<String>,
}

#[derive(Deserialize)]
struct Group {
    name: Option<String>,
    addresses: Vec<Address>,
}

#[derive(Clone)]
pub(super) struct HeaderProperty {
    pub(super) field: String,
    form: Form,
    is_all: bool,
}

/// Returns whether a line of a header has the form of a field.
pub(in crate::methods) fn is_field(line: &HeaderField<'_>) -> bool {
    std::str::from_utf8(line.name()).is_ok_and(is_field_name)
}

pub(super) fn is_field_name(name: &str) -> bool {
    (1..=NAME_BYTES_MAX).contains(&name.len())
        && name.bytes().all(|byte| byte.is_ascii_graphic() && byte != b':')
}

impl HeaderProperty {
    /// Parses `header:NAME[:asFORM][:all]`. Every field has every form, since clients ask for more than RFC 8621 allows.
    pub(super) fn parse(property: &str) -> Option<Self> {
        let mut pieces = property.strip_prefix("header:")?.split(':').peekable();
        let field = pieces.next().filter(|name| is_field_name(name))?;
        let form = pieces
            .peek()
            .and_then(|name| FORMS.iter().find(|(known, _)| known == name))
            .map(|(_, form)| *form);
        let form = form.inspect(|_| _ = pieces.next()).unwrap_or(Form::Raw);
        let is_all = pieces.next_if_eq(&"all").is_some();
        pieces.next().is_none().then(|| Self { field: field.to_owned(), form, is_all })
    }

    /// As [`parse`](Self::parse), but also takes the properties that only a whole Email has.
    pub(super) fn of_email(property: &str) -> Option<Self> {
        let convenient = CONVENIENT.iter().find(|(name, _, _)| *name == property);
        convenient
            .map(|(_, field, form)| Self { field: (*field).to_owned(), form: *form, is_all: false })
            .or_else(|| Self::parse(property))
    }

    pub(super) fn read(&self, header: &[u8]) -> Value {
        let fields = fields_named(header, &self.field);
        if self.is_all {
            bounded(fields).map(|field| self.value(&field)).collect()
        } else {
            fields.last().map_or(Value::Null, |field| self.value(&field))
        }
    }

    fn value(&self, field: &HeaderField<'_>) -> Value {
        let addresses = |list: Vec<EmailAddress>| {
            list.into_iter().map(|one| json!({ "name": one.name, "email": one.email })).collect::<Value>()
        };
        match self.form {
            Form::Raw => field.as_raw().into(),
            Form::Text => field.as_text().into(),
            Form::Addresses => addresses(field.as_addresses()),
            Form::GroupedAddresses => field
                .as_groups()
                .into_iter()
                .map(|group| json!({ "name": group.name, "addresses": addresses(group.addresses) }))
                .collect(),
            Form::MessageIds => field.as_message_ids().into(),
            Form::Date => field.as_date().map(dates::local).into(),
            Form::Urls => field.as_urls().into(),
        }
    }

    /// Returns the fields for a client's value; `None` if that is invalid. No text can end its field.
    pub(super) fn write(&self, value: &Value) -> Option<Vec<HeaderType<'static>>> {
        let values =
            if self.is_all && !value.is_null() { value.as_array()? } else { std::slice::from_ref(value) };
        let is_present =
            |value: &&Value| !value.is_null() && value.as_array().is_none_or(|list| !list.is_empty());
        let present = values.iter().filter(is_present);
        let is_usable = |value: &&Value| {
            !matches!(self.form, Form::MessageIds) || message_ids(value).is_none_or(|ids| !ids.is_empty())
        };
        present.filter(is_usable).map(|value| self.field_for(value)).collect()
    }

    fn field_for(&self, value: &Value) -> Option<HeaderType<'static>> {
        Some(match self.form {
            Form::Raw => {
                Raw::new(value.as_str().filter(|raw| is_one_field(raw))?.trim_start().to_owned()).into()
            }
            Form::Text => Text::new(one_line(value.as_str()?)).into(),
            Form::Addresses => Written::new_list(written(Vec::deserialize(value).ok()?)).into(),
            Form::GroupedAddresses => {
                let mut list = Vec::new();
                for group in Vec::<Group>::deserialize(value).ok()? {
                    match (group.name, written(group.addresses)) {
                        (Some(name), addresses) => {
                            list.push(Written::new_group(Some(one_line(&name)), addresses))
                        }
                        (None, addresses) => list.extend(addresses),
                    }
                }
                Written::new_list(list).into()
            }
            Form::MessageIds => MessageId::new_list(message_ids(value)?.into_iter()).into(),
            Form::Date => Raw::new(dates::in_header(dates::parse(value.as_str()?)?)).into(),
            Form::Urls => URL::new_list(
                without_brackets(value).filter(|urls| urls.iter().all(|url| is_word(url)))?.into_iter(),
            )
            .into(),
        })
    }
}

/// Returns a list of strings, each without its angle brackets.
fn without_brackets(value: &Value) -> Option<Vec<String>> {
    let bare =
        |item: &Value| Some(item.as_str()?.trim().trim_start_matches('<').trim_end_matches('>').to_owned());
    value.as_array()?.iter().map(bare).collect()
}

/// Returns the valid IDs of a list. Clients copy IDs from any message that is answered, so an invalid one must not stop a reply.
fn message_ids(value: &Value) -> Option<Vec<String>> {
    let mut ids = without_brackets(value)?;
    ids.retain(|id| is_word(id));
    Some(ids)
}

/// Returns the `headers` property.
pub(super) fn list(header: &[u8]) -> Value {
    bounded(header_fields(header))
        .map(|field| json!({ "name": String::from_utf8_lossy(field.name()), "value": field.as_raw() }))
        .collect()
}

/// Leaves out the fields beyond the limits. An error would let any sender keep a user from listing a mailbox.
fn bounded<'a>(fields: impl Iterator<Item = HeaderField<'a>>) -> impl Iterator<Item = HeaderField<'a>> {
    let mut bytes = 0;
    fields.take(FIELDS_MAX).take_while(move |field| {
        bytes += field.raw().len();
        bytes <= HEADER_BYTES_MAX
    })
}

/// A draft is saved whatever its recipients look like. Text that cannot stand in angle brackets becomes the name of an invalid address,
/// to which nothing can be sent.
fn written(addresses: Vec<Address>) -> Vec<Written<'static>> {
    let written = addresses.into_iter().map(|Address { name, email }| {
        let typed = plain_address(&email.unwrap_or_default());
        let (typed_name, email) = split_mailbox(&typed);
        let name = name.as_deref().filter(|name| !name.is_empty()).unwrap_or(typed_name);
        // With U-labels, the message would need SMTPUTF8 for all its recipients (RFC 6531 §3.2).
        let email = with_ascii_domain(email).into_owned();
        let is_safe = email.len() <= WORD_BYTES_MAX
            && !email.contains(|character: char| character.is_control() || "<>".contains(character));
        if is_safe {
            Written::new_address((!name.is_empty()).then(|| one_line(name)), email)
        } else {
            Written::new_address(Some(one_line(format!("{name} {typed}").trim())), "invalid")
        }
    });
    written.collect()
}

/// Splits `Name <address>`, which users paste where only the address belongs, and removes `mailto:` and a final separator.
/// Any other text is returned as the address, also if its name may be a further recipient.
pub(in crate::methods) fn split_mailbox(text: &str) -> (&str, &str) {
    let text = text.trim().trim_end_matches([',', ';', ' ']);
    if let Some(address) = text.strip_prefix("mailto:").filter(|rest| !rest.contains(['?', '%'])) {
        return ("", address);
    }
    let Some((name, address)) = text.strip_suffix('>').and_then(|rest| rest.split_once('<')) else {
        return ("", text);
    };
    let name = name.trim();
    match name.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')) {
        Some(quoted) if !quoted.contains(['"', '\\']) => (quoted, address.trim()),
        None if name.eq_ignore_ascii_case(address) || !name.contains(['@', ',', ';', '"', '>']) => {
            (name, address.trim())
        }
        Some(_) | None => ("", text),
    }
}

/// Replaces the characters that could end a field.
pub(super) fn one_line(text: &str) -> String {
    text.replace("\r\n", " ").replace(|character: char| character.is_control() && character != '\t', " ")
}

/// Returns whether a text can stand in angle brackets.
pub(super) fn is_word(text: &str) -> bool {
    let is_special =
        |character: char| character.is_control() || character.is_whitespace() || "<>".contains(character);
    (1..=WORD_BYTES_MAX).contains(&text.len()) && !text.contains(is_special)
}

/// Returns whether every line break in a raw value is a fold.
fn is_one_field(raw: &str) -> bool {
    let mut lines = raw.split("\r\n").enumerate();
    lines.all(|(index, line)| {
        let continues = line.starts_with([' ', '\t']) && !line.trim().is_empty();
        (index == 0 || continues) && !line.contains(['\r', '\n', '\0'])
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// RFC 6531 §3.2.
    #[test]
    fn domain_is_written_as_a_labels_after_an_ascii_local_part() {
        for (given, expected) in [
            ("Info@müller.example", "Info@xn--mller-kva.example"),
            ("jörg@müller.example", "jörg@müller.example"),
            ("müller", "müller"),
        ] {
            let address = Address { name: None, email: Some(given.to_owned()) };
            let expected = Written::new_address(None::<String>, expected);
            assert_eq!(written(vec![address]), [expected]);
        }
    }
}
