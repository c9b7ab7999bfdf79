//! The members of an account.

use super::field::{account_id, address, bytes_of, name, required, special_use};
use super::proto;
use super::proto::members_command::Kind;
use crate::address::Address;
use crate::error::DecodeError;
use crate::ids::AccountId;
use crate::members::{Conversion, Members, MembersCommand};
use crate::target::BoundTargets;

/// Encodes members in the order of their IDs.
#[must_use]
pub fn encode(members: &Members) -> Vec<proto::AccountMember> {
    let members = members.iter();
    members.map(|(account, address)| encode_one(*account, address)).collect()
}

/// Decodes members.
///
/// # Errors
/// If an ID or an address is invalid.
pub fn decode(members: &[proto::AccountMember]) -> Result<Members, DecodeError> {
    members.iter().map(decode_one).collect()
}

fn encode_one(account: AccountId, address: &Address) -> proto::AccountMember {
    proto::AccountMember { account: bytes_of(&account.0), address: address.to_string() }
}

fn decode_one(member: &proto::AccountMember) -> Result<(AccountId, Address), DecodeError> {
    Ok((account_id(&member.account)?, address(&member.address)?))
}

impl From<&MembersCommand> for proto::MembersCommand {
    fn from(command: &MembersCommand) -> Self {
        let kind = match command {
            MembersCommand::Change { added, removed } => {
                Kind::Change(proto::AccountMembersChange { added: encode(added), removed: encode(removed) })
            }
            MembersCommand::Restore(account, address) => Kind::Restore(encode_one(*account, address)),
            MembersCommand::Convert(conversion) => Kind::Convert(conversion.as_ref().into()),
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<proto::MembersCommand> for MembersCommand {
    type Error = DecodeError;

    fn try_from(command: proto::MembersCommand) -> Result<Self, DecodeError> {
        Ok(match command.kind.ok_or(DecodeError::Unknown("members command"))? {
            Kind::Change(change) => {
                Self::Change { added: decode(&change.added)?, removed: decode(&change.removed)? }
            }
            Kind::Restore(member) => {
                let (account, address) = decode_one(&member)?;
                Self::Restore(account, address)
            }
            Kind::Convert(conversion) => Self::Convert(Box::new(conversion.try_into()?)),
        })
    }
}

impl From<&Conversion> for proto::TeamConversion {
    fn from(conversion: &Conversion) -> Self {
        let mailboxes = conversion.mailboxes.iter().map(|(name, uses)| proto::NewMailbox {
            name: name.as_str().to_owned(),
            special_use: uses.0.into(),
        });
        Self {
            targets: conversion.targets.iter().map(Into::into).collect(),
            members: encode(&conversion.members),
            forward: conversion.forward.iter().map(Into::into).collect(),
            limits: Some((&conversion.limits).into()),
            mailboxes: mailboxes.collect(),
        }
    }
}

impl TryFrom<proto::TeamConversion> for Conversion {
    type Error = DecodeError;

    fn try_from(wire: proto::TeamConversion) -> Result<Self, DecodeError> {
        let mailboxes = wire.mailboxes.iter();
        let mailboxes = mailboxes.map(|new| Ok((name(&new.name)?, special_use(new.special_use)?)));
        Ok(Self {
            targets: targets(wire.targets)?,
            members: decode(&wire.members)?,
            forward: targets(wire.forward)?,
            limits: required(wire.limits, "limits")?,
            mailboxes: mailboxes.collect::<Result<_, DecodeError>>()?,
        })
    }
}

fn targets(wire: Vec<proto::Target>) -> Result<BoundTargets, DecodeError> {
    wire.into_iter().map(TryInto::try_into).collect()
}
