//! The words of a preview, on one line.

use crate::header::parameter::parameter;
use crate::limits::PREVIEW_CHARS_MAX;
use crate::mime::part::Node;
use crate::text::markup::Scope;

/// Collects words up to the length of a preview. Words with a control character are dropped.
#[derive(Default)]
pub(super) struct Line {
    text: String,
    chars: usize,
    word: String,
    word_chars: usize,
}

impl Line {
    pub(super) fn push(&mut self, text: &str) {
        for character in text.chars() {
            if self.is_full() {
                return;
            }
            if character.is_whitespace() || self.word_chars == PREVIEW_CHARS_MAX {
                self.end_word();
            }
            let is_dropped = character.is_whitespace()
                || is_invisible(character)
                || self.word.is_empty() && is_joiner(character);
            if !is_dropped {
                self.word.push(character);
                self.word_chars += 1;
            }
        }
    }

    pub(super) fn is_full(&self) -> bool {
        self.chars >= PREVIEW_CHARS_MAX
    }

    pub(super) fn finish(mut self) -> String {
        self.end_word();
        if let Some((end, _)) = self.text.char_indices().nth(PREVIEW_CHARS_MAX) {
            self.text.truncate(end);
        }
        self.text
    }

    fn end_word(&mut self) {
        let word = self.word.trim_end_matches(is_joiner);
        if !word.is_empty() && !word.contains(char::is_control) {
            if !self.text.is_empty() {
                self.text.push(' ');
                self.chars += 1;
            }
            self.text.push_str(word);
            self.chars += word.chars().count();
        }
        self.word.clear();
        self.word_chars = 0;
    }
}

/// Returns whether a character is invisible. Newsletters pad their first line with hundreds of them.
fn is_invisible(character: char) -> bool {
    matches!(character, '\u{ad}' | '\u{34f}' | '\u{200b}' | '\u{2060}' | '\u{2800}' | '\u{feff}')
}

/// Returns whether a character is a joiner. Newsletters pad with joiners too, but inside a word they shape Persian,
/// Indic scripts and emoji.
fn is_joiner(character: char) -> bool {
    matches!(character, '\u{200c}'..='\u{200f}')
}

/// Reads plain text line by line, without quoted lines and OpenPGP armor.
pub(super) struct PlainText {
    scope: Scope,
    /// Whether a trailing space only marks a line that was wrapped inside a word (RFC 3676 §4.2).
    deletes_space: bool,
    armor: Option<Armor>,
    unfinished: String,
}

/// A block of inline OpenPGP that is not text.
#[derive(Clone, Copy)]
enum Armor {
    /// The header of a signed text, up to an empty line.
    Header,
    /// Encrypted data or a signature, up to its END line.
    Data,
}

impl PlainText {
    pub(super) fn new(node: &Node, scope: Scope) -> Self {
        let has = |name, value: &[u8]| {
            parameter(node.content.parameters(), name).is_some_and(|found| found.eq_ignore_ascii_case(value))
        };
        Self {
            scope,
            deletes_space: has("format", b"flowed") && has("delsp", b"yes"),
            armor: None,
            unfinished: String::new(),
        }
    }

    pub(super) fn push(&mut self, text: &str, line: &mut Line) {
        for piece in text.split_inclusive('\n') {
            self.unfinished.push_str(piece);
            if piece.ends_with('\n') {
                let mut finished = std::mem::take(&mut self.unfinished);
                self.push_line(finished.trim_end_matches(['\r', '\n']), line);
                finished.clear();
                self.unfinished = finished;
            }
        }
    }

    fn push_line(&mut self, text: &str, line: &mut Line) {
        let text = text.trim_start_matches('\u{feff}');
        match (self.armor, text.trim_end()) {
            (Some(Armor::Header), "") => self.armor = None,
            (Some(Armor::Data), end) if end.starts_with("-----END PGP ") => self.armor = None,
            (Some(_), _) => {}
            (None, "-----BEGIN PGP SIGNED MESSAGE-----") => self.armor = Some(Armor::Header),
            (None, begin) if begin.starts_with("-----BEGIN PGP ") => self.armor = Some(Armor::Data),
            (None, quoted) if quoted.starts_with('>') && self.scope == Scope::Fresh => {}
            (None, _) => {
                if self.deletes_space
                    && text != "-- "
                    && let Some(wrapped) = text.strip_suffix(' ')
                {
                    line.push(wrapped);
                } else {
                    line.push(text);
                    line.push(" ");
                }
            }
        }
    }
}
