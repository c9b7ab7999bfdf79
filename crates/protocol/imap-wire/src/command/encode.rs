//! Encodes commands as a client sends them, for tests and for connections to other servers.
//!
//! Literals are non-synchronising (RFC 7888), so a command can be sent in one write.

mod mailboxes;

use crate::command::{
    Addressing, Append, AppendMessage, Command, CommandBody, CopyOrMove, Fetch, Literal, MessageData,
    Replaced, Store, StoreAction,
};
use crate::encode::{self, LiteralForm, number};
use crate::types::{
    CollationOrder, Flag, LanguageRange, MailboxName, NameEncoding, Secret, SequenceNumber, encode_text_as,
};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

impl Command {
    /// Appends the command and its CRLF. [`crate::parse::command`] parses it back, given the same name encoding.
    pub fn encode(&self, out: &mut Vec<u8>, names: NameEncoding) {
        let spec = self.body.kind().spec();
        out.extend_from_slice(self.tag.as_str().as_bytes());
        out.extend_from_slice(match self.body.addressing() {
            Addressing::Sequence => b" ",
            Addressing::Uid => b" UID ",
        });
        out.extend_from_slice(spec.name.as_bytes());
        self.body.encode_arguments(out, names);
        out.extend_from_slice(b"\r\n");
    }
}

impl Append {
    /// Appends the command up to and including the literal header of its first message.
    pub fn encode(&self, out: &mut Vec<u8>, names: NameEncoding) {
        out.extend_from_slice(self.tag.as_str().as_bytes());
        match &self.replaces {
            None => out.extend_from_slice(b" APPEND"),
            Some(replaced) => replaced.encode(out),
        }
        mailbox(out, &self.mailbox, names);
        self.message.encode(out);
    }
}

impl Replaced {
    fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(match self.addressing {
            Addressing::Sequence => b" REPLACE ".as_slice(),
            Addressing::Uid => b" UID REPLACE ",
        });
        match self.message {
            SequenceNumber::Number(message) => number(out, u64::from(message.get())),
            SequenceNumber::Largest => out.push(b'*'),
        }
    }
}

impl AppendMessage {
    /// Appends everything that precedes a message's data, starting with the space. The caller then writes the data or
    /// the parts, `)` if the message is UTF8 or CATENATE, and CRLF or another message.
    pub fn encode(&self, out: &mut Vec<u8>) {
        if !self.flags.is_empty() {
            out.push(b' ');
            flags(out, &self.flags);
        }
        if let Some(date) = self.internal_date {
            out.push(b' ');
            date.encode(out);
        }
        match self.data {
            MessageData::Literal { literal, utf8 } => {
                out.extend_from_slice(if utf8 { b" UTF8 (".as_slice() } else { b" " });
                literal.encode(out);
            }
            MessageData::Parts => out.extend_from_slice(b" CATENATE ("),
        }
    }
}

impl Literal {
    /// Appends the header with its CRLF.
    pub fn encode(self, out: &mut Vec<u8>) {
        out.extend_from_slice(if self.binary { b"~{".as_slice() } else { b"{" });
        number(out, self.bytes);
        out.extend_from_slice(if self.synchronising { b"}\r\n".as_slice() } else { b"+}\r\n" });
    }
}

impl CommandBody {
    fn encode_arguments(&self, out: &mut Vec<u8>, names: NameEncoding) {
        match self {
            Self::Capability | Self::Noop | Self::Logout | Self::StartTls | Self::Namespace => {}
            Self::Idle | Self::Check | Self::Close | Self::Unselect | Self::Expunge => {}
            Self::Unauthenticate => {}
            Self::Notify(notify) => notify.encode(out, names),
            Self::Language(ranges) => astrings(out, ranges.iter().map(LanguageRange::as_str)),
            Self::Comparator(orders) => astrings(out, orders.iter().map(CollationOrder::as_str)),
            Self::Id(_)
            | Self::Authenticate { .. }
            | Self::Login { .. }
            | Self::Enable(_)
            | Self::Compress(_)
            | Self::GetQuota(_)
            | Self::SetQuota { .. }
            | Self::UidBatches { .. } => self.encode_session(out),
            Self::Select(_)
            | Self::Examine(_)
            | Self::Create { .. }
            | Self::Delete(_)
            | Self::Rename { .. }
            | Self::Subscribe(_)
            | Self::Unsubscribe(_)
            | Self::Status { .. }
            | Self::SetAcl { .. }
            | Self::DeleteAcl { .. }
            | Self::GetAcl(_)
            | Self::ListRights { .. }
            | Self::MyRights(_)
            | Self::GetQuotaRoot(_) => self.encode_mailbox(out, names),
            Self::List(list) => list.encode(out, names),
            Self::Lsub(list) | Self::Xlist(list) => list.encode(out, names),
            Self::ESearch(search) => search.encode(out, names),
            Self::GetMetadata(get) => get.encode(out, names),
            Self::SetMetadata(set) => set.encode(out, names),
            Self::UidExpunge(set) => {
                out.push(b' ');
                set.encode(out);
            }
            Self::Search(search) => search.encode(out),
            Self::Sort(sort) => sort.encode(out),
            Self::Thread(thread) => thread.encode(out),
            Self::Filter(filter) => filter.encode(out),
            Self::CancelUpdate(tags) => {
                for tag in tags {
                    out.push(b' ');
                    string(out, tag.as_str().as_bytes());
                }
            }
            Self::Fetch(fetch) => fetch.encode(out),
            Self::Store(store) => store.encode(out),
            Self::Copy(copy) | Self::Move(copy) => copy.encode(out, names),
            Self::GenUrlAuth(urls) => urls.iter().for_each(|url| url.encode(out)),
            Self::ResetKey(reset) => reset.encode(out, names),
            Self::UrlFetch(urls) => urls.iter().for_each(|url| url.encode(out)),
        }
    }

    /// Encodes the arguments of commands that start with a mailbox name.
    fn encode_mailbox(&self, out: &mut Vec<u8>, names: NameEncoding) {
        match self {
            Self::Select(select) | Self::Examine(select) => select.encode(out, names),
            Self::Create { mailbox: name, special_uses } => {
                mailbox(out, name, names);
                if !special_uses.is_empty() {
                    out.extend_from_slice(b" (USE ");
                    encode::list(out, special_uses, |out, item| {
                        out.extend_from_slice(item.name().as_bytes())
                    });
                    out.push(b')');
                }
            }
            Self::Delete(name)
            | Self::Subscribe(name)
            | Self::Unsubscribe(name)
            | Self::GetAcl(name)
            | Self::MyRights(name)
            | Self::GetQuotaRoot(name) => mailbox(out, name, names),
            Self::Rename { from, to } => {
                mailbox(out, from, names);
                mailbox(out, to, names);
            }
            Self::Status { mailbox: name, items } => {
                mailbox(out, name, names);
                out.push(b' ');
                encode::list(out, items, |out, item| out.extend_from_slice(item.name().as_bytes()));
            }
            _ => self.encode_acl(out, names),
        }
    }

    /// Encodes the arguments of commands that take a mailbox and an identifier.
    fn encode_acl(&self, out: &mut Vec<u8>, names: NameEncoding) {
        let (Self::SetAcl { mailbox: name, identifier, .. }
        | Self::DeleteAcl { mailbox: name, identifier }
        | Self::ListRights { mailbox: name, identifier }) = self
        else {
            return;
        };
        mailbox(out, name, names);
        out.push(b' ');
        astring(out, identifier.as_bytes());
        if let Self::SetAcl { action, rights, .. } = self {
            let sign = match action {
                StoreAction::Replace => "",
                StoreAction::Add => "+",
                StoreAction::Remove => "-",
            };
            out.push(b' ');
            astring(out, format!("{sign}{rights}").as_bytes());
        }
    }

    /// Encodes the arguments of commands that take no mailbox.
    fn encode_session(&self, out: &mut Vec<u8>) {
        out.push(b' ');
        match self {
            Self::UidBatches { size, batches } => {
                number(out, u64::from(size.get()));
                if let Some((first, last)) = batches {
                    out.push(b' ');
                    number(out, u64::from(first.get()));
                    out.push(b':');
                    number(out, u64::from(last.get()));
                }
            }
            Self::Id(fields) if fields.is_empty() => encode::nil(out),
            Self::Id(fields) => encode::list(out, fields, |out, (name, value)| {
                string(out, name.as_bytes());
                out.push(b' ');
                match value {
                    Some(value) => string(out, value.as_bytes()),
                    None => encode::nil(out),
                }
            }),
            Self::Authenticate { mechanism, initial_response } => {
                out.extend_from_slice(mechanism.as_str().as_bytes());
                if let Some(response) = initial_response {
                    out.push(b' ');
                    initial(out, response);
                }
            }
            Self::Login { user, password } => {
                astring(out, user);
                out.push(b' ');
                astring(out, password.expose());
            }
            Self::Enable(names) => {
                let names: Vec<&str> = names.iter().map(|name| name.as_str()).collect();
                out.extend_from_slice(names.join(" ").as_bytes());
            }
            Self::Compress(algorithm) => out.extend_from_slice(algorithm.as_str().as_bytes()),
            Self::GetQuota(root) => astring(out, root),
            Self::SetQuota { root, limits } => {
                astring(out, root);
                out.push(b' ');
                encode::list(out, limits, |out, (name, limit)| {
                    out.extend_from_slice(name.as_str().as_bytes());
                    out.push(b' ');
                    number(out, *limit);
                });
            }
            _ => {}
        }
    }
}

impl Fetch {
    fn encode(&self, out: &mut Vec<u8>) {
        out.push(b' ');
        self.set.encode(out);
        out.push(b' ');
        encode::list(out, &self.items, |out, item| item.encode(out));
        let mut separator = b" (".as_slice();
        if let Some(value) = self.changed_since {
            out.extend_from_slice(separator);
            out.extend_from_slice(b"CHANGEDSINCE ");
            number(out, value.get());
            separator = b" ";
        }
        if self.vanished {
            out.extend_from_slice(separator);
            out.extend_from_slice(b"VANISHED");
            separator = b" ";
        }
        if let Some(range) = self.partial {
            out.extend_from_slice(separator);
            out.extend_from_slice(b"PARTIAL ");
            range.encode(out);
            separator = b" ";
        }
        if separator == b" " {
            out.push(b')');
        }
    }
}

impl Store {
    fn encode(&self, out: &mut Vec<u8>) {
        out.push(b' ');
        self.set.encode(out);
        if let Some(value) = self.unchanged_since {
            out.extend_from_slice(b" (UNCHANGEDSINCE ");
            number(out, value.get());
            out.push(b')');
        }
        out.extend_from_slice(match self.action {
            StoreAction::Replace => b" FLAGS".as_slice(),
            StoreAction::Add => b" +FLAGS",
            StoreAction::Remove => b" -FLAGS",
        });
        out.extend_from_slice(if self.silent { b".SILENT ".as_slice() } else { b" " });
        flags(out, &self.flags);
    }
}

impl CopyOrMove {
    fn encode(&self, out: &mut Vec<u8>, names: NameEncoding) {
        out.push(b' ');
        self.set.encode(out);
        mailbox(out, &self.mailbox, names);
    }
}

/// ` mailbox`
pub(super) fn mailbox(out: &mut Vec<u8>, name: &MailboxName, names: NameEncoding) {
    text(out, name.as_str(), names);
}

/// ` text`, in the encoding of mailbox names.
fn text(out: &mut Vec<u8>, text: &str, names: NameEncoding) {
    out.push(b' ');
    encode_text_as(out, text, names, LiteralForm::NonSynchronising);
}

pub(super) fn astring(out: &mut Vec<u8>, value: &[u8]) {
    encode::astring_as(out, value, LiteralForm::NonSynchronising);
}

/// `*(SP astring)`
fn astrings<'a>(out: &mut Vec<u8>, values: impl Iterator<Item = &'a str>) {
    for value in values {
        out.push(b' ');
        astring(out, value.as_bytes());
    }
}

pub(super) fn string(out: &mut Vec<u8>, value: &[u8]) {
    encode::string_as(out, value, LiteralForm::NonSynchronising);
}

/// RFC 4959 §3: an empty initial response is `=`.
fn initial(out: &mut Vec<u8>, response: &Secret) {
    match response.expose() {
        b"" => out.push(b'='),
        bytes => out.extend_from_slice(STANDARD.encode(bytes).as_bytes()),
    }
}

fn flags(out: &mut Vec<u8>, flags: &[Flag]) {
    encode::list(out, flags, |out, flag| flag.as_ref().encode(out));
}

/// Appends the enabled words as a parenthesised list.
pub(super) fn words(out: &mut Vec<u8>, words: &[(bool, &str)]) {
    let chosen = words.iter().filter(|(on, _)| *on);
    encode::list(out, chosen, |out, (_, word)| out.extend_from_slice(word.as_bytes()));
}
