//! Writes indented XML documents, and extracts text from a request.
//!
//! [`text_in`] does not use an XML parser, which would reject malformed requests that it accepts.

use std::borrow::Cow;

use quick_xml::Writer;
use quick_xml::escape::unescape;
use quick_xml::events::{BytesEnd, BytesStart, BytesText, Event};

/// An XML document under construction. All text is escaped.
pub(crate) struct Xml(Writer<Vec<u8>>);

impl Xml {
    /// Starts a document; `doctype` is the declaration before the root element.
    pub(crate) fn new(doctype: &str) -> Self {
        let prolog = format!("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n{doctype}");
        Self(Writer::new_with_indent(prolog.into_bytes(), ' ', 2))
    }

    /// Writes an element and its children.
    pub(crate) fn within(&mut self, tag: &str, attributes: &[(&str, &str)], inside: impl FnOnce(&mut Self)) {
        let mut start = BytesStart::new(tag);
        for (name, value) in attributes {
            start.push_attribute((*name, printable(value).as_str()));
        }
        self.write(Event::Start(start));
        inside(self);
        self.write(Event::End(BytesEnd::new(tag)));
    }

    /// Writes an element that contains only text.
    pub(crate) fn leaf(&mut self, tag: &str, text: &str) {
        self.within(tag, &[], |xml| xml.write(Event::Text(BytesText::new(&printable(text)))));
    }

    /// Writes an empty element.
    pub(crate) fn empty(&mut self, tag: &str) {
        self.write(Event::Empty(BytesStart::new(tag)));
    }

    /// Returns the document.
    pub(crate) fn end(self) -> String {
        String::from_utf8(self.0.into_inner()).expect("invariant: only strings were written") + "\n"
    }

    fn write(&mut self, event: Event<'_>) {
        self.0.write_event(event).expect("invariant: writing to a Vec succeeds");
    }
}

/// Drops control characters and the noncharacters that XML forbids.
fn printable(text: &str) -> String {
    text.replace(|c: char| c.is_control() || matches!(c, '\u{fffe}' | '\u{ffff}'), "")
}

/// Returns the content of the first element with this name, which must contain only text.
pub(crate) fn text_in(document: &str, tag: &str) -> Option<String> {
    let (_, rest) = document.split_once(&format!("<{tag}>"))?;
    let (text, _) = rest.split_once("</")?;
    // A request may leave the `&` of an address unescaped.
    Some(unescape(text).map_or_else(|_| text.to_owned(), Cow::into_owned))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_escaped() {
        let mut xml = Xml::new("");
        xml.within("a", &[("b", "\"><c>")], |xml| xml.leaf("d", "</d>&\u{0}x'"));
        let expected = "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<a b=\"&quot;&gt;&lt;c&gt;\">\n  \
                        <d>&lt;/d&gt;&amp;x&apos;</d>\n</a>\n";
        let written = xml.end();
        assert_eq!(written, expected);
        assert_eq!(text_in(&written, "d").as_deref(), Some("</d>&x'"));
        assert_eq!(text_in("<d>&amp;lt;</d>", "d").as_deref(), Some("&lt;"));
        assert_eq!(text_in("<d>a&b</d>", "d").as_deref(), Some("a&b"));
        assert_eq!(text_in("<d>", "d"), None);
    }
}
