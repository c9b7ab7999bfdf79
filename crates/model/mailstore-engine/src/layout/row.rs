//! Protobuf rows, prefixed with a format version byte.

use bytes::{BufMut, Bytes, BytesMut};
use mailstore::support::Safeguards;
use prost::Message;
use proto_convert::messages;

use super::import::ImportReservations;
use super::latest_changes::LatestChanges;
use super::pace::Pace;
use mailstore::account::{Account, AccountState, Credentials, QuotaLimits, QuotaUsage, Restoration};
use mailstore::address::{Address, AddressRecord};
use mailstore::backend::BackendAssignment;
use mailstore::border::AccountMarks;
use mailstore::codec::field::{NoneIfDefault, Percent};
use mailstore::codec::{Outcome, Required, Wire, proto};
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

/// Encodes a value as a row that holds the message `P`.
pub(crate) fn encode<P: Message>(value: &impl Wire<P>) -> Bytes {
    write(&value.to_wire())
}

/// Decodes a row that holds the message `P`.
pub(crate) fn decode<P: Message + Default, T: Wire<P>>(bytes: &Bytes) -> Result<T, DecodeError> {
    T::from_wire(read(bytes)?)
}

messages! {
    Counters [Self {
        index, log_time, modseq, uid_validity, next_mailbox, mailboxes, subscriptions, special_uses, usage,
        overdraft: QuotaUsage { storage_bytes: overdraft_bytes, messages: overdraft_messages }, expunged_records,
        expunged_oldest, requests_oldest, requests_floor, requests_newest, transfers, transfer_newest, annotation_bytes,
        sharing_notices, sharers, grants, tracking_records, tracking_next_expiry, outgoing, outgoing_released,
        quota_warned, has_imapsieve_script, imapsieve_events, outgoing_at_takeover, removed_at, modseq_pace,
        uid_validity_pace, mailbox_pace, deleted_mailboxes, changed_mailboxes,
    }] => CountersRow {
        index, log_time, modseq, uid_validity, next_mailbox, mailboxes, subscriptions, special_uses, usage as Required,
        overdraft_bytes, overdraft_messages, expunged_records, expunged_oldest, requests_oldest, requests_floor,
        requests_newest, transfers, transfer_newest, annotation_bytes, sharing_notices, sharers, grants,
        tracking_records => memories, tracking_next_expiry => memory_next, outgoing, outgoing_released,
        quota_warned as Percent, has_imapsieve_script => has_occasion_script, imapsieve_events => occasions,
        outgoing_at_takeover, removed_at, modseq_pace, uid_validity_pace, mailbox_pace, deleted_mailboxes, changed_mailboxes,
    };
    Profile [Self {
        id, address, state, credentials, credentials_version, limits, created, suspended, backend, restoration,
        domain_policy, marks, unsettled_address,
        safeguards: Safeguards { secured, secured_version, access_changed, recipients_per_hour },
    }] => ProfileRow {
        id, address, state as Required, credentials, credentials_version, limits as Required, created, suspended,
        backend => home, restoration, domain_policy as NoneIfDefault, marks, unsettled_address, secured,
        secured_version, access_changed, recipients_per_hour,
    };
    MailboxRow => MailboxRow { mailbox as Required, log_rows, log_ranges, imports as NoneIfDefault, uid_pace, changed_blocks };
    NameRow => NameRow { mailbox, subscribed };
    AddressRow => AddressRow { record as Required, index, log_time };
    RequestRow => RequestRow { sequence, created, outcome as Required };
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
    /// A lower bound on the earliest expiry time of the tracking records.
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
    /// The highest number of outgoing mail at the last takeover.
    pub(crate) outgoing_at_takeover: u64,
    /// When the account was removed. Old rows lack the time.
    pub(crate) removed_at: Option<Timestamp>,
    /// The bounds of `modseq`, `uid_validity` and `next_mailbox`. Only a server without a peer and a backup records them.
    pub(crate) modseq_pace: Option<Pace>,
    pub(crate) uid_validity_pace: Option<Pace>,
    pub(crate) mailbox_pace: Option<Pace>,
    /// An upper bound on the number of retained deleted mailboxes, if one is known.
    pub(crate) deleted_mailboxes: Option<u32>,
    /// The last changed mailboxes, if there are many. Only messages have changed since the list's floor.
    pub(crate) changed_mailboxes: Option<LatestChanges>,
}

impl Counters {
    pub(crate) fn encode(&self) -> Bytes {
        encode(self)
    }

    pub(crate) fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        decode(bytes)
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
        encode(self)
    }

    pub(crate) fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        decode(bytes)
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
    pub(crate) uid_pace: Option<Pace>,
    /// Only large mailboxes have it.
    pub(crate) changed_blocks: Option<LatestChanges>,
}

impl MailboxRow {
    /// Returns the row of a new mailbox.
    pub(crate) fn of(mailbox: Mailbox) -> Self {
        Self {
            mailbox,
            log_rows: 0,
            log_ranges: 0,
            imports: ImportReservations::default(),
            uid_pace: None,
            changed_blocks: None,
        }
    }

    pub(crate) fn encode(&self) -> Bytes {
        encode(self)
    }

    pub(crate) fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        decode(bytes)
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
        encode(&self)
    }

    pub(crate) fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        decode(bytes)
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
        encode(self)
    }

    pub(crate) fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        decode(bytes)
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
        encode(self)
    }

    pub(crate) fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        decode(bytes)
    }
}
