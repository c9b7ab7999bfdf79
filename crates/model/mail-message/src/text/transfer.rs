//! Lenient streaming decoders for Content-Transfer-Encodings (RFC 2045 §6).
//!
//! [`base64_digit`] and [`quoted_printable`] define the result, byte by byte. Well-formed stretches bypass them.

use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD;

use crate::mime::part::TransferEncoding;

/// The base64 that is decoded in one call. It bounds the work that a stray byte wastes.
const BLOCK_BYTES: usize = 4096;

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
                let mut digits = Vec::with_capacity(bytes.len().min(BLOCK_BYTES));
                for (index, unpadded) in split(bytes, b'=').enumerate() {
                    if index > 0 {
                        base64_digit(b'=', bits, count, out);
                    }
                    for block in unpadded.chunks(BLOCK_BYTES) {
                        digits.clear();
                        for line in split(block, b'\n') {
                            digits.extend_from_slice(line.trim_ascii_end());
                        }
                        base64_block(&digits, bits, count, out);
                    }
                }
            }
            State::QuotedPrintable(escape) => *escape = quoted_printable_runs(*escape, bytes, out),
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

/// Like `<[u8]>::split`, with a vectorised search.
fn split(bytes: &[u8], separator: u8) -> impl Iterator<Item = &[u8]> {
    let mut next = 0;
    memchr::memchr_iter(separator, bytes).chain([bytes.len()]).map(move |end| {
        let start = std::mem::replace(&mut next, end + 1);
        bytes.get(start..end).unwrap_or_default()
    })
}

/// Decodes base64 without padding or line breaks. The library takes the whole quanta, unless one has a stray byte.
fn base64_block(mut digits: &[u8], bits: &mut u32, count: &mut u32, out: &mut Vec<u8>) {
    while *count != 0
        && let Some((&byte, rest)) = digits.split_first()
    {
        base64_digit(byte, bits, count, out);
        digits = rest;
    }
    let (quanta, rest) = digits.split_at(digits.len() / 4 * 4);
    let length = out.len();
    if STANDARD_NO_PAD.decode_vec(quanta, out).is_ok() {
        digits = rest;
    } else {
        out.truncate(length);
    }
    for &byte in digits {
        base64_digit(byte, bits, count, out);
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

/// Decodes quoted-printable, and takes each escape and each run of literal text in one step.
fn quoted_printable_runs(mut escape: Escape, mut bytes: &[u8], out: &mut Vec<u8>) -> Escape {
    loop {
        bytes = match (escape, bytes) {
            (_, []) => return escape,
            (Escape::None, [b'=', high, low, rest @ ..])
                if high.is_ascii_hexdigit() && low.is_ascii_hexdigit() =>
            {
                out.push(hex(*high) << 4 | hex(*low));
                rest
            }
            (Escape::None, [first, ..]) if *first != b'=' && !first.is_ascii_whitespace() => {
                let end = memchr::memchr3(b'=', b'\r', b'\n', bytes).unwrap_or(bytes.len());
                // Whether the white space at its end is text depends on what follows.
                let text = bytes.get(..end).unwrap_or_default().trim_ascii_end();
                out.extend_from_slice(text);
                bytes.get(text.len()..).unwrap_or_default()
            }
            (_, [byte, rest @ ..]) => {
                escape = quoted_printable(escape, *byte, out);
                rest
            }
        };
    }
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
    use proptest::collection::vec;
    use proptest::prelude::{ProptestConfig, Strategy, any};
    use proptest::sample::select;
    use proptest::test_runner::RngSeed;
    use proptest::{prop_assert_eq, prop_oneof, proptest};

    use super::{Escape, STANDARD_NO_PAD, TransferDecoder, TransferEncoding};

    /// Decodes base64 bit by bit.
    fn plain_base64(body: &[u8]) -> Vec<u8> {
        const ALPHABET: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
        let mut out = Vec::new();
        for unpadded in body.split(|byte| *byte == b'=') {
            let values = unpadded.iter().filter_map(|byte| memchr::memchr(*byte, ALPHABET));
            let bits: Vec<bool> =
                values.flat_map(|value| [32, 16, 8, 4, 2, 1].map(|bit| value & bit != 0)).collect();
            let (octets, _) = bits.as_chunks::<8>();
            out.extend(
                octets.iter().map(|octet| octet.iter().fold(0_u8, |byte, bit| byte << 1 | u8::from(*bit))),
            );
        }
        out
    }

    /// Decodes quoted-printable byte by byte.
    fn plain_quoted_printable(body: &[u8]) -> Vec<u8> {
        let mut out = Vec::new();
        let last =
            body.iter().fold(Escape::None, |escape, byte| super::quoted_printable(escape, *byte, &mut out));
        if let Escape::Digit(digit) = last {
            out.extend([b'=', digit]);
        }
        out
    }

    /// Returns lines of base64 of any width, between escapes, padding, white space and stray bytes.
    fn bodies() -> impl Strategy<Value = Vec<u8>> {
        let words =
            vec!["=", "==", "=\r\n", "=\n", "\r\n", "\r", "\n", " ", "\t", "\x0c", "=C3", "=a", "4", "x y"];
        let lines = (vec(any::<u8>(), 0..60), 1..90_usize, 1..90_usize).prop_map(|(data, times, width)| {
            let digits = base64::Engine::encode(&STANDARD_NO_PAD, data.repeat(times)).into_bytes();
            digits.chunks(width).collect::<Vec<&[u8]>>().join(&b"\r\n"[..])
        });
        let piece = prop_oneof![
            16 => select(words).prop_map(|word| word.as_bytes().to_vec()),
            2 => vec(any::<u8>(), 1..4),
            1 => vec(select(vec![b' ', b'\t']), 120..140),
            1 => lines,
        ];
        vec(piece, 0..40).prop_map(|pieces: Vec<Vec<u8>>| pieces.concat())
    }

    fn decode(encoding: TransferEncoding, body: &[u8], piece_bytes: usize) -> Vec<u8> {
        let mut decoder = TransferDecoder::new(encoding);
        let mut out = Vec::new();
        for bytes in body.chunks(piece_bytes) {
            decoder.push(bytes, &mut out);
        }
        decoder.finish(&mut out);
        out
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 256, rng_seed: RngSeed::Fixed(2045), ..ProptestConfig::default() })]

        #[test]
        fn any_body_in_any_pieces_decodes_as_byte_by_byte(body in bodies(), piece_bytes in 1..100_usize) {
            let from_base64 = plain_base64(&body);
            let from_quoted_printable = plain_quoted_printable(&body);
            for piece_bytes in [piece_bytes, 1 << 20] {
                prop_assert_eq!(&decode(TransferEncoding::Base64, &body, piece_bytes), &from_base64);
                prop_assert_eq!(&decode(TransferEncoding::QuotedPrintable, &body, piece_bytes), &from_quoted_printable);
            }
        }
    }

    fn check(encoding: TransferEncoding, body: &str, expected: &str) {
        for piece in [1, 3, 1000] {
            assert_eq!(String::from_utf8_lossy(&decode(encoding, body.as_bytes(), piece)), expected);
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
