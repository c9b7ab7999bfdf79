//! What an archive remembers of its files, for `account.json` and `SHA256SUMS`. This is the memory that grows with an account.

use std::collections::BTreeMap;

use mailstore::name::MailboxName;
use mailstore::ports::MessageWithContent;
use mailstore::{MailboxId, Uid, UidValidity};
use serde_json::{Map, Value, json};

use super::zip::ZipStream;
use crate::account::complete::record;
use crate::error::ImportError;
use crate::files::checksums::CHECKSUMS;
use crate::flags;

const DESCRIPTION: &str = "account.json";

/// The position of a file in an [`Index`].
#[derive(Clone, Copy)]
pub(super) struct FileNumber(usize);

struct IndexedFile {
    path: Box<str>,
    digest: [u8; 32],
}

struct IndexedMessage {
    file: FileNumber,
    uid: Uid,
    received_second: i64,
    /// Positions in [`Index::flags`].
    flags: Box<[u32]>,
}

struct IndexedMailbox {
    name: MailboxName,
    messages: Vec<IndexedMessage>,
}

#[derive(Default)]
pub(super) struct Index {
    files: Vec<IndexedFile>,
    mailboxes: BTreeMap<(MailboxId, UidValidity), IndexedMailbox>,
    /// Each flag once, because every message may have many long keywords.
    flags: Vec<String>,
    flag_positions: BTreeMap<String, u32>,
}

impl Index {
    pub(super) fn add_file(&mut self, path: &str, digest: [u8; 32]) -> FileNumber {
        self.files.push(IndexedFile { path: path.into(), digest });
        FileNumber(self.files.len() - 1)
    }

    pub(super) fn add_message(
        &mut self,
        mailbox: (MailboxId, UidValidity),
        name: &MailboxName,
        uid: Uid,
        file: FileNumber,
        message: &MessageWithContent,
    ) {
        let flags = flags::names(&message.flags).map(|flag| self.position_of(flag)).collect();
        let empty = || IndexedMailbox { name: name.clone(), messages: Vec::new() };
        let message = IndexedMessage { file, uid, received_second: message.internal_date.seconds, flags };
        self.mailboxes.entry(mailbox).or_insert_with(empty).messages.push(message);
    }

    /// Returns the UIDs that are written of a mailbox, in ascending order.
    pub(super) fn present(&self, mailbox: (MailboxId, UidValidity)) -> Vec<Uid> {
        let messages = self.mailboxes.get(&mailbox).map(|mailbox| mailbox.messages.as_slice());
        let mut uids: Vec<_> = messages.unwrap_or_default().iter().map(|message| message.uid).collect();
        uids.sort_unstable();
        uids
    }

    fn position_of(&mut self, flag: &str) -> u32 {
        if let Some(position) = self.flag_positions.get(flag) {
            return *position;
        }
        let position = u32::try_from(self.flags.len()).expect("invariant: mailboxes have few keywords");
        self.flags.push(flag.to_owned());
        self.flag_positions.insert(flag.to_owned(), position);
        position
    }

    /// Writes `account.json` and `SHA256SUMS` line by line, and returns the digest of the latter.
    pub(super) async fn write(
        mut self,
        zip: &mut ZipStream,
        description: Map<String, Value>,
        second: i64,
    ) -> Result<[u8; 32], ImportError> {
        debug_assert!(!description.is_empty(), "the messages follow a comma");
        let head = format!("{:#}", Value::Object(description));
        let mut file = zip.open(DESCRIPTION, second)?;
        file.write(head.trim_suffix("\n}").as_bytes()).await?;
        file.write(b",\n  \"messages\": [").await?;
        let mut separator = "";
        for (key, mailbox) in &self.mailboxes {
            for message in &mailbox.messages {
                let line = format!("{separator}\n    {}", self.describe(&mailbox.name, key.1, message));
                file.write(line.as_bytes()).await?;
                separator = ",";
            }
        }
        file.write(b"\n  ]\n}\n").await?;
        self.add_file(DESCRIPTION, file.close()?);

        let mut list = zip.open(CHECKSUMS, second)?;
        for IndexedFile { path, digest } in self.files {
            let line = format!("{}  {path}\n", hex::encode(digest));
            list.write(line.as_bytes()).await?;
        }
        list.close()
    }

    fn describe(&self, mailbox: &MailboxName, uid_validity: UidValidity, message: &IndexedMessage) -> Value {
        let flags: Vec<_> = message.flags.iter().map(|position| &self.flags[*position as usize]).collect();
        json!({
            "file": &*self.files[message.file.0].path,
            "mailbox": mailbox.as_str(),
            "uid_validity": uid_validity.get(),
            "uid": message.uid.get(),
            "flags": flags,
            "received": record::time_of_second(message.received_second),
        })
    }
}
