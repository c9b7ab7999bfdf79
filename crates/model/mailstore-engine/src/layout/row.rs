//! Protobuf rows, prefixed with a format version byte.

use bytes::{BufMut, Bytes, BytesMut};
use mailstore::support::Safeguards;
use prost::Message;

use super::import::ImportReservations;
use mailstore::account::{Account, AccountState, Credentials, QuotaLimits, QuotaUsage, Restoration};
use mailstore::address::{Address, AddressRecord};
use mailstore::backend::BackendAssignment;
use mailstore::border::AccountMarks;
use mailstore::codec::field::optional;
use mailstore::codec::proto;
use mailstore::codec::{self, Outcome, required};
use mailstore::domain::DomainPolicy;
use mailstore::error::DecodeError;
use mailstore::ids::{AccountId, MailboxId, ModSeq, RequestId, UidValidity};
use mailstore::mailbox::{Mailbox, SpecialUse};
use mailstore::time::Timestamp;
use mailstore::transfer::TransferNumber;

const VERSION: u8 = 1;

pub(crate) fn write(row: &impl Message) -> Bytes {
    let mut bytes = BytesMut::with_capacity(1 + row.encoded_len());
    bytes.put_u8(VERSION);
    // Growing a buffer in memory cannot fail.
    let _ = row.encode(&mut bytes);
    bytes.freeze()
}

pub(crate) fn read<P: Message + Default>(bytes: &Bytes) -> Result<P, DecodeError> {
    match bytes.first() {
        Some(&VERSION) => {
            P::decode(bytes.slice(1..)).map_err(|error| DecodeError::Malformed(error.to_string()))
        }
        Some(other) => Err(DecodeError::Format(u32::from(*other))),
        None => Err(DecodeError::Missing("row")),
    }
}

/// The account fields that nearly every entry changes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Counters {
    pub(crate) index: u64,
    pub(crate) log_time: Timestamp,
    pub(crate) modseq: ModSeq,
    pub(crate) uid_validity: UidValidity,
    pub(crate) next_mailbox: u32,
    pub(crate) mailboxes: u32,
    pub(crate) subscriptions: u32,
    /// The special uses that are assigned to a mailbox.
    pub(crate) special_uses: SpecialUse,
    pub(crate) usage: QuotaUsage,
    /// Part of the usage that was admitted by the Trash allowance and has not been freed since.
    pub(crate) overdraft: QuotaUsage,
    pub(crate) expunged_records: u32,
    pub(crate) expunged_oldest: Option<Timestamp>,
    pub(crate) requests_oldest: Option<u64>,
    pub(crate) requests_floor: Option<u64>,
    pub(crate) requests_newest: Option<u64>,
    /// Transfers in the transfer queue.
    pub(crate) transfers: u32,
    pub(crate) transfer_newest: TransferNumber,
    /// The total size of annotations, in bytes.
    pub(crate) annotation_bytes: u64,
    /// The number of unacknowledged sharing notices.
    pub(crate) sharing_notices: u32,
    /// Accounts that share mailboxes with this one.
    pub(crate) sharers: u32,
    /// The number of ACL entries in all mailboxes.
    pub(crate) grants: u32,
    /// The number of Sieve tracking records.
    pub(crate) tracking_records: u32,
    /// A lower bound on their earliest expiry time.
    pub(crate) tracking_next_expiry: Option<Timestamp>,
    /// The length of the outgoing queue.
    pub(crate) outgoing: u32,
    /// When a hold on the outgoing queue last ended.
    pub(crate) outgoing_released: Option<Timestamp>,
    /// The quota usage up to which the owner has been warned, in percent.
    pub(crate) quota_warned: u8,
    /// Whether any annotation names an IMAPSIEVE script.
    pub(crate) has_imapsieve_script: bool,
    /// The number of pending IMAPSIEVE events.
    pub(crate) imapsieve_events: u32,
    /// The highest number of outgoing mail at the last takeover, from feature level 13 on.
    pub(crate) outgoing_at_takeover: u64,
    /// When the account was removed, from feature level 13 on.
    pub(crate) removed_at: Option<Timestamp>,
}

impl Counters {
    pub(crate) fn encode(&self) -> Bytes {
        write(&proto::CountersRow {
            index: self.index,
            log_time: self.log_time.0,
            modseq: self.modseq.0,
            uid_validity: self.uid_validity.get(),
            next_mailbox: self.next_mailbox,
            mailboxes: self.mailboxes,
            subscriptions: self.subscriptions,
            special_uses: u32::from(self.special_uses.0),
            usage: Some((&self.usage).into()),
            overdraft_bytes: self.overdraft.storage_bytes,
            overdraft_messages: self.overdraft.messages,
            expunged_records: self.expunged_records,
            expunged_oldest: self.expunged_oldest.map(|time| time.0),
            requests_oldest: self.requests_oldest,
            requests_floor: self.requests_floor,
            requests_newest: self.requests_newest,
            transfers: self.transfers,
            transfer_newest: self.transfer_newest.0,
            annotation_bytes: self.annotation_bytes,
            sharing_notices: self.sharing_notices,
            sharers: self.sharers,
            grants: self.grants,
            memories: self.tracking_records,
            memory_next: self.tracking_next_expiry.map(|time| time.0),
            outgoing: self.outgoing,
            outgoing_released: self.outgoing_released.map(|time| time.0),
            quota_warned: u32::from(self.quota_warned),
            has_occasion_script: self.has_imapsieve_script,
            occasions: self.imapsieve_events,
            outgoing_at_takeover: self.outgoing_at_takeover,
            removed_at: self.removed_at.map(|time| time.0),
        })
    }

    pub(crate) fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        let row: proto::CountersRow = read(bytes)?;
        Ok(Self {
            index: row.index,
            log_time: Timestamp(row.log_time),
            modseq: ModSeq(row.modseq),
            uid_validity: codec::field::uid_validity(row.uid_validity)?,
            next_mailbox: row.next_mailbox,
            mailboxes: row.mailboxes,
            subscriptions: row.subscriptions,
            special_uses: codec::field::special_use(row.special_uses)?,
            usage: required(row.usage, "usage")?,
            overdraft: QuotaUsage { storage_bytes: row.overdraft_bytes, messages: row.overdraft_messages },
            expunged_records: row.expunged_records,
            expunged_oldest: row.expunged_oldest.map(Timestamp),
            requests_oldest: row.requests_oldest,
            requests_floor: row.requests_floor,
            requests_newest: row.requests_newest,
            transfers: row.transfers,
            transfer_newest: TransferNumber(row.transfer_newest),
            annotation_bytes: row.annotation_bytes,
            sharing_notices: row.sharing_notices,
            sharers: row.sharers,
            grants: row.grants,
            tracking_records: row.memories,
            tracking_next_expiry: row.memory_next.map(Timestamp),
            outgoing: row.outgoing,
            outgoing_released: row.outgoing_released.map(Timestamp),
            quota_warned: codec::field::percent(row.quota_warned)?,
            has_imapsieve_script: row.has_occasion_script,
            imapsieve_events: row.occasions,
            outgoing_at_takeover: row.outgoing_at_takeover,
            removed_at: row.removed_at.map(Timestamp),
        })
    }
}

/// The account fields that administrators change.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Profile {
    pub(crate) id: AccountId,
    pub(crate) address: Address,
    pub(crate) state: AccountState,
    pub(crate) credentials: Credentials,
    pub(crate) credentials_version: u64,
    pub(crate) limits: QuotaLimits,
    pub(crate) created: Timestamp,
    /// Whether the account itself is suspended, while its removal or its domain's suspension hides that in `state`.
    pub(crate) suspended: bool,
    pub(crate) backend: Option<BackendAssignment>,
    pub(crate) restoration: Option<Restoration>,
    pub(crate) domain_policy: DomainPolicy,
    pub(crate) marks: AccountMarks,
    pub(crate) unsettled_address: Option<Address>,
    pub(crate) safeguards: Safeguards,
}

impl Profile {
    /// Returns whether the mail for the smarthost is held. A removed team address still passes on what it has accepted.
    pub(crate) fn holds_outgoing(&self) -> bool {
        match self.state {
            AccountState::Active => false,
            AccountState::Removed { .. } if self.marks.has(AccountMarks::TEAM) => {
                self.suspended || self.domain_policy.is_suspended
            }
            AccountState::Suspended | AccountState::Removed { .. } => true,
        }
    }

    /// Returns whether an administrator has suspended this very account.
    pub(crate) fn is_suspended_itself(&self) -> bool {
        match self.state {
            AccountState::Active => false,
            AccountState::Suspended if !self.domain_policy.is_suspended => true,
            AccountState::Suspended | AccountState::Removed { .. } => self.suspended,
        }
    }

    pub(crate) fn encode(&self) -> Bytes {
        write(&proto::ProfileRow {
            id: codec::field::bytes_of(&self.id.0),
            address: self.address.as_str().to_owned(),
            state: Some((&self.state).into()),
            credentials: self.credentials.0.clone(),
            credentials_version: self.credentials_version,
            limits: Some((&self.limits).into()),
            created: self.created.0,
            suspended: self.suspended,
            home: self.backend.as_ref().map(Into::into),
            restoration: self.restoration.as_ref().map(Into::into),
            domain_policy: Some(&self.domain_policy)
                .filter(|policy| **policy != DomainPolicy::default())
                .map(Into::into),
            marks: self.marks.0,
            secured: self.safeguards.secured.map(|time| time.0),
            secured_version: self.safeguards.secured_version,
            access_changed: self.safeguards.access_changed.map(|time| time.0),
            recipients_per_hour: self.safeguards.recipients_per_hour,
            unsettled_address: self.unsettled_address.as_ref().map(Address::to_string),
        })
    }

    pub(crate) fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        let row: proto::ProfileRow = read(bytes)?;
        Ok(Self {
            id: codec::field::account_id(&row.id)?,
            address: codec::field::address(&row.address)?,
            state: required(row.state, "state")?,
            credentials: Credentials(row.credentials),
            credentials_version: row.credentials_version,
            limits: required(row.limits, "limits")?,
            created: Timestamp(row.created),
            suspended: row.suspended,
            backend: optional(row.home)?,
            restoration: optional(row.restoration)?,
            domain_policy: optional(row.domain_policy)?.unwrap_or_default(),
            safeguards: Safeguards {
                secured: row.secured.map(Timestamp),
                secured_version: row.secured_version,
                access_changed: row.access_changed.map(Timestamp),
                recipients_per_hour: row.recipients_per_hour,
            },
            marks: AccountMarks(row.marks),
            unsettled_address: row.unsettled_address.as_deref().map(codec::field::address).transpose()?,
        })
    }

    /// Returns the public representation of the account.
    pub(crate) fn account(self, counters: &Counters) -> Account {
        Account {
            id: self.id,
            address: self.address,
            state: self.state,
            credentials: self.credentials,
            credentials_version: self.credentials_version,
            limits: self.limits,
            usage: counters.usage,
            created: self.created,
            modseq: counters.modseq,
            uid_validity: counters.uid_validity,
            backend: self.backend,
            restoration: self.restoration,
            marks: self.marks,
        }
    }
}

/// One mailbox, the size of its expunge log, and its UID reservations for imports.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct MailboxRow {
    pub(crate) mailbox: Mailbox,
    pub(crate) log_rows: u32,
    pub(crate) log_ranges: u32,
    pub(crate) imports: ImportReservations,
}

impl MailboxRow {
    /// Returns the row of a new mailbox.
    pub(crate) fn of(mailbox: Mailbox) -> Self {
        Self { mailbox, log_rows: 0, log_ranges: 0, imports: ImportReservations::default() }
    }

    pub(crate) fn encode(&self) -> Bytes {
        write(&proto::MailboxRow {
            mailbox: Some((&self.mailbox).into()),
            log_rows: self.log_rows,
            log_ranges: self.log_ranges,
            imports: self.imports.encode(),
        })
    }

    pub(crate) fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        let row: proto::MailboxRow = read(bytes)?;
        Ok(Self {
            mailbox: required(row.mailbox, "mailbox")?,
            log_rows: row.log_rows,
            log_ranges: row.log_ranges,
            imports: ImportReservations::decode(row.imports)?,
        })
    }
}

/// The mailbox and subscription state of a name.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct NameRow {
    pub(crate) mailbox: Option<MailboxId>,
    pub(crate) subscribed: bool,
}

impl NameRow {
    pub(crate) fn encode(self) -> Bytes {
        write(&proto::NameRow { mailbox: self.mailbox.map(|id| id.0), subscribed: self.subscribed })
    }

    pub(crate) fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        let row: proto::NameRow = read(bytes)?;
        Ok(Self { mailbox: row.mailbox.map(MailboxId), subscribed: row.subscribed })
    }
}

/// An address record, and when it was last changed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct AddressRow {
    pub(crate) record: AddressRecord,
    pub(crate) index: u64,
    pub(crate) log_time: Timestamp,
}

impl AddressRow {
    pub(crate) fn encode(&self) -> Bytes {
        write(&proto::AddressRow {
            record: Some((&self.record).into()),
            index: self.index,
            log_time: self.log_time.0,
        })
    }

    pub(crate) fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        let row: proto::AddressRow = read(bytes)?;
        Ok(Self {
            record: required(row.record, "record")?,
            index: row.index,
            log_time: Timestamp(row.log_time),
        })
    }
}

/// The outcome of one request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct RequestRow {
    pub(crate) sequence: u64,
    pub(crate) created: Timestamp,
    pub(crate) outcome: Outcome,
}

impl RequestRow {
    /// Returns whether this row belongs to that request, rather than to another with the same key.
    pub(crate) fn is_of(&self, request: &RequestId) -> bool {
        self.sequence == request.sequence && self.created == request.created
    }

    pub(crate) fn encode(&self) -> Bytes {
        write(&proto::RequestRow {
            sequence: self.sequence,
            created: self.created.0,
            outcome: Some((&self.outcome).into()),
        })
    }

    pub(crate) fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        let row: proto::RequestRow = read(bytes)?;
        Ok(Self {
            sequence: row.sequence,
            created: Timestamp(row.created),
            outcome: required(row.outcome, "outcome")?,
        })
    }
}
