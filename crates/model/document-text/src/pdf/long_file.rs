//! Reads one page of a long file without touching the others.
//!
//! Before `pdf_oxide` lays out a page, it reads all pages in search of running headers. A file that reaches a limit during that search
//! would yield no text at all. Its plain spans need no such search, and take a third of the time.

use pdf_oxide::layout::TextSpan;
use pdf_oxide::{PdfDocument, ReadingOrder};

use super::Page;

/// A gap of this many font sizes separates words.
const WORD_GAP: f32 = 0.15;

pub(crate) fn page(document: &PdfDocument, number: usize) -> pdf_oxide::error::Result<Page> {
    let spans = document.extract_spans_with_reading_order(number, ReadingOrder::ColumnAware)?;
    if spans.iter().filter(|span| needs_layout(span)).count() > spans.len() / 2 {
        return super::laid_out_page(document, number);
    }
    let mut lines = String::new();
    let mut previous: Option<&TextSpan> = None;
    for span in &spans {
        if let Some(before) = previous.replace(span) {
            let size = span.font_size.max(1.0);
            if (span.bbox.y - before.bbox.y).abs() > size / 2.0 {
                lines.push('\n');
            } else if (span.bbox.x - before.bbox.x - before.bbox.width).abs() > size * WORD_GAP {
                lines.push(' ');
            }
        }
        lines.push_str(&span.text);
    }
    // The search for annotations passes all earlier pages.
    if document.get_page(number)?.as_dict().is_some_and(|page| page.contains_key("Annots")) {
        for annotation in document.get_annotations(number).unwrap_or_default() {
            for words in [&annotation.contents, &annotation.field_value].into_iter().flatten() {
                lines.extend(["\n", words.as_str()]);
            }
        }
    }
    Ok(Page { lines, spans })
}

/// Returns whether a span is vertical, Hebrew or Arabic.
fn needs_layout(span: &TextSpan) -> bool {
    span.wmode == 1
        || span.text.contains(|character: char| {
            matches!(character, '\u{590}'..='\u{8ff}' | '\u{fb1d}'..='\u{fdff}' | '\u{fe70}'..='\u{fefc}')
        })
}
