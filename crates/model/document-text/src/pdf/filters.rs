//! Resolves the filters that streams name by reference (ISO 32000-1 §7.3.10). `pdf_oxide` would leave such streams compressed.

use memchr::memmem;
use pdf_oxide::PdfDocument;
use pdf_oxide::object::{Object, ObjectRef};

const KEY: &[u8] = b"/Filter";
/// Room for a reference and the white space before it.
const VALUE_BYTES_MAX: usize = 24;
/// These names (§8.9.7) are no longer than a reference, so no offset in the file changes.
const ABBREVIATIONS: [(&str, &str); 5] = [
    ("FlateDecode", "/Fl"),
    ("LZWDecode", "/LZW"),
    ("ASCII85Decode", "/A85"),
    ("ASCIIHexDecode", "/AHx"),
    ("RunLengthDecode", "/RL"),
];

/// Replaces such references in the document's `source_bytes`. Returns whether it has found any.
pub(super) fn inline(document: &mut PdfDocument) -> bool {
    let file = &document.source_bytes;
    let edits: Vec<_> = memmem::find_iter(file, KEY)
        .filter_map(|at| {
            let start = at + KEY.len();
            Some((start, replacement(document, &file[start..file.len().min(start + VALUE_BYTES_MAX)])?))
        })
        .collect();
    for (start, name) in &edits {
        document.source_bytes[*start..start + name.len()].copy_from_slice(name.as_bytes());
    }
    !edits.is_empty()
}

/// Returns the name of the filter, padded to the length of the reference with which `value` begins.
fn replacement(document: &PdfDocument, value: &[u8]) -> Option<String> {
    let end = value.iter().position(|byte| *byte == b'R')?;
    let numbers: Vec<&str> = str::from_utf8(&value[..end]).ok()?.split_ascii_whitespace().collect();
    let [number, generation] = numbers[..] else {
        return None;
    };
    let filter = document.load_object(ObjectRef::new(number.parse().ok()?, generation.parse().ok()?)).ok()?;
    let name = match &filter {
        Object::Array(filters) if filters.len() == 1 => filters[0].as_name()?,
        other => other.as_name()?,
    };
    let (_, short) = ABBREVIATIONS.iter().find(|(long, _)| *long == name)?;
    Some(format!("{short:<width$}", width = end + 1))
}
