//! Addresses that scripts give for outgoing mail (RFC 5228 §2.4.2.3).

use mail_message::entity::header_fields;

/// An email address with an optional display name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct NamedAddress {
    pub name: Option<String>,
    pub address: String,
}

/// Maximum address length: 64 bytes, `@`, 255 bytes (RFC 5321 §4.5.3.1).
const ADDRESS_BYTES_MAX: usize = 320;

/// `sieve-address = addr-spec / phrase "<" addr-spec ">"` (RFC 5228 §2.4.2.3)
pub(crate) fn outbound(text: &[u8]) -> Option<NamedAddress> {
    let text = std::str::from_utf8(text).ok()?.trim();
    let Some(inside) = text.strip_suffix('>') else {
        let address = addr_spec(text)?;
        return Some(NamedAddress { name: None, address });
    };
    let (name, address) = inside.rsplit_once('<')?;
    let name = without_encoded_words(&phrase(name.trim())?);
    Some(NamedAddress { name: (!name.is_empty()).then_some(name), address: addr_spec(address.trim())? })
}

/// `mailbox-list = mailbox *("," mailbox)` (RFC 5322 §3.4)
pub(crate) fn mailbox_list(text: &[u8]) -> Option<Vec<NamedAddress>> {
    let mut addresses = Vec::new();
    let mut start = 0;
    let mut is_quoted = false;
    let mut is_escaped = false;
    for (at, byte) in text.iter().enumerate() {
        match byte {
            _ if is_escaped => is_escaped = false,
            b'\\' => is_escaped = is_quoted,
            b'"' => is_quoted = !is_quoted,
            b',' if !is_quoted => {
                addresses.push(outbound(text.get(start..at)?)?);
                start = at + 1;
            }
            _ => {}
        }
    }
    addresses.push(outbound(text.get(start..)?)?);
    Some(addresses)
}

/// Unquotes a display name; `None` if it is invalid.
fn phrase(name: &str) -> Option<String> {
    if name.contains(|c: char| c.is_control()) {
        return None;
    }
    match name.strip_prefix('"').and_then(|inside| inside.strip_suffix('"')) {
        Some(inside) => {
            let mut out = String::with_capacity(inside.len());
            let mut characters = inside.chars();
            while let Some(character) = characters.next() {
                match character {
                    '\\' => out.extend(characters.next()),
                    '"' => return None,
                    _ => out.push(character),
                }
            }
            Some(out)
        }
        None => (!name.contains(['"', '<', '>', ',', ';'])).then(|| name.to_owned()),
    }
}

/// Decodes the encoded words in a display name (RFC 2047), which Roundcube writes into scripts.
fn without_encoded_words(name: &str) -> String {
    let field = format!("Name:{name}");
    let decoded = header_fields(field.as_bytes()).next().map(|field| field.text());
    // A decoded line end must not start another header field.
    decoded.unwrap_or_default().replace(char::is_control, " ")
}

/// `addr-spec = local-part "@" domain` (RFC 5322 §3.4.1), without comments and white space.
fn addr_spec(text: &str) -> Option<String> {
    let (local, domain) = text.rsplit_once('@')?;
    let is_valid = text.len() <= ADDRESS_BYTES_MAX && is_local(local) && is_domain(domain);
    is_valid.then(|| text.to_owned())
}

fn is_local(local: &str) -> bool {
    if let Some(inside) = local.strip_prefix('"') {
        let inside = inside.strip_suffix('"').unwrap_or("\"");
        let unescaped = inside.replace("\\\\", "").replace("\\\"", "");
        return !unescaped.contains(|c: char| matches!(c, '"' | '\\') || c.is_control());
    }
    let is_atext = |c: char| c.is_alphanumeric() || "!#$%&'*+-/=?^_`{|}~.".contains(c) || !c.is_ascii();
    !local.is_empty() && local.chars().all(|c| is_atext(c) && !c.is_whitespace() && !c.is_control())
}

fn is_domain(domain: &str) -> bool {
    if let Some(literal) = domain.strip_prefix('[').and_then(|inside| inside.strip_suffix(']')) {
        return !literal.is_empty() && literal.chars().all(|c| c.is_ascii_alphanumeric() || ".:".contains(c));
    }
    let is_label =
        |label: &str| !label.is_empty() && label.chars().all(|c| c.is_alphanumeric() || c == '-' || c == '_');
    domain.split('.').all(is_label)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outbound_addresses_are_one_address() {
        let check = |text: &str, expected: Option<(&str, &str)>| {
            let found = outbound(text.as_bytes());
            let found =
                found.as_ref().map(|found| (found.name.as_deref().unwrap_or(""), found.address.as_str()));
            assert_eq!(found, expected, "{text}");
        };
        check("a.b+c@example.org", Some(("", "a.b+c@example.org")));
        check(" A \u{e9} <a@b> ", Some(("A é", "a@b")));
        check("\"A, \\\"B\\\"\" <a@b>", Some(("A, \"B\"", "a@b")));
        check("\"a b\"@[127.0.0.1]", Some(("", "\"a b\"@[127.0.0.1]")));
        check("jörg@müller.example", Some(("", "jörg@müller.example")));
        for text in [
            "",
            "a",
            "a@",
            "@b",
            "a@b..c",
            "a b@c",
            "a@b, c@d",
            "<a@b> c",
            "a@b\r\nTo: x@y",
            "G: a@b;",
            "<@r:a@b>",
            "a\nb <a@b>",
        ] {
            check(text, None);
        }
    }

    #[test]
    fn lists_split_at_unquoted_commas() {
        let addresses = mailbox_list(b"\"a, b\" <c@d>, e@f").expect("valid");
        assert_eq!(addresses.len(), 2);
        assert_eq!(mailbox_list(b"a@b,"), None);
    }
}
