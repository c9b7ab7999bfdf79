//! Lenient streaming decoders for Content-Transfer-Encodings (RFC 2045 §6).

use crate::mime::part::TransferEncoding;

/// A streaming transfer decoder. A copy resumes from the same state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TransferDecoder {
    state: State,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Identity,
    Base64 { bits: u32, count: u32 },
    QuotedPrintable(Escape),
}

/// The quoted-printable state between chunks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Escape {
    None,
    Equals,
    Digit(u8),
    /// After `=` and white space, which is a soft line break only if the line ends.
    SoftBreak(Blanks),
    Blanks(Blanks),
}

/// Pending spaces and tabs, dropped if the line ends after them. One bit each, set for a tab, below a sentinel bit. A
/// line has at most 76 characters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Blanks(u128);

impl Blanks {
    const NONE: Self = Self(1);

    fn with(self, byte: u8) -> Self {
        Self(self.0 << 1 | u128::from(byte == b'\t'))
    }

    fn is_full(self) -> bool {
        self.0.leading_zeros() == 0
    }

    fn write(self, out: &mut Vec<u8>) {
        let places = (0..self.0.ilog2()).rev();
        out.extend(places.map(|place| if self.0 >> place & 1 == 1 { b'\t' } else { b' ' }));
    }
}

impl TransferDecoder {
    /// Returns a decoder for this encoding. Unknown encodings are passed through.
    pub fn new(encoding: TransferEncoding) -> Self {
        let state = match encoding {
            TransferEncoding::Identity | TransferEncoding::Unknown => State::Identity,
            TransferEncoding::Base64 => State::Base64 { bits: 0, count: 0 },
            TransferEncoding::QuotedPrintable => State::QuotedPrintable(Escape::None),
        };
        Self { state }
    }

    /// Appends the decoded bytes to `out`, never more than `bytes` plus buffered input.
    pub fn push(&mut self, bytes: &[u8], out: &mut Vec<u8>) {
        match &mut self.state {
            State::Identity => out.extend_from_slice(bytes),
            State::Base64 { bits, count } => {
                for &byte in bytes {
                    base64_digit(byte, bits, count, out);
                }
            }
            State::QuotedPrintable(escape) => {
                for &byte in bytes {
                    *escape = quoted_printable(*escape, byte, out);
                }
            }
        }
    }

    /// Flushes a trailing `=` and digit. A final `=` is a soft line break, and trailing white space is dropped as on
    /// any line.
    pub fn finish(self, out: &mut Vec<u8>) {
        if let State::QuotedPrintable(Escape::Digit(digit)) = self.state {
            out.extend([b'=', digit]);
        }
    }
}

/// RFC 2045 §6.8: bytes outside the alphabet are ignored. Padding starts a new quantum, because some senders
/// concatenate encoded chunks.
fn base64_digit(byte: u8, bits: &mut u32, count: &mut u32, out: &mut Vec<u8>) {
    if byte == b'=' {
        *bits = 0;
        *count = 0;
    }
    let Some(value) = base64_value(byte) else {
        return;
    };
    *bits = (*bits << 6 | u32::from(value)) & 0x00ff_ffff;
    *count += 6;
    if *count >= 8 {
        *count -= 8;
        out.extend((*bits >> *count).to_le_bytes().first());
    }
}

/// Returns the value of a base64 digit.
pub(super) fn base64_value(byte: u8) -> Option<u8> {
    Some(match byte {
        b'A'..=b'Z' => byte - b'A',
        b'a'..=b'z' => byte - b'a' + 26,
        b'0'..=b'9' => byte - b'0' + 52,
        b'+' => 62,
        b'/' => 63,
        _ => return None,
    })
}

/// RFC 2045 §6.7: trailing white space is transport padding and is deleted; a `=` that starts neither an escape nor a
/// soft line break is literal.
fn quoted_printable(escape: Escape, byte: u8, out: &mut Vec<u8>) -> Escape {
    match (escape, byte) {
        (Escape::None, b'=') => return Escape::Equals,
        (Escape::None, b' ' | b'\t') => return Escape::Blanks(Blanks::NONE.with(byte)),
        (Escape::Blanks(blanks), b' ' | b'\t') if !blanks.is_full() => {
            return Escape::Blanks(blanks.with(byte));
        }
        (Escape::Blanks(_), b'\r' | b'\n') => out.push(byte),
        (Escape::Blanks(blanks), _) => {
            blanks.write(out);
            return quoted_printable(Escape::None, byte, out);
        }
        (Escape::None, _) => out.push(byte),
        (Escape::Equals | Escape::SoftBreak(_), b'\n') => {}
        (Escape::Equals | Escape::SoftBreak(_), b'\r') => return Escape::SoftBreak(Blanks::NONE),
        (Escape::Equals, b' ' | b'\t') => return Escape::SoftBreak(Blanks::NONE.with(byte)),
        (Escape::SoftBreak(blanks), b' ' | b'\t') if !blanks.is_full() => {
            return Escape::SoftBreak(blanks.with(byte));
        }
        (Escape::Equals, _) if byte.is_ascii_hexdigit() => return Escape::Digit(byte),
        (Escape::Equals, _) => {
            out.push(b'=');
            return quoted_printable(Escape::None, byte, out);
        }
        (Escape::SoftBreak(blanks), _) => {
            out.push(b'=');
            blanks.write(out);
            return quoted_printable(Escape::None, byte, out);
        }
        (Escape::Digit(high), _) if byte.is_ascii_hexdigit() => out.push(hex(high) << 4 | hex(byte)),
        (Escape::Digit(high), _) => {
            out.extend([b'=', high]);
            return quoted_printable(Escape::None, byte, out);
        }
    }
    Escape::None
}

fn hex(digit: u8) -> u8 {
    match digit {
        b'0'..=b'9' => digit - b'0',
        b'a'..=b'f' => digit - b'a' + 10,
        _ => digit.wrapping_sub(b'A').wrapping_add(10),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(encoding: TransferEncoding, body: &str, expected: &str) {
        for piece in [1, 3, 1000] {
            let mut decoder = TransferDecoder::new(encoding);
            let mut out = Vec::new();
            for bytes in body.as_bytes().chunks(piece) {
                decoder.push(bytes, &mut out);
            }
            decoder.finish(&mut out);
            assert_eq!(String::from_utf8_lossy(&out), expected);
        }
    }

    #[test]
    fn base64() {
        check(TransferEncoding::Base64, "aGVsbG8=\r\nIHdvcmxk", "hello world");
        check(TransferEncoding::Base64, "aG!V*s\r\nbG8", "hello");
        check(TransferEncoding::Base64, "====", "");
    }

    #[test]
    fn quoted_printable() {
        check(TransferEncoding::QuotedPrintable, "caf=C3=a9 =\r\nx= \r\ny", "café xy");
        check(TransferEncoding::QuotedPrintable, "1=2 =4x =", "1=2 =4x ");
        check(TransferEncoding::QuotedPrintable, "x=4", "x=4");
        check(TransferEncoding::QuotedPrintable, "Total = 5 =\t =41", "Total = 5 =\t A");
        check(TransferEncoding::QuotedPrintable, "a \t b \t\r\nc=20 \n \t=\r\nd \t", "a \t b\r\nc \n \td");
        let long = format!("{}x", " \t".repeat(200));
        check(TransferEncoding::QuotedPrintable, &long, &long);
    }
}
