//! Collects the text of a document, up to a limit.

/// Words with one space between them, so that a search for a phrase does not depend on the layout.
pub(crate) struct Text {
    words: String,
    bytes_max: usize,
    has_word_ended: bool,
    has_line_ended: bool,
    /// The offsets in `words` at which a hyphen at the end of a line was removed, in ascending order.
    removed_hyphens: Vec<usize>,
}

impl Text {
    pub(crate) fn new(bytes_max: usize) -> Self {
        Self {
            words: String::new(),
            bytes_max,
            has_word_ended: false,
            has_line_ended: false,
            removed_hyphens: Vec::new(),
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
                let continues_word = self.has_line_ended && self.ends_with_hyphen(char::is_alphanumeric);
                if continues_word && character.is_lowercase() && self.ends_with_hyphen(char::is_lowercase) {
                    self.words.pop();
                    self.removed_hyphens.push(self.words.len());
                } else if self.has_word_ended && !continues_word {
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

    /// Returns whether the text ends with a hyphen that follows such a character.
    fn ends_with_hyphen(&self, after: fn(char) -> bool) -> bool {
        self.words.strip_suffix('-').is_some_and(|rest| rest.ends_with(after))
    }

    /// Returns the words that have lost hyphens, with those and after a space each. A PDF does not tell "in-voice" from "e-mail".
    fn hyphenated_words(&self) -> String {
        let mut restored = String::new();
        let mut offsets = self.removed_hyphens.iter().copied().peekable();
        let mut start = 0;
        for word in self.words.split(' ') {
            let end = start + word.len();
            if offsets.peek().is_some_and(|offset| *offset < end) {
                restored.push(' ');
                while let Some(offset) = offsets.next_if(|offset| *offset < end) {
                    restored.push_str(&self.words[start..offset]);
                    restored.push('-');
                    start = offset;
                }
                restored.push_str(&self.words[start..end]);
            }
            start = end + 1;
        }
        restored
    }

    /// Returns whether the rest of the document can be skipped.
    pub(crate) fn is_full(&self) -> bool {
        self.words.len() >= self.bytes_max
    }

    pub(crate) fn into_string(mut self) -> String {
        let hyphenated = self.hyphenated_words();
        self.words.push_str(&hyphenated);
        self.words.truncate(self.words.floor_char_boundary(self.bytes_max));
        self.words
    }
}
