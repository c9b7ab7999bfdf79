//! Character references of HTML: `&eacute;`, `&#233;` and `&#xe9;`.

use encoding_rs::WINDOWS_1252;
use mail_parser::decoders::html::add_html_token;

/// Maximum length of a reference between `&` and `;`.
pub(super) const REFERENCE_BYTES_MAX: usize = 32;

/// Maximum length of the names that browsers accept without a semicolon.
const LEGACY_NAME_BYTES_MAX: usize = 6;

/// Appends the text of `&` followed by `reference`, and by a semicolon if `is_terminated`.
pub(super) fn push_reference(reference: &str, is_terminated: bool, out: &mut String) {
    let exact = || if is_terminated { Some((named(reference)?, "")) } else { None };
    let (character, rest) = match numeric(reference).or_else(exact).or_else(|| legacy(reference)) {
        Some(('\u{a0}', rest)) => (' ', rest),
        Some(found) => found,
        None => ('&', reference),
    };
    // Soft hyphens and zero-width spaces only mark where a word may be wrapped.
    if !matches!(character, '\u{ad}' | '\u{200b}') {
        out.push(character);
    }
    out.push_str(rest);
    if is_terminated && (!rest.is_empty() || reference.is_empty()) {
        out.push(';');
    }
}

/// Returns the character of a numeric reference, and what follows its digits.
fn numeric(reference: &str) -> Option<(char, &str)> {
    let number = reference.strip_prefix('#')?;
    let (number, radix) = number.strip_prefix(['x', 'X']).map_or((number, 10), |digits| (digits, 16));
    let end = number.find(|digit: char| !digit.is_digit(radix));
    let (digits, rest) = number.split_at_checked(end.unwrap_or(number.len()))?;
    let code = u32::from_str_radix(digits, radix).ok()?;
    let character = match u8::try_from(code) {
        // Browsers read these control codes as Windows-1252, and senders rely on it.
        Ok(byte @ 0x80..=0x9f) => WINDOWS_1252.decode_without_bom_handling(&[byte]).0.chars().next(),
        Ok(0) => None,
        _ => char::from_u32(code),
    };
    Some((character.unwrap_or(char::REPLACEMENT_CHARACTER), rest))
}

fn named(name: &str) -> Option<char> {
    let mut text = String::new();
    add_html_token(&mut text, format!("&{name};").as_bytes(), false);
    let mut characters = text.chars();
    let first = characters.next()?;
    characters.next().is_none().then_some(first)
}

/// Returns the character of the longest leading name that needs no semicolon, and what follows it.
fn legacy(reference: &str) -> Option<(char, &str)> {
    (2..=LEGACY_NAME_BYTES_MAX).rev().find_map(|len| {
        let (name, rest) = reference.split_at_checked(len)?;
        let character = named(name)
            .filter(|character| matches!(character, '&' | '<' | '>' | '"' | '\u{a0}'..='\u{ff}'))?;
        Some((character, rest))
    })
}
