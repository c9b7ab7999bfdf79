//! Rows of ACLs, members and sharing notices.

use bytes::Bytes;
use proto_convert::messages;

use super::row::{self, read, write};
use mailstore::address::Address;
use mailstore::codec::{Wire, proto};
use mailstore::error::DecodeError;
use mailstore::ids::{AccountId, MailboxId};
use mailstore::members::Members;
use mailstore::rights::Grant;
use mailstore::transfer::TransferNumber;

messages! {
    SharingRow => SharingRow { number, shares, member_of, acknowledged => noted };
    SharerRow => SharerRow { number, member_of, unsubscribed };
    MembersRow => AccountMembersRow { members, former };
}

pub(crate) fn encode_grants(grants: &[Grant]) -> Bytes {
    write(&proto::GrantsRow { grants: grants.iter().map(Wire::to_wire).collect() })
}

pub(crate) fn decode_grants(bytes: &Bytes) -> Result<Vec<Grant>, DecodeError> {
    Wire::from_wire(read::<proto::GrantsRow>(bytes)?.grants)
}

/// The last sharing notice to an account, sent or pending.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct SharingRow {
    pub(crate) number: TransferNumber,
    pub(crate) shares: bool,
    /// The address of this account, if the recipient is its member.
    pub(crate) member_of: Option<Address>,
    /// Whether the recipient has acknowledged the notice.
    pub(crate) acknowledged: bool,
}

impl SharingRow {
    pub(crate) fn encode(&self) -> Bytes {
        row::encode(self)
    }

    pub(crate) fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        row::decode(bytes)
    }
}

/// The last notice of an account that shares mailboxes with this one.
pub(crate) struct SharerRow {
    pub(crate) number: TransferNumber,
    /// The sharer's address, if this account is its member.
    pub(crate) member_of: Option<Address>,
    /// The sharer's mailboxes from which this member has unsubscribed, oldest first.
    pub(crate) unsubscribed: Vec<MailboxId>,
}

impl SharerRow {
    pub(crate) fn encode(&self) -> Bytes {
        row::encode(self)
    }

    pub(crate) fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        row::decode(bytes)
    }
}

/// The members of an account.
#[derive(Clone, PartialEq, Eq, Default)]
pub(crate) struct MembersRow {
    pub(crate) members: Members,
    /// The members who were removed last, oldest first. No restore brings them back.
    pub(crate) former: Vec<AccountId>,
}

impl MembersRow {
    pub(crate) fn encode(&self) -> Bytes {
        row::encode(self)
    }

    pub(crate) fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        row::decode(bytes)
    }

    /// Returns whether an encoded row has a member. It parses no address, because every command of another user asks this.
    pub(crate) fn lists(bytes: &Bytes, account: AccountId) -> Result<bool, DecodeError> {
        let row: proto::AccountMembersRow = read(bytes)?;
        Ok(row.members.iter().any(|member| member.account[..] == account.0))
    }
}
