//! The IMAP4rev2 structure of a message, where it differs from IMAP4rev1.
//!
//! It is appended to the names section. Names are located by offset, so older versions ignore it:
//!
//! ```text
//! ..  BODY, BODYSTRUCTURE, the records of the parts, their names
//! ..  u32  length of each of the four
//! ```

use super::layout::array;
use super::parts::{self, Parts};
use crate::mime::bodystructure::{Form, write_body};
use crate::mime::content::MediaType;
use crate::mime::part::{Node, Revision};
use crate::mime::scan::scan;
use crate::source::MessageSource;
use crate::span::{index, position};

/// Maximum stored size. Beyond it, the message keeps its IMAP4rev1 structure.
const BYTES_MAX: usize = 64 << 20;

/// A body structure and its part map.
#[derive(Debug, Clone, Copy)]
pub(super) struct Structure<'a> {
    pub body: &'a [u8],
    pub bodystructure: &'a [u8],
    pub parts: Parts<'a>,
}

/// Serialises the IMAP4rev2 structure, given the IMAP4rev1 parts; empty if they are the same.
pub(super) fn write(message: MessageSource<'_>, nodes: &[Node]) -> Vec<u8> {
    let mut media_types = nodes.iter().filter_map(|node| node.content.media_type.as_ref());
    if !media_types.any(MediaType::is_global) {
        return Vec::new();
    }
    let nodes = scan(message, Revision::Rev2);
    let body = |form| {
        let mut out = Vec::new();
        write_body(&mut out, message, &nodes, form, Revision::Rev2);
        out
    };
    let (records, names) = parts::write(&nodes);
    let sections = [body(Form::Basic), body(Form::Extended), records, names];
    let mut out = sections.concat();
    if out.len() > BYTES_MAX {
        return Vec::new();
    }
    out.extend(sections.iter().flat_map(|section| position(section.len()).to_le_bytes()));
    out
}

/// Parses the structure from the end of the names section.
pub(super) fn read(names: &[u8]) -> Option<Structure<'_>> {
    let (mut rest, lengths) = names.split_last_chunk::<16>()?;
    let mut sections: [&[u8]; 4] = [&[]; 4];
    for (at, section) in sections.iter_mut().enumerate().rev() {
        let length = u32::from_le_bytes(array(lengths, 4 * at).ok()?);
        (rest, *section) = rest.split_at_checked(rest.len().checked_sub(index(length))?)?;
    }
    let [body, bodystructure, records, names] = sections;
    Some(Structure { body, bodystructure, parts: Parts::new(records, names) })
}
