//! Text as people paste it from contact cards, documents and phones.

/// The distance of the full-width forms, which Chinese and Japanese keyboards produce, from ASCII.
const FULL_WIDTH_OFFSET: u32 = '！' as u32 - '!' as u32;

/// Returns whether a character only tells a display the direction of text, or where not to break it. Phones put these around an
/// address that is copied from a contact.
#[must_use]
pub fn is_invisible(character: char) -> bool {
    matches!(character, '\u{200b}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202d}' | '\u{2060}' | '\u{2066}'..='\u{2069}' | '\u{feff}')
}

/// Returns an address without invisible characters, and with the ASCII that a keyboard or word processor has replaced.
#[must_use]
pub fn plain_address(text: &str) -> String {
    let visible = text.chars().filter(|character| !is_invisible(*character) && *character != '\u{ad}');
    visible
        .map(|character| match character {
            '！'..='～' => char::from_u32(u32::from(character) - FULL_WIDTH_OFFSET).unwrap_or(character),
            '。' | '｡' => '.',
            '、' | '､' | '،' => ',',
            '’' => '\'',
            '\u{2010}'..='\u{2015}' | '\u{2212}' => '-',
            other => other,
        })
        .collect()
}

/// Returns whether a character is punctuation from outside ASCII. SMTPUTF8 would carry it, but it belongs to the sentence from which
/// an address was copied.
#[must_use]
pub fn is_typographic(character: char) -> bool {
    matches!(
        character,
        '¡' | '«' | '»' | '¿' | '،' | '؛' | '\u{2010}'..='\u{205e}' | '\u{3001}'..='\u{3003}' | '\u{3008}'..='\u{301f}'
    )
}

/// Adds to an error the first character of a text that no address can have, because the user may not see it.
#[must_use]
pub fn naming_character(error: &str, text: &str) -> String {
    match unusable_character(text) {
        Some(found) => format!("{error}; it contains {found}"),
        None => error.to_owned(),
    }
}

/// Names the first character of a text that no address can have, such as `' ' (U+0020)`.
#[must_use]
pub fn unusable_character(text: &str) -> Option<String> {
    let is_unusable = |character: &char| {
        character.is_whitespace()
            || is_typographic(*character)
            || "()<>[]:;\\,\"".contains(*character)
            || stringprep::saslprep(character.encode_utf8(&mut [0; 4])).is_err()
    };
    let found = text.trim().chars().filter(|character| !is_invisible(*character)).find(is_unusable)?;
    Some(format!("{found:?} (U+{:04X})", u32::from(found)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::address::Address;

    #[test]
    fn pasted_address_is_the_typed_one() {
        for text in
            ["\u{202a}anne@example.org\u{202c}", "\u{feff}anne@example.org\u{200e}", "anne＠example。org"]
        {
            assert_eq!(plain_address(text), "anne@example.org");
            assert_eq!(Address::for_new_account(text), Address::parse("anne@example.org"));
        }
    }

    #[test]
    fn keyboard_substitutes_become_ascii() {
        assert_eq!(plain_address("ｊｅａｎ–luc＠my—host．org"), "jean-luc@my-host.org");
        assert_eq!(plain_address("a@b，c@d、e@f；"), "a@b,c@d,e@f;");
        assert_eq!(plain_address("用户@例子。广告"), "用户@例子.广告");
    }

    #[test]
    fn error_names_the_character() {
        for (text, code) in [
            ("a\u{a0}b@c", "(U+00A0)"),
            ("mailto:a@b", "':' (U+003A)"),
            ("₽@b", "'₽' (U+20BD)"),
            ("«a@b»", "'«' (U+00AB)"),
        ] {
            assert!(naming_character("invalid", text).ends_with(code), "{text}");
        }
        assert_eq!(naming_character("invalid", "a@b@c"), "invalid");
    }
}
