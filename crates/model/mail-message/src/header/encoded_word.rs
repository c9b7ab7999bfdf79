//! Encoded words in header text (RFC 2047).

use crate::mime::part::TransferEncoding;
use crate::text::charset::{CharsetDecoder, decode_into};
use crate::text::transfer::TransferDecoder;

/// Decodes the encoded words in unfolded header text.
///
/// White space between encoded words is dropped (RFC 2047 §6.2). Adjacent words in the same charset are decoded
/// together, because senders split multi-byte characters across words.
pub(crate) fn decode_words(text: &[u8]) -> String {
    let mut out = Output::default();
    let mut plain_start = 0;
    let mut from = 0;
    while let Some(found) = memchr::memmem::find(text.get(from..).unwrap_or_default(), b"=?") {
        let start = from + found;
        from = start + 2;
        if let Some(word) = text.get(start..).and_then(encoded_word) {
            out.plain(text.get(plain_start..start).unwrap_or_default());
            from = start + word.len;
            plain_start = from;
            out.word(&word);
        }
    }
    out.plain(text.get(plain_start..).unwrap_or_default());
    out.flush();
    if !out.text.is_ascii() {
        // Some senders start every word with a byte order mark.
        out.text.retain(|character| character != '\u{feff}');
    }
    out.text
}

/// Returns whether header text is unlabelled ISO-2022-JP, as older Japanese clients send.
pub(crate) fn is_raw_iso_2022(text: &[u8]) -> bool {
    memchr::memchr_iter(0x1b, text).any(|at| text.get(at + 1) == Some(&b'$'))
}

struct Word<'a> {
    charset: &'a [u8],
    bytes: Vec<u8>,
    len: usize,
}

/// `encoded-word = "=?" charset "?" encoding "?" encoded-text "?="` (RFC 2047 §2)
fn encoded_word(text: &[u8]) -> Option<Word<'_>> {
    let mut fields = text.get(2..)?.splitn(4, |byte| *byte == b'?');
    let charset = fields.next()?;
    let encoding = fields.next()?;
    let encoded = fields.next()?;
    let behind = fields.next()?;
    let bytes = match encoding {
        [b'B' | b'b'] => transfer_decode(TransferEncoding::Base64, encoded),
        [b'Q' | b'q'] => {
            // "_" always means =20 (RFC 2047 §4.2). Literal spaces are invalid but occur, and must not be stripped as
            // trailing white space.
            let spaced: Vec<u8> = encoded
                .iter()
                .flat_map(|byte| match byte {
                    b'_' | b' ' => b"=20",
                    other => std::slice::from_ref(other),
                })
                .copied()
                .collect();
            transfer_decode(TransferEncoding::QuotedPrintable, &spaced)
        }
        _ => return None,
    };
    let closed = behind.first() == Some(&b'=') && !charset.is_empty();
    // RFC 2231 §5 allows a language after the charset.
    let charset = charset.split(|byte| *byte == b'*').next().unwrap_or_default();
    let len = text.len() - behind.len() + 1;
    closed.then_some(Word { charset, bytes, len })
}

fn transfer_decode(encoding: TransferEncoding, encoded: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(encoded.len());
    TransferDecoder::new(encoding).push(encoded, &mut out);
    out
}

#[derive(Default)]
struct Output<'a> {
    text: String,
    /// The charset and the decoder of the current run of encoded words.
    pending: Option<(&'a [u8], CharsetDecoder)>,
}

impl<'a> Output<'a> {
    fn plain(&mut self, bytes: &[u8]) {
        let is_gap = bytes.iter().all(|byte| matches!(byte, b' ' | b'\t' | b'\r' | b'\n'));
        if is_gap && self.pending.is_some() {
            // Trailing white space after the last word is dropped too; it is invisible anyway.
            return;
        }
        self.flush();
        let charset: &[u8] = if is_raw_iso_2022(bytes) { b"iso-2022-jp" } else { b"" };
        decode_into(charset, bytes, &mut self.text);
    }

    fn word(&mut self, word: &Word<'a>) {
        if self.pending.as_ref().is_some_and(|(charset, _)| !charset.eq_ignore_ascii_case(word.charset)) {
            self.flush();
        }
        let (_, decoder) =
            self.pending.get_or_insert_with(|| (word.charset, CharsetDecoder::new(word.charset)));
        decoder.push_word(&word.bytes, &mut self.text);
    }

    fn flush(&mut self) {
        if let Some((_, mut decoder)) = self.pending.take() {
            decoder.finish(&mut self.text);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(text: &str, expected: &str) {
        assert_eq!(decode_words(text.as_bytes()), expected, "{text}");
    }

    #[test]
    fn examples_of_rfc_2047_section_8() {
        check("=?ISO-8859-1?Q?a?=", "a");
        check("=?ISO-8859-1?Q?a?= b", "a b");
        check("=?ISO-8859-1?Q?a?= =?ISO-8859-1?Q?b?=", "ab");
        check("=?ISO-8859-1?Q?a?=  \t=?ISO-8859-1?Q?b?=", "ab");
        check("=?ISO-8859-1?Q?a_b?=", "a b");
        check("=?ISO-8859-1?Q?a_?= =?ISO-8859-1?Q?b ?=c", "a b c");
        check("=?ISO-8859-1?Q?a?= =?ISO-8859-2?Q?_b?=", "a b");
        check("=?US-ASCII*EN?Q?Keith_Moore?=", "Keith Moore");
    }

    #[test]
    fn split_characters_are_joined() {
        check("=?utf-8?B?w4M=?= =?utf-8?Q?=C3?= =?UTF-8?Q?=A9?=", "Ãé");
    }

    #[test]
    fn adjacent_words_in_stateful_charsets_are_joined() {
        check("=?ISO-2022-JP?B?GyRCMnE1RCROGyhC?= =?ISO-2022-JP?B?GyRCNUQ7dk8/GyhC?=", "会議の議事録");
        check("=?iso-2022-kr?B?GyQpQw5IOEBHDw==?= =?iso-2022-kr?B?GyQpQw43Tw8=?=", "회의록");
        check("=?hz-gb-2312?B?fns7YVJpfn0=?= =?hz-gb-2312?B?fns8R0I8fn0=?=", "会议记录");
        check("=?utf-7?B?K1R4cUxjREJ1LQ==?= =?utf-7?B?K2kzQk9pNU15LQ==?=", "会議の議事録");
        check("=?utf-16?B?//4aT3CLbjA=?= =?utf-16?B?//5wi4tOMpM=?=", "会議の議事録");
        check("=?utf-8?B?77u/5Lya6K2w44Gu?= =?utf-8?B?77u/6K2w5LqL6Yyy?=", "会議の議事録");
        check("=?iso-2022-cn?B?GyQpQQ47YVJpDw==?= =?iso-2022-cn?B?GyQpQQ48R0I8Dw==?=", "会议记录");
        check("=?utf-7?Q?caf+AOk?= =?utf-7?Q?+AOk?= =?utf-7?Q?s?=", "caféés");
        check("=?utf-7?Q?caf+AOk?= =?utf-7?Q?teria_x?=", "caféteria x");
        check("=?utf-7?Q?+ZeVnLIqe?= =?utf-7?Q?+ZeVnLIqe-?=", "日本語日本語");
    }

    #[test]
    fn text_may_be_split_into_words_at_any_byte() {
        let texts: [(&str, &[u8], &str); 13] = [
            ("unicode-1-1-utf-7", b"Sch+APY-n+ANw-bel", "SchönÜbel"),
            ("csUnicode11UTF7", b"Gr+APwA3wDpAMQ-rger 1+-1", "GrüßéÄrger 1+1"),
            ("utf-7", b"+ZeVnLIqeMG5PGotw2D3eAA-a", "日本語の会議😀a"),
            ("utf-7", b"+BB8EQAQ4BDIENQRC, +BDwEOARA", "Привет, мир"),
            ("iso-2022-jp", b"a\x1b$B2q5D\x1b(Bb", "a会議b"),
            ("iso-2022-kr", b"a\x1b$)C\x0eH8@G\x0fb", "a회의b"),
            ("hz-gb-2312", b"a~{;aRi~}b", "a会议b"),
            ("utf-16", b"\xff\xfea\x00=\xd8\x00\xde\x1aO", "a😀会"),
            ("shift_jis", b"\x95\x5c\x8e\xa6", "表示"),
            ("euc-kr", b"\xc8\xb8\xc0\xc7", "회의"),
            ("gb18030", b"\xbb\xe1\x949\xfc6", "会😀"),
            ("big5", b"\xb7|\xc4\xb3", "會議"),
            ("utf-8", b"\xc3\xa9\xf0\x9f\x98\x80", "é😀"),
        ];
        for (charset, bytes, expected) in texts {
            let word = |bytes: &[u8]| {
                let encoded: Vec<String> = bytes.iter().map(|byte| format!("={byte:02X}")).collect();
                format!("=?{charset}?Q?{}?=", encoded.concat())
            };
            for at in 0..=bytes.len() {
                let (first, second) = bytes.split_at(at);
                check(&format!("{} {}", word(first), word(second)), expected);
            }
            check(&bytes.chunks(1).map(word).collect::<String>(), expected);
        }
        check("=?utf-7?Q?+Ze?= =?utf-7?Q?VnLA-?=", "日本");
    }

    #[test]
    fn unlabelled_iso_2022_jp_is_decoded() {
        // The second character has the bytes that start an encoded word.
        check("Re: \x1b$B2q=?5D\x1b(B", "Re: 会戎議");
    }

    #[test]
    fn invalid_encoded_words_are_unchanged() {
        check("=?utf-8?X?a?= =?utf-8?Q?a =? x", "=?utf-8?X?a?= =?utf-8?Q?a =? x");
        check("a =??Q?b?=", "a =??Q?b?=");
    }
}
