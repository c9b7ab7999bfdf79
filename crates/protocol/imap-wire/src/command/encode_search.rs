//! Encodes SEARCH, SORT and THREAD commands.

use crate::command::encode::{astring, words};
use crate::command::{Search, Sort, Thread};
use crate::encode::{self, number};
use crate::types::{
    Charset, Date, EntryKind, FetchItem, Flag, ModSeqEntry, SearchKey, SearchReturn, SearchText,
};

impl Search {
    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        if let Some(returns) = self.returns {
            returns.encode(&self.update_items, out);
        }
        match &self.charset {
            Charset::Utf8 => {}
            Charset::UsAscii => out.extend_from_slice(b" CHARSET US-ASCII"),
            Charset::Other(label) => {
                out.extend_from_slice(b" CHARSET ");
                astring(out, label.as_bytes());
            }
        }
        self.encode_keys(out);
    }

    /// `search-criteria = charset 1*(SP search-key)` (RFC 5256 §5), with the space before it.
    fn encode_criteria(&self, out: &mut Vec<u8>) {
        out.push(b' ');
        match &self.charset {
            Charset::Utf8 => out.extend_from_slice(b"UTF-8"),
            Charset::UsAscii => out.extend_from_slice(b"US-ASCII"),
            Charset::Other(label) => astring(out, label.as_bytes()),
        }
        self.encode_keys(out);
    }

    fn encode_keys(&self, out: &mut Vec<u8>) {
        // Top-level keys get no parentheses, which would nest deeper than the parsed command.
        let keys = match &self.key {
            SearchKey::And(keys) => keys.as_slice(),
            key => std::slice::from_ref(key),
        };
        for key in keys {
            out.push(b' ');
            key.encode(out);
        }
    }
}

impl Sort {
    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        if let Some(returns) = self.search.returns {
            returns.encode(&self.search.update_items, out);
        }
        out.push(b' ');
        encode::list(out, &self.criteria, |out, criterion| {
            out.extend_from_slice(if criterion.reverse { b"REVERSE ".as_slice() } else { b"" });
            out.extend_from_slice(criterion.key.name().as_bytes());
        });
        self.search.encode_criteria(out);
    }
}

impl Thread {
    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        out.push(b' ');
        out.extend_from_slice(self.algorithm.name().as_bytes());
        self.search.encode_criteria(out);
    }
}

impl SearchReturn {
    /// `search-return-opts` (RFC 4466 §3), with the space before it.
    fn encode(self, update_items: &[FetchItem], out: &mut Vec<u8>) {
        out.extend_from_slice(b" RETURN ");
        words(
            out,
            &[
                (self.min, "MIN"),
                (self.max, "MAX"),
                (self.all, "ALL"),
                (self.count, "COUNT"),
                (self.save, "SAVE"),
                (self.relevancy, "RELEVANCY"),
                (self.context, "CONTEXT"),
                (self.update && update_items.is_empty(), "UPDATE"),
                (self.partial.is_some(), "PARTIAL"),
            ],
        );
        if let Some(range) = self.partial {
            // The range follows PARTIAL, which is the last word.
            out.pop();
            out.push(b' ');
            range.encode(out);
            out.push(b')');
        }
        if self.update && !update_items.is_empty() {
            out.pop();
            if !out.ends_with(b"(") {
                out.push(b' ');
            }
            out.extend_from_slice(b"UPDATE ");
            encode::list(out, update_items, |out, item| item.encode(out));
            out.push(b')');
        }
    }
}

impl SearchKey {
    fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Self::And(keys) => encode::list(out, keys, |out, key| key.encode(out)),
            Self::Or(left, right) => {
                out.extend_from_slice(b"OR ");
                left.encode(out);
                out.push(b' ');
                right.encode(out);
            }
            Self::Not(key) => {
                out.extend_from_slice(b"NOT ");
                key.encode(out);
            }
            Self::Fuzzy(key) => {
                out.extend_from_slice(b"FUZZY ");
                key.encode(out);
            }
            Self::Sequence(set) => set.encode(out),
            Self::Uid(set) => {
                out.extend_from_slice(b"UID ");
                set.encode(out);
            }
            Self::Flag(flag) => flag_key(out, "", flag),
            Self::NoFlag(flag) => flag_key(out, "UN", flag),
            Self::All => out.extend_from_slice(b"ALL"),
            Self::Recent => out.extend_from_slice(b"RECENT"),
            Self::New => out.extend_from_slice(b"NEW"),
            Self::Old => out.extend_from_slice(b"OLD"),
            Self::SaveDateSupported => out.extend_from_slice(b"SAVEDATESUPPORTED"),
            _ => self.encode_with_argument(out),
        }
    }

    /// Encodes the keys that have one argument and no nested keys.
    fn encode_with_argument(&self, out: &mut Vec<u8>) {
        match self {
            Self::Bcc(value) => text(out, "BCC ", value),
            Self::Body(value) => text(out, "BODY ", value),
            Self::Cc(value) => text(out, "CC ", value),
            Self::From(value) => text(out, "FROM ", value),
            Self::Subject(value) => text(out, "SUBJECT ", value),
            Self::Text(value) => text(out, "TEXT ", value),
            Self::To(value) => text(out, "TO ", value),
            Self::Header(header) => {
                out.extend_from_slice(b"HEADER ");
                astring(out, &header.name);
                text(out, " ", &header.text);
            }
            Self::Before(value) => day(out, "BEFORE ", *value),
            Self::On(value) => day(out, "ON ", *value),
            Self::Since(value) => day(out, "SINCE ", *value),
            Self::SentBefore(value) => day(out, "SENTBEFORE ", *value),
            Self::SentOn(value) => day(out, "SENTON ", *value),
            Self::SentSince(value) => day(out, "SENTSINCE ", *value),
            Self::SavedBefore(value) => day(out, "SAVEDBEFORE ", *value),
            Self::SavedOn(value) => day(out, "SAVEDON ", *value),
            Self::SavedSince(value) => day(out, "SAVEDSINCE ", *value),
            Self::Larger(value) => count(out, "LARGER ", *value),
            Self::Smaller(value) => count(out, "SMALLER ", *value),
            Self::Older(value) => count(out, "OLDER ", value.get().into()),
            Self::Younger(value) => count(out, "YOUNGER ", value.get().into()),
            Self::UidAfter(uid) => count(out, "UIDAFTER ", uid.get().into()),
            Self::UidBefore(uid) => count(out, "UIDBEFORE ", uid.get().into()),
            Self::ModSeq(entry, value) => {
                out.extend_from_slice(b"MODSEQ ");
                if let Some(entry) = entry {
                    mod_seq_entry(out, entry);
                }
                number(out, value.get());
            }
            Self::Filter(name) => out.extend_from_slice(format!("FILTER {}", name.as_str()).as_bytes()),
            Self::EmailId(id) => out.extend_from_slice(format!("EMAILID {id}").as_bytes()),
            Self::ThreadId(id) => out.extend_from_slice(format!("THREADID {id}").as_bytes()),
            _ => {}
        }
    }
}

fn text(out: &mut Vec<u8>, name: &str, value: &SearchText) {
    out.extend_from_slice(name.as_bytes());
    astring(out, &value.0);
}

fn day(out: &mut Vec<u8>, name: &str, value: Date) {
    out.extend_from_slice(name.as_bytes());
    value.encode(out);
}

fn count(out: &mut Vec<u8>, name: &str, value: u64) {
    out.extend_from_slice(name.as_bytes());
    number(out, value);
}

fn flag_key(out: &mut Vec<u8>, prefix: &str, flag: &Flag) {
    out.extend_from_slice(prefix.as_bytes());
    let name = match flag {
        Flag::Answered => "ANSWERED",
        Flag::Flagged => "FLAGGED",
        Flag::Deleted => "DELETED",
        Flag::Seen => "SEEN",
        Flag::Draft => "DRAFT",
        Flag::Keyword(keyword) => {
            out.extend_from_slice(b"KEYWORD ");
            keyword.as_str()
        }
    };
    out.extend_from_slice(name.as_bytes());
}

/// `entry-name SP entry-type-req SP` (RFC 7162 §7)
fn mod_seq_entry(out: &mut Vec<u8>, entry: &ModSeqEntry) {
    let mut name = b"/flags/".to_vec();
    entry.flag.as_ref().encode(&mut name);
    encode::string(out, &name);
    out.extend_from_slice(match entry.kind {
        EntryKind::Private => b" priv ".as_slice(),
        EntryKind::Shared => b" shared ",
        EntryKind::All => b" all ",
    });
}
