//! The preview: the start of what a person would read (RFC 8970 §3.1).

mod line;
mod parts;

use crate::header::parameter::parameter;
use crate::limits::{PREVIEW_PLAIN_BYTES_MAX, PREVIEW_SOURCE_BYTES_MAX};
use crate::mime::part::Node;
use crate::source::MessageSource;
use crate::span::{Span, index};
use crate::text::markup::{MarkupFilter, Scope};
use crate::text::stream::TextDecoder;
use line::{Line, PlainText};
use parts::{Format, readable_parts};

/// How much of a part is read at a time.
const READ_BYTES: usize = 64 << 10;

/// How much is decoded before checking whether the preview is complete.
const DECODE_BYTES: usize = 512;

/// Returns the preview text of a message, on one line, at most [`crate::limits::PREVIEW_CHARS_MAX`] characters.
///
/// It comes from the first part that has any text. Quoted and hidden text is used only if there is no other.
pub(crate) fn preview(message: MessageSource<'_>, nodes: &[Node]) -> String {
    let parts = readable_parts(nodes);
    for scope in [Scope::Fresh, Scope::All] {
        let mut budget = PREVIEW_SOURCE_BYTES_MAX;
        for (node, format) in &parts {
            let text = first_words(message, node, *format, scope, &mut budget);
            if !text.is_empty() {
                return text;
            }
        }
    }
    String::new()
}

/// Returns the preview of one part, and subtracts the bytes that it reads from `budget`.
fn first_words(
    message: MessageSource<'_>,
    node: &Node,
    format: Format,
    scope: Scope,
    budget: &mut usize,
) -> String {
    let (mut extractor, bytes_max) = match format {
        Format::Html => (Extractor::Html(MarkupFilter::new(scope)), *budget),
        Format::Plain => {
            (Extractor::Plain(PlainText::new(node, scope)), PREVIEW_PLAIN_BYTES_MAX.min(*budget))
        }
    };
    let start = index(node.body.start());
    let end = index(node.body.end()).min(start + bytes_max);
    let charset = parameter(node.content.parameters(), "charset").unwrap_or_default();
    let mut decoder = match format {
        Format::Html => TextDecoder::for_html(node.encoding(), charset),
        Format::Plain => TextDecoder::new(node.encoding(), charset),
    };
    let mut line = Line::default();
    let mut text = String::new();
    for at in (start..end).step_by(READ_BYTES) {
        let bytes = message.start_of(Span::between(at, end), READ_BYTES);
        *budget = budget.saturating_sub(bytes.len());
        for piece in bytes.chunks(DECODE_BYTES) {
            decoder.push(piece, &mut text);
            extractor.push(&text, &mut line);
            if line.is_full() {
                return line.finish();
            }
            text.clear();
        }
    }
    decoder.finish(&mut text);
    extractor.push(&text, &mut line);
    extractor.finish(&mut line);
    line.finish()
}

/// Turns the decoded content of a part into words.
enum Extractor {
    Plain(PlainText),
    Html(MarkupFilter),
}

impl Extractor {
    fn push(&mut self, text: &str, line: &mut Line) {
        match self {
            Self::Plain(plain) => plain.push(text, line),
            Self::Html(filter) => {
                let mut shown = String::new();
                filter.push(text, &mut shown);
                line.push(&shown);
            }
        }
    }

    fn finish(self, line: &mut Line) {
        match self {
            Self::Plain(mut plain) => plain.push("\n", line),
            Self::Html(mut filter) => {
                let mut shown = String::new();
                filter.finish(&mut shown);
                line.push(&shown);
            }
        }
    }
}
