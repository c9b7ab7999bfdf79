//! OpenDocument: ZIP files whose text is in XML parts.

use std::io::{self, BufRead, Read};

use quick_xml::escape::resolve_xml_entity;
use quick_xml::events::Event;

use crate::text::Text;
use crate::zip_file::open_part;
use crate::{damaged, locked};

/// The main text comes first, because the limit may cut off the rest. The styles have the headers and footers.
const PARTS: [&str; 2] = ["content.xml", "styles.xml"];

/// The local names of paragraphs, breaks and tabs. Any other element may begin in the middle of a word.
const SEPARATORS: &[&str] = &["p", "h", "tab", "s", "line-break", "note", "annotation"];

pub(crate) fn read(document: &[u8], text: &mut Text<'_>) -> io::Result<()> {
    if let Some(mut part) = open_part(document, "META-INF/manifest.xml").map_err(damaged)? {
        let mut manifest = Vec::new();
        part.read_to_end(&mut manifest).map_err(damaged)?;
        if String::from_utf8_lossy(&manifest).contains(":encryption-data") {
            return Err(locked());
        }
    }
    for name in PARTS {
        if let Some(mut part) = open_part(document, name).map_err(damaged)? {
            read_part(&mut *part, text)?;
        }
    }
    Ok(())
}

fn read_part(part: &mut dyn BufRead, text: &mut Text<'_>) -> io::Result<()> {
    let mut reader = quick_xml::Reader::from_reader(part);
    reader.config_mut().expand_empty_elements = true;
    let mut buffer = Vec::new();
    // The number of open elements, from the outermost one whose content is text.
    let mut depth = 0_usize;
    loop {
        buffer.clear();
        match reader.read_event_into(&mut buffer).map_err(damaged)? {
            Event::Start(element) => {
                let name = element.local_name().into_inner();
                // The templates of slides have a placeholder there.
                if name == "page-number" {
                    reader.read_to_end_into(element.name(), &mut Vec::new()).map_err(damaged)?;
                    continue;
                }
                if name == "p" || name == "h" || depth > 0 {
                    depth += 1;
                }
                if SEPARATORS.contains(&name) {
                    text.end_word();
                }
            }
            Event::End(element) => {
                depth = depth.saturating_sub(1);
                if SEPARATORS.contains(&element.local_name().into_inner()) {
                    text.end_word();
                }
            }
            Event::Text(content) if depth > 0 => text.push(&content)?,
            Event::CData(content) if depth > 0 => text.push(&content)?,
            Event::GeneralRef(reference) if depth > 0 => {
                match reference.resolve_char_ref().map_err(damaged)? {
                    Some(character) => text.push(character.encode_utf8(&mut [0; 4]))?,
                    None => text.push(resolve_xml_entity(&reference).unwrap_or_default())?,
                }
            }
            Event::Eof => return Ok(()),
            _ => {}
        }
    }
}
