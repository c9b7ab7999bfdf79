//! Word similarity.
//!
//! The edit distance is computed here because a search needs it for several prefixes of every word in a message, which
//! takes one pass without allocation, whereas `strsim` allocates and starts again for each prefix.

use super::words::{LETTERS_MAX, is_unspaced};

/// Inflectional suffixes of English and some related languages.
const ENDINGS: [&str; 19] = [
    "", "S", "ES", "E", "ED", "D", "ER", "ERS", "R", "RS", "ING", "INGS", "Y", "IES", "IED", "EN", "N", "EM",
    "LY",
];

/// Similarity scores, in percent.
const EQUAL: u8 = 100;
const PREFIX: u8 = 90;
const OTHER_FORM: u8 = 80;
const INSIDE: u8 = 40;

/// A search word that also matches similar spellings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FuzzyWord {
    text: String,
    letters: Vec<char>,
    /// Maximum edit distance. Zero for short words and numbers, which would match unrelated ones.
    errors_max: u8,
}

impl FuzzyWord {
    /// Takes a word as [`WordReader`](super::WordReader) gives it.
    pub(super) fn new(word: &str) -> Self {
        let letters: Vec<char> = word.chars().collect();
        let errors_max = match letters.len() {
            _ if has_digits(word) => 0,
            0..=3 => 0,
            4..=7 => 1,
            _ => 2,
        };
        Self { text: word.to_owned(), letters, errors_max }
    }

    /// Returns the word.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Returns the similarity of another word, from 1 to 100, or 0 if it does not match.
    pub fn similarity(&self, word: &str) -> u8 {
        if word == self.text {
            return EQUAL;
        }
        // A single letter is a prefix of too many words, except in unspaced scripts.
        let is_long = self.letters.len() > 1 || self.letters.first().copied().is_some_and(is_unspaced);
        if is_long && word.starts_with(&self.text) {
            return PREFIX;
        }
        if self.errors_max > 0 && !has_digits(word) {
            let similarity = if self.is_form_of(word) { OTHER_FORM } else { self.misspelt(word) };
            if similarity > 0 {
                return similarity;
            }
        }
        // A substring match, as in SEARCH without FUZZY.
        let is_found_inside =
            self.letters.len() > 2 || self.letters.first().copied().is_some_and(is_unspaced);
        if is_found_inside && word.contains(&self.text) { INSIDE } else { 0 }
    }

    /// Returns whether both words share a stem of at least four letters followed by known suffixes.
    fn is_form_of(&self, word: &str) -> bool {
        let pairs = self.text.chars().zip(word.chars());
        let stem = pairs.take_while(|(one, other)| one == other);
        let (letters, bytes) =
            stem.fold((0, 0), |(letters, bytes), (letter, _)| (letters + 1, bytes + letter.len_utf8()));
        let is_ending = |word: &str| word.get(bytes..).is_some_and(|end| ENDINGS.contains(&end));
        letters >= 4 && is_ending(&self.text) && is_ending(word)
    }

    /// Scores a word by edit distance. Longer words may also have a suffix.
    fn misspelt(&self, word: &str) -> u8 {
        const ENDING_LETTERS_MAX: usize = 4;
        let mut letters = ['\0'; LETTERS_MAX];
        let mut count = 0;
        for (slot, letter) in letters.iter_mut().zip(word.chars()) {
            *slot = letter;
            count += 1;
        }
        let wanted = self.letters.len();
        let errors_max = usize::from(self.errors_max);
        let endings_max = if wanted > 5 { ENDING_LETTERS_MAX } else { 0 };
        if count + errors_max < wanted || count > wanted + errors_max + endings_max {
            return 0;
        }
        let letters = &letters[..count];
        let errors = distances(&self.letters, letters);
        let is_ending = |end: &[char]| {
            let mut endings = ENDINGS.iter();
            endings.any(|ending| ending.chars().eq(end.iter().copied()))
        };
        let shortest = count.saturating_sub(endings_max);
        let similarity = (shortest..=count).rev().filter_map(|length| {
            let errors = errors[length];
            let fits = errors <= self.errors_max && is_ending(&letters[length..]);
            let ending = if length < count { 5 } else { 0 };
            fits.then(|| 95 - 20 * errors.max(1) - ending)
        });
        similarity.max().unwrap_or(0)
    }
}

fn has_digits(word: &str) -> bool {
    word.contains(|character: char| character.is_numeric())
}

/// Returns the edit distance (substitutions, insertions, deletions and adjacent transpositions) from `wanted` to each
/// prefix of `word`.
fn distances(wanted: &[char], word: &[char]) -> [u8; LETTERS_MAX + 1] {
    let mut row = [0; LETTERS_MAX + 1];
    for (distance, length) in row.iter_mut().zip(0..) {
        *distance = length;
    }
    let mut above = row;
    let mut next = row;
    let mut before = None;
    for letter in wanted.iter().copied() {
        next[0] = row[0] + 1;
        for (at, other) in word.iter().copied().enumerate() {
            let mut least = row[at] + u8::from(letter != other);
            least = least.min(row[at + 1] + 1).min(next[at] + 1);
            if at > 0 && before == Some(other) && word[at - 1] == letter {
                least = least.min(above[at - 1] + 1);
            }
            next[at + 1] = least;
        }
        (above, row, next) = (row, next, above);
        before = Some(letter);
    }
    row
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Both words must already be folded.
    fn check(wanted: &str, word: &str, expected: u8) {
        assert_eq!(FuzzyWord::new(wanted).similarity(word), expected, "{wanted} and {word}");
    }

    #[test]
    fn inflections_and_typos_match() {
        check("BREAK", "BREAK", 100);
        check("BREAK", "BREAKING", 90);
        check("BREAKING", "BREAK", 80);
        check("SEARCHING", "SEARCHED", 80);
        check("STUDY", "STUDIES", 80);
        // Substitution, deletion, insertion, transposition.
        check("HELO", "HELLO", 75);
        check("HELLLO", "HELLO", 75);
        check("HALLO", "HELLO", 75);
        check("RECIEVE", "RECEIVE", 75);
        check("RECIEVE", "RECEIVED", 70);
        check("ACCOMODTION", "ACCOMMODATION", 55);
        check("TEUR", "FACTEUR", 40);
        check("会", "会議", 90);
        check("議", "会議", 40);
    }

    #[test]
    fn unrelated_words_do_not_match() {
        check("HELO", "HOLLY", 0);
        check("CAT", "CAR", 0);
        check("A", "AB", 0);
        check("OF", "PROFIT", 0);
        check("CONTRACT", "CONTAINER", 0);
        check("PLANS", "PLANET", 0);
        check("INVOICE", "IN", 0);
        // Numbers are not matched by edit distance.
        check("20431", "20432", 0);
        check("RFC5321", "RFC5322", 0);
        check("", "X", 0);
    }

    /// RFC 6203 §3 leaves the definition of similarity to the server.
    #[test]
    fn edit_distance_is_symmetric() {
        let distance = |one: &str, other: &str| {
            let [one, other] = [one, other].map(|word| word.chars().collect::<Vec<_>>());
            distances(&one, &other)[other.len()]
        };
        for (one, other, expected) in [
            ("", "", 0),
            ("AB", "", 2),
            ("", "ABC", 3),
            ("AB", "BA", 1),
            ("KITTEN", "SITTING", 3),
            ("ABCD", "ABDC", 1),
            ("CA", "ABC", 3),
        ] {
            assert_eq!(distance(one, other), expected, "{one} {other}");
            assert_eq!(distance(other, one), expected, "{other} {one}");
        }
    }
}
