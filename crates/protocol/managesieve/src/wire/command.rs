//! The command parser: a case-insensitive keyword, then strings and numbers (RFC 5804 §1.2).

use std::borrow::Cow;

/// A string argument, unquoted and unescaped.
type Text<'a> = Cow<'a, [u8]>;

/// A command with its arguments.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Command<'a> {
    Authenticate {
        mechanism: Text<'a>,
        initial: Option<Text<'a>>,
    },
    Capability,
    CheckScript(Text<'a>),
    DeleteScript(Text<'a>),
    GetScript(Text<'a>),
    HaveSpace {
        name: Text<'a>,
        size: u64,
    },
    ListScripts,
    Logout,
    Noop(Option<Text<'a>>),
    PutScript {
        name: Text<'a>,
        script: Text<'a>,
    },
    RenameScript {
        from: Text<'a>,
        to: Text<'a>,
    },
    /// An empty name deactivates all scripts.
    SetActive(Text<'a>),
    StartTls,
    Unauthenticate,
}

/// Why a command failed to parse.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum SyntaxError {
    Keyword,
    Arguments,
}

impl<'a> Command<'a> {
    /// Parses a command as returned by [`Framer`](super::Framer).
    pub(crate) fn parse(bytes: &'a [u8]) -> Result<Self, SyntaxError> {
        let mut words = Words(bytes);
        let command = match words.atom().to_ascii_uppercase().as_slice() {
            b"AUTHENTICATE" => {
                Self::Authenticate { mechanism: words.string()?, initial: words.optional_string()? }
            }
            b"CAPABILITY" => Self::Capability,
            b"CHECKSCRIPT" => Self::CheckScript(words.string()?),
            b"DELETESCRIPT" => Self::DeleteScript(words.string()?),
            b"GETSCRIPT" => Self::GetScript(words.string()?),
            b"HAVESPACE" => Self::HaveSpace { name: words.string()?, size: words.number()? },
            b"LISTSCRIPTS" => Self::ListScripts,
            b"LOGOUT" => Self::Logout,
            b"NOOP" => Self::Noop(words.optional_string()?),
            b"PUTSCRIPT" => Self::PutScript { name: words.string()?, script: words.string()? },
            b"RENAMESCRIPT" => Self::RenameScript { from: words.string()?, to: words.string()? },
            b"SETACTIVE" => Self::SetActive(words.string()?),
            b"STARTTLS" => Self::StartTls,
            b"UNAUTHENTICATE" => Self::Unauthenticate,
            _ => return Err(SyntaxError::Keyword),
        };
        words.end()?;
        Ok(command)
    }
}

/// Parses a SASL response line, which is a single string (RFC 5804 §2.1).
pub(crate) fn sasl_response(bytes: &[u8]) -> Result<Text<'_>, SyntaxError> {
    let mut words = Words(bytes);
    let text = words.string()?;
    words.end()?;
    Ok(text)
}

/// The unparsed rest of a command.
struct Words<'a>(&'a [u8]);

impl<'a> Words<'a> {
    fn skip_space(&mut self) {
        self.0 = self.0.trim_ascii_start();
    }

    /// `atom`, possibly empty
    fn atom(&mut self) -> &'a [u8] {
        self.skip_space();
        let ends = |byte: &u8| !byte.is_ascii_graphic() || b"\"(){\\".contains(byte);
        let end = self.0.iter().position(ends).unwrap_or(self.0.len());
        let (atom, rest) = self.0.split_at(end);
        self.0 = rest;
        atom
    }

    /// `number`
    fn number(&mut self) -> Result<u64, SyntaxError> {
        let number = std::str::from_utf8(self.atom()).ok();
        let number = number.and_then(|number| number.parse().ok());
        number.ok_or(SyntaxError::Arguments)
    }

    /// `string`
    fn string(&mut self) -> Result<Text<'a>, SyntaxError> {
        self.skip_space();
        let string = match self.0.first() {
            Some(b'"') => self.quoted(),
            Some(b'{') => self.literal(),
            _ => None,
        };
        string.ok_or(SyntaxError::Arguments)
    }

    fn optional_string(&mut self) -> Result<Option<Text<'a>>, SyntaxError> {
        self.skip_space();
        if self.0.is_empty() { Ok(None) } else { self.string().map(Some) }
    }

    /// `quoted`, of any length, because some clients send SASL messages this way.
    fn quoted(&mut self) -> Option<Text<'a>> {
        let inside = self.0.strip_prefix(b"\"")?;
        let mut is_escaped = false;
        let end = inside.iter().position(|byte| {
            let is_end = *byte == b'"' && !is_escaped;
            is_escaped = *byte == b'\\' && !is_escaped;
            is_end
        })?;
        let (text, rest) = inside.split_at(end);
        self.0 = rest.strip_prefix(b"\"")?;
        // A quoted string cannot span lines: what follows a line ending is a literal.
        (!text.contains(&b'\n')).then(|| unescaped(text))
    }

    /// `literal-c2s`
    fn literal(&mut self) -> Option<Text<'a>> {
        let line_end = self.0.iter().position(|byte| *byte == b'\n')?;
        let (length, rest) = self.0.split_at(line_end + 1);
        let (text, rest) = rest.split_at_checked(super::string::literal_length(length)?)?;
        self.0 = rest;
        Some(Cow::Borrowed(text))
    }

    fn end(&mut self) -> Result<(), SyntaxError> {
        self.skip_space();
        if self.0.is_empty() { Ok(()) } else { Err(SyntaxError::Arguments) }
    }
}

fn unescaped(text: &[u8]) -> Text<'_> {
    if !text.contains(&b'\\') {
        return Cow::Borrowed(text);
    }
    let mut plain = Vec::with_capacity(text.len());
    let mut bytes = text.iter();
    while let Some(byte) = bytes.next() {
        plain.extend(match byte {
            b'\\' => bytes.next(),
            byte => Some(byte),
        });
    }
    Cow::Owned(plain)
}
