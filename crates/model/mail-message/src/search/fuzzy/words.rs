//! Splits text into words.

use unicode_normalization::char::is_combining_mark;

use crate::search::header::{fields_text, shown_text};
use crate::text::casemap::fold_into;

/// Words are truncated to this many letters; natural words are shorter.
pub const LETTERS_MAX: usize = 40;

/// Tokenises visible text into folded words without accents. Scripts without spaces between words yield character
/// bigrams.
#[derive(Debug, Default)]
pub struct WordReader {
    folded: String,
    /// The current partial word.
    word: String,
    letters: usize,
    unspaced: Unspaced,
}

/// The previous character in an unspaced script.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum Unspaced {
    #[default]
    Nothing,
    /// One character that is in no pair yet.
    First(char),
    /// The second character of a pair.
    Next(char),
}

/// The class of a character for tokenisation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Letter,
    /// A letter of a script without spaces.
    Unspaced,
    /// A combining accent, which is skipped.
    Accent,
    Other,
}

impl WordReader {
    /// Emits the words of the header fields that clients display.
    pub fn header(&mut self, header: &[u8], found: &mut dyn FnMut(&str)) {
        self.folded_text(&shown_text(header), found);
        self.end_text(found);
    }

    /// Emits the words of the fields with this name.
    pub fn fields(&mut self, header: &[u8], name: &str, found: &mut dyn FnMut(&str)) {
        self.folded_text(&fields_text(header, name), found);
        self.end_text(found);
    }

    /// Emits the words completed by the next chunk of text.
    pub fn text(&mut self, piece: &str, found: &mut dyn FnMut(&str)) {
        let mut folded = std::mem::take(&mut self.folded);
        folded.clear();
        fold_into(piece, &mut folded);
        self.folded_text(&folded, found);
        self.folded = folded;
    }

    /// Ends a text and emits its last word.
    pub fn end_text(&mut self, found: &mut dyn FnMut(&str)) {
        self.end_word(found);
        self.end_unspaced(found);
    }

    /// Like [`text`](Self::text), for a chunk that is [folded](crate::search::fold_text) already.
    pub fn folded_text(&mut self, folded: &str, found: &mut dyn FnMut(&str)) {
        for character in folded.chars() {
            match Kind::of(character) {
                Kind::Letter => {
                    self.end_unspaced(found);
                    // Sharp s is commonly typed as "ss".
                    let is_double = matches!(character, '\u{df}' | '\u{1e9e}');
                    if is_double {
                        self.letter('S');
                    }
                    self.letter(if is_double { 'S' } else { character });
                }
                Kind::Unspaced => {
                    self.end_word(found);
                    self.unspaced = match self.unspaced {
                        Unspaced::Nothing => Unspaced::First(character),
                        Unspaced::First(before) | Unspaced::Next(before) => {
                            self.letter(before);
                            self.letter(character);
                            self.end_word(found);
                            Unspaced::Next(character)
                        }
                    };
                }
                Kind::Accent => {}
                Kind::Other => {
                    self.end_word(found);
                    self.end_unspaced(found);
                }
            }
        }
    }

    fn letter(&mut self, letter: char) {
        if self.letters < LETTERS_MAX {
            self.word.push(letter);
            self.letters += 1;
        }
    }

    fn end_word(&mut self, found: &mut dyn FnMut(&str)) {
        if self.letters > 0 {
            found(&self.word);
            self.word.clear();
            self.letters = 0;
        }
    }

    fn end_unspaced(&mut self, found: &mut dyn FnMut(&str)) {
        if let Unspaced::First(alone) = std::mem::take(&mut self.unspaced) {
            found(String::from(alone).as_str());
        }
    }
}

impl Kind {
    fn of(character: char) -> Self {
        match character {
            'A'..='Z' | '0'..='9' => Self::Letter,
            '\0'..='\u{7f}' => Self::Other,
            '\u{300}'..='\u{36f}' | '\u{3099}' | '\u{309a}' => Self::Accent,
            // Frequent letters, which need no search of the Unicode tables: Cyrillic, kana and ideographs.
            '\u{400}'..='\u{481}' => Self::Letter,
            '\u{3041}'..='\u{3096}' | '\u{30a1}'..='\u{30fa}' | '\u{4e00}'..='\u{9fff}' => Self::Unspaced,
            _ => Self::by_unicode_tables(character),
        }
    }

    fn by_unicode_tables(character: char) -> Self {
        if !character.is_alphanumeric() && !is_combining_mark(character) {
            Self::Other
        } else if is_unspaced(character) {
            Self::Unspaced
        } else {
            Self::Letter
        }
    }
}

/// Returns whether a letter belongs to a script without spaces between words: Chinese, Japanese, Thai, Lao, Burmese or
/// Khmer.
pub fn is_unspaced(character: char) -> bool {
    matches!(
        character,
        '\u{e00}'..='\u{eff}'
            | '\u{1000}'..='\u{109f}'
            | '\u{1780}'..='\u{17ff}'
            | '\u{2e80}'..='\u{a4cf}'
            | '\u{f900}'..='\u{faff}'
            | '\u{20000}'..='\u{3ffff}'
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(text: &str, expected: &[&str]) {
        for size in 1..=text.chars().count().max(1) {
            let (mut reader, mut words) = (WordReader::default(), Vec::new());
            let mut found = |word: &str| words.push(word.to_owned());
            let characters: Vec<char> = text.chars().collect();
            for piece in characters.chunks(size) {
                reader.text(&String::from_iter(piece), &mut found);
            }
            reader.end_text(&mut found);
            assert_eq!(words, expected, "pieces of {size}");
        }
    }

    #[test]
    fn shortcuts_agree_with_the_unicode_tables() {
        for character in ('\u{80}'..='\u{a000}').filter(|character| Kind::of(*character) != Kind::Accent) {
            assert_eq!(Kind::of(character), Kind::by_unicode_tables(character), "{character:?}");
        }
    }

    #[test]
    fn words_are_folded_and_split() {
        check("It's 5pm; caf\u{e9}-Bar!", &["IT", "S", "5PM", "CAFE", "BAR"]);
        check("Gr\u{fc}\u{df}e", &["GRUSSE"]);
        check("会議室 A 明", &["会議", "議室", "A", "明"]);
        check("", &[]);
        let long = "x".repeat(50);
        check(&long, &["X".repeat(40).as_str()]);
    }
}
