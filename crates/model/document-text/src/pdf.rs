//! PDF (ISO 32000-1): runs the text operators of each page.
//!
//! A PDF places glyphs, and need not have spaces. So a word ends where a glyph does not continue the previous one. `lopdf` has an
//! extractor, but it ignores positions, and the forms in which many invoices have all their text.

mod font;
mod matrix;
mod numbers;

use std::collections::BTreeMap;
use std::rc::Rc;

use lopdf::content::{Content, Operation};
use lopdf::{Dictionary, Document, Object, Stream, decode_text_string};

use crate::Error;
use crate::text::Text;
use font::Font;
use matrix::Matrix;

/// Maximum nesting of forms and of the page tree, either of which may contain itself.
const DEPTH_MAX: usize = 16;
/// The narrowest gap between words, as a share of the font size. Kerning is narrower, and the spaces of common fonts are wider.
const WORD_GAP_MIN: f32 = 0.15;
/// Character spacing up to this share of the font size is a style. Wider spacing stands for spaces.
const LETTER_SPACING_MAX: f32 = 0.2;

pub(crate) fn read(file: &[u8], text: &mut Text) -> Result<(), Error> {
    let document = Document::load_mem(file)?;
    if document.is_encrypted() {
        return Err(Error::Encrypted);
    }
    let mut reader = Reader {
        document: &document,
        text,
        fonts: BTreeMap::new(),
        last_glyph_end: None,
        is_gap_unknown: false,
    };
    for id in document.page_iter() {
        if reader.text.is_full() {
            break;
        }
        let resources = resources_of(&document, document.get_dictionary(id)?);
        reader.last_glyph_end = None;
        reader.run(document.get_page_content(id), resources, State::default(), 0);
        // The values of a form's fields.
        for annotation in document.get_page_annotations(id).unwrap_or_default() {
            if let Some(Object::Stream(appearance)) = lookup(&document, annotation, &[b"AP", b"N"]) {
                reader.last_glyph_end = None;
                reader.run_form(appearance, resources, State::default(), 0);
            }
            // Programs that fill forms often leave the appearance to the viewer (§12.7.2, `NeedAppearances`).
            if let Some(value) = field_value(&document, annotation) {
                reader.text.end_word();
                reader.text.push(&value);
            }
        }
    }
    Ok(())
}

/// Returns the text in the field that an annotation shows. A field with several annotations is their parent (§12.7.3.1).
fn field_value(document: &Document, annotation: &Dictionary) -> Option<String> {
    let own = lookup(document, annotation, &[b"V"]);
    let value = own.or_else(|| lookup(document, annotation, &[b"Parent", b"V"]))?;
    decode_text_string(value).ok()
}

/// Follows keys through nested dictionaries.
fn lookup<'a>(document: &'a Document, start: &'a Dictionary, keys: &[&[u8]]) -> Option<&'a Object> {
    let (last, parents) = keys.split_last()?;
    let mut dictionary = start;
    for key in parents {
        dictionary = dictionary.get_deref(key, document).ok()?.as_dict().ok()?;
    }
    dictionary.get_deref(last, document).ok()
}

/// Returns the dictionary that has a page's resources, which may be an ancestor (§7.7.3.4).
fn resources_of<'a>(document: &'a Document, page: &'a Dictionary) -> &'a Dictionary {
    let parent = |node: &&'a Dictionary| lookup(document, node, &[b"Parent"])?.as_dict().ok();
    let mut ancestors = std::iter::successors(Some(page), parent).take(DEPTH_MAX);
    ancestors.find(|node| node.has(b"Resources")).unwrap_or(page)
}

struct Reader<'a> {
    document: &'a Document,
    text: &'a mut Text,
    /// By the address of their dictionaries.
    fonts: BTreeMap<*const Dictionary, Rc<Font<'a>>>,
    /// Where on the page a glyph would continue the current word.
    last_glyph_end: Option<(f32, f32)>,
    /// Whether `last_glyph_end` tells only the line.
    is_gap_unknown: bool,
}

/// The part of the graphics state that places text (§9.3).
#[derive(Clone)]
struct State<'a> {
    page: Matrix,
    line: Matrix,
    glyph: Matrix,
    font: Option<Rc<Font<'a>>>,
    font_size: f32,
    character_spacing: f32,
    word_spacing: f32,
    horizontal_scale: f32,
    leading: f32,
}

impl Default for State<'_> {
    fn default() -> Self {
        Self {
            page: Matrix::IDENTITY,
            line: Matrix::IDENTITY,
            glyph: Matrix::IDENTITY,
            font: None,
            font_size: 1.0,
            character_spacing: 0.0,
            word_spacing: 0.0,
            horizontal_scale: 1.0,
            leading: 0.0,
        }
    }
}

impl State<'_> {
    fn advance(&mut self, distance: f32) {
        self.glyph = self.glyph.moved(distance * self.horizontal_scale, 0.0);
    }
}

impl<'a> Reader<'a> {
    /// Runs a content stream up to its first syntax error other than a malformed number. `owner` has its resources.
    fn run(&mut self, mut content: Vec<u8>, owner: &'a Dictionary, mut state: State<'a>, depth: usize) {
        numbers::zero_malformed(&mut content);
        let mut saved = Vec::new();
        for Operation { operator, operands } in Content::decode_iter(&content).map_while(Result::ok) {
            if self.text.is_full() {
                return;
            }
            let number =
                |at: usize| operands.get(at).and_then(|number| number.as_float().ok()).unwrap_or(0.0);
            let resource = |kind: &[u8]| {
                let name = operands.first()?.as_name().ok()?;
                lookup(self.document, owner, &[b"Resources", kind, name])
            };
            match operator.as_str() {
                "q" => saved.push(state.clone()),
                "Q" => state = saved.pop().unwrap_or(state),
                "cm" => state.page = Matrix::of(&operands).then(state.page),
                "Tc" => state.character_spacing = number(0),
                "Tw" => state.word_spacing = number(0),
                "Tz" => state.horizontal_scale = number(0) / 100.0,
                "TL" => state.leading = number(0),
                "Tf" => {
                    let font = resource(b"Font").and_then(|font| font.as_dict().ok());
                    state.font = font.map(|font| self.font(font));
                    state.font_size = number(1);
                }
                "BT" => self.start_line(Matrix::IDENTITY, &mut state),
                "Tm" => self.start_line(Matrix::of(&operands), &mut state),
                "Td" => self.start_line(state.line.moved(number(0), number(1)), &mut state),
                "TD" => {
                    state.leading = -number(1);
                    self.start_line(state.line.moved(number(0), number(1)), &mut state);
                }
                "T*" => self.start_line(state.line.moved(0.0, -state.leading), &mut state),
                "'" | "\"" => {
                    if operator == "\"" {
                        state.word_spacing = number(0);
                        state.character_spacing = number(1);
                    }
                    self.start_line(state.line.moved(0.0, -state.leading), &mut state);
                    self.show(operands.last().map(std::slice::from_ref).unwrap_or_default(), &mut state);
                }
                "Tj" => self.show(&operands, &mut state),
                "TJ" => {
                    if let Some(Object::Array(items)) = operands.first() {
                        self.show(items, &mut state);
                    }
                }
                "Do" => {
                    if let Some(Object::Stream(object)) = resource(b"XObject") {
                        self.run_form(object, owner, state.clone(), depth + 1);
                    }
                }
                _ => {}
            }
        }
    }

    /// Runs a form (§8.10), and skips an image.
    fn run_form(&mut self, form: &'a Stream, caller: &'a Dictionary, mut state: State<'a>, depth: usize) {
        let entry = |key: &[u8]| lookup(self.document, &form.dict, &[key]);
        if depth > DEPTH_MAX || matches!(entry(b"Subtype"), Some(Object::Name(name)) if name != b"Form") {
            return;
        }
        if let Some(Object::Array(matrix)) = entry(b"Matrix") {
            state.page = Matrix::of(matrix).then(state.page);
        }
        let owner = if form.dict.has(b"Resources") { &form.dict } else { caller };
        self.run(form.get_plain_content().unwrap_or_default(), owner, state, depth);
    }

    fn font(&mut self, dictionary: &'a Dictionary) -> Rc<Font<'a>> {
        let font = self.fonts.entry(std::ptr::from_ref(dictionary));
        Rc::clone(font.or_insert_with(|| Rc::new(Font::new(self.document, dictionary))))
    }

    fn start_line(&mut self, line: Matrix, state: &mut State<'a>) {
        state.line = line;
        state.glyph = line;
        // Without widths, the end of the last glyph was a guess.
        if !state.font.as_ref().is_none_or(|font| font.has_widths()) {
            self.is_gap_unknown = true;
        }
    }

    /// Shows strings, between which numbers adjust the position (§9.4.3).
    fn show(&mut self, items: &[Object], state: &mut State<'a>) {
        let Some(font) = state.font.clone() else {
            return;
        };
        for item in items {
            if let Ok(thousandths) = item.as_float() {
                state.advance(-thousandths / 1000.0 * state.font_size);
            }
            for code in item.as_str().unwrap_or_default().chunks(font.code_bytes()) {
                self.show_glyph(&font, code, state);
            }
        }
    }

    fn show_glyph(&mut self, font: &Font<'a>, code: &[u8], state: &mut State<'a>) {
        let size = state.font_size;
        let offset = self.last_glyph_end.map(|end| state.glyph.then(state.page).locate(end));
        match offset.map(|(x, y)| (x / size, y / size)) {
            // A superscript is raised by less.
            Some((_, y)) if y.abs() > 0.5 => self.text.end_line(),
            // Kerning and accents step back.
            Some((x, _)) if !self.is_gap_unknown && (-WORD_GAP_MIN..1.0).contains(&x) => {}
            _ => self.text.end_word(),
        }
        self.is_gap_unknown = false;
        self.text.push(&font.text(code));
        let spacing = state.character_spacing;
        let gap = if spacing / size > LETTER_SPACING_MAX { spacing } else { 0.0 };
        state.advance(font.width(code) * size + spacing - gap);
        self.last_glyph_end = Some(state.glyph.then(state.page).origin());
        state.advance(if code == b" " { gap + state.word_spacing } else { gap });
    }
}
