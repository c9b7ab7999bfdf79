//! Encodes the arguments of SELECT, LIST and the METADATA commands.

use super::{astring, mailbox, string, text, words};
use crate::command::{BasicList, GetMetadata, List, Literal, QResync, Select, SetMetadata};
use crate::encode::{self, LiteralForm, number};
use crate::types::{
    EntryDepth, EntryName, ListReturn, ListSelection, MailboxName, NameEncoding, encode_text_as,
};

impl Select {
    pub(super) fn encode(&self, out: &mut Vec<u8>, names: NameEncoding) {
        mailbox(out, &self.mailbox, names);
        match (&self.qresync, self.condstore) {
            (None, false) => {}
            (None, true) => out.extend_from_slice(b" (CONDSTORE)"),
            (Some(qresync), condstore) => {
                out.extend_from_slice(if condstore {
                    b" (CONDSTORE QRESYNC (".as_slice()
                } else {
                    b" (QRESYNC ("
                });
                qresync.encode(out);
                out.extend_from_slice(b"))");
            }
        }
    }
}

impl QResync {
    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        number(out, u64::from(self.uid_validity.0.get()));
        out.push(b' ');
        number(out, self.mod_seq.get());
        if let Some(uids) = &self.known_uids {
            out.push(b' ');
            uids.encode(out);
        }
        if let Some((numbers, uids)) = &self.sequence_match {
            out.extend_from_slice(b" (");
            numbers.encode(out);
            out.push(b' ');
            uids.encode(out);
            out.push(b')');
        }
    }
}

impl List {
    pub(super) fn encode(&self, out: &mut Vec<u8>, names: NameEncoding) {
        let ListSelection { subscribed, remote, recursive_match, special_use } = self.selection;
        if self.selection != ListSelection::default() {
            out.push(b' ');
            words(
                out,
                &[
                    (subscribed, "SUBSCRIBED"),
                    (remote, "REMOTE"),
                    (recursive_match, "RECURSIVEMATCH"),
                    (special_use, "SPECIAL-USE"),
                ],
            );
        }
        text(out, &self.reference, names);
        match self.patterns.as_slice() {
            // The extended syntax, where an empty name is ignored (RFC 9051 §6.3.9).
            [] => out.extend_from_slice(b" (\"\")"),
            [pattern] => text(out, pattern, names),
            patterns => {
                out.push(b' ');
                encode::list(out, patterns, |out, pattern| {
                    encode_text_as(out, pattern, names, LiteralForm::NonSynchronising);
                });
            }
        }
        if let Some(returns) = &self.returns {
            returns.encode(out);
        }
    }
}

impl ListReturn {
    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(b" RETURN ");
        words(
            out,
            &[
                (self.subscribed, "SUBSCRIBED"),
                (self.children, "CHILDREN"),
                (self.special_use, "SPECIAL-USE"),
                (self.my_rights, "MYRIGHTS"),
                (self.status.is_some(), "STATUS"),
            ],
        );
        if let Some(items) = &self.status {
            // The items follow STATUS, which is the last word.
            out.pop();
            out.push(b' ');
            encode::list(out, items, |out, item| out.extend_from_slice(item.name().as_bytes()));
            out.push(b')');
        }
        if !self.metadata.is_empty() {
            // Likewise, the entries follow METADATA.
            out.pop();
            if !out.ends_with(b"(") {
                out.push(b' ');
            }
            out.extend_from_slice(b"METADATA ");
            entries(out, &self.metadata);
            out.push(b')');
        }
    }
}

impl GetMetadata {
    pub(super) fn encode(&self, out: &mut Vec<u8>, names: NameEncoding) {
        if self.max_size.is_some() || self.depth != EntryDepth::default() {
            out.extend_from_slice(b" (DEPTH ");
            out.extend_from_slice(self.depth.name().as_bytes());
            if let Some(max_size) = self.max_size {
                out.extend_from_slice(b" MAXSIZE ");
                number(out, u64::from(max_size));
            }
            out.push(b')');
        }
        mailbox_or_server(out, self.mailbox.as_ref(), names);
        out.push(b' ');
        entries(out, &self.entries);
    }
}

impl SetMetadata {
    pub(super) fn encode(&self, out: &mut Vec<u8>, names: NameEncoding) {
        mailbox_or_server(out, self.mailbox.as_ref(), names);
        out.push(b' ');
        encode::list(out, &self.values, |out, (entry, value)| {
            astring(out, entry.as_str().as_bytes());
            out.push(b' ');
            match value {
                None => encode::nil(out),
                // Only a literal8 can hold NUL.
                Some(value) if value.contains(&0) => {
                    let literal =
                        Literal { bytes: encode::as_u64(value.len()), synchronising: false, binary: true };
                    literal.encode(out);
                    out.extend_from_slice(value);
                }
                Some(value) => string(out, value),
            }
        });
    }
}

fn entries(out: &mut Vec<u8>, entries: &[EntryName]) {
    encode::list(out, entries, |out, entry| astring(out, entry.as_str().as_bytes()));
}

/// ` mailbox`, or ` ""` for the server.
fn mailbox_or_server(out: &mut Vec<u8>, name: Option<&MailboxName>, names: NameEncoding) {
    text(out, name.map_or("", MailboxName::as_str), names);
}

impl BasicList {
    pub(super) fn encode(&self, out: &mut Vec<u8>, names: NameEncoding) {
        text(out, &self.reference, names);
        text(out, &self.pattern, names);
    }
}
