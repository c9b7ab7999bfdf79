//! Encodes a message as a multi-line response (RFC 1939 §3).

use mailstore::ports::content::extend_without_nul;

/// Writes a message with CRLF line endings, dot-stuffing and a terminating dot.
///
/// A bare LF also ends a line: many clients treat it as a line ending, and a dot after it as the end of the message. A
/// message without a body still gets the empty line after its header, which Outlook Express waits for. NUL, at which
/// Outlook stops, becomes 0x80.
#[derive(Debug)]
pub(crate) struct MultilineEncoder {
    /// The number of body lines still to write; `None` for all.
    wanted: Option<u32>,
    in_body: bool,
    line: Line,
}

/// The state of the current line.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Line {
    Nothing,
    /// Only a carriage return: the line is empty if LF follows.
    Return,
    Text {
        /// Whether the line ends with a carriage return so far.
        returned: bool,
    },
}

impl MultilineEncoder {
    /// Starts a message, limited to `wanted` body lines.
    pub(crate) fn new(wanted: Option<u32>) -> Self {
        Self { wanted, in_body: false, line: Line::Nothing }
    }

    /// Returns whether more of the message is needed.
    pub(crate) fn is_open(&self) -> bool {
        !self.in_body || self.wanted != Some(0)
    }

    /// Writes the next bytes, up to the line limit.
    pub(crate) fn push(&mut self, bytes: &[u8], out: &mut Vec<u8>) {
        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            if !self.is_open() {
                return;
            }
            let text = piece.trim_suffix(b"\n");
            self.text(text, out);
            if text.len() < piece.len() {
                self.end_line(out);
            }
        }
    }

    /// Completes the last line and the header if necessary, and writes the terminator.
    pub(crate) fn end(mut self, out: &mut Vec<u8>) {
        if self.line != Line::Nothing {
            self.end_line(out);
        }
        if !self.in_body {
            out.extend_from_slice(b"\r\n");
        }
        out.extend_from_slice(b".\r\n");
    }

    fn text(&mut self, text: &[u8], out: &mut Vec<u8>) {
        let Some(last) = text.last() else {
            return;
        };
        if self.line == Line::Nothing && text.starts_with(b".") {
            out.push(b'.');
        }
        extend_without_nul(out, text);
        self.line = match self.line {
            Line::Nothing if text == b"\r" => Line::Return,
            _ => Line::Text { returned: *last == b'\r' },
        };
    }

    fn end_line(&mut self, out: &mut Vec<u8>) {
        let line = std::mem::replace(&mut self.line, Line::Nothing);
        if matches!(line, Line::Nothing | Line::Text { returned: false }) {
            out.push(b'\r');
        }
        out.push(b'\n');
        if self.in_body {
            self.wanted = self.wanted.map(|wanted| wanted.saturating_sub(1));
        } else {
            self.in_body = !matches!(line, Line::Text { .. });
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn written(message: &[u8], wanted: Option<u32>, piece: usize) -> String {
        let (mut lines, mut out) = (MultilineEncoder::new(wanted), Vec::new());
        for piece in message.chunks(piece) {
            lines.push(piece, &mut out);
        }
        lines.end(&mut out);
        String::from_utf8_lossy(&out).into_owned()
    }

    #[test]
    fn messages_are_dot_stuffed_and_terminated() {
        let cases = [
            ("a: b\r\n\r\nc\r\n", "a: b\r\n\r\nc\r\n.\r\n"),
            ("a: b\r\n\r\n.\r\n..\r\n.c", "a: b\r\n\r\n..\r\n...\r\n..c\r\n.\r\n"),
            // Bare LFs: a client that treats them as line endings must not see a terminator.
            ("a: b\n\n.\n.\r\nc\n", "a: b\r\n\r\n..\r\n..\r\nc\r\n.\r\n"),
            ("a: b\r\n\r\nc\0", "a: b\r\n\r\nc\u{fffd}\r\n.\r\n"),
            // Without a body.
            ("a: b\r\n", "a: b\r\n\r\n.\r\n"),
            ("a: b", "a: b\r\n\r\n.\r\n"),
            ("a: b\r\n\r\n", "a: b\r\n\r\n.\r\n"),
            ("a: b\r\n\r", "a: b\r\n\r\n.\r\n"),
            ("\r\nc", "\r\nc\r\n.\r\n"),
            ("a\r\rb\r\r\n", "a\r\rb\r\r\n\r\n.\r\n"),
        ];
        for (message, expected) in cases {
            assert_eq!(written(message.as_bytes(), None, usize::MAX), expected, "{message:?}");
        }
    }

    /// RFC 1939 §7: the header, the empty line, and the requested number of body lines.
    #[test]
    fn top_stops_after_the_requested_lines() {
        let message = b"a: b\r\n\r\none\r\ntwo\r\nthree";
        for (wanted, expected) in [
            (0, "a: b\r\n\r\n.\r\n"),
            (1, "a: b\r\n\r\none\r\n.\r\n"),
            (3, "a: b\r\n\r\none\r\ntwo\r\nthree\r\n.\r\n"),
            (9, "a: b\r\n\r\none\r\ntwo\r\nthree\r\n.\r\n"),
        ] {
            assert_eq!(written(message, Some(wanted), usize::MAX), expected, "{wanted}");
        }
    }

    proptest! {
        #[test]
        fn input_splitting_does_not_change_the_output(message in "[.a\r\n]{0,40}", wanted in proptest::option::of(0_u32..4), piece in 1_usize..9) {
            let whole = written(message.as_bytes(), wanted, usize::MAX);
            prop_assert_eq!(written(message.as_bytes(), wanted, piece), whole);
        }
    }
}
