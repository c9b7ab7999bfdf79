//! Collects the text of a document, up to a limit.

/// Words with one space between them, so that a search for a phrase does not depend on the layout.
pub(crate) struct Text {
    words: String,
    bytes_max: usize,
    has_word_ended: bool,
    has_line_ended: bool,
}

impl Text {
    pub(crate) fn new(bytes_max: usize) -> Self {
        Self {
            words: String::new(),
            bytes_max,
            has_word_ended: false,
            has_line_ended: false,
        }
    }

    /// Continues the current word.
    pub(crate) fn push(&mut self, piece: &str) {
        const SOFT_HYPHEN: char = '\u{ad}';
        for character in piece.chars() {
            if self.is_full() {
                return;
            }
            if character.is_whitespace() {
                self.end_word();
            } else if !character.is_control() && character != SOFT_HYPHEN {
                if self.has_line_ended && character.is_lowercase() && self.ends_with_syllable() {
                    self.words.pop();
                } else if self.has_word_ended {
                    self.words.push(' ');
                }
                self.has_word_ended = false;
                self.has_line_ended = false;
                self.words.push(character);
            }
        }
    }

    pub(crate) fn end_word(&mut self) {
        self.has_word_ended = !self.words.is_empty();
    }

    /// Ends the word, unless it turns out to be hyphenated.
    pub(crate) fn end_line(&mut self) {
        self.end_word();
        self.has_line_ended = true;
    }

    fn ends_with_syllable(&self) -> bool {
        self.words
            .strip_suffix('-')
            .is_some_and(|rest| rest.ends_with(char::is_lowercase))
    }

    /// Returns whether the rest of the document can be skipped.
    pub(crate) fn is_full(&self) -> bool {
        self.words.len() >= self.bytes_max
    }

    pub(crate) fn into_string(mut self) -> String {
        self.words
            .truncate(self.words.floor_char_boundary(self.bytes_max));
        self.words
    }
}
