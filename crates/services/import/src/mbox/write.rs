//! An exported mbox file, which is replaced as a whole when its mailbox has changed.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, BufReader, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use mailstore::flags::{Keyword, NamedFlags};
use mailstore::ports::MessageWithContent;
use mailstore::{Uid, UidSet, UidValidity};

use crate::files::write::{MailboxFiles, create_private, make_private, replace_with, temporary};
use crate::mbox::encoding::encode;
use crate::mbox::scan::{Ambiguity, Entry, scan};
use crate::mbox::status::Writer;

/// An exported mbox file.
///
/// New messages are spooled until [`finish`](MailboxFiles::finish), because the first message must list all keywords: Dovecot
/// discards those that it does not.
pub(crate) struct MboxFile {
    path: PathBuf,
    uid_validity: UidValidity,
    /// UIDNEXT as the existing file states it.
    uid_next: Option<Uid>,
    /// The existing file, with its size when it was scanned.
    old: Option<(File, u64)>,
    /// An unlinked file, with its size.
    spool: Option<(File, u64)>,
    messages: BTreeMap<Uid, Message>,
    is_changed: bool,
}

enum Message {
    Old(Entry),
    /// A message without its bytes, and their offset and length in the spool.
    Spooled(MessageWithContent, u64, usize),
}

impl MboxFile {
    /// Reads the file if it exists. `None`: it holds something that no export of this mailbox wrote.
    pub(crate) fn open(path: &Path, uid_validity: UidValidity) -> io::Result<Option<Self>> {
        let mut mbox = Self {
            path: path.to_owned(),
            uid_validity,
            uid_next: None,
            old: None,
            spool: None,
            messages: BTreeMap::new(),
            is_changed: false,
        };
        let size = match fs::metadata(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Some(mbox)),
            Ok(found) if !found.is_file() => return Ok(None),
            found => found?.len(),
        };
        let file = File::open(path)?;
        let mut contents = scan(&mut BufReader::new(&file))?;
        let is_own = |entry: &Entry| matches!(entry.writer, Writer::Facteur(_));
        let is_own = contents.uid_validity == Some(uid_validity) && contents.entries.iter().all(is_own);
        // A message that was cut off is written again.
        mbox.is_changed = contents.ambiguities.remove(&Ambiguity::Truncated).is_some();
        if mbox.is_changed {
            contents.entries.pop();
        }
        let has_uids = contents.entries.iter().all(|entry| entry.uid.is_some());
        if size > 0 && !(is_own && has_uids && contents.ambiguities.is_empty() && contents.expunged == 0) {
            return Ok(None);
        }
        let entries = contents.entries.into_iter();
        mbox.messages = entries.filter_map(|entry| Some((entry.uid?, Message::Old(entry)))).collect();
        mbox.old = Some((file, size));
        mbox.uid_next = contents.uid_next;
        Ok(Some(mbox))
    }

    fn load(&self, uid: Uid, message: &Message) -> io::Result<MessageWithContent> {
        let read = |file: &Option<(File, u64)>, offset: u64, length: usize| {
            let (file, _) = file.as_ref().ok_or(io::ErrorKind::NotFound)?;
            let mut bytes = vec![0; length];
            file.read_exact_at(&mut bytes, offset).map(|()| bytes)
        };
        match message {
            Message::Spooled(message, offset, length) => Ok(MessageWithContent {
                content: read(&self.spool, *offset, *length)?.into(),
                ..message.clone()
            }),
            Message::Old(entry) => {
                let length = usize::try_from(entry.end - entry.start).map_err(io::Error::other)?;
                let decoded = entry.decode(&read(&self.old, entry.start, length)?);
                let ((bytes, status), internal_date) =
                    decoded.zip(entry.date()).ok_or_else(concurrent_change_error)?;
                Ok(MessageWithContent {
                    content: bytes,
                    flags: entry.flags.clone(),
                    internal_date,
                    saved: None,
                    uid: Some(uid),
                    uidl: status.uidl,
                })
            }
        }
    }

    fn is_current(&self, uid_next: Option<Uid>) -> bool {
        !self.is_changed && (self.messages.is_empty() || uid_next <= self.uid_next)
    }

    /// Returns the value of `X-IMAPbase`: UIDVALIDITY, the last assigned UID, and all keywords.
    fn base(&self, uid_next: Option<Uid>) -> String {
        let keywords = self.messages.values().flat_map(|message| match message {
            Message::Old(entry) => &entry.flags.keywords,
            Message::Spooled(message, ..) => &message.flags.keywords,
        });
        let keywords: BTreeSet<&str> = keywords.map(Keyword::as_str).collect();
        let last = self.messages.last_key_value().map_or(0, |(uid, _)| uid.get());
        let last = last.max(uid_next.map_or(0, |next| next.get() - 1));
        let numbers = format!("{} {last:010}", self.uid_validity.get());
        keywords.into_iter().fold(numbers, |base, keyword| base + " " + keyword)
    }
}

impl MailboxFiles for MboxFile {
    fn present(&self) -> UidSet {
        self.messages.keys().copied().collect()
    }

    fn create(&mut self) -> io::Result<()> {
        if self.old.is_none() {
            make_private(self.path.parent().unwrap_or(&self.path))?;
            self.old = Some((create_private(&self.path)?, 0));
        }
        Ok(())
    }

    fn add(&mut self, uid: Uid, message: &MessageWithContent) -> io::Result<()> {
        let (file, size) = match &mut self.spool {
            Some(spool) => spool,
            None => {
                let path = temporary(&self.path);
                let file = create_private(&path)?;
                fs::remove_file(path)?;
                self.spool.insert((file, 0))
            }
        };
        file.write_all_at(&message.content, *size)?;
        let rest = MessageWithContent { content: Bytes::new(), ..message.clone() };
        self.messages.insert(uid, Message::Spooled(rest, *size, message.content.len()));
        *size += message.content.len() as u64;
        self.is_changed = true;
        Ok(())
    }

    fn add_file(&mut self, _: Uid, _: &MessageWithContent, _: &Path) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn update(&mut self, flags: &[(Uid, NamedFlags)], gone: &UidSet) -> io::Result<()> {
        for (uid, flags) in flags {
            if let Some(Message::Old(entry)) = self.messages.get_mut(uid) {
                self.is_changed |= entry.flags != *flags;
                entry.flags = flags.clone();
            }
        }
        self.messages.retain(|uid, _| !gone.contains(*uid));
        self.is_changed |= !gone.is_empty();
        Ok(())
    }

    fn rewrite_bytes(&self, uid_next: Option<Uid>) -> u64 {
        /// Covers a message's separator line and status fields.
        const MESSAGE_OVERHEAD_BYTES: u64 = 512;
        if self.is_current(uid_next) {
            return 0;
        }
        let contents: u64 = self.old.iter().chain(&self.spool).map(|(_, size)| *size).sum();
        contents + self.messages.len() as u64 * MESSAGE_OVERHEAD_BYTES
    }

    fn finish(&mut self, uid_next: Option<Uid>) -> io::Result<()> {
        if self.is_current(uid_next) {
            return Ok(());
        }
        replace_with(&self.path, |file| {
            let mut base = Some(self.base(uid_next));
            for (uid, message) in &self.messages {
                encode(file, &self.load(*uid, message)?, base.take().as_deref())?;
            }
            if Some(fs::metadata(&self.path)?.len()) == self.old.as_ref().map(|(_, size)| *size) {
                file.flush()
            } else {
                Err(concurrent_change_error())
            }
        })
    }

    fn remove(&mut self) -> io::Result<()> {
        self.old.take().map_or(Ok(()), |_| fs::remove_file(&self.path))
    }
}

fn concurrent_change_error() -> io::Error {
    io::Error::other("another program changed the file during the export")
}
