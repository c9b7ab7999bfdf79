//! Counts of messages, mailboxes and accounts in text for people.

use std::fmt::Display;

/// Formats a number with a regular English noun, as in `1 message` and `2 mailboxes`.
pub fn counted(number: impl Display, noun: &str) -> String {
    let number = number.to_string();
    let ending = match number.as_str() {
        "1" => "",
        _ if noun.ends_with(['s', 'x']) => "es",
        _ => "s",
    };
    format!("{number} {noun}{ending}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_is_singular() {
        assert_eq!(counted(0, "message"), "0 messages");
        assert_eq!(counted(1, "mailbox"), "1 mailbox");
        assert_eq!(counted(11, "mailbox"), "11 mailboxes");
    }
}
