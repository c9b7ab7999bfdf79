//! The charset that an HTML document declares for itself (HTML Standard §13.2.3.2).

use super::charset::{CharsetDecoder, decode};
use super::markup::attributes;

/// How much of a document is examined. Browsers prescan 1 KiB, but also honour a declaration after a long style sheet.
pub(super) const PRESCAN_BYTES_MAX: usize = 64 << 10;

/// Returns the charset label for a document that starts with these bytes, or `None` if the charset is best guessed.
pub(super) fn declared_charset(html: &[u8]) -> Option<String> {
    let html = html.get(..PRESCAN_BYTES_MAX).unwrap_or(html);
    if html.starts_with(b"\xff\xfe") || html.starts_with(b"\xfe\xff") {
        return Some("utf-16".to_owned());
    }
    // Templates keep a stale declaration after conversion to UTF-8, and other text is rarely valid UTF-8 by chance.
    let first = html.utf8_chunks().next()?;
    let is_cut_off =
        html.len() == PRESCAN_BYTES_MAX && first.valid().len() + first.invalid().len() == html.len();
    if !first.valid().is_ascii() && (first.invalid().is_empty() || is_cut_off) {
        return None;
    }
    let html = String::from_utf8_lossy(html).to_ascii_lowercase();
    let mut rest = html.as_str();
    loop {
        (_, rest) = rest.split_once('<')?;
        if rest.starts_with("!--") {
            (_, rest) = rest.split_once("-->")?;
        } else if let Some(meta) = rest.strip_prefix("meta") {
            let (tag, tail) = meta.split_once('>')?;
            if let Some(label) = meta_charset(tag) {
                // Guessing reads UTF-8 too, and tolerates Latin-1 in it.
                return (label != "utf-8").then(|| label.to_owned());
            }
            rest = tail;
        }
    }
}

/// Returns the usable charset label in the lower-case attributes of a `meta` element.
fn meta_charset(tag: &str) -> Option<&str> {
    let value_of = |wanted| attributes(tag).find_map(|(name, value)| (name == wanted).then_some(value));
    let value = match value_of("charset") {
        Some(value) => value,
        None if value_of("http-equiv") == Some("content-type") => {
            value_of("content")?.split_once("charset")?.1
        }
        None => return None,
    };
    let label =
        value.split(['=', '"', '\'', ' ', '\t', '\r', '\n', ';', '/']).find(|label| !label.is_empty())?;
    // A declaration that is readable as ASCII cannot be in UTF-16.
    let is_usable = CharsetDecoder::knows(label.as_bytes()) && decode(label.as_bytes(), b"<meta") == "<meta";
    is_usable.then_some(label)
}
