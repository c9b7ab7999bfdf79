//! The command parser: a case-insensitive keyword, then its arguments (RFC 1939 §3).

use line_protocol::SyntaxError;

/// A command, with its arguments borrowed from the line.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Command<'a> {
    Auth {
        /// `None` requests the list of mechanisms, as Outlook does.
        mechanism: Option<&'a str>,
        /// Base64, or `=` for an empty response (RFC 5034 §4).
        initial: Option<&'a [u8]>,
    },
    Capa,
    Dele(u32),
    /// From RFC 1460, for clients without UIDL support.
    Last,
    List(Option<u32>),
    Noop,
    Pass(&'a [u8]),
    Quit,
    Retr(u32),
    Rset,
    Stat,
    Stls,
    Top {
        message: u32,
        lines: u32,
    },
    Uidl(Option<u32>),
    User(&'a [u8]),
    Utf8,
}

impl<'a> Command<'a> {
    /// Parses a line without its terminator. Trailing spaces are tolerated, as are arguments to commands that take
    /// none.
    pub(crate) fn parse(line: &'a [u8]) -> Result<Self, SyntaxError> {
        let mut halves = line.splitn(2, |byte| *byte == b' ');
        let keyword = halves.next().unwrap_or_default().to_ascii_uppercase();
        let arguments = halves.next().unwrap_or_default();
        Ok(match keyword.as_slice() {
            b"AUTH" => auth(arguments)?,
            b"CAPA" => Self::Capa,
            b"LAST" => Self::Last,
            b"NOOP" => Self::Noop,
            // A password may have spaces (RFC 1939 §7).
            b"PASS" => Self::Pass(arguments),
            b"QUIT" => Self::Quit,
            b"RSET" => Self::Rset,
            b"STAT" => Self::Stat,
            b"STLS" => Self::Stls,
            b"USER" => Self::User(arguments),
            b"UTF8" => Self::Utf8,
            other => return message_command(other, arguments),
        })
    }
}

/// Parses a command that takes message numbers.
fn message_command<'a>(keyword: &[u8], arguments: &[u8]) -> Result<Command<'a>, SyntaxError> {
    let number = |word: &[u8]| -> Option<u32> { std::str::from_utf8(word).ok()?.parse().ok() };
    let numbers: Option<Vec<u32>> = words(arguments).map(number).collect();
    Ok(match (keyword, numbers.as_deref()) {
        (b"DELE", Some([message])) => Command::Dele(*message),
        (b"LIST", Some([])) => Command::List(None),
        (b"LIST", Some([message])) => Command::List(Some(*message)),
        (b"RETR", Some([message])) => Command::Retr(*message),
        (b"TOP", Some([message, lines])) => Command::Top { message: *message, lines: *lines },
        (b"UIDL", Some([])) => Command::Uidl(None),
        (b"UIDL", Some([message])) => Command::Uidl(Some(*message)),
        (b"DELE" | b"LIST" | b"RETR" | b"TOP" | b"UIDL", _) => return Err(SyntaxError::Arguments),
        _ => return Err(SyntaxError::Keyword),
    })
}

fn auth(arguments: &[u8]) -> Result<Command<'_>, SyntaxError> {
    let mut words = words(arguments);
    let mechanism = words.next().map(std::str::from_utf8).transpose();
    Ok(Command::Auth { mechanism: mechanism.map_err(|_| SyntaxError::Arguments)?, initial: words.next() })
}

fn words(arguments: &[u8]) -> impl Iterator<Item = &[u8]> {
    let words = arguments.split(|byte| *byte == b' ');
    words.filter(|word| !word.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_parse_case_insensitively() {
        let cases: [(&str, Result<Command<'_>, SyntaxError>); 14] = [
            ("QUIT", Ok(Command::Quit)),
            ("quit ", Ok(Command::Quit)),
            // curl/curl#23 sent it so.
            ("LIST ", Ok(Command::List(None))),
            ("list 7", Ok(Command::List(Some(7)))),
            ("TOP 1 0", Ok(Command::Top { message: 1, lines: 0 })),
            ("PASS a b ", Ok(Command::Pass(b"a b "))),
            ("AUTH", Ok(Command::Auth { mechanism: None, initial: None })),
            // RFC 5034 §4: an empty initial response, which some mechanisms use.
            ("AUTH PLAIN =", Ok(Command::Auth { mechanism: Some("PLAIN"), initial: Some(b"=") })),
            ("RETR", Err(SyntaxError::Arguments)),
            ("RETR 1 2", Err(SyntaxError::Arguments)),
            ("DELE -1", Err(SyntaxError::Arguments)),
            ("UIDL 4294967296", Err(SyntaxError::Arguments)),
            ("APOP a b", Err(SyntaxError::Keyword)),
            ("", Err(SyntaxError::Keyword)),
        ];
        for (line, expected) in cases {
            assert_eq!(Command::parse(line.as_bytes()), expected, "{line:?}");
        }
    }
}
