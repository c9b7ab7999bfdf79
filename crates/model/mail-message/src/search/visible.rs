//! Substring search in what a reader sees (RFC 8621 §4.4.1): the shown fields, file names and text without markup.
//!
//! It ignores case, accents, strokes, ligatures and the kind of white space, dash or quotation mark, as the words of a [fuzzy](super::fuzzy) search do. Each word of a search
//! string is therefore part of some [plain] word of a matching message.

use std::borrow::Cow;

use super::header::{fields_text, shown_text};
use crate::text::casemap;

/// Appends the searchable form of a text. Folding piece by piece gives the same result.
pub fn fold_into(text: &str, out: &mut String) {
    for character in casemap::fold(text).chars() {
        match character {
            '\u{300}'..='\u{36f}' => {}
            '\u{df}' | '\u{1e9e}' => out.push_str("SS"),
            // None of these is part of a word, so the index is the same for each.
            '‘' | '’' | '‚' | '′' => out.push('\''),
            '“' | '”' | '„' | '«' | '»' => out.push('"'),
            '\u{2010}'..='\u{2015}' | '\u{2212}' => out.push('-'),
            space if space.is_whitespace() => {
                if !out.ends_with(' ') {
                    out.push(' ');
                }
            }
            other => push_plain(other, out),
        }
    }
}

fn push_plain(letter: char, out: &mut String) {
    match typed_as(letter) {
        Some(typed) => out.push_str(typed),
        None => out.push(letter),
    }
}

/// Returns how a capital is typed on a keyboard that lacks it. Unicode has no decomposition for these.
fn typed_as(letter: char) -> Option<&'static str> {
    match letter {
        'Æ' => Some("AE"),
        'Đ' | 'Ð' => Some("D"),
        'Ħ' => Some("H"),
        'Ł' => Some("L"),
        'Ø' => Some("O"),
        'Œ' => Some("OE"),
        'Ŧ' => Some("T"),
        'Þ' => Some("TH"),
        _ => None,
    }
}

/// Returns the searchable form of a word of the index, which keeps strokes and ligatures.
pub fn plain(word: &str) -> Cow<'_, str> {
    if word.is_ascii() || word.chars().all(|letter| typed_as(letter).is_none()) {
        return word.into();
    }
    let mut plain = String::with_capacity(word.len());
    word.chars().for_each(|letter| push_plain(letter, &mut plain));
    plain.into()
}

/// Returns the searchable form of a text.
pub fn fold(text: &str) -> String {
    let mut folded = String::new();
    fold_into(text, &mut folded);
    folded
}

/// Returns whether the fields with a name, or all that clients show, contain a [folded](fold) text.
pub fn header_contains(header: &[u8], name: Option<&str>, wanted: &str) -> bool {
    fold(&name.map_or_else(|| shown_text(header), |name| fields_text(header, name))).contains(wanted)
}

/// Searches the text of one part, across its pieces.
#[derive(Debug, Default)]
pub struct TextSearch {
    window: String,
}

impl TextSearch {
    /// Returns whether the text up to the end of this piece contains a [folded](fold) one.
    pub fn push(&mut self, piece: &str, wanted: &str) -> bool {
        let passed = self.window.len().saturating_sub(wanted.len());
        self.window.drain(..self.window.floor_char_boundary(passed));
        fold_into(piece, &mut self.window);
        self.window.contains(wanted)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_phrase_is_found_wherever_the_text_is_cut() {
        let text = "Chez Jérôme\r\n  Straße 1";
        for (first, second) in (0..text.len()).filter_map(|at| text.split_at_checked(at)) {
            for (wanted, is_found) in [("rome strasse", true), ("romestrasse", false)] {
                let mut search = TextSearch::default();
                assert_eq!([first, second].iter().any(|piece| search.push(piece, &fold(wanted))), is_found);
            }
        }
    }
}
