//! A lenient parser for IMAP responses.

use bytes::Bytes;
use tokio::io::AsyncRead;

use crate::error::ImportError;
use crate::wire::ReadBuffer;

/// Maximum nesting depth of lists. The requested responses need two levels.
const DEPTH_MAX: usize = 32;

/// An IMAP data value (RFC 3501 §4).
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Value {
    /// An atom, number or flag, including `NIL`.
    Atom(Bytes),
    /// A quoted string or a literal.
    Text(Bytes),
    /// A parenthesized list.
    List(Vec<Value>),
    /// A literal that was discarded because of its size.
    Oversized,
}

/// The condition of a tagged or untagged status response.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Condition {
    Ok,
    No,
    Bad,
    PreAuth,
    Bye,
}

/// A status response: the condition, and the text with its response code.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Status {
    pub(crate) condition: Condition,
    pub(crate) text: String,
}

/// One response.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Response {
    /// A continuation request.
    Continue(Bytes),
    /// A command completion.
    Tagged { tag: Bytes, status: Status },
    /// An untagged status response, such as `* OK`.
    Status(Status),
    /// Any other untagged response, without its `*`.
    Untagged(Vec<Value>),
}

impl Value {
    /// Returns the bytes of a string or atom; `None` for `NIL` and lists.
    pub(crate) fn bytes(&self) -> Option<&Bytes> {
        match self {
            Self::Atom(name) if name.eq_ignore_ascii_case(b"NIL") => None,
            Self::Atom(bytes) | Self::Text(bytes) => Some(bytes),
            Self::List(_) | Self::Oversized => None,
        }
    }

    /// Returns the items of a list, or an empty slice for other values.
    pub(crate) fn items(&self) -> &[Value] {
        match self {
            Self::List(values) => values,
            Self::Atom(_) | Self::Text(_) | Self::Oversized => &[],
        }
    }

    /// Returns whether this is the atom `name`, ignoring case.
    pub(crate) fn is(&self, name: &str) -> bool {
        matches!(self, Self::Atom(atom) if atom.eq_ignore_ascii_case(name.as_bytes()))
    }

    /// Parses the value as a number.
    pub(crate) fn number(&self) -> Option<u64> {
        std::str::from_utf8(self.bytes()?).ok()?.parse().ok()
    }
}

impl Status {
    /// Parses the text after a tag. Returns `None` if it is not a status response.
    fn parse(line: &[u8]) -> Option<Self> {
        let text = String::from_utf8_lossy(line);
        let (word, text) = text.split_once(' ').unwrap_or((&text, ""));
        let condition = match word.to_ascii_uppercase().as_str() {
            "OK" => Condition::Ok,
            "NO" => Condition::No,
            "BAD" => Condition::Bad,
            "PREAUTH" => Condition::PreAuth,
            "BYE" => Condition::Bye,
            _ => return None,
        };
        let text = text.trim().to_owned();
        Some(Self { condition, text })
    }

    /// Returns the arguments of a response code: `7` for `UIDNEXT` in `[UIDNEXT 7] next`.
    pub(crate) fn code(&self, name: &str) -> Option<&str> {
        let (code, _) = self.text.strip_prefix('[')?.split_once(']')?;
        let (found, words) = code.split_once(' ').unwrap_or((code, ""));
        found.eq_ignore_ascii_case(name).then_some(words)
    }
}

/// Returns the next response.
pub(crate) async fn next(
    wire: &mut ReadBuffer,
    stream: &mut (impl AsyncRead + Unpin),
) -> Result<Response, ImportError> {
    let line = wire.line(stream).await?;
    if let Some(text) = line.strip_prefix(b"+") {
        return Ok(Response::Continue(line.slice_ref(text.trim_ascii())));
    }
    let (tag, rest) = match line.iter().position(|byte| *byte == b' ') {
        Some(end) => (line.slice(..end), line.slice(end + 1..)),
        None => return Err(ImportError::Malformed("a response")),
    };
    match (tag.as_ref(), Status::parse(&rest)) {
        (b"*", Some(status)) => Ok(Response::Status(status)),
        (_, Some(status)) => Ok(Response::Tagged { tag, status }),
        (b"*", None) => Ok(Response::Untagged(read_values(wire, stream, rest).await?)),
        (_, None) => Err(ImportError::Malformed("a response")),
    }
}

/// Reads the values of a response, including its literals and the lines after them.
pub(crate) async fn read_values(
    wire: &mut ReadBuffer,
    stream: &mut (impl AsyncRead + Unpin),
    first: Bytes,
) -> Result<Vec<Value>, ImportError> {
    let mut lists = Lists::default();
    let mut line = first;
    loop {
        let (text, length) = match literal_prefix(&line) {
            Some((end, length)) => (line.slice(..end), Some(length)),
            None => (line, None),
        };
        lists.read(&text)?;
        let Some(length) = length else {
            return Ok(lists.finish());
        };
        lists.add(wire.literal(stream, length).await?.map_or(Value::Oversized, Value::Text));
        line = wire.line(stream).await?;
    }
}

/// Returns the offset of the literal prefix at the end of a line, and the literal's length. Also accepts `~{n}`
/// (RFC 3516).
fn literal_prefix(line: &[u8]) -> Option<(usize, usize)> {
    let inner = line.strip_suffix(b"}")?;
    let start = memchr::memrchr(b'{', inner)?;
    let digits = inner.get(start + 1..)?;
    let digits = digits.trim_suffix(b"+");
    let length = std::str::from_utf8(digits).ok()?.parse().ok()?;
    let before = line.get(..start)?;
    Some((before.trim_suffix(b"~").len(), length))
}

/// The stack of open lists, outermost first.
struct Lists(Vec<Vec<Value>>);

impl Default for Lists {
    fn default() -> Self {
        Self(vec![Vec::new()])
    }
}

impl Lists {
    fn add(&mut self, value: Value) {
        if let Some(list) = self.0.last_mut() {
            list.push(value);
        }
    }

    fn close(&mut self) {
        // An unmatched closing parenthesis is ignored.
        if self.0.len() > 1
            && let Some(values) = self.0.pop()
        {
            self.add(Value::List(values));
        }
    }

    fn finish(mut self) -> Vec<Value> {
        while self.0.len() > 1 {
            self.close();
        }
        self.0.pop().unwrap_or_default()
    }

    fn read(&mut self, text: &Bytes) -> Result<(), ImportError> {
        let mut at = 0;
        while let Some(byte) = text.get(at) {
            match byte {
                b' ' => at += 1,
                b'(' if self.0.len() > DEPTH_MAX => {
                    return Err(ImportError::Malformed("a less deeply nested response"));
                }
                b'(' => {
                    self.0.push(Vec::new());
                    at += 1;
                }
                b')' => {
                    self.close();
                    at += 1;
                }
                b'"' => {
                    let (value, end) = quoted(text, at + 1);
                    self.add(Value::Text(value));
                    at = end;
                }
                _ => {
                    let rest = text.get(at..).unwrap_or_default();
                    let end = rest.iter().position(|byte| b" ()".contains(byte));
                    let end = at + end.unwrap_or(rest.len());
                    self.add(Value::Atom(text.slice(at..end)));
                    at = end;
                }
            }
        }
        Ok(())
    }
}

/// Parses the quoted string at `start`, and returns it with the offset after it. An unterminated string extends to the
/// end of the line.
fn quoted(text: &Bytes, start: usize) -> (Bytes, usize) {
    let rest = text.get(start..).unwrap_or_default();
    let first = memchr::memchr2(b'"', b'\\', rest).unwrap_or(rest.len());
    if rest.get(first) != Some(&b'\\') {
        return (text.slice(start..start + first), (start + first + 1).min(text.len()));
    }
    let mut value = Vec::with_capacity(rest.len());
    let mut bytes = rest.iter().enumerate();
    while let Some((at, byte)) = bytes.next() {
        match byte {
            b'"' => return (value.into(), start + at + 1),
            b'\\' => value.extend(bytes.next().map(|(_, escaped)| *escaped)),
            _ => value.push(*byte),
        }
    }
    (value.into(), text.len())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    async fn read(wire: &[u8]) -> Result<Vec<Response>, ImportError> {
        let (mut stream, mut wire) = (wire, ReadBuffer::default());
        let mut read = Vec::new();
        while !(stream.is_empty() && wire.is_empty()) {
            read.push(next(&mut wire, &mut stream).await?);
        }
        Ok(read)
    }

    fn atom(text: &'static str) -> Value {
        Value::Atom(Bytes::from_static(text.as_bytes()))
    }

    fn text(text: &'static str) -> Value {
        Value::Text(Bytes::from_static(text.as_bytes()))
    }

    #[tokio::test]
    async fn literals_and_quoted_strings_parse_alike() {
        let wire = b"* 1 FETCH (UID 7 FLAGS (\\Seen $x) BODY[] {5}\r\na)\r\n( X NIL)\r\n\
                     * 1 FETCH (UID 7 FLAGS (\\Seen $x) BODY[] \"a)\\\"\" X NIL)\n";
        let read = read(wire).await.expect("responses");
        let expected = |body| {
            let flags = Value::List(vec![atom("\\Seen"), atom("$x")]);
            let items = vec![atom("UID"), atom("7"), atom("FLAGS"), flags, atom("BODY[]"), body];
            let items = [items, vec![atom("X"), atom("NIL")]].concat();
            Response::Untagged(vec![atom("1"), atom("FETCH"), Value::List(items)])
        };
        assert_eq!(read, [expected(text("a)\r\n(")), expected(text("a)\""))]);
    }

    /// Human-readable text may end like a literal prefix, and some servers send 8-bit bytes anywhere.
    #[tokio::test]
    async fn status_text_does_not_start_a_literal() {
        let wire = "* OK [UIDNEXT 7] next {9}\r\nt1 NO {3}\r\n+ go\r\n* LIST () \"/\" \"Entw\u{fc}rfe\"\r\n* BYE\r\n";
        let read = read(wire.as_bytes()).await.expect("responses");
        let [
            Response::Status(status),
            Response::Tagged { tag, status: refused },
            Response::Continue(go),
            _,
            end,
        ] = read.as_slice()
        else {
            panic!("{read:?}");
        };
        assert_eq!((status.code("uidnext"), status.code("UID")), (Some("7"), None));
        assert_eq!((tag.as_ref(), refused.text.as_str()), (b"t1".as_slice(), "{3}"));
        assert_eq!(go.as_ref(), b"go");
        assert!(matches!(end, Response::Status(status) if status.condition == Condition::Bye));
    }

    #[tokio::test]
    async fn malformed_response_is_an_error() {
        for wire in ["SSH-2.0-OpenSSH\r\n", "* 1 FETCH (BODY[] {9}\r\nshort", "garbage here\r\n", "* OK"] {
            assert!(read(wire.as_bytes()).await.is_err(), "{wire}");
        }
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_do_not_panic(wire in proptest::collection::vec(
            prop_oneof![any::<u8>(), proptest::sample::select(b"*+ (){}\"\\\r\n12A".as_slice())], 0..200,
        )) {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build()?;
            let _ = runtime.block_on(read(&wire));
        }
    }
}
