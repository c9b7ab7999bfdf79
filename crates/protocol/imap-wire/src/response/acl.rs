//! ACL, LISTRIGHTS and MYRIGHTS responses.

use crate::encode;
use crate::response::end_line;
use crate::types::{NameEncoding, encode_text};

/// Appends `* ACL mailbox identifier rights ...`.
///
/// `acl-data = "ACL" SP mailbox *(SP identifier SP rights)` (RFC 4314 §7)
pub fn acl(out: &mut Vec<u8>, mailbox: &str, entries: &[(&str, &str)], names: NameEncoding) {
    out.extend_from_slice(b"* ACL ");
    encode_text(out, mailbox, names);
    for (identifier, rights) in entries {
        words(out, &[identifier, rights]);
    }
    end_line(out);
}

/// Appends `* LISTRIGHTS mailbox identifier required optional...`.
///
/// `listrights-data = "LISTRIGHTS" SP mailbox SP identifier SP rights *(SP rights)` (RFC 4314 §7)
pub fn list_rights(
    out: &mut Vec<u8>,
    mailbox: &str,
    identifier: &str,
    required: &str,
    optional: &[&str],
    names: NameEncoding,
) {
    out.extend_from_slice(b"* LISTRIGHTS ");
    encode_text(out, mailbox, names);
    words(out, &[identifier, required]);
    words(out, optional);
    end_line(out);
}

/// Appends `* MYRIGHTS mailbox rights`.
///
/// `myrights-data = "MYRIGHTS" SP mailbox SP rights` (RFC 4314 §7)
pub fn my_rights(out: &mut Vec<u8>, mailbox: &str, rights: &str, names: NameEncoding) {
    out.extend_from_slice(b"* MYRIGHTS ");
    encode_text(out, mailbox, names);
    words(out, &[rights]);
    end_line(out);
}

fn words(out: &mut Vec<u8>, words: &[&str]) {
    for word in words {
        out.push(b' ');
        encode::astring(out, word.as_bytes());
    }
}
