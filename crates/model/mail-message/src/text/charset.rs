//! Streaming charset conversion to UTF-8.

use encoding_rs::{Decoder, Encoding};
use mail_parser::decoders::charsets::{DecoderFnc, charset_decoder};

use super::iso2022::{GraphicSet, Hz, Iso2022};
use super::legacy_charset;
use super::utf7::Utf7;
use super::utf16::{ByteOrder, Utf16};

/// Maximum bytes buffered for a charset that has no streaming decoder.
const WHOLE_BYTES_MAX: usize = 4 << 20;

/// A streaming charset decoder. Invalid bytes become U+FFFD.
pub(crate) struct CharsetDecoder {
    state: State,
}

enum State {
    /// No charset, or US-ASCII: read as UTF-8, and byte by byte as Latin-1 where the text is not UTF-8.
    Guess {
        carry: Vec<u8>,
    },
    Streaming(Box<Decoder>),
    Iso2022(Iso2022),
    Hz(Hz),
    Utf7(Utf7),
    Utf16(Utf16),
    /// A code page: ASCII, plus these characters for the upper half.
    Page(Vec<char>),
    /// A charset that `encoding_rs` leaves out because the web does not use it, such as IBM850.
    Whole {
        decode: DecoderFnc,
        bytes: Vec<u8>,
    },
}

impl CharsetDecoder {
    /// Returns whether a charset label is supported. An empty label means US-ASCII (RFC 2045 §5.2).
    pub fn knows(label: &[u8]) -> bool {
        is_ascii(bare(label)) || !Self::new(label).is_guessing()
    }

    /// Returns whether the label was missing, unknown or US-ASCII.
    pub fn is_guessing(&self) -> bool {
        matches!(self.state, State::Guess { .. })
    }

    /// Returns a decoder for a charset label; unknown ones are guessed at.
    pub fn new(label: &[u8]) -> Self {
        let label = bare(label);
        let guess = State::Guess { carry: Vec::new() };
        if is_ascii(label) {
            return Self { state: guess };
        }
        if let Some(state) = stateful(label) {
            return Self { state };
        }
        let whole = |decode: DecoderFnc| State::Whole { decode, bytes: Vec::new() };
        let encoding = Encoding::for_label_no_replacement(legacy_charset::known_name(label));
        let state = if let Some(encoding) = encoding {
            State::Streaming(Box::new(encoding.new_decoder_without_bom_handling()))
        } else if let Some(characters) = legacy_charset::upper_half(label) {
            State::Page(characters)
        } else {
            charset_decoder(label).map_or(guess, whole)
        };
        Self { state }
    }

    /// Decodes `bytes` into `out`; an incomplete trailing character is buffered.
    pub fn push(&mut self, bytes: &[u8], out: &mut String) {
        match &mut self.state {
            State::Guess { carry } => guess(carry, bytes, out),
            State::Streaming(decoder) => run(decoder, bytes, out, false),
            State::Iso2022(decoder) => bytes.iter().for_each(|byte| decoder.push(*byte, out)),
            State::Hz(decoder) => bytes.iter().for_each(|byte| decoder.push(*byte, out)),
            State::Utf7(decoder) => bytes.iter().for_each(|byte| decoder.push(*byte, out)),
            State::Utf16(decoder) => bytes.iter().for_each(|byte| decoder.push(*byte, out)),
            State::Page(characters) => {
                let character = |byte: &u8| match byte.checked_sub(0x80) {
                    Some(place) => characters.get(usize::from(place)).copied(),
                    None => Some(char::from(*byte)),
                };
                out.extend(bytes.iter().filter_map(character));
            }
            State::Whole { bytes: kept, .. } => {
                let room = WHOLE_BYTES_MAX.saturating_sub(kept.len()).min(bytes.len());
                kept.extend_from_slice(bytes.get(..room).unwrap_or_default());
            }
        }
    }

    /// As [`push`](Self::push), for one of several adjacent encoded words. RFC 2047 §5 requires each to be complete, but
    /// senders also split a text anywhere, so the state carries over.
    pub fn push_word(&mut self, bytes: &[u8], out: &mut String) {
        match &mut self.state {
            State::Utf7(decoder) => decoder.push_word(bytes),
            _ => self.push(bytes, out),
        }
    }

    /// Flushes buffered input. The decoder must not be used afterwards.
    pub fn finish(&mut self, out: &mut String) {
        match &mut self.state {
            State::Guess { carry } => out.extend(carry.drain(..).map(char::from)),
            State::Streaming(decoder) => run(decoder, b"", out, true),
            State::Iso2022(decoder) => decoder.finish(out),
            State::Hz(decoder) => decoder.finish(out),
            State::Utf7(decoder) => decoder.finish(out),
            State::Utf16(decoder) => decoder.finish(out),
            State::Page(_) => {}
            State::Whole { decode, bytes } => out.push_str(&decode(bytes)),
        }
    }
}

/// Returns the decoder of a charset with shift states or a byte order, however its name is punctuated.
fn stateful(label: &[u8]) -> Option<State> {
    let letters = label.iter().filter(|byte| byte.is_ascii_alphanumeric());
    let name: Vec<u8> = letters.map(u8::to_ascii_lowercase).collect();
    let name = name.trim_prefix(b"cs");
    let iso2022 = |g1| State::Iso2022(Iso2022::new(g1));
    Some(match name {
        b"iso2022kr" => iso2022(GraphicSet::KsX1001),
        b"iso2022cn" | b"iso2022cnext" => iso2022(GraphicSet::Gb2312),
        b"cp50220" | b"cp50221" | b"cp50222" => iso2022(GraphicSet::JisKatakana),
        _ if name.starts_with(b"iso2022jp") => iso2022(GraphicSet::JisKatakana),
        b"hz" | b"hzgb2312" => State::Hz(Hz::default()),
        b"utf7" | b"unicode11utf7" => State::Utf7(Utf7::default()),
        b"utf16" | b"ucs2" | b"iso10646ucs2" | b"unicode" => State::Utf16(Utf16::new(None)),
        b"utf16be" | b"unicodefffe" => State::Utf16(Utf16::new(Some(ByteOrder::Big))),
        b"utf16le" | b"unicodefeff" => State::Utf16(Utf16::new(Some(ByteOrder::Little))),
        _ => return None,
    })
}

fn is_ascii(label: &[u8]) -> bool {
    let labels = [b"us-ascii".as_slice(), b"ascii", b""];
    labels.iter().any(|known| known.eq_ignore_ascii_case(label))
}

/// Strips surrounding junk such as single quotes from a label; all charset names begin and end with a letter or digit.
fn bare(label: &[u8]) -> &[u8] {
    let is_name = |byte: &u8| byte.is_ascii_alphanumeric();
    let start = label.iter().position(is_name).unwrap_or(label.len());
    let end = label.iter().rposition(is_name).map_or(start, |last| last + 1);
    label.get(start..end).unwrap_or_default()
}

/// Decodes a whole text.
pub(crate) fn decode(label: &[u8], bytes: &[u8]) -> String {
    let mut out = String::with_capacity(bytes.len());
    decode_into(label, bytes, &mut out);
    out
}

/// Decodes a whole text and appends it.
pub(crate) fn decode_into(label: &[u8], bytes: &[u8], out: &mut String) {
    if (label.is_empty() || label.eq_ignore_ascii_case(b"utf-8"))
        && let Ok(text) = std::str::from_utf8(bytes)
    {
        return out.push_str(text);
    }
    let mut decoder = CharsetDecoder::new(label);
    decoder.push(bytes, out);
    decoder.finish(out);
}

fn run(decoder: &mut Decoder, mut bytes: &[u8], out: &mut String, last: bool) {
    loop {
        out.reserve(decoder.max_utf8_buffer_length(bytes.len()).unwrap_or(bytes.len()).max(16));
        let (result, read, _) = decoder.decode_to_string(bytes, out, last);
        bytes = bytes.get(read..).unwrap_or_default();
        if result == encoding_rs::CoderResult::InputEmpty {
            return;
        }
    }
}

fn guess(carry: &mut Vec<u8>, bytes: &[u8], out: &mut String) {
    let joined;
    let bytes = if carry.is_empty() {
        bytes
    } else {
        carry.extend_from_slice(bytes);
        joined = std::mem::take(carry);
        &joined
    };
    if let Ok(text) = std::str::from_utf8(bytes) {
        out.push_str(text);
        return;
    }
    let mut chunks = bytes.utf8_chunks().peekable();
    while let Some(chunk) = chunks.next() {
        out.push_str(chunk.valid());
        let cut_off = chunks.peek().is_none() && is_start_of_character(chunk.invalid());
        if cut_off {
            carry.extend_from_slice(chunk.invalid());
        } else {
            out.extend(chunk.invalid().iter().copied().map(char::from));
        }
    }
}

/// Returns whether the bytes are an incomplete UTF-8 sequence.
fn is_start_of_character(bytes: &[u8]) -> bool {
    std::str::from_utf8(bytes).is_err_and(|error| error.error_len().is_none())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(label: &str, bytes: &[u8], expected: &str) {
        assert_eq!(decode(label.as_bytes(), bytes), expected, "{label}");
        let mut decoder = CharsetDecoder::new(label.as_bytes());
        let mut out = String::new();
        for byte in bytes {
            decoder.push(&[*byte], &mut out);
        }
        decoder.finish(&mut out);
        assert_eq!(out, expected, "{label} byte by byte");
    }

    #[test]
    fn charsets() {
        check("iso-8859-1", b"caf\xe9", "café");
        check("ISO-2022-JP", b"\x1b$B%F%9%H\x1b(B", "テスト");
        check("utf-7", b"Hi Mom +Jjo-!", "Hi Mom \u{263a}!");
        check("gb2312", b"\xc4\xe3", "你");
        check("'iso-8859-2'", b"\xb1", "ą");
        check("=iso-8859-2", b"\xb1", "ą");
    }

    /// Charsets or aliases that `encoding_rs` does not support.
    #[test]
    fn legacy_charsets() {
        check("IBM437", b"\x81ber 5\x9c", "über 5£");
        check("cp852", b"\xa7lu\x9cou\x9fk\xec", "žluťoučký");
        check("cp862", b"\x99\x8c\x85\x8d", "שלום");
        check("cp949", b"\xc7\xd1\xb1\xdb", "한글");
        check("Cp932", b"\x93\xfa\x96{", "日本");
        check("cp950", b"\xa4\xa4\xa4\xe5", "中文");
        check("cp874", b"\xe4\xb7\xc2", "ไทย");
        check("cn-gb", b"\xd6\xd0\xce\xc4", "中文");
        check("iso-2022-jp-2", b"\x1b$B%F%9%H\x1b(B", "テスト");
        check("ISO-2022-KR", b"\x1b$)Ca \x0eGQ1[\x0f b", "a 한글 b");
    }

    /// RFC 1468, RFC 1557, RFC 1843, RFC 1922, RFC 2152, RFC 2781.
    #[test]
    fn stateful_charsets() {
        check("iso-2022-jp", b"\x1b$B2q5D$N\x1b(B\x1b$B5D;vO?\x1b(B", "会議の議事録");
        check("iso-2022-jp-1", b"\x1b$B?9\x1b$(Dl?\x1b$B30\x1b(B", "森鷗外");
        check("iso-2022-jp", b"\x1b(IC=D\x1b(J\x5c\x1b(B", "ﾃｽﾄ¥");
        check("csISO2022KR", b"\x1b$)C\x0eH8@G7O\x0f a", "회의록 a");
        check("HZ-GB-2312", b"a~~b ~{;aRi<GB<~}.", "a~b 会议记录.");
        check("utf-7", b"1+-1 +ZeVnLIqe a+2D3eAA-b +AOk-", "1+1 日本語 a😀b é");
        check("unicode-1-1-utf-7", b"+AOk.", "é.");
        check("utf-16", b"G\x00r\x00\xfc\x00\xdf\x00e\x00", "Grüße");
        check("utf-16", b"\x00G\x00r\x00\xfc\x00\xdf\x00e", "Grüße");
        check("utf-16", b"eg1\x90n0\x1aOp\x8b", "来週の会議");
        check("utf-16", b"ge\x9010nO\x1a\x8bp", "来週の会議");
        check("utf-16be", b"\x00a\xd8=\xde\x00", "a😀");
        check(
            "iso-2022-jp-2",
            b"\x1b$B8l\x1b(B \x1b$(CGQ\x1b(B \x1b$AUb\x1b(B \x1b$(D+1\x1b(B",
            "語 한 这 é",
        );
        check("iso-2022-jp-2", b"\x1b.A\x1bNia", "éa");
        check("iso-2022-cn", b"a \x1b$)A\x0e;aRi<GB<\x0f b\x0f", "a 会议记录 b");
        check("utf-16", b"\xfe\xffO\x1a\xff\xfep\x8b", "会議");
        check("hz", b"~{;a~}~\x0d\x0a~{Ri~}", "会议");
    }

    #[test]
    fn text_after_an_invalid_sequence_is_decoded() {
        check("iso-2022-jp", b"\x1b$B2\x1b(Ba", "\u{fffd}a");
        check("iso-2022-jp", b"\x1b$$$a", "\u{fffd}$a");
        check("iso-2022-cn", b"\x1b$)G\x0eD!\x0fa", "\u{fffd}a");
        check("utf-16be", b"\xd8=\x00a\x00", "\u{fffd}a\u{fffd}");
        check("hz", b"~{;\x0d\x0aa", "\u{fffd}\r\na");
    }

    #[test]
    fn unlabelled_text_is_guessed() {
        check("us-ascii", "né".as_bytes(), "né");
        check("", b"n\xe9!", "né!");
        check("x-unknown", b"\xe9", "é");
        check("", b"\xe2\x82", "\u{e2}\u{82}");
    }

    #[test]
    fn guessed_charsets_are_reported_as_unknown() {
        for label in ["", "US-ASCII", "utf-8", "cp437", "iso-2022-kr", "utf-7"] {
            assert!(CharsetDecoder::knows(label.as_bytes()), "{label}");
        }
        assert!(!CharsetDecoder::knows(b"x-unknown"));
    }
}
