//! The mbox files of exports without a manifest: mboxrd, with UID and flags at the end of each header.
//!
//! Every `From ` line of a message is quoted and the added fields have a fixed position, so parsing them needs no
//! heuristics.

use std::io::{self, BufRead};

use mailstore::UidValidity;
use mailstore::flags::NamedFlags;
use mailstore::ports::MessageWithContent;

use crate::mbox::encoding::unquoted;
use crate::mbox::separator::{FromLine, Sender};
use crate::mbox::status::Status;

const SEPARATOR: &[u8] = b"From MAILER-DAEMON ";
/// The last fields of a header. Only the first message has the first one.
const ADDED: [&str; 5] = ["X-IMAPbase: ", "X-UID: ", "Status: ", "X-Status: ", "X-Keywords: "];

/// The location and flags of a message.
pub(super) struct LegacyEntry {
    pub(super) offset: u64,
    pub(super) length: usize,
    pub(super) flags: NamedFlags,
}

/// Passes each message to `each` with its offset and length, and returns UIDVALIDITY. `None`: the file is empty, or is not
/// in this format from its first byte to its last.
pub(crate) fn read(
    file: &mut impl BufRead,
    mut each: impl FnMut(MessageWithContent, u64, usize),
) -> io::Result<Option<UidValidity>> {
    let mut text = Vec::new();
    let mut line = Vec::new();
    let mut offset = 0;
    let mut validity = None;
    if !file.fill_buf()?.starts_with(SEPARATOR) {
        return Ok(None);
    }
    loop {
        line.clear();
        file.read_until(b'\n', &mut line)?;
        if !text.is_empty() && (line.is_empty() || line.starts_with(b"From ")) {
            let Some((message, base)) = decode(&text, offset == 0) else {
                return Ok(None);
            };
            validity = validity.or(base);
            each(message, offset, text.len());
            offset += text.len() as u64;
            text.clear();
        }
        if line.is_empty() {
            return Ok(validity);
        }
        text.extend_from_slice(&line);
    }
}

/// Decodes a message with its separator. The first message of a file also states UIDVALIDITY.
pub(super) fn decode(text: &[u8], is_first: bool) -> Option<(MessageWithContent, Option<UidValidity>)> {
    let text = text.strip_suffix(b"\n").filter(|text| text.starts_with(SEPARATOR))?;
    let mut lines = text.split_inclusive(|byte| *byte == b'\n');
    let internal_date = FromLine::parse(lines.next()?)?.date?;
    let mut lines: Vec<&[u8]> = lines.collect();
    let end = lines.iter().position(|line| *line == b"\n").unwrap_or(lines.len());
    let names = ADDED.get(usize::from(!is_first)..)?;
    let added: Vec<_> = lines.drain(end.checked_sub(names.len())?..end).collect();
    if !added.iter().zip(names).all(|(line, name)| line.starts_with(name.as_bytes())) {
        return None;
    }
    let status = Status::parse(&added.concat(), Sender::Other);
    let message = MessageWithContent {
        content: canonical(lines.into_iter().map(unquoted)).into(),
        flags: status.flags,
        internal_date,
        saved: None,
        uid: Some(status.uid?),
        uidl: None,
    };
    Some((message, status.base.map(|(validity, _)| validity)))
}

/// Joins lines with CRLF. The format does not preserve line endings, so messages are compared in this form.
pub(crate) fn canonical<'l>(lines: impl Iterator<Item = &'l [u8]>) -> Vec<u8> {
    let mut text = Vec::new();
    for line in lines {
        let length = line.iter().rposition(|byte| !b"\r\n".contains(byte));
        text.extend_from_slice(length.and_then(|last| line.get(..=last)).unwrap_or_default());
        text.extend_from_slice(b"\r\n");
    }
    text
}
