//! The record of a backup run: its accounts and the items that hold their rows. It is written last, so an interrupted
//! run has none.

use std::collections::BTreeSet;
use std::sync::OnceLock;

use bytes::Bytes;
use mailstore::address::Address;
use mailstore::domain::Domain;
use mailstore::time::Timestamp;
use mailstore::{AccountId, BlobId, Slot, codec};
use packs::file::{self, FileId, FileWriter, Kind, new_id};
use prost::Message;

use crate::error::{Error, Result};
use crate::names::{self, RunName, Timeline};
use crate::repository::{GroupFiles, WriterId};
use crate::rows::WireRows;

/// Accounts per frame.
const FRAME_ACCOUNTS: usize = 4_096;

#[derive(Clone, PartialEq, Message)]
struct WireRun {
    #[prost(uint64, tag = "1")]
    began: u64,
    /// Rows of the group's header.
    #[prost(message, optional, tag = "2")]
    header: Option<WireRows>,
    /// Number of bodies that no replica could provide.
    #[prost(uint64, tag = "3")]
    lost: u64,
    /// When all accounts were last read in full rather than incrementally.
    #[prost(uint64, tag = "4")]
    read_all: u64,
    /// The ids of all packs that were not condemned, so that a missing one can be named.
    #[prost(bytes = "bytes", tag = "5")]
    packs: Bytes,
    /// The encoded domains that have settings.
    #[prost(bytes = "bytes", repeated, tag = "6")]
    domains: Vec<Bytes>,
    #[prost(string, repeated, tag = "7")]
    api_token_names: Vec<String>,
    #[prost(fixed64, optional, tag = "8")]
    writer: Option<u64>,
}

#[derive(Clone, PartialEq, Message)]
struct WireAccounts {
    #[prost(message, repeated, tag = "1")]
    accounts: Vec<WireAccount>,
}

#[derive(Clone, PartialEq, Eq, Message)]
struct WireAccount {
    #[prost(bytes = "bytes", tag = "1")]
    id: Bytes,
    #[prost(uint64, tag = "2")]
    index: u64,
    #[prost(string, tag = "3")]
    address: String,
    /// The hashes of the items that hold its rows, 32 bytes each.
    #[prost(bytes = "bytes", tag = "4")]
    rows: Bytes,
    #[prost(uint64, tag = "5")]
    messages: u64,
    #[prost(uint64, tag = "6")]
    bytes: u64,
    #[prost(uint64, tag = "7")]
    lost: u64,
    #[prost(bool, tag = "8")]
    is_removed: bool,
}

/// The content of a backup run.
#[derive(Clone, Debug, Default)]
pub struct Run {
    /// When the run began.
    pub began: Timestamp,
    /// Number of message bodies that no replica could provide.
    pub lost: u64,
    /// The accounts, ascending by id.
    pub accounts: Vec<SavedAccount>,
    pub(crate) header: WireRows,
    pub(crate) read_all: Timestamp,
    pub(crate) packs: Vec<FileId>,
    /// The domains that an administrator has configured. Their indexes follow from the accounts.
    pub(crate) domains: Vec<Domain>,
    /// See [`Source::api_token_names`](crate::Source::api_token_names).
    pub(crate) api_token_names: Vec<String>,
    pub(crate) writer: Option<WriterId>,
    /// The slots of the accounts, from the first use on. Only a run that has been read is asked for them.
    pub(crate) slots: OnceLock<BTreeSet<Slot>>,
}

/// An account in a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SavedAccount {
    /// The account's ID.
    pub id: AccountId,
    /// The account's login address.
    pub address: Address,
    /// Number of messages.
    pub messages: u64,
    /// Total size of the messages in bytes.
    pub bytes: u64,
    /// Number of bodies that no replica could provide.
    pub lost: u64,
    /// Whether the account was removed and could still be restored; another account may have had the address.
    pub is_removed: bool,
    /// The entry that last changed it.
    pub(crate) index: u64,
    pub(crate) rows: Vec<BlobId>,
}

impl Run {
    /// Returns an account of the run.
    #[must_use]
    pub fn account(&self, id: AccountId) -> Option<&SavedAccount> {
        let position = self.accounts.binary_search_by_key(&id, |account| account.id);
        position.ok().and_then(|position| self.accounts.get(position))
    }

    /// Returns whether the run has an account in a slot.
    pub(crate) fn has_slot(&self, slot: Slot) -> bool {
        let slots =
            self.slots.get_or_init(|| self.accounts.iter().map(|account| account.id.slot()).collect());
        slots.contains(&slot)
    }

    fn encode(&self, mut file: FileWriter) -> Bytes {
        let head = WireRun {
            began: self.began.0,
            header: Some(self.header.clone()),
            lost: self.lost,
            read_all: self.read_all.0,
            packs: self.packs.concat().into(),
            domains: self.domains.iter().map(codec::encode_domain).collect(),
            api_token_names: self.api_token_names.clone(),
            writer: self.writer.map(|id| id.0),
        };
        file.add(&head.encode_to_vec());
        let mut frames = self.accounts.chunks(FRAME_ACCOUNTS).map(|accounts| {
            let accounts = accounts.iter().map(SavedAccount::wire).collect();
            WireAccounts { accounts }.encode_to_vec()
        });
        let mut last = frames.next().unwrap_or_default();
        for next in frames {
            file.add(&last);
            last = next;
        }
        file.finish(&last)
    }

    fn decode(frames: Vec<Bytes>) -> Option<Self> {
        let mut frames = frames.into_iter();
        let head = WireRun::decode(frames.next()?).ok()?;
        let mut run = Self {
            began: Timestamp(head.began),
            lost: head.lost,
            accounts: Vec::new(),
            header: head.header?,
            read_all: Timestamp(head.read_all),
            packs: names::pack_ids(&head.packs).collect(),
            domains: head
                .domains
                .into_iter()
                .map(|domain| codec::decode_domain(domain).ok())
                .collect::<Option<_>>()?,
            api_token_names: head.api_token_names,
            writer: head.writer.map(WriterId),
            slots: OnceLock::new(),
        };
        for frame in frames {
            for account in WireAccounts::decode(frame).ok()?.accounts {
                run.accounts.push(SavedAccount::read(account)?);
            }
        }
        Some(run)
    }
}

impl SavedAccount {
    fn wire(&self) -> WireAccount {
        let rows: Vec<u8> = self.rows.iter().flat_map(|name| name.0).collect();
        WireAccount {
            id: Bytes::copy_from_slice(&self.id.0),
            index: self.index,
            address: self.address.as_str().to_owned(),
            rows: rows.into(),
            messages: self.messages,
            bytes: self.bytes,
            lost: self.lost,
            is_removed: self.is_removed,
        }
    }

    fn read(wire: WireAccount) -> Option<Self> {
        let (names, []) = wire.rows.as_chunks() else {
            return None;
        };
        Some(Self {
            id: AccountId(wire.id.as_ref().try_into().ok()?),
            address: Address::parse(&wire.address)?,
            messages: wire.messages,
            bytes: wire.bytes,
            lost: wire.lost,
            is_removed: wire.is_removed,
            index: wire.index,
            rows: names.iter().copied().map(BlobId).collect(),
        })
    }
}

pub(crate) fn path(line: Timeline, name: &RunName) -> String {
    format!("lines/{line}/runs/{name}")
}

impl GroupFiles {
    pub(crate) async fn put_run(&self, line: Timeline, name: &RunName, run: &Run) -> Result<()> {
        let data = run.encode(FileWriter::new(self.key(), Kind::Run, new_id()));
        self.put(&path(line, name), data).await
    }

    /// Reads the record of a run.
    ///
    /// # Errors
    /// When it is damaged, or the destination does not respond.
    pub async fn run(&self, line: Timeline, name: &RunName) -> Result<Run> {
        let path = path(line, name);
        let (_, frames) = file::read(self.key(), Kind::Run, &path, self.get(&path).await?)?;
        Run::decode(frames).ok_or_else(|| Error::damaged(&path, "record"))
    }

    pub(crate) async fn delete_run(&self, line: Timeline, name: &RunName) -> Result<()> {
        self.delete(&path(line, name), "it is past the retention").await
    }
}
