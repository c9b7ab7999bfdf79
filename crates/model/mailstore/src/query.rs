//! Queries to the leader of an account's group, and their responses. All are linearizable.

use std::collections::BTreeSet;

use crate::account::{Account, QuotaLimits, QuotaUsage};
use crate::address::Address;
use crate::domain::DomainPolicy;
use crate::forwarding::Forwarding;
use crate::ids::{AccountId, BlobId, MailboxId, ModSeq, Uid};
use crate::import::Uidl;
use crate::login::{AppPassword, LoginRules};
use crate::mailbox::Mailbox;
use crate::members::Members;
use crate::message::{MessageRecord, MessageState};
use crate::name::MailboxName;
use crate::source_key::SourceKey;
use crate::time::Timestamp;
use crate::uid_set::UidSet;
use bytes::Bytes;

/// One name in the mailbox tree.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TreeEntry {
    /// The name.
    pub name: MailboxName,
    /// The mailbox, if it exists; a name may have only a subscription.
    pub mailbox: Option<Mailbox>,
    /// Whether the name is subscribed.
    pub subscribed: bool,
}

/// All mailboxes and subscriptions of an account, sorted by name.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct MailboxTree {
    /// The names.
    pub entries: Vec<TreeEntry>,
    /// Other accounts that share mailboxes with this one. Included here because listing mailboxes fetches the tree
    /// anyway.
    pub sharers: Vec<AccountId>,
    /// The sharing accounts that have this one as a member.
    pub memberships: Vec<AccountId>,
    /// The mailboxes of those from which this one has unsubscribed. It is subscribed to all others, whatever `entries` says.
    pub unsubscribed: BTreeSet<(AccountId, MailboxId)>,
}

/// The quota limits and usage of an account.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Quota {
    /// The quota limits.
    pub limits: QuotaLimits,
    /// The quota usage.
    pub usage: QuotaUsage,
    /// The number of mailboxes; zero from a node of the first release, which does not report it.
    pub mailboxes: u32,
}

/// Identifies a mailbox in a query.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum MailboxRef {
    /// By name.
    Name(MailboxName),
    /// By id.
    Id(MailboxId),
}

/// A mailbox without its messages: the data that SELECT returns (RFC 3501 §6.3.1).
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct MailboxSummary {
    /// The mailbox.
    pub mailbox: Mailbox,
    /// Sequence number of the first message without `\Seen`; `None` when there is none.
    pub first_unseen: Option<u32>,
}

/// What changed in a mailbox after a modification sequence.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct MailboxChanges {
    /// The current state of the mailbox.
    pub mailbox: Mailbox,
    /// The requested modification sequence.
    pub since: ModSeq,
    /// The state of every message changed or added after `since`, ascending by UID. For [`ModSeq::ZERO`], all messages.
    pub changed: Vec<MessageState>,
    /// The expunged messages.
    pub vanished: Vanished,
}

/// The messages expunged since a modification sequence.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Vanished {
    /// Exactly these were expunged after the requested modification sequence.
    Exactly(UidSet),
    /// The expunge log does not reach back that far: every UID not in `present` is expunged.
    AllBut {
        /// The UIDs that exist.
        present: UidSet,
    },
}

/// The optional message data to fetch.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct MessageParts {
    /// The summary derived from the content, in the encoding of the `mail-message` crate.
    pub summary: bool,
    /// A permit with which any replica serves the content.
    pub permit: bool,
    /// The POP3 unique-id of imported messages.
    pub uidl: bool,
    /// Whether a slim summary will do, which has only the header fields that clients list.
    pub accepts_slim: bool,
}

/// One message in a query response.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FetchedMessage {
    /// The immutable metadata.
    pub record: MessageRecord,
    /// The summary, if requested. Also `None` if no replica can read the content.
    pub summary: Option<Bytes>,
    /// If requested, on the last message of a batch: the permit that the leader signed for the batch.
    pub permit: Option<Bytes>,
    /// If requested: the message's POP3 unique-id at the server that it was imported from.
    pub uidl: Option<Uidl>,
}

/// Authorises reading message content from any replica, for one minute.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ReadPermit {
    /// The data signed by the leader: account, audience, time, and a digest of the messages.
    pub signed: Bytes,
    /// The messages that the permit covers, in batch order.
    pub messages: Vec<PermittedMessage>,
    /// Whether the reader unpacks chunks. The router sets it; see [`ContentChunk::unpacked_size`].
    pub accepts_packed: bool,
    /// Whether a follower reads offloaded mail too. The router sets it once the leader has failed to.
    pub reads_bucket: bool,
}

/// One message that a permit covers.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PermittedMessage {
    /// The UID.
    pub uid: Uid,
    /// The id of the content.
    pub blob: BlobId,
    /// The size, in bytes.
    pub size: u32,
}

impl ReadPermit {
    /// Returns the permit that came with a batch of messages, if one did.
    #[must_use]
    pub fn of(batch: &[FetchedMessage]) -> Option<Self> {
        let signed = batch.last()?.permit.clone()?;
        let messages = batch.iter().map(|message| PermittedMessage::of(&message.record)).collect();
        Some(Self { signed, messages, accepts_packed: false, reads_bucket: false })
    }
}

impl PermittedMessage {
    /// Extracts the permit's fields from a message record.
    #[must_use]
    pub fn of(record: &MessageRecord) -> Self {
        Self { uid: record.uid, blob: record.blob, size: record.size }
    }
}

/// A requested byte range of a message.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ContentRange {
    /// The message: present, or expunged without the session having been notified yet.
    pub uid: crate::ids::Uid,
    /// The offset of the first byte.
    pub offset: u32,
    /// The length in bytes; clipped at the end of the message.
    pub length: u32,
}

/// A chunk of the response to a list of [`ContentRange`]s. Ranges arrive in request order, and so do the chunks of
/// each.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ContentChunk {
    /// The index of the range in the request.
    pub range: u32,
    /// The data, at most 64 KiB.
    pub bytes: Bytes,
    /// Whether this is the last chunk of the range. Every range has one, possibly empty.
    pub last: bool,
    /// Set on the only chunk of a range whose message no longer exists.
    pub missing: bool,
    /// If set, the data is a compressed chunk that holds this many bytes. Only a reader that asks for them gets such chunks.
    pub unpacked_size: Option<u32>,
}

impl ContentChunk {
    /// Decompresses the data if it is packed. Returns `None` if it is corrupt.
    #[must_use]
    pub fn unpacked(mut self) -> Option<Self> {
        if let Some(size) = self.unpacked_size.take() {
            self.bytes = crate::chunks::decompress(&self.bytes, size as usize)?;
        }
        Some(self)
    }
}

/// An account as shown to its administrator.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AccountInfo {
    /// The account; its credentials are left empty.
    pub account: Account,
    /// Number of mailboxes.
    pub mailboxes: u32,
    /// The aliases.
    pub aliases: BTreeSet<Address>,
    /// The login rules.
    pub login_rules: LoginRules,
    /// The account's app passwords, whose credentials are left empty.
    pub app_passwords: Vec<AppPassword>,
    /// The user of an identity source to whom it is tied.
    pub source_key: Option<SourceKey>,
    /// The names under which that source knows its owner, if it does not find them by its address.
    pub login_names: BTreeSet<Address>,
    /// The account's copy of its domain's policy.
    pub domain_policy: DomainPolicy,
    /// Whether the account is only suspended because its domain is.
    pub is_suspended_by_domain: bool,
    /// The new or the old address of an unfinished rename. It is not the account's, but may lead to it.
    pub unsettled_address: Option<Address>,
    /// The last login of its owner, accurate to a day; `None` if none is recorded.
    pub last_login: Option<Timestamp>,
    /// The account's [last use](crate::last_use), which may be that login; `None` if none is recorded.
    pub last_use: Option<Timestamp>,
    /// Whether an identity source holds its password, or the targets of a team address.
    pub is_from_source: bool,
    /// The account's forward and vacation reply.
    pub forwarding: Forwarding,
    /// The account's members as they are stored. The admin API leaves them out, because it has [`member_list`](crate::ports::TenantAdministration::member_list).
    pub members: Members,
}
