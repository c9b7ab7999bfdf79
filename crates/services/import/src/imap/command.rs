//! Encodes IMAP commands.

use bytes::Bytes;
use imap_wire::encode;

/// Maximum length of a quoted string, in bytes.
const QUOTED_BYTES_MAX: usize = 1000;

/// A command whose arguments may need literals.
#[derive(Clone, Debug)]
pub(crate) struct Command {
    /// The command name, for errors. Arguments may be secret.
    pub(crate) name: &'static str,
    /// The literals, each with the text that precedes it.
    pub(crate) literals: Vec<(Vec<u8>, Bytes)>,
    /// The text after the last literal.
    pub(crate) text: Vec<u8>,
}

impl Command {
    pub(crate) fn new(name: &'static str) -> Self {
        Self { name, literals: Vec::new(), text: name.as_bytes().to_vec() }
    }

    /// Appends `words` verbatim.
    pub(crate) fn words(mut self, words: &str) -> Self {
        self.text.push(b' ');
        self.text.extend_from_slice(words.as_bytes());
        self
    }

    /// Appends a name or password as a quoted string or, if necessary, a literal.
    pub(crate) fn string(mut self, value: &[u8]) -> Self {
        let is_plain = value.iter().all(|byte| matches!(byte, b' '..=b'~'));
        if !is_plain || value.len() > QUOTED_BYTES_MAX {
            return self.literal(Bytes::copy_from_slice(value));
        }
        self.text.push(b' ');
        encode::string(&mut self.text, value);
        self
    }

    /// Appends a literal.
    pub(crate) fn literal(mut self, bytes: Bytes) -> Self {
        self.text.push(b' ');
        self.literals.push((std::mem::take(&mut self.text), bytes));
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unquotable_string_is_sent_as_literal() {
        let command = Command::new("LOGIN").string(b"a \"b\"").string("é".as_bytes()).words("x");
        let [(before, literal)] = command.literals.as_slice() else {
            panic!("{command:?}");
        };
        assert_eq!(String::from_utf8_lossy(before), "LOGIN \"a \\\"b\\\"\" ");
        assert_eq!((literal.as_ref(), command.text.as_slice()), ("é".as_bytes(), b" x".as_slice()));
    }
}
