//! Quotes the words of commands that are printed for an operator to run.

/// Puts a word in single quotes.
#[must_use]
pub fn quoted(word: &str) -> String {
    format!("'{}'", word.replace('\'', r"'\''"))
}

/// Quotes a word unless a shell takes it as it is.
#[must_use]
pub fn word(word: &str) -> String {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "/._-=:@%+,".contains(letter);
    if !word.is_empty() && word.chars().all(is_plain) { word.to_owned() } else { quoted(word) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_plain_words_are_left_unquoted() {
        let words = ["/etc/a-b.toml", "", "a b", "$HOME", "~", "it's"].map(word);
        assert_eq!(words, ["/etc/a-b.toml", "''", "'a b'", "'$HOME'", "'~'", r"'it'\''s'"]);
    }
}
