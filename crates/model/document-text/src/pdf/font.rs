//! The text and the width of a font's character codes (ISO 32000-1 §9.6, §9.7).

use std::collections::BTreeMap;

use lopdf::{Dictionary, Document, Encoding, Object};

use super::lookup;

/// The last code and the width of runs of codes, by their first code.
type Widths = BTreeMap<i64, (i64, f32)>;

pub(super) struct Font<'a> {
    /// `None` if the font does not say which characters its glyphs are.
    encoding: Option<Encoding<'a>>,
    is_composite: bool,
    widths: Widths,
    default_width: f32,
    /// The unit of the widths, as a share of the font size.
    unit: f32,
}

impl<'a> Font<'a> {
    pub(super) fn new(document: &'a Document, font: &'a Dictionary) -> Self {
        let array = |owner, key| lookup(document, owner, &[key]).and_then(|array| array.as_array().ok());
        let first = |key| array(font, key)?.first().map(|item| resolve(document, item));
        let descendant = first(b"DescendantFonts").and_then(|descendant| descendant.as_dict().ok());
        let mut widths = Widths::new();
        let default_width = if let Some(descendant) = descendant {
            add_composite_widths(document, array(descendant, b"W").map_or(&[], Vec::as_slice), &mut widths);
            lookup(document, descendant, &[b"DW"]).and_then(number).unwrap_or(1000.0)
        } else {
            let first_code = lookup(document, font, &[b"FirstChar"]).and_then(|code| code.as_i64().ok());
            let listed = array(font, b"Widths").map_or(&[][..], Vec::as_slice);
            add_widths(document, first_code.unwrap_or(0), listed, &mut widths);
            500.0
        };
        let is_composite = descendant.is_some();
        // `lopdf` falls back to such an encoding, which would turn the numbers of glyphs into random letters.
        let is_guess =
            |encoding: &Encoding<'_>| is_composite && matches!(encoding, Encoding::OneByteEncoding(_));
        Self {
            encoding: font.get_font_encoding(document).ok().filter(|encoding| !is_guess(encoding)),
            is_composite,
            widths,
            default_width,
            unit: first(b"FontMatrix").and_then(number).unwrap_or(0.001),
        }
    }

    /// Returns the length of a code. The composite fonts that map to Unicode nearly all use two bytes.
    pub(super) fn code_bytes(&self) -> usize {
        if self.is_composite { 2 } else { 1 }
    }

    /// Returns `false` for the standard fonts, whose widths a viewer is expected to know.
    pub(super) fn has_widths(&self) -> bool {
        self.is_composite || !self.widths.is_empty()
    }

    pub(super) fn text(&self, code: &[u8]) -> String {
        let text = self.encoding.as_ref().and_then(|encoding| encoding.bytes_to_string(code).ok());
        text.unwrap_or_default()
    }

    /// Returns a glyph's width as a share of the font size.
    pub(super) fn width(&self, code: &[u8]) -> f32 {
        let code = code.iter().fold(0, |code, byte| code << 8 | i64::from(*byte));
        match self.widths.range(..=code).next_back() {
            Some((_, (last, width))) if code <= *last => width * self.unit,
            _ => self.default_width * self.unit,
        }
    }
}

/// Adds the widths of consecutive codes.
fn add_widths(document: &Document, first_code: i64, listed: &[Object], widths: &mut Widths) {
    for (code, width) in (first_code..=i64::from(u16::MAX)).zip(listed) {
        widths.insert(code, (code, number(resolve(document, width)).unwrap_or(0.0)));
    }
}

/// Adds entries of the forms `first [width ...]` and `first last width` (§9.7.4.3).
fn add_composite_widths(document: &Document, entries: &[Object], widths: &mut Widths) {
    let mut items = entries.iter().map(|item| resolve(document, item));
    while let Some(Object::Integer(first)) = items.next() {
        match items.next() {
            Some(Object::Array(listed)) => add_widths(document, *first, listed, widths),
            Some(Object::Integer(last)) => {
                widths.insert(*first, (*last, items.next().and_then(number).unwrap_or(0.0)));
            }
            _ => return,
        }
    }
}

fn resolve<'a>(document: &'a Document, object: &'a Object) -> &'a Object {
    document.dereference(object).map_or(object, |(_, target)| target)
}

fn number(object: &Object) -> Option<f32> {
    object.as_float().ok()
}
