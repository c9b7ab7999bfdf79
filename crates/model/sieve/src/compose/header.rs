//! Header fields, folded and encoded (RFC 5322 §2.2.3, RFC 2047).

use crate::mail::address::{NamedAddress, mailbox_list};

/// Fields that list addresses, of which only the display names may be encoded (RFC 2047 §5).
const ADDRESS_FIELDS: [&str; 7] =
    ["from", "sender", "reply-to", "to", "cc", "bcc", "disposition-notification-to"];

/// The longest encoded word (RFC 2047 §2).
const WORD_CHARS_MAX: usize = 75;

/// Recommended maximum header line length (RFC 5322 §2.1.1).
const LINE_CHARS_MAX: usize = 78;

/// Formats a field, including its line ending.
///
/// Control characters become spaces to prevent header injection. Non-ASCII text is encoded, and lines are folded at
/// white space.
pub(crate) fn field(name: &str, value: &str) -> Vec<u8> {
    let value: String = value.chars().map(|c| if c.is_control() { ' ' } else { c }).collect();
    let value = value.trim();
    if !value.is_ascii()
        && ADDRESS_FIELDS.iter().any(|known| known.eq_ignore_ascii_case(name))
        && let Some(list) = mailbox_list(value.as_bytes())
    {
        return address_field(name, &list);
    }
    let mut out = format!("{name}:").into_bytes();
    let mut line_len = out.len();
    if !value.is_ascii() || value.split(' ').any(|word| word.len() > 900) {
        for word in encoded_words(value, LINE_CHARS_MAX - 1 - line_len.min(LINE_CHARS_MAX / 2)) {
            fold_before(word.len(), &mut out, &mut line_len);
            out.extend_from_slice(word.as_bytes());
        }
    } else {
        let mut rest = value;
        while !rest.is_empty() {
            // Keep leading spaces with their word so that none are lost.
            let spaces = rest.len() - rest.trim_start_matches(' ').len();
            let end =
                rest.get(spaces..).and_then(|word| word.find(' ')).map_or(rest.len(), |end| spaces + end);
            let (word, behind) = rest.split_at(end);
            fold_before(word.len(), &mut out, &mut line_len);
            out.extend_from_slice(word.strip_prefix(' ').unwrap_or(word).as_bytes());
            rest = behind;
        }
    }
    out.extend_from_slice(b"\r\n");
    out
}

/// Appends the space before a word, on a new line where the word does not fit.
fn fold_before(word_len: usize, out: &mut Vec<u8>, line_len: &mut usize) {
    if *line_len + 1 + word_len > LINE_CHARS_MAX && !out.ends_with(b":") {
        out.extend_from_slice(b"\r\n");
        *line_len = 0;
    }
    out.push(b' ');
    *line_len += 1 + word_len;
}

/// Splits text into encoded words at character boundaries; the first is at most `first_max` long.
fn encoded_words(text: &str, first_max: usize) -> Vec<String> {
    let around_len = "=?utf-8?q??=".len();
    let mut text_max = first_max.min(WORD_CHARS_MAX) - around_len;
    let mut words = Vec::new();
    let mut word = String::new();
    for character in text.chars() {
        let mut encoded = String::new();
        match character {
            ' ' => encoded.push('_'),
            // These are also allowed in a phrase (RFC 2047 §5).
            _ if character.is_ascii_alphanumeric() => encoded.push(character),
            _ => {
                for byte in character.encode_utf8(&mut [0; 4]).bytes() {
                    encoded.push_str(&format!("={byte:02X}"));
                }
            }
        }
        if word.len() + encoded.len() > text_max {
            words.push(std::mem::take(&mut word));
            text_max = WORD_CHARS_MAX - around_len;
        }
        word.push_str(&encoded);
    }
    words.push(word);
    words.into_iter().map(|word| format!("=?utf-8?q?{word}?=")).collect()
}

/// Formats an address field (RFC 5322 §3.4).
pub(crate) fn address_field(name: &str, address_field: &[NamedAddress]) -> Vec<u8> {
    let mut out = format!("{name}:").into_bytes();
    let mut line_len = out.len();
    for (at, person) in address_field.iter().enumerate() {
        let mut words = Vec::new();
        match &person.name {
            Some(name) if !name.is_ascii() => words.extend(encoded_words(name, WORD_CHARS_MAX)),
            Some(name) => words.push(format!("\"{}\"", name.replace('\\', "\\\\").replace('"', "\\\""))),
            None => {}
        }
        let comma = if at + 1 < address_field.len() { "," } else { "" };
        words.push(if words.is_empty() {
            format!("{}{comma}", person.address)
        } else {
            format!("<{}>{comma}", person.address)
        });
        for word in words {
            fold_before(word.len(), &mut out, &mut line_len);
            out.extend_from_slice(word.as_bytes());
        }
    }
    out.extend_from_slice(b"\r\n");
    out
}

#[cfg(test)]
mod tests {
    use mail_message::entity::header_fields;

    use super::*;

    fn written(value: &str) -> String {
        String::from_utf8(field("Subject", value)).expect("ASCII")
    }

    #[test]
    fn fields_round_trip() {
        for value in ["a", "a  b   c", "", &"long words ".repeat(40), &"größer und größer ".repeat(20), "=?x"]
        {
            let field = written(value);
            let read = header_fields(field.as_bytes()).next().expect("a field").text();
            assert_eq!(read, value.trim(), "{field}");
            assert!(field.is_ascii() && field.lines().all(|line| line.len() <= 78), "{field}");
        }
    }

    #[test]
    fn values_cannot_inject_fields() {
        assert_eq!(written("a\r\nBcc: x@y"), "Subject: a  Bcc: x@y\r\n");
        assert_eq!(header_fields(written("a\r\n\r\nb").as_bytes()).count(), 1);
    }

    /// RFC 2047 §5
    #[test]
    fn encoded_word_is_never_quoted_and_never_holds_an_address() {
        let expected = "From: =?utf-8?q?Zo=C3=AB?= <z@example.org>\r\n";
        for name in ["=?UTF-8?B?Wm/Dqw==?=", "\"=?iso-8859-1?q?Zo=EB?=\"", "Zoë"] {
            let list = mailbox_list(format!("{name} <z@example.org>").as_bytes()).expect("valid");
            assert_eq!(address_field("From", &list), expected.as_bytes(), "{name}");
        }
        assert_eq!(field("From", "Zoë <z@example.org>"), expected.as_bytes());
    }

    #[test]
    fn encoded_line_end_in_a_name_adds_no_field() {
        let list = mailbox_list(b"=?utf-8?q?a=0D=0ABcc:_x?= <z@example.org>").expect("valid");
        assert_eq!(header_fields(&address_field("From", &list)).count(), 1);
    }

    #[test]
    fn display_names_are_quoted_or_encoded() {
        let person = |name: &str| NamedAddress { name: Some(name.to_owned()), address: "a@b".to_owned() };
        let found = address_field("From", &[person("A, \"B\""), person("é")]);
        assert_eq!(found, b"From: \"A, \\\"B\\\"\" <a@b>, =?utf-8?q?=C3=A9?= <a@b>\r\n");
    }
}
