//! Comparison that ignores case and, after `i;unicode-casemap` (RFC 5051 §2), compatibility forms.

use std::sync::LazyLock;

use unicode_normalization::char::decompose_compatible;

/// Code points below this take at most two bytes in UTF-8 and cover European and Middle Eastern letters. Their foldings
/// are precomputed because they are so frequent.
const TABLE_END: u32 = 0x800;

/// What the characters below [`TABLE_END`] fold to.
static TABLE: LazyLock<Table> = LazyLock::new(Table::new);

struct Table {
    text: String,
    /// The end offset of each character's folding in the text; it starts at the previous one's end.
    ends: Vec<u16>,
}

/// A case-insensitive collation (RFC 4790).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum Casemap {
    /// Ignores case and compatibility forms: `i;unicode-casemap` (RFC 5051).
    #[default]
    Unicode,
    /// Ignores the case of US-ASCII letters: `i;ascii-casemap` (RFC 4790 §9.2).
    Ascii,
}

impl Casemap {
    /// Appends the folded form of `text`. Folding chunk by chunk gives the same result.
    pub fn fold_into(self, text: &str, out: &mut String) {
        match self {
            Self::Unicode => fold_into(text, out),
            Self::Ascii => {
                let start = out.len();
                out.push_str(text);
                if let Some(added) = out.get_mut(start..) {
                    added.make_ascii_uppercase();
                }
            }
        }
    }

    /// Returns the folded form of `text`.
    pub fn fold(self, text: &str) -> String {
        let mut out = String::new();
        self.fold_into(text, &mut out);
        out
    }
}

/// Appends the folded form of `text`.
///
/// Each character is folded alone, so folding the pieces of a text gives the pieces of the folded text.
/// Where RFC 5051 takes titlecase this takes uppercase, and takes it again after decomposing, so that
/// ligatures are found too.
pub(crate) fn fold_into(text: &str, out: &mut String) {
    out.reserve(text.len());
    let mut rest = text;
    loop {
        let (plain, behind) = rest.split_at_checked(ascii_len(rest.as_bytes())).unwrap_or((rest, ""));
        Casemap::Ascii.fold_into(plain, out);
        if behind.is_empty() {
            return;
        }
        let others_len = behind.bytes().take_while(|byte| !byte.is_ascii()).count();
        let (others, later) = behind.split_at_checked(others_len).unwrap_or((behind, ""));
        let table = &*TABLE;
        for character in others.chars() {
            match table.folded(character) {
                Some(folded) => out.push_str(folded),
                None => fold_character(character, out),
            }
        }
        rest = later;
    }
}

/// Returns the folded form of `text`.
pub(crate) fn fold(text: &str) -> String {
    let mut out = String::new();
    fold_into(text, &mut out);
    out
}

/// Returns the length of the ASCII prefix.
fn ascii_len(bytes: &[u8]) -> usize {
    const WORD: usize = size_of::<u64>();
    let is_ascii = |word: &&[u8; WORD]| u64::from_ne_bytes(**word) & 0x8080_8080_8080_8080 == 0;
    let (words, _) = bytes.as_chunks::<WORD>();
    let whole = words.iter().take_while(is_ascii).count() * WORD;
    let rest = bytes.get(whole..).unwrap_or_default();
    whole + rest.iter().take_while(|byte| byte.is_ascii()).count()
}

fn fold_character(character: char, out: &mut String) {
    match character {
        // Unified ideographs have neither case nor decomposition, and kana have no case.
        '\u{4e00}'..='\u{9fff}' => out.push(character),
        '\u{3040}'..='\u{30ff}' => decompose_compatible(character, |part| out.push(part)),
        _ => fold_by_unicode_tables(character, out),
    }
}

fn fold_by_unicode_tables(character: char, out: &mut String) {
    decompose_compatible(simple_uppercase(character), |part| out.push(simple_uppercase(part)));
}

/// Uppercase by simple mappings only (RFC 5051 §2 step 1): a character whose uppercase is several stays.
fn simple_uppercase(character: char) -> char {
    let mut upper = character.to_uppercase();
    match (upper.next(), upper.next()) {
        (Some(single), None) => single,
        _ => character,
    }
}

impl Table {
    fn new() -> Self {
        let mut text = String::new();
        let characters = (0..TABLE_END).filter_map(char::from_u32);
        let ends = characters.map(|character| {
            fold_character(character, &mut text);
            u16::try_from(text.len()).expect("invariant: none of these folds to more than a few bytes")
        });
        let ends = ends.collect();
        Self { text, ends }
    }

    /// Returns what a character folds to, if it is in the table.
    fn folded(&self, character: char) -> Option<&str> {
        let at = usize::try_from(u32::from(character)).ok()?;
        let end = *self.ends.get(at)?;
        let start = at.checked_sub(1).and_then(|before| self.ends.get(before).copied());
        self.text.get(usize::from(start.unwrap_or(0))..usize::from(end))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// RFC 4790 §9.2.
    #[test]
    fn ascii_casemap_folds_only_ascii_letters() {
        let fold = |text| Casemap::Ascii.fold(text);
        assert_eq!(fold("Straße [x]"), "STRAßE [X]");
        assert_ne!(fold("é"), fold("É"));
        assert_ne!(fold("é"), fold("e\u{301}"));
    }

    #[test]
    fn case_and_compatibility_forms_fold() {
        assert_eq!(fold("Straße ﬁx"), fold("STRAßE FIX"));
        assert_eq!(fold("é"), fold("E\u{301}"));
        assert_eq!(fold("Ω"), fold("ω"));
        assert_ne!(fold("a"), fold("b"));
    }

    /// The fast paths must give the same result as folding each character alone.
    #[test]
    fn folding_is_independent_of_position() {
        let mut alone = String::new();
        let characters = (0..0xa000).chain(0xf900..0xffff).filter_map(char::from_u32);
        for character in characters {
            alone.clear();
            fold_by_unicode_tables(character, &mut alone);
            let before = "abcdefghijklmnopq".get(..u32::from(character) as usize % 18).unwrap_or_default();
            let text = format!("{before}{character}z");
            let expected = format!("{}{alone}Z", before.to_ascii_uppercase());
            assert_eq!(fold(&text), expected, "{character:?}");
        }
    }
}
