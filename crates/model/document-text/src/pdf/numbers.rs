//! Repairs the numbers of a content stream. Viewers read on after one such as `--5` or `.`, but `lopdf` stops there.

use lopdf::content::Content;

/// An integer of up to this many bytes fits an `i64`.
const INTEGER_BYTES_MAX: usize = 18;

/// Overwrites each malformed number with zeros, and leaves strings as they are (§7.3.4).
///
/// An open parenthesis in a comment or an inline image is taken for the start of a string, so the numbers after it may stay malformed.
pub(super) fn zero_malformed(content: &mut [u8]) {
    let is_regular = |byte: u8| !byte.is_ascii_whitespace() && !b"()<>[]\\".contains(&byte);
    let mut open_parentheses = 0_usize;
    let mut is_escaped = false;
    let mut is_hexadecimal = false;
    for token in content.chunk_by_mut(|left, right| is_regular(*left) && is_regular(*right)) {
        if std::mem::take(&mut is_escaped) {
            continue;
        }
        let is_literal = open_parentheses > 0;
        match token.first().copied() {
            Some(b'\\') => is_escaped = is_literal,
            Some(b'(') => open_parentheses += 1,
            Some(b')') => open_parentheses = open_parentheses.saturating_sub(1),
            Some(b'<') if !is_literal => is_hexadecimal = true,
            Some(b'>') if !is_literal => is_hexadecimal = false,
            _ if !is_literal && !is_hexadecimal && is_malformed(token) => token.fill(b'0'),
            _ => {}
        }
    }
}

/// Returns whether a token has only the characters of a number, and `lopdf` cannot read it.
fn is_malformed(token: &[u8]) -> bool {
    if !token.iter().all(|byte| b"+-.0123456789".contains(byte)) {
        return false;
    }
    // Most numbers are spared the slower parser.
    if token.len() <= INTEGER_BYTES_MAX && str::from_utf8(token).is_ok_and(|text| text.parse::<f32>().is_ok())
    {
        return false;
    }
    let operation = [token, b" w".as_slice()].concat();
    !matches!(Content::decode_iter(&operation).next(), Some(Ok(_)))
}
