//! PDF (ISO 32000-1): `pdf_oxide` reads each page, and this module joins the words that wrap at the end of a line.

mod filters;
pub(crate) mod long_file;

use std::collections::BTreeSet;
use std::io;

use memchr::memmem;
use pdf_oxide::PdfDocument;
use pdf_oxide::converters::ConversionOptions;
use pdf_oxide::layout::TextSpan;

use crate::text::{SOFT_HYPHEN, Text};
use crate::{damaged, locked};

/// The library lays out about a hundred pages in a second, so it would not finish a longer file within a child's CPU time.
pub(crate) const LAID_OUT_PAGES_MAX: usize = 250;
/// The library's caches of objects, forms and fonts can outgrow a child's memory, and have no settings. Reopening a file empties them.
/// That takes up to half a second, so it is done only after as many pages of a long file as fill this much of it on average.
const BYTES_PER_OPENING: usize = 4 << 20;

pub(crate) struct Page {
    pub(crate) lines: String,
    spans: Vec<TextSpan>,
}

pub(crate) fn read(mut file: Vec<u8>, text: &mut Text<'_>) -> io::Result<()> {
    end_objects_with_line_feeds(&mut file);
    let openings = file.len().div_ceil(BYTES_PER_OPENING);
    let mut document = open(file)?;
    if filters::inline(&mut document) {
        document = reopen(document)?;
    }
    let pages = document.page_count().map_err(damaged)?;
    let is_long = pages > LAID_OUT_PAGES_MAX;
    if !is_long {
        // Only reopening needs this second copy. It would not help here, because a layout reads all pages again.
        document.source_bytes = Vec::new();
    }
    let mut result = Ok(());
    for number in 0..pages {
        if is_long && number > 0 && number.is_multiple_of(pages.div_ceil(openings)) {
            document = reopen(document)?;
        }
        let page =
            if is_long { long_file::page(&document, number) } else { laid_out_page(&document, number) };
        match page {
            // The library takes a page whose content it cannot decode for an empty one.
            Ok(page) if page.lines.trim().is_empty() => {
                if let Err(error) = document.get_page_content_data(number) {
                    result = Err(damaged(error));
                }
            }
            Ok(page) => push_page(&page, text)?,
            Err(error) => result = Err(damaged(error)),
        }
    }
    result
}

/// Acrobat ends lines with CR. The library reads each object up to the next LF, which can be a megabyte away in a tagged file.
pub(crate) fn end_objects_with_line_feeds(mut file: &mut [u8]) {
    const END: &[u8] = b"endobj\r";
    let finder = memmem::Finder::new(END);
    while let Some(at) = finder.find(file) {
        file = &mut file[at + END.len() - 1..];
        file[0] = b'\n';
    }
}

fn laid_out_page(document: &PdfDocument, number: usize) -> pdf_oxide::error::Result<Page> {
    // Finding tables takes time, and only pads their cells.
    let options = ConversionOptions { extract_tables: false, ..ConversionOptions::default() };
    let lines = document.extract_text_with_options(number, &options)?;
    // The library has cached the spans.
    Ok(Page { lines, spans: document.extract_spans(number).unwrap_or_default() })
}

fn push_page(page: &Page, text: &mut Text<'_>) -> io::Result<()> {
    let lines = unwrapped(&page.lines);
    let spans: Vec<&str> = page.spans.iter().map(|span| span.text.as_str()).collect();
    text.push(&lines)?;
    text.push(&hyphenated_words(&lines, &spans))?;
    text.end_word();
    text.flush()
}

fn open(file: Vec<u8>) -> io::Result<PdfDocument> {
    let document = PdfDocument::from_bytes(file).map_err(damaged)?;
    // A file that only restricts printing or copying opens with the empty password.
    if document.is_authenticated() { Ok(document) } else { Err(locked()) }
}

/// Opens the document's `source_bytes` with empty caches.
fn reopen(mut document: PdfDocument) -> io::Result<PdfDocument> {
    let file = std::mem::take(&mut document.source_bytes);
    drop(document);
    pdf_oxide::clear_global_font_cache();
    pdf_oxide::clear_cmap_cache();
    open(file)
}

/// Joins the lines of a page, with a space unless a word continues.
fn unwrapped(lines: &str) -> String {
    let mut page = String::new();
    for line in lines.lines().map(str::trim).filter(|line| !line.is_empty()) {
        let before_hyphen = page.strip_suffix('-').and_then(|rest| rest.chars().next_back());
        if before_hyphen.is_some_and(char::is_lowercase) && line.starts_with(char::is_lowercase) {
            page.pop();
        } else {
            let continues_word = before_hyphen.is_some_and(char::is_alphanumeric)
                || page.ends_with(SOFT_HYPHEN)
                || page.ends_with(is_written_without_spaces) && line.starts_with(is_written_without_spaces);
            if !continues_word {
                page.push(' ');
            }
        }
        page.push_str(line);
    }
    page
}

/// Returns whether a character is Thai, Lao, Chinese or Japanese.
fn is_written_without_spaces(character: char) -> bool {
    matches!(
        character,
        '\u{e00}'..='\u{eff}' | '\u{2e80}'..='\u{312f}' | '\u{3400}'..='\u{9fff}' | '\u{f900}'..='\u{faff}' | '\u{ff01}'..='\u{ff9f}'
            | '\u{20000}'..='\u{3ffff}'
    )
}

/// Returns the words of a page that have lost a hyphen at the end of a line, with the hyphen and after a space each. A PDF does not tell
/// "in-voice" from "e-mail". The spans still have the hyphens, but need not be in reading order.
fn hyphenated_words(page: &str, spans: &[&str]) -> String {
    let heads: BTreeSet<&str> = spans
        .iter()
        .filter_map(|span| span.trim_end().strip_suffix('-')?.split_whitespace().next_back())
        .collect();
    let tails: BTreeSet<&str> = spans.iter().filter_map(|span| span.split_whitespace().next()).collect();
    let words: BTreeSet<&str> = page.split_whitespace().collect();
    let mut restored = String::new();
    for head in heads {
        for word in words.range(head..).take_while(|word| word.starts_with(head)) {
            let tail = &word[head.len()..];
            if tail.starts_with(char::is_lowercase) && tails.contains(tail) {
                restored.extend([" ", head, "-", tail]);
            }
        }
    }
    restored
}
