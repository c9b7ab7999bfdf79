//! What the rest of the server must know about each command, in one row.
//!
//! No match here has a wildcard, so a new command does not compile until it has a row. That row names the newest feature level.
#![deny(clippy::wildcard_enum_match_arm)]

use super::{AccountCommand, AddressCommand, Command, MailboxCommand, MessageCommand};
use crate::backend::BackendChange;
use crate::border::BorderCommand;
use crate::domain::DomainCommand;
use crate::forwarding::ForwardingCommand;
use crate::ids::BlobId;
use crate::imapsieve_event::ImapSieveCommand;
use crate::import::ImportCommand;
use crate::import::tracked::ImportStep;
use crate::login::LoginChange;
use crate::members::MembersCommand;
use crate::offload::PackCommand;
use crate::outgoing::OutgoingCommand;
use crate::script::ScriptCommand;
use crate::support::SupportCommand;
use crate::transfer::TransferCommand;
use crate::undelete::UndeleteCommand;
use crate::urlauth::AccessKeyChange;
use crate::webhook::WebhookCommand;

/// The properties of a command.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Properties {
    /// The lowest feature level at which the command may be proposed: a replica must stop at an entry that it cannot decode. It is
    /// zero for the commands that are as old as the floor.
    pub feature_level: u32,
    /// Whether the command adds messages, mailboxes or accounts. Other commands are allowed when the disk is nearly full: the
    /// reserve exists for them, above all for those that free space.
    pub grows: bool,
    /// Whether the command may take access away. It then waits for the second site, so that a disaster does not bring that back.
    pub revokes: bool,
    /// Whether only the group's leader may propose the command, and no other process.
    pub is_local_only: bool,
    /// Whether the command concerns a login or a quota, which a team address lacks. `apply` reads this, so it must never change
    /// for an existing command.
    pub is_for_logins: bool,
    /// The blobs of a pack that must be on a quorum first; see [`Command::stored_blobs`].
    pub pack_blobs: Vec<BlobId>,
}

const PLAIN: Properties = Properties {
    feature_level: 0,
    grows: false,
    revokes: false,
    is_local_only: false,
    is_for_logins: false,
    pack_blobs: Vec::new(),
};

impl Command {
    /// Returns the command's properties. An IMAPSIEVE event context changes none of them.
    #[must_use]
    pub fn properties(&self) -> Properties {
        match self {
            Self::Address(command) => of_address(command),
            Self::Domain(command) => of_domain(command),
            Self::Account(command) => command.properties(),
            Self::Mailbox(command) => of_mailbox(command),
            Self::Message(command) => of_message(command),
            // Only the leader knows where the copies of an Email are.
            Self::Emails(command) => Properties {
                grows: command.outgoing.is_some() || command.edits.add_messages(),
                is_local_only: true,
                ..PLAIN
            },
            Self::Transfer(command) => of_transfer(command),
            Self::Script(ScriptCommand::Put { .. }) => Properties { grows: true, ..PLAIN },
            Self::ImapSieveEvent(ImapSieveCommand::Trigger(_, command)) => command.properties(),
            Self::ImapSieveEvent(ImapSieveCommand::ScriptDecision(review)) => {
                Properties { grows: !review.delivery.copies.is_empty(), ..PLAIN }
            }
            Self::Import(command) => of_import(command),
            // Slot migration has its own service.
            Self::Slots(_) | Self::Rows(_) => Properties { is_local_only: true, ..PLAIN },
            // `Outgoing` only adds reports of what it removes, and the content of `Undelete` is already stored.
            Self::Outgoing(
                OutgoingCommand::RecordAttempt { .. }
                | OutgoingCommand::Retry(_)
                | OutgoingCommand::Settle { .. }
                | OutgoingCommand::Requeue { .. }
                | OutgoingCommand::Salvage { .. }
                | OutgoingCommand::Submission(_),
            )
            | Self::Undelete(
                UndeleteCommand::Keep { .. }
                | UndeleteCommand::Restore { .. }
                | UndeleteCommand::Expire { .. }
                | UndeleteCommand::Purge
                | UndeleteCommand::Remove(_)
                | UndeleteCommand::Undo(_)
                | UndeleteCommand::Redate { .. },
            )
            | Self::Script(
                ScriptCommand::Delete { .. } | ScriptCommand::Rename { .. } | ScriptCommand::Activate(_),
            )
            | Self::ImapSieveEvent(ImapSieveCommand::Settle { .. }) => PLAIN,
        }
    }
}

impl AccountCommand {
    /// Returns the command's properties.
    #[must_use]
    pub fn properties(&self) -> Properties {
        match self {
            Self::Create(_) => Properties { grows: true, ..PLAIN },
            Self::SetCredentials(_) => Properties { revokes: true, is_for_logins: true, ..PLAIN },
            Self::UpgradeCredentials { .. }
            | Self::SetLimits(_)
            | Self::ChangeLimits(_)
            | Self::SwapStorageLimit { .. }
            | Self::ChangeBackend(
                BackendChange::Proxy(_)
                | BackendChange::Freeze(_)
                | BackendChange::CutOver
                | BackendChange::RollBack,
            ) => Properties { is_for_logins: true, ..PLAIN },
            Self::ChangeBackend(BackendChange::RecordImport { .. }) => {
                Properties { feature_level: 17, ..PLAIN }
            }
            Self::SetSuspended(is_suspended) => Properties { revokes: *is_suspended, ..PLAIN },
            Self::Remove { .. } | Self::DropShares(_) => Properties { revokes: true, ..PLAIN },
            Self::Members(MembersCommand::Change { removed, .. }) => {
                Properties { revokes: !removed.is_empty(), ..PLAIN }
            }
            Self::Members(MembersCommand::Subscribe { .. } | MembersCommand::RecordSending) => {
                Properties { feature_level: 17, ..PLAIN }
            }
            Self::ChangeLogin(change) => of_login(change),
            Self::Border(command) => of_border(command),
            Self::Support(command) => of_support(command),
            Self::Pack(command) => of_pack(command),
            Self::UpdateIndex(update) if !update.changed_mailboxes.is_empty() => {
                Properties { feature_level: 17, is_local_only: true, ..PLAIN }
            }
            // Only the leader knows that it has sent an event, and where the copies of an Email are.
            Self::Webhook(
                WebhookCommand::Acknowledge(_) | WebhookCommand::Expire(_) | WebhookCommand::ReportRefusal,
            )
            | Self::UpdateIndex(_) => Properties { is_local_only: true, ..PLAIN },
            Self::SetAddress(_)
            | Self::AddAlias(_)
            | Self::RemoveAlias(_)
            | Self::Restore
            | Self::Purge
            | Self::RenewUidValidity
            | Self::Numbering(_)
            | Self::SetRestoration(_)
            | Self::FinishRestoration(..)
            | Self::AddBodyKey(_)
            | Self::SetDomainPolicy(..)
            | Self::Members(MembersCommand::Restore(..) | MembersCommand::Convert(_))
            | Self::Forwarding(
                ForwardingCommand::SetForward(_)
                | ForwardingCommand::ChangeForward { .. }
                | ForwardingCommand::SetVacation(_)
                | ForwardingCommand::SwapVacation(_)
                | ForwardingCommand::MakeTeam { .. }
                | ForwardingCommand::ChangeTargets(_)
                | ForwardingCommand::Rebind(_)
                | ForwardingCommand::MarkAsTarget,
            ) => PLAIN,
        }
    }
}

fn of_login(change: &LoginChange) -> Properties {
    match change {
        LoginChange::SetRules(_) | LoginChange::ChangeRules(_) | LoginChange::RemoveAppPassword(_) => {
            Properties { revokes: true, is_for_logins: true, ..PLAIN }
        }
        LoginChange::AddAppPassword(_)
        | LoginChange::RecordAppPasswordUse(_)
        | LoginChange::RecordLogin(_)
        | LoginChange::RecordUse(_) => Properties { is_for_logins: true, ..PLAIN },
    }
}

fn of_border(command: &BorderCommand) -> Properties {
    match command {
        BorderCommand::SetSuspended(is_suspended) => Properties { revokes: *is_suspended, ..PLAIN },
        BorderCommand::Remove { .. } => Properties { revokes: true, ..PLAIN },
        BorderCommand::SetPassword { .. } | BorderCommand::SwitchProtocols { .. } => {
            Properties { revokes: true, is_for_logins: true, ..PLAIN }
        }
        BorderCommand::Restore
        | BorderCommand::ReleaseDomain(_)
        | BorderCommand::BeginRename { .. }
        | BorderCommand::FinishRename { .. }
        | BorderCommand::Settle(_)
        | BorderCommand::EndRetention => PLAIN,
    }
}

fn of_support(command: &SupportCommand) -> Properties {
    match command {
        SupportCommand::Secure { .. } | SupportCommand::SwitchProtocols { .. } => {
            Properties { revokes: true, is_for_logins: true, ..PLAIN }
        }
        SupportCommand::SetSendingLimit(_) | SupportCommand::RestoreSecured(_) => {
            Properties { is_for_logins: true, ..PLAIN }
        }
        SupportCommand::RecordDownload => Properties { feature_level: 17, ..PLAIN },
        SupportCommand::RestoreAccess { .. }
        | SupportCommand::EndSessions
        | SupportCommand::ReportSendingLimit
        | SupportCommand::ReleaseQueue
        | SupportCommand::PruneHistory => PLAIN,
    }
}

/// Only the leader knows that it has read a pack back.
fn of_pack(command: &PackCommand) -> Properties {
    let pack_blobs = match command {
        PackCommand::Commit(commit) => {
            let summaries = commit.contents.bodies.first().map(|_| commit.contents.summaries);
            summaries.into_iter().chain(commit.returned.iter().copied()).collect()
        }
        PackCommand::Return(blobs) => blobs.clone(),
        PackCommand::Begin(_)
        | PackCommand::Abandon(_)
        | PackCommand::Forget(_)
        | PackCommand::Report { .. } => Vec::new(),
    };
    Properties { is_local_only: true, pack_blobs, ..PLAIN }
}

fn of_address(command: &AddressCommand) -> Properties {
    match command {
        AddressCommand::Reserve { .. } | AddressCommand::TakeOver { .. } => {
            Properties { grows: true, ..PLAIN }
        }
        AddressCommand::Activate { .. }
        | AddressCommand::ActivateAlias { .. }
        | AddressCommand::Release { .. } => PLAIN,
    }
}

/// A domain grows only with its accounts.
fn of_domain(command: &DomainCommand) -> Properties {
    match command {
        // An unclaimed domain can have accounts, which its new settings may suspend.
        DomainCommand::Create(change, _) => Properties { revokes: change.is_claim(), ..PLAIN },
        DomainCommand::Configure(_) | DomainCommand::Remove => Properties { revokes: true, ..PLAIN },
        DomainCommand::ChangeIndex(_)
        | DomainCommand::ChangeLinks(_)
        | DomainCommand::MarkPolicyApplied(_)
        | DomainCommand::RecordSurvey(_) => PLAIN,
        DomainCommand::Claim | DomainCommand::Lapse => Properties { feature_level: 17, ..PLAIN },
    }
}

fn of_mailbox(command: &MailboxCommand) -> Properties {
    match command {
        MailboxCommand::Create { .. } => Properties { grows: true, ..PLAIN },
        MailboxCommand::Annotate(annotate) => {
            Properties { grows: annotate.changes.iter().any(|change| change.value.is_some()), ..PLAIN }
        }
        // Subscriptions and grants are bounded per account, and RENAME creates at most a few parents.
        MailboxCommand::Grant(_)
        | MailboxCommand::ChangeAccessKey(AccessKeyChange::Replace { .. } | AccessKeyChange::RemoveAll) => {
            Properties { revokes: true, ..PLAIN }
        }
        MailboxCommand::ChangeAccessKey(AccessKeyChange::Ensure { .. })
        | MailboxCommand::Delete { .. }
        | MailboxCommand::Rename { .. }
        | MailboxCommand::MoveInbox { .. }
        | MailboxCommand::Subscribe { .. } => PLAIN,
    }
}

fn of_message(command: &MessageCommand) -> Properties {
    match command {
        MessageCommand::Append { .. }
        | MessageCommand::Deliver(_)
        | MessageCommand::Replace { .. }
        | MessageCommand::Copy { .. } => Properties { grows: true, ..PLAIN },
        MessageCommand::StoreBatch { .. } => Properties { feature_level: 17, ..PLAIN },
        MessageCommand::Store { .. }
        | MessageCommand::Move { .. }
        | MessageCommand::Expunge { .. }
        | MessageCommand::Expire(_)
        | MessageCommand::ClaimRecent { .. }
        | MessageCommand::PinUidls { .. }
        | MessageCommand::RefreshVirtual(_) => PLAIN,
    }
}

fn of_transfer(command: &TransferCommand) -> Properties {
    match command {
        TransferCommand::Receive { .. } => Properties { grows: true, ..PLAIN },
        TransferCommand::Begin(_)
        | TransferCommand::Refuse { .. }
        | TransferCommand::Settle { .. }
        | TransferCommand::RecordSharing(_)
        | TransferCommand::SharingAcknowledged { .. }
        | TransferCommand::RemoveGrantee(_) => PLAIN,
    }
}

fn of_import(command: &ImportCommand) -> Properties {
    match command {
        ImportCommand::Mailbox(_)
        | ImportCommand::Messages { .. }
        | ImportCommand::Script(_)
        | ImportCommand::WithheldScript(_) => Properties { grows: true, ..PLAIN },
        ImportCommand::Changes { .. } => PLAIN,
        ImportCommand::Tracked(import) => match import.step {
            ImportStep::Open(_) | ImportStep::Messages { .. } => Properties { grows: true, ..PLAIN },
            ImportStep::Link { .. }
            | ImportStep::Unlink { .. }
            | ImportStep::Changes { .. }
            | ImportStep::Finish { .. }
            | ImportStep::Retire { .. } => PLAIN,
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::account::QuotaLimits;
    use crate::address::Address;
    use crate::command::NewDelivery;
    use crate::ids::AccountId;
    use crate::login::LoginRules;
    use crate::members::Members;
    use crate::time::Timestamp;

    const ACCOUNT: AccountId = AccountId([7; 16]);

    fn names(command: &Command) -> String {
        let Properties { grows, revokes, is_local_only, is_for_logins, .. } = command.properties();
        let all =
            [(grows, "grows"), (revokes, "revokes"), (is_local_only, "local"), (is_for_logins, "logins")];
        all.into_iter().filter(|(has, _)| *has).map(|(_, name)| name).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn sample_commands_have_their_properties() {
        let of_accounts = [
            (AccountCommand::SetSuspended(true), "revokes"),
            (AccountCommand::SetSuspended(false), ""),
            (AccountCommand::Remove { purge_after: Timestamp(0) }, "revokes"),
            (AccountCommand::DropShares(ACCOUNT), "revokes"),
            (AccountCommand::Purge, ""),
            (AccountCommand::SetLimits(QuotaLimits::default()), "logins"),
            (AccountCommand::ChangeBackend(BackendChange::CutOver), "logins"),
            (AccountCommand::ChangeLogin(LoginChange::RecordUse(Timestamp(0))), "logins"),
            (AccountCommand::ChangeLogin(LoginChange::SetRules(LoginRules::default())), "revokes logins"),
            (AccountCommand::Border(BorderCommand::SetSuspended(true)), "revokes"),
            (AccountCommand::Border(BorderCommand::Restore), ""),
            (AccountCommand::Support(SupportCommand::SetSendingLimit(None)), "logins"),
            (AccountCommand::Support(SupportCommand::EndSessions), ""),
            (AccountCommand::Forwarding(ForwardingCommand::MarkAsTarget), ""),
            (AccountCommand::Webhook(WebhookCommand::ReportRefusal), "local"),
            (AccountCommand::Pack(PackCommand::Return(Vec::new())), "local"),
        ];
        let others = [
            (Command::Address(AddressCommand::Reserve { account: ACCOUNT }), "grows"),
            (Command::Address(AddressCommand::Release { account: ACCOUNT }), ""),
            (Command::Domain(DomainCommand::Remove), "revokes"),
            (Command::Mailbox(MailboxCommand::ChangeAccessKey(AccessKeyChange::RemoveAll)), "revokes"),
            (Command::Message(MessageCommand::Deliver(NewDelivery::default())), "grows"),
            (Command::Script(ScriptCommand::Activate(None)), ""),
            (Command::Undelete(UndeleteCommand::Purge), ""),
        ];
        let of_accounts = of_accounts.map(|(command, expected)| (Command::Account(command), expected));
        for (command, expected) in of_accounts.into_iter().chain(others) {
            assert_eq!(names(&command), expected, "{command:?}");
        }
    }

    #[test]
    fn removing_a_member_revokes_and_adding_one_does_not() {
        let one = Members::from([(ACCOUNT, Address::parse("ada@example.org").expect("an address"))]);
        let change =
            |added, removed| AccountCommand::Members(MembersCommand::Change { added, removed }).properties();
        assert!(change(Members::new(), one.clone()).revokes);
        assert!(!change(one, Members::new()).revokes);
    }
}
