//! Gates commands on the feature level. A replica must stop at an entry that it cannot decode, so a command waits until
//! every node supports it.
//!
//! The matches name every variant of every command, so that a new one does not compile until it has a level. That level is
//! [`FeatureLevel::NEWEST`].
#![deny(clippy::wildcard_enum_match_arm)]

use mailstore::StoreError;
use mailstore::backend::BackendChange;
use mailstore::border::BorderCommand;
use mailstore::command::{AccountCommand, AddressCommand, Command, MailboxCommand, MessageCommand};
use mailstore::domain::DomainCommand;
use mailstore::forwarding::ForwardingCommand;
use mailstore::imapsieve_event::ImapSieveCommand;
use mailstore::import::ImportCommand;
use mailstore::login::LoginChange;
use mailstore::offload::PackCommand;
use mailstore::outgoing::OutgoingCommand;
use mailstore::script::ScriptCommand;
use mailstore::support::SupportCommand;
use mailstore::transfer::TransferCommand;
use mailstore::undelete::UndeleteCommand;
use mailstore::webhook::WebhookCommand;
use topology::FeatureLevel;

/// The level of the commands that are as old as the floor. Below the floor, the replicas refuse all but those of a recovery.
const UNGATED: FeatureLevel = FeatureLevel(0);

/// Refuses a command that some node cannot apply at this level, with a retryable error.
pub(crate) fn check(command: &Command, level: FeatureLevel) -> Result<(), StoreError> {
    if level < required_level(command) {
        return Err(StoreError::unavailable("not every node supports this change yet"));
    }
    Ok(())
}

/// Returns the lowest level at which a command may be proposed.
fn required_level(command: &Command) -> FeatureLevel {
    match command {
        Command::Account(command) => level_for_accounts(command),
        Command::ImapSieveEvent(ImapSieveCommand::Trigger(_, command)) => required_level(command),
        Command::Address(
            AddressCommand::Reserve { .. }
            | AddressCommand::Activate { .. }
            | AddressCommand::ActivateAlias { .. }
            | AddressCommand::TakeOver { .. }
            | AddressCommand::Release { .. },
        )
        | Command::Domain(
            DomainCommand::Create(..)
            | DomainCommand::Configure(_)
            | DomainCommand::Remove
            | DomainCommand::ChangeMembers(_)
            | DomainCommand::ChangeLinks(_)
            | DomainCommand::MarkPolicyApplied(_)
            | DomainCommand::RecordSurvey(_),
        )
        | Command::Mailbox(
            MailboxCommand::Create { .. }
            | MailboxCommand::Delete { .. }
            | MailboxCommand::Rename { .. }
            | MailboxCommand::MoveInbox { .. }
            | MailboxCommand::Subscribe { .. }
            | MailboxCommand::Annotate(_)
            | MailboxCommand::Grant(_)
            | MailboxCommand::ChangeAccessKey(_),
        )
        | Command::Message(
            MessageCommand::Append { .. }
            | MessageCommand::Deliver(_)
            | MessageCommand::Replace { .. }
            | MessageCommand::Store { .. }
            | MessageCommand::Copy { .. }
            | MessageCommand::Move { .. }
            | MessageCommand::Expunge { .. }
            | MessageCommand::Expire(_)
            | MessageCommand::ClaimRecent { .. }
            | MessageCommand::PinUidls { .. }
            | MessageCommand::RefreshVirtual(_),
        )
        | Command::Undelete(
            UndeleteCommand::Keep { .. }
            | UndeleteCommand::Restore { .. }
            | UndeleteCommand::Expire { .. }
            | UndeleteCommand::Purge
            | UndeleteCommand::Remove(_)
            | UndeleteCommand::Undo(_)
            | UndeleteCommand::Redate { .. },
        )
        | Command::Outgoing(
            OutgoingCommand::RecordAttempt { .. }
            | OutgoingCommand::Retry(_)
            | OutgoingCommand::Settle { .. }
            | OutgoingCommand::Requeue { .. }
            | OutgoingCommand::Salvage { .. }
            | OutgoingCommand::Submission(_),
        )
        | Command::Transfer(
            TransferCommand::Begin(_)
            | TransferCommand::Receive { .. }
            | TransferCommand::Refuse { .. }
            | TransferCommand::Settle { .. }
            | TransferCommand::RecordSharing(_)
            | TransferCommand::SharingAcknowledged { .. }
            | TransferCommand::RemoveGrantee(_),
        )
        | Command::Import(
            ImportCommand::Mailbox(_)
            | ImportCommand::Messages { .. }
            | ImportCommand::Changes { .. }
            | ImportCommand::Script(_)
            | ImportCommand::WithheldScript(_)
            | ImportCommand::Tracked(_),
        )
        | Command::Script(
            ScriptCommand::Put { .. }
            | ScriptCommand::Delete { .. }
            | ScriptCommand::Rename { .. }
            | ScriptCommand::Activate(_),
        )
        | Command::ImapSieveEvent(ImapSieveCommand::ScriptDecision(_) | ImapSieveCommand::Settle { .. })
        | Command::Emails(_)
        | Command::Slots(_)
        | Command::Rows(_) => UNGATED,
    }
}

fn level_for_accounts(command: &AccountCommand) -> FeatureLevel {
    match command {
        AccountCommand::RenewUidValidity
        | AccountCommand::Numbering(_)
        | AccountCommand::Create(_)
        | AccountCommand::SetCredentials(_)
        | AccountCommand::UpgradeCredentials { .. }
        | AccountCommand::SetSuspended(_)
        | AccountCommand::SetAddress(_)
        | AccountCommand::AddAlias(_)
        | AccountCommand::RemoveAlias(_)
        | AccountCommand::SetLimits(_)
        | AccountCommand::ChangeLimits(_)
        | AccountCommand::SwapStorageLimit { .. }
        | AccountCommand::Remove { .. }
        | AccountCommand::Restore
        | AccountCommand::Purge
        | AccountCommand::SetRestoration(_)
        | AccountCommand::FinishRestoration(..)
        | AccountCommand::AddBodyKey(_)
        | AccountCommand::SetDomainPolicy(..)
        | AccountCommand::DropShares(_)
        | AccountCommand::UpdateIndex(_)
        | AccountCommand::Members(_)
        | AccountCommand::ChangeBackend(
            BackendChange::Proxy(_)
            | BackendChange::Freeze(_)
            | BackendChange::CutOver
            | BackendChange::RollBack,
        )
        | AccountCommand::ChangeLogin(
            LoginChange::SetRules(_)
            | LoginChange::ChangeRules(_)
            | LoginChange::AddAppPassword(_)
            | LoginChange::RecordAppPasswordUse(_)
            | LoginChange::RemoveAppPassword(_)
            | LoginChange::RecordLogin(_)
            | LoginChange::RecordUse(_),
        )
        | AccountCommand::Border(
            BorderCommand::SetSuspended(_)
            | BorderCommand::Remove { .. }
            | BorderCommand::Restore
            | BorderCommand::SetPassword { .. }
            | BorderCommand::ReleaseDomain(_)
            | BorderCommand::BeginRename { .. }
            | BorderCommand::FinishRename { .. }
            | BorderCommand::Settle(_)
            | BorderCommand::EndRetention
            | BorderCommand::SwitchProtocols { .. },
        )
        | AccountCommand::Pack(
            PackCommand::Begin(_)
            | PackCommand::Commit(_)
            | PackCommand::Abandon(_)
            | PackCommand::Forget(_)
            | PackCommand::Return(_)
            | PackCommand::Report { .. },
        )
        | AccountCommand::Forwarding(
            ForwardingCommand::SetForward(_)
            | ForwardingCommand::ChangeForward { .. }
            | ForwardingCommand::SetVacation(_)
            | ForwardingCommand::SwapVacation(_)
            | ForwardingCommand::MakeTeam { .. }
            | ForwardingCommand::ChangeTargets(_)
            | ForwardingCommand::Rebind(_)
            | ForwardingCommand::MarkAsTarget,
        )
        | AccountCommand::Support(
            SupportCommand::Secure { .. }
            | SupportCommand::RestoreSecured(_)
            | SupportCommand::RestoreAccess { .. }
            | SupportCommand::EndSessions
            | SupportCommand::SetSendingLimit(_)
            | SupportCommand::ReportSendingLimit
            | SupportCommand::SwitchProtocols { .. }
            | SupportCommand::ReleaseQueue
            | SupportCommand::PruneHistory,
        )
        | AccountCommand::Webhook(
            WebhookCommand::Acknowledge(_) | WebhookCommand::Expire(_) | WebhookCommand::ReportRefusal,
        ) => UNGATED,
    }
}
