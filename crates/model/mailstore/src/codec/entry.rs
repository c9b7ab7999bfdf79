//! Log entries and commands.

use super::account::{account_kind, address_kind, removal};
use super::domain::domain_id;
use super::field::{account_id, address, all, bytes_of, each, name, optional, required};
use super::imapsieve_event::imapsieve_command;
use super::message_command::{copy_command, message_kind, move_command};
use super::outgoing::outgoing_kind;
use super::table::messages;
use super::transfer::transfer_kind;
use super::{ENTRY_FORMAT, proto};
use crate::account::Credentials;
use crate::command::{
    AccountCommand, AddressCommand, Command, Entry, InlineBlob, MailboxCommand, MessageCommand, Subject,
};
use crate::error::DecodeError;
use crate::ids::{AccountId, RequestId};
use crate::imapsieve_event::ImapSieveCommand;
use crate::numbering::NumberingCommand;
use crate::outgoing::{OutgoingCommand, OutgoingNumber};
use crate::slots::RowsCommand;
use crate::time::Timestamp;
use crate::transfer::TransferCommand;
use proto::command::Kind;

impl From<&Entry> for proto::Entry {
    fn from(entry: &Entry) -> Self {
        Self {
            format: ENTRY_FORMAT,
            subject: Some((&entry.subject).into()),
            request: entry.request.as_ref().map(proto::RequestId::from),
            time: entry.time.0,
            command: Some((&entry.command).into()),
            enclosed: all(&entry.inline_blobs),
            policy: entry.policy.as_ref().map(proto::EntryPolicy::from),
        }
    }
}

impl TryFrom<proto::Entry> for Entry {
    type Error = DecodeError;

    fn try_from(entry: proto::Entry) -> Result<Self, DecodeError> {
        if entry.format != ENTRY_FORMAT {
            return Err(DecodeError::Format(entry.format));
        }
        Ok(Self {
            subject: required(entry.subject, "subject")?,
            request: optional(entry.request)?,
            time: Timestamp(entry.time),
            command: required(entry.command, "command")?,
            inline_blobs: each(entry.enclosed)?,
            policy: optional(entry.policy)?,
        })
    }
}

messages! {
    InlineBlob => Enclosure { blob, size, packed, summary_version, summary };
    RequestId => RequestId { session, sequence, created };
}

impl From<&Subject> for proto::Subject {
    fn from(subject: &Subject) -> Self {
        use proto::subject::Kind;
        let kind = match subject {
            Subject::Account(id) => Kind::Account(bytes_of(&id.0)),
            Subject::Address(address) => Kind::Address(address.as_str().to_owned()),
            Subject::Domain(id) => Kind::Domain(bytes_of(&id.0)),
            Subject::Header => Kind::Header(proto::Unit {}),
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<proto::Subject> for Subject {
    type Error = DecodeError;

    fn try_from(subject: proto::Subject) -> Result<Self, DecodeError> {
        use proto::subject::Kind;
        match subject.kind.ok_or(DecodeError::Unknown("subject"))? {
            Kind::Account(id) => account_id(&id).map(Self::Account),
            Kind::Address(text) => address(&text).map(Self::Address),
            Kind::Domain(id) => domain_id(&id).map(Self::Domain),
            Kind::Header(_) => Ok(Self::Header),
        }
    }
}

impl From<&Command> for proto::Command {
    fn from(command: &Command) -> Self {
        let kind = match command {
            Command::Address(command) => address_kind(command),
            Command::Domain(command) => Kind::Domain(command.into()),
            Command::Account(command) => account_kind(command),
            Command::Mailbox(command) => mailbox_kind(command),
            Command::Message(command) => message_kind(command),
            Command::Emails(command) => Kind::EditEmails((&**command).into()),
            Command::Transfer(command) => transfer_kind(command),
            Command::Script(command) => Kind::ChangeScript(command.into()),
            Command::Outgoing(command) => outgoing_kind(command),
            Command::ImapSieveEvent(command) => return imapsieve_command(command),
            Command::Import(command) => Kind::Import(command.into()),
            Command::Undelete(command) => Kind::ChangeDeleted(command.into()),
            Command::Slots(command) => Kind::Slots(command.into()),
            Command::Rows(RowsCommand::Install(piece)) => Kind::InstallRows(piece.into()),
            Command::Rows(RowsCommand::Remove) => Kind::RemoveRows(proto::Unit {}),
        };
        Self { kind: Some(kind), witness: None }
    }
}

fn mailbox_kind(command: &MailboxCommand) -> Kind {
    match command {
        MailboxCommand::Create { name, special_use } => Kind::MailboxCreate(proto::NewMailbox {
            name: name.as_str().to_owned(),
            special_use: u32::from(special_use.0),
        }),
        MailboxCommand::Delete { name } => Kind::MailboxDelete(name.as_str().to_owned()),
        MailboxCommand::Rename { from, to } => Kind::MailboxRename(proto::MailboxRename {
            from: from.as_str().to_owned(),
            to: to.as_str().to_owned(),
        }),
        MailboxCommand::MoveInbox { to } => Kind::MailboxMoveInbox(to.as_str().to_owned()),
        MailboxCommand::Subscribe { name, subscribed } => Kind::MailboxSubscribe(proto::MailboxSubscribe {
            name: name.as_str().to_owned(),
            subscribed: *subscribed,
        }),
        MailboxCommand::Annotate(annotate) => Kind::Annotate(annotate.into()),
        MailboxCommand::Grant(change) => Kind::ChangeGrant(change.into()),
        MailboxCommand::ChangeAccessKey(change) => Kind::ChangeAccessKey(change.into()),
    }
}

impl TryFrom<proto::Command> for Command {
    type Error = DecodeError;

    fn try_from(command: proto::Command) -> Result<Self, DecodeError> {
        let plain = Self::try_from(command.kind.ok_or(DecodeError::Unknown("command"))?)?;
        Ok(match optional(command.witness)? {
            Some(context) => Self::ImapSieveEvent(ImapSieveCommand::Trigger(context, Box::new(plain))),
            None => plain,
        })
    }
}

impl TryFrom<Kind> for Command {
    type Error = DecodeError;

    fn try_from(kind: Kind) -> Result<Self, DecodeError> {
        let at = |id: &[u8], command: fn(AccountId) -> AddressCommand| {
            account_id(id).map(command).map(Self::Address)
        };
        let numbering = |command| Self::Account(AccountCommand::Numbering(command));
        Ok(match kind {
            Kind::AddressReserve(id) => at(&id, |account| AddressCommand::Reserve { account })?,
            Kind::AddressActivate(id) => at(&id, |account| AddressCommand::Activate { account })?,
            Kind::AddressActivateAlias(id) => at(&id, |account| AddressCommand::ActivateAlias { account })?,
            Kind::AddressRelease(id) => at(&id, |account| AddressCommand::Release { account })?,
            Kind::AccountCreate(account) => Self::Account(AccountCommand::Create(account.try_into()?)),
            Kind::AccountSetCredentials(to) => Self::Account(AccountCommand::SetCredentials(Credentials(to))),
            Kind::AccountUpgradeCredentials(upgrade) => Self::Account(upgrade.into()),
            Kind::AccountSetSuspended(suspended) => Self::Account(AccountCommand::SetSuspended(suspended)),
            Kind::AccountSetAddress(text) => Self::Account(AccountCommand::SetAddress(address(&text)?)),
            Kind::AccountAddAlias(text) => Self::Account(AccountCommand::AddAlias(address(&text)?)),
            Kind::AccountRemoveAlias(text) => Self::Account(AccountCommand::RemoveAlias(address(&text)?)),
            Kind::AccountSetLimits(limits) => Self::Account(AccountCommand::SetLimits(limits.into())),
            Kind::AccountChangeLimits(to) => Self::Account(AccountCommand::ChangeLimits(to.try_into()?)),
            Kind::AccountSwapStorageLimit(swap) => Self::Account(swap.into()),
            Kind::AccountRemovePurgeAfter(time) => Self::Account(removal(Timestamp(time))),
            Kind::AccountRenewMailboxes(_) => Self::Account(AccountCommand::RenewUidValidity),
            Kind::AccountRestore(_) => Self::Account(AccountCommand::Restore),
            Kind::AccountChangeHome(to) => Self::Account(AccountCommand::ChangeBackend(to.try_into()?)),
            Kind::AccountPurge(_) => Self::Account(AccountCommand::Purge),
            Kind::AccountChangeLogin(to) => Self::Account(AccountCommand::ChangeLogin(to.try_into()?)),
            Kind::AccountNoteRestoration(to) => Self::Account(AccountCommand::SetRestoration(to.try_into()?)),
            Kind::AccountAddBodyKey(key) => Self::Account(AccountCommand::AddBodyKey(key.try_into()?)),
            Kind::AccountSetDomainPolicy(set) => Self::Account(set.try_into()?),
            Kind::AccountPack(command) => Self::Account(AccountCommand::Pack(command.try_into()?)),
            Kind::AccountSkipAhead(_) => numbering(NumberingCommand::SkipAhead),
            Kind::AccountTakeOver(_) => numbering(NumberingCommand::TakeOver),
            Kind::AccountRenumber(_) => numbering(NumberingCommand::Renumber),
            Kind::AccountKeepCaches(_) => numbering(NumberingCommand::KeepCaches),
            Kind::AccountRaiseModseqs(messages_max) => {
                numbering(NumberingCommand::RaiseModSeqs { messages_max })
            }
            Kind::AccountFinishRestoration(finish) => Self::Account(finish.try_into()?),
            Kind::AccountDiscard(lost) => numbering(lost.try_into()?),
            Kind::AccountRestoreIds(ids) => numbering(ids.try_into()?),
            Kind::AccountForwarding(to) => Self::Account(AccountCommand::Forwarding(to.try_into()?)),
            Kind::AccountMembers(to) => Self::Account(AccountCommand::Members(to.try_into()?)),
            Kind::AccountUpdateIndex(update) => {
                Self::Account(AccountCommand::UpdateIndex(Box::new(update.try_into()?)))
            }
            Kind::AccountSupport(command) => Self::Account(AccountCommand::Support(command.try_into()?)),
            Kind::AccountWebhook(command) => Self::Account(AccountCommand::Webhook(command.try_into()?)),
            Kind::AccountBorder(command) => Self::Account(AccountCommand::Border(command.try_into()?)),
            Kind::AddressTakeOver(command) => Self::Address(command.try_into()?),
            Kind::AccountDropShares(id) => Self::Account(AccountCommand::DropShares(account_id(&id)?)),
            Kind::Domain(command) => Self::Domain(command.try_into()?),
            Kind::MailboxCreate(mailbox) => Self::Mailbox(mailbox.try_into()?),
            Kind::MailboxDelete(text) => Self::Mailbox(MailboxCommand::Delete { name: name(&text)? }),
            Kind::MailboxRename(rename) => Self::Mailbox(rename.try_into()?),
            Kind::MailboxMoveInbox(to) => Self::Mailbox(MailboxCommand::MoveInbox { to: name(&to)? }),
            Kind::MailboxSubscribe(change) => Self::Mailbox(change.try_into()?),
            Kind::Annotate(annotate) => Self::Mailbox(MailboxCommand::Annotate(annotate.try_into()?)),
            Kind::ChangeGrant(change) => Self::Mailbox(MailboxCommand::Grant(change.try_into()?)),
            Kind::NoteSharing(notice) => Self::Transfer(TransferCommand::RecordSharing(notice.try_into()?)),
            Kind::SharingNoted(acknowledged) => Self::Transfer(acknowledged.try_into()?),
            Kind::ForgetGrantee(id) => Self::Transfer(TransferCommand::RemoveGrantee(account_id(&id)?)),
            Kind::ChangeAccessKey(to) => Self::Mailbox(MailboxCommand::ChangeAccessKey(to.try_into()?)),
            Kind::Append(append) => Self::Message(append.try_into()?),
            Kind::Store(store) => Self::Message(store.try_into()?),
            Kind::Replace(replace) => Self::Message(replace.try_into()?),
            Kind::Deliver(deliver) => Self::Message(MessageCommand::Deliver(deliver.try_into()?)),
            Kind::Copy(copy) => Self::Message(copy_command(copy)?),
            Kind::Move(copy) => Self::Message(move_command(copy)?),
            Kind::Expunge(expunge) => Self::Message(expunge.try_into()?),
            Kind::Expire(expire) => Self::Message(MessageCommand::Expire(expire.into())),
            Kind::ClaimRecent(claim) => Self::Message(claim.try_into()?),
            Kind::PinUidls(pin) => Self::Message(pin.try_into()?),
            Kind::Gather(result) => Self::Message(MessageCommand::RefreshVirtual(result.try_into()?)),
            Kind::EditEmails(command) => Self::Emails(Box::new(command.try_into()?)),
            Kind::BeginTransfer(new) => Self::Transfer(new.try_into()?),
            Kind::ReceiveTransfer(receive) => Self::Transfer(receive.try_into()?),
            Kind::RefuseTransfer(refuse) => Self::Transfer(refuse.try_into()?),
            Kind::SettleTransfer(settle) => Self::Transfer(settle.try_into()?),
            Kind::ChangeScript(change) => Self::Script(change.try_into()?),
            Kind::NoteAttempt(note) => Self::Outgoing(note.into()),
            Kind::SettleOutgoing(settle) => Self::Outgoing(settle.try_into()?),
            Kind::ChangeOccasion(change) => Self::ImapSieveEvent(change.try_into()?),
            Kind::ChangeSubmission(change) => Self::Outgoing(OutgoingCommand::Submission(Box::new(change))),
            Kind::RetryOutgoing(number) => Self::Outgoing(OutgoingCommand::Retry(OutgoingNumber(number))),
            Kind::Import(command) => Self::Import(command.try_into()?),
            Kind::ChangeDeleted(change) => Self::Undelete(change.try_into()?),
            Kind::Slots(command) => Self::Slots(command.try_into()?),
            Kind::InstallRows(piece) => Self::Rows(RowsCommand::Install(piece.try_into()?)),
            Kind::RemoveRows(_) => Self::Rows(RowsCommand::Remove),
        })
    }
}

impl TryFrom<proto::MailboxRename> for MailboxCommand {
    type Error = DecodeError;

    fn try_from(rename: proto::MailboxRename) -> Result<Self, DecodeError> {
        Ok(Self::Rename { from: name(&rename.from)?, to: name(&rename.to)? })
    }
}

impl TryFrom<proto::MailboxSubscribe> for MailboxCommand {
    type Error = DecodeError;

    fn try_from(change: proto::MailboxSubscribe) -> Result<Self, DecodeError> {
        Ok(Self::Subscribe { name: name(&change.name)?, subscribed: change.subscribed })
    }
}
