//! Rows of ACLs, members and sharing notices.

use bytes::Bytes;

use super::row::{read, write};
use mailstore::address::Address;
use mailstore::codec::field::{account_id, address, all, bytes_of, each};
use mailstore::codec::{members, proto};
use mailstore::error::DecodeError;
use mailstore::ids::AccountId;
use mailstore::members::Members;
use mailstore::rights::Grant;
use mailstore::transfer::TransferNumber;

pub(crate) fn encode_grants(grants: &[Grant]) -> Bytes {
    write(&proto::GrantsRow { grants: all(grants) })
}

pub(crate) fn decode_grants(bytes: &Bytes) -> Result<Vec<Grant>, DecodeError> {
    let row: proto::GrantsRow = read(bytes)?;
    each(row.grants)
}

/// The last sharing notice to an account, sent or pending.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct SharingRow {
    pub(crate) number: TransferNumber,
    pub(crate) shares: bool,
    /// The address of this account, if the recipient is its member.
    pub(crate) member_of: Option<Address>,
    /// Whether the account has acknowledged it.
    pub(crate) acknowledged: bool,
}

impl SharingRow {
    pub(crate) fn encode(&self) -> Bytes {
        write(&proto::SharingRow {
            number: self.number.0,
            shares: self.shares,
            member_of: self.member_of.as_ref().map(ToString::to_string),
            noted: self.acknowledged,
        })
    }

    pub(crate) fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        let row: proto::SharingRow = read(bytes)?;
        Ok(Self {
            number: TransferNumber(row.number),
            shares: row.shares,
            member_of: row.member_of.as_deref().map(address).transpose()?,
            acknowledged: row.noted,
        })
    }
}

/// The last notice of an account that shares mailboxes with this one.
pub(crate) struct SharerRow {
    pub(crate) number: TransferNumber,
    /// Its address, if this account is its member.
    pub(crate) member_of: Option<Address>,
}

impl SharerRow {
    pub(crate) fn encode(&self) -> Bytes {
        write(&proto::SharerRow {
            number: self.number.0,
            member_of: self.member_of.as_ref().map(ToString::to_string),
        })
    }

    pub(crate) fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        let row: proto::SharerRow = read(bytes)?;
        Ok(Self {
            number: TransferNumber(row.number),
            member_of: row.member_of.as_deref().map(address).transpose()?,
        })
    }
}

/// The members of an account.
#[derive(Clone, PartialEq, Eq, Default)]
pub(crate) struct MembersRow {
    pub(crate) members: Members,
    /// Those who were removed last, oldest first. No restore brings them back.
    pub(crate) former: Vec<AccountId>,
}

impl MembersRow {
    pub(crate) fn encode(&self) -> Bytes {
        write(&proto::AccountMembersRow {
            members: members::encode(&self.members),
            former: self.former.iter().map(|account| bytes_of(&account.0)).collect(),
        })
    }

    pub(crate) fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        let row: proto::AccountMembersRow = read(bytes)?;
        let former = row.former.iter().map(|account| account_id(account));
        Ok(Self { members: members::decode(&row.members)?, former: former.collect::<Result<_, _>>()? })
    }

    /// Returns whether an encoded row has a member. It parses no address, because every command of another user asks this.
    pub(crate) fn lists(bytes: &Bytes, account: AccountId) -> Result<bool, DecodeError> {
        let row: proto::AccountMembersRow = read(bytes)?;
        Ok(row.members.iter().any(|member| member.account[..] == account.0))
    }
}
