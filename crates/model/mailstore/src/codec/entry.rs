//! Log entries and commands.

use proto_convert::{decode, encode, messages, oneofs};

use super::field::required;
use super::outgoing::{decode_settlement, encode_requeue, encode_salvage};
use super::{Boxed, ENTRY_FORMAT, Required, Wire, proto};
use crate::account::QuotaUsage;
use crate::command::{
    AccountCommand, AddressCommand, BatchedStore, Command, Entry, InlineBlob, MailboxCommand, MessageCommand,
    Subject,
};
use crate::error::DecodeError;
use crate::flags::FlagOperation;
use crate::ids::RequestId;
use crate::imapsieve_event::ImapSieveCommand;
use crate::numbering::NumberingCommand;
use crate::outgoing::OutgoingCommand;
use crate::slots::RowsCommand;
use crate::transfer::{TransferCommand, TransferId};
use proto::command::Kind;
use proto::occasion_change::Kind as Change;

messages! {
    // `decode_entry` checks the format.
    Entry => Entry {
        subject as Required, request, time, command as Required, inline_blobs => enclosed, policy;
        format: ENTRY_FORMAT
    };
    InlineBlob => Enclosure { blob, size, packed, summary_version, summary };
    RequestId => RequestId { session, sequence, created };
}

/// The context of an IMAPSIEVE trigger is a field next to the command that it wraps.
impl Wire<proto::Command> for Command {
    fn to_wire(&self) -> proto::Command {
        let witness = match self {
            Self::ImapSieveEvent(ImapSieveCommand::Trigger(context, _)) => Some(context.to_wire()),
            _ => None,
        };
        proto::Command { kind: self.to_wire(), witness }
    }

    fn from_wire(wire: proto::Command) -> Result<Self, DecodeError> {
        let plain = Self::from_wire(wire.kind)?;
        Ok(match Option::from_wire(wire.witness)? {
            Some(context) => Self::ImapSieveEvent(ImapSieveCommand::Trigger(context, Box::new(plain))),
            None => plain,
        })
    }
}

oneofs! {
    Subject => subject::Kind in Subject.kind, "subject" {
        Account(id) => Account(id),
        Address(address) => Address(address),
        Domain(id) => Domain(id),
        Header => Header,
    };
    Command => command::Kind, "command" {
        Address(AddressCommand::Reserve { account }) => AddressReserve(account),
        Address(AddressCommand::Activate { account }) => AddressActivate(account),
        Address(AddressCommand::ActivateAlias { account }) => AddressActivateAlias(account),
        Address(AddressCommand::Release { account }) => AddressRelease(account),
        Address(AddressCommand::TakeOver { from, account }) => AddressTakeOver(AddressTakeOver { from, account }),
        Domain(command) => Domain(command),

        Account(AccountCommand::Create(account)) => AccountCreate(account),
        Account(AccountCommand::SetCredentials(credentials)) => AccountSetCredentials(credentials),
        Account(AccountCommand::UpgradeCredentials { credentials, version })
            => AccountUpgradeCredentials(UpgradeCredentials { credentials, version }),
        Account(AccountCommand::SetSuspended(is_suspended)) => AccountSetSuspended(is_suspended),
        Account(AccountCommand::SetAddress(address)) => AccountSetAddress(address),
        Account(AccountCommand::AddAlias(alias)) => AccountAddAlias(alias),
        Account(AccountCommand::RemoveAlias(alias)) => AccountRemoveAlias(alias),
        Account(AccountCommand::SetLimits(limits)) => AccountSetLimits(limits),
        Account(AccountCommand::ChangeLimits(change)) => AccountChangeLimits(change),
        Account(AccountCommand::SwapStorageLimit { expected, new })
            => AccountSwapStorageLimit(StorageLimitSwap { expected, new }),
        Account(AccountCommand::Remove { purge_after }) => AccountRemovePurgeAfter(purge_after),
        Account(AccountCommand::Restore) => AccountRestore,
        Account(AccountCommand::Purge) => AccountPurge,
        Account(AccountCommand::RenewUidValidity) => AccountRenewMailboxes,
        Account(AccountCommand::ChangeBackend(change)) => AccountChangeHome(change),
        Account(AccountCommand::ChangeLogin(change)) => AccountChangeLogin(change),
        Account(AccountCommand::SetRestoration(restoration)) => AccountNoteRestoration(restoration),
        Account(AccountCommand::FinishRestoration(restoration, lease))
            => AccountFinishRestoration(FinishRestoration { restoration as Required, lease }),
        Account(AccountCommand::AddBodyKey(key)) => AccountAddBodyKey(key),
        Account(AccountCommand::SetDomainPolicy(domain, policy))
            => AccountSetDomainPolicy(SetDomainPolicy { domain, policy as Required }),
        Account(AccountCommand::Pack(command)) => AccountPack(command),
        Account(AccountCommand::Forwarding(command)) => AccountForwarding(command),
        Account(AccountCommand::Members(command)) => AccountMembers(command),
        Account(AccountCommand::UpdateIndex(update)) => AccountUpdateIndex(update as Boxed),
        Account(AccountCommand::Support(command)) => AccountSupport(command),
        Account(AccountCommand::Webhook(command)) => AccountWebhook(command),
        Account(AccountCommand::Border(command)) => AccountBorder(command),
        Account(AccountCommand::DropShares(user)) => AccountDropShares(user),

        Account(AccountCommand::Numbering(NumberingCommand::SkipAhead)) => AccountSkipAhead,
        Account(AccountCommand::Numbering(NumberingCommand::TakeOver)) => AccountTakeOver,
        Account(AccountCommand::Numbering(NumberingCommand::Renumber)) => AccountRenumber,
        Account(AccountCommand::Numbering(NumberingCommand::KeepCaches)) => AccountKeepCaches,
        Account(AccountCommand::Numbering(NumberingCommand::RaiseModSeqs { messages_max }))
            => AccountRaiseModseqs(messages_max),
        Account(AccountCommand::Numbering(NumberingCommand::Discard { saved_since, blobs }))
            => AccountDiscard(Discard { saved_since, blobs }),
        Account(AccountCommand::Numbering(NumberingCommand::RestoreIds { next, mailboxes, empty }))
            => AccountRestoreIds(RestoreIds { next => next_mailbox, mailboxes, empty }),

        Mailbox(MailboxCommand::Create { name, special_use }) => MailboxCreate(NewMailbox { name, special_use }),
        Mailbox(MailboxCommand::Delete { name }) => MailboxDelete(name),
        Mailbox(MailboxCommand::Rename { from, to }) => MailboxRename(MailboxRename { from, to }),
        Mailbox(MailboxCommand::MoveInbox { to }) => MailboxMoveInbox(to),
        Mailbox(MailboxCommand::Subscribe { name, subscribed }) => MailboxSubscribe(MailboxSubscribe { name, subscribed }),
        Mailbox(MailboxCommand::Annotate(annotate)) => Annotate(annotate),
        Mailbox(MailboxCommand::Grant(change)) => ChangeGrant(change),
        Mailbox(MailboxCommand::ChangeAccessKey(change)) => ChangeAccessKey(change),

        Message(MessageCommand::Append { mailbox, messages, create }) => Append(Append { mailbox, messages, create }),
        Message(MessageCommand::Deliver(delivery)) => Deliver(delivery),
        Message(MessageCommand::StoreBatch { mailbox, stores }) => StoreBatch(StoreBatch { mailbox, stores }),
        Message(MessageCommand::Replace { mailbox, uid, target, message })
            => Replace(Replace { mailbox, uid, target, message as Required }),
        Message(MessageCommand::Copy {
            mailbox, uids, target, trash_allowance: QuotaUsage { storage_bytes, messages }, requires_all,
        }) => Copy(Copy {
            mailbox, uids as Required, target, storage_bytes => trash_allowance_bytes,
            messages => trash_allowance_messages, requires_all,
        }),
        Message(MessageCommand::Move { mailbox, uids, target }) => Move(Copy {
            mailbox, uids as Required, target;
            trash_allowance_bytes: 0, trash_allowance_messages: 0, requires_all: false
        }),
        Message(MessageCommand::Expunge { mailbox, uids }) => Expunge(Expunge { mailbox, uids }),
        Message(MessageCommand::Expire(expire)) => Expire(expire),
        Message(MessageCommand::ClaimRecent { mailbox, below }) => ClaimRecent(ClaimRecent { mailbox, below }),
        Message(MessageCommand::PinUidls { mailbox, uidls }) => PinUidls(PinUidls { mailbox, uidls => messages }),
        Message(MessageCommand::RefreshVirtual(result)) => Gather(result),
        Emails(command) => EditEmails(command as Boxed),

        Transfer(TransferCommand::Begin(new)) => BeginTransfer(new),
        Transfer(TransferCommand::Receive { transfer: TransferId { from, number }, payload })
            => ReceiveTransfer(ReceiveTransfer { from, number, payload => parcel as Required }),
        Transfer(TransferCommand::Refuse { transfer: TransferId { from, number }, reason })
            => RefuseTransfer(RefuseTransfer { from, number, reason }),
        Transfer(TransferCommand::Settle { number, outcome, undelete })
            => SettleTransfer(SettleTransfer { number, outcome as Required, undelete }),
        Transfer(TransferCommand::RecordSharing(notice)) => NoteSharing(notice),
        Transfer(TransferCommand::SharingAcknowledged { account, number })
            => SharingNoted(SharingNoted { account => to, number }),
        Transfer(TransferCommand::RemoveGrantee(account)) => ForgetGrantee(account),

        Outgoing(OutgoingCommand::RecordAttempt { number, attempts, due, last_result })
            => NoteAttempt(NoteAttempt { number, attempts, due, last_result => answer }),
        Outgoing(OutgoingCommand::Submission(change)) => ChangeSubmission(change as Boxed),
        Outgoing(OutgoingCommand::Retry(number)) => RetryOutgoing(number),

        Script(command) => ChangeScript(command),
        Import(command) => Import(command),
        Undelete(command) => ChangeDeleted(command),
        Slots(command) => Slots(command),
        Rows(RowsCommand::Install(piece)) => InstallRows(piece),
        Rows(RowsCommand::Remove) => RemoveRows,
    }
    to_wire {
        Self::Message(MessageCommand::Store { mailbox, uids, operation, flags, unchanged_since }) => {
            let (number, rights) = encode_flag_operation(*operation);
            Kind::Store(encode!(Store {
                mailbox, uids as Required, flags as Required, unchanged_since; operation: number.into(), within: rights
            }))
        }
        Self::Outgoing(OutgoingCommand::Settle { number, recipients, report, failures }) => {
            Kind::SettleOutgoing(encode!(SettleOutgoing {
                number, recipients, report as Option<Boxed>, failures; is_requeue: false, salvaged: None
            }))
        }
        Self::Outgoing(OutgoingCommand::Requeue { number, mail }) => Kind::SettleOutgoing(encode_requeue(*number, mail)),
        Self::Outgoing(OutgoingCommand::Salvage { origin, mail }) => Kind::SettleOutgoing(encode_salvage(origin, mail)),
        Self::ImapSieveEvent(ImapSieveCommand::Trigger(_, command)) => Self::to_wire(command),
        Self::ImapSieveEvent(ImapSieveCommand::Settle { number, uids }) => {
            occasion(Change::Settle(encode!(SettleOccasion { number, uids as Required })))
        }
        Self::ImapSieveEvent(ImapSieveCommand::ScriptDecision(decision)) => occasion(Change::Review(encode!(decision as Boxed))),
    }
    from_wire {
        Kind::Store(store) => Self::Message(decode_store(store)?),
        Kind::SettleOutgoing(settle) => Self::Outgoing(decode_settlement(settle)?),
        Kind::ChangeOccasion(change) => Self::ImapSieveEvent(decode_occasion(change)?),
    };
}

fn occasion(change: Change) -> Kind {
    Kind::ChangeOccasion(proto::OccasionChange { kind: Some(change) })
}

fn decode_occasion(wire: proto::OccasionChange) -> Result<ImapSieveCommand, DecodeError> {
    Ok(match wire.kind.ok_or(DecodeError::Unknown("IMAPSIEVE command"))? {
        Change::Settle(settle) => {
            decode!(settle => SettleOccasion { number, uids as Required });
            ImapSieveCommand::Settle { number, uids }
        }
        Change::Review(review) => ImapSieveCommand::ScriptDecision(Box::new(Wire::from_wire(review)?)),
    })
}

/// Returns the operation, and the rights that limit it.
fn encode_flag_operation(operation: FlagOperation) -> (proto::FlagOperation, u32) {
    match operation {
        FlagOperation::Replace => (proto::FlagOperation::Replace, 0),
        FlagOperation::Add => (proto::FlagOperation::Add, 0),
        FlagOperation::Remove => (proto::FlagOperation::Remove, 0),
        FlagOperation::ReplaceWithin(rights) => (proto::FlagOperation::ReplaceWithin, rights.to_wire()),
    }
}

fn decode_store(store: proto::Store) -> Result<MessageCommand, DecodeError> {
    let mailbox = Wire::from_wire(store.mailbox)?;
    Ok(<BatchedStore as Wire<proto::Store>>::from_wire(store)?.in_mailbox(mailbox))
}

impl Wire<proto::Store> for BatchedStore {
    fn to_wire(&self) -> proto::Store {
        let Self { uids, operation, flags, unchanged_since } = self;
        let (number, rights) = encode_flag_operation(*operation);
        encode!(Store {
            uids as Required, flags as Required, unchanged_since; mailbox: 0, operation: number.into(), within: rights
        })
    }

    fn from_wire(store: proto::Store) -> Result<Self, DecodeError> {
        Ok(Self {
            operation: match store.operation() {
                proto::FlagOperation::Unspecified => return Err(DecodeError::Unknown("flag operation")),
                proto::FlagOperation::Replace => FlagOperation::Replace,
                proto::FlagOperation::Add => FlagOperation::Add,
                proto::FlagOperation::Remove => FlagOperation::Remove,
                proto::FlagOperation::ReplaceWithin => {
                    FlagOperation::ReplaceWithin(Wire::from_wire(store.within)?)
                }
            },
            uids: required(store.uids, "uids")?,
            flags: required(store.flags, "flags")?,
            unchanged_since: Wire::from_wire(store.unchanged_since)?,
        })
    }
}
