//! Gates commands on the feature level. A replica must stop at an entry that it cannot decode, so a command waits until
//! every node supports it.
//!
//! The levels name every variant of every command, so that a new one does not compile until it has a level.

use mailstore::account::{NewAccount, QuotaUsage};
use mailstore::backend::BackendChange;
use mailstore::border::BorderCommand;
use mailstore::command::{AccountCommand, AddressCommand, Command, MailboxCommand, MessageCommand};
use mailstore::domain::{DomainCommand, DomainField, MemberCheck};
use mailstore::flags::FlagOperation;
use mailstore::forwarding::ForwardingCommand;
use mailstore::imapsieve_event::ImapSieveCommand;
use mailstore::import::ImportCommand;
use mailstore::import::tracked::ImportStep;
use mailstore::login::LoginChange;
use mailstore::name::MailboxName;
use mailstore::numbering::NumberingCommand;
use mailstore::offload::PackCommand;
use mailstore::outgoing::{Expansion, OutgoingCommand, OutgoingMail};
use mailstore::policy::Guard;
use mailstore::rights::Grantee;
use mailstore::script::ScriptCommand;
use mailstore::slots::{RowsCommand, SlotStep};
use mailstore::support::SupportCommand;
use mailstore::transfer::TransferCommand;
use mailstore::undelete::UndeleteCommand;
use mailstore::urlauth::AccessKeyChange;
use mailstore::virtual_mailbox::SearchChange;
use mailstore::webhook::WebhookCommand;
use mailstore::{Rejection, StoreError};
use topology::FeatureLevel;

/// The retryable error for a gated command. A new cluster reaches the latest level within moments, any other once all
/// its nodes are upgraded.
const TOO_EARLY: StoreError = StoreError::unavailable("not every node supports this change yet");

/// Rejects a command that some node cannot decode at this level.
///
/// # Errors
/// A retryable error, or `NoSuchMailbox` for a mailbox whose name is invalid at this level.
pub(crate) fn check(command: &Command, level: FeatureLevel) -> Result<(), StoreError> {
    if level < required_level(command) {
        return Err(match command.without_context() {
            // A POP3 login goes on without it, and must not wait for retries.
            Command::Message(MessageCommand::PinUidls { .. }) => Rejection::NotPermitted.into(),
            _ => TOO_EARLY,
        });
    }
    if level >= FeatureLevel::DELIVERIES {
        return Ok(());
    }
    let (names, refusal) = names(command);
    if names.iter().any(|name| name.has_wildcard()) { Err(refusal) } else { Ok(()) }
}

/// Rejects a guard that some node would ignore at this level, with a retryable error.
pub(crate) fn check_guard(guard: &Guard, level: FeatureLevel) -> Result<(), StoreError> {
    if guard.conditions.is_empty() || level >= FeatureLevel::EMAIL_EDITS { Ok(()) } else { Err(TOO_EARLY) }
}

/// Returns the lowest level at which every node interprets a command correctly. An earlier version would fail to decode
/// it or ignore part of it, and its replica would diverge.
#[deny(clippy::wildcard_enum_match_arm)]
fn required_level(command: &Command) -> FeatureLevel {
    match command {
        Command::Account(command) => level_for_accounts(command),
        Command::Mailbox(command) => level_for_mailboxes(command),
        Command::Message(command) => level_for_messages(command),
        Command::Undelete(UndeleteCommand::Remove(remove))
            if remove.may_evict
                || remove.remembers_marks
                || remove.withholds()
                || !remove.inherited.is_empty() =>
        {
            FeatureLevel::CONSOLE
        }
        Command::Emails(edit) if edit.reader.is_some() => FeatureLevel::SHARED_EMAILS,
        Command::Emails(edit) if edit.charges_net_size || edit.outgoing.iter().any(has_submission_record) => {
            FeatureLevel::SUBMISSIONS
        }
        Command::Emails(_) => FeatureLevel::EMAIL_EDITS,
        Command::Undelete(UndeleteCommand::Redate { .. }) => FeatureLevel::CLOCK_CORRECTION,
        Command::Undelete(UndeleteCommand::Remove(_) | UndeleteCommand::Undo(_)) => {
            FeatureLevel::SUPPORT_TOOLS
        }
        Command::Outgoing(command) => level_for_outgoing(command),
        Command::Transfer(command) => level_for_transfers(command),
        Command::Address(command) => match command {
            AddressCommand::TakeOver { .. } => FeatureLevel::CUSTOMER_BORDERS,
            AddressCommand::ActivateAlias { .. } => FeatureLevel::SCRIPTS,
            AddressCommand::Reserve { .. }
            | AddressCommand::Activate { .. }
            | AddressCommand::Release { .. } => FeatureLevel::default(),
        },
        Command::Domain(command) => level_for_domains(command),
        Command::ImapSieveEvent(command) => match command {
            ImapSieveCommand::Trigger(_, command) => required_level(command).max(FeatureLevel::SCRIPTS),
            ImapSieveCommand::ScriptDecision(review) if review.delivery.has_fallbacks() => {
                FeatureLevel::DELIVERY_FALLBACKS
            }
            ImapSieveCommand::ScriptDecision(_) | ImapSieveCommand::Settle { .. } => FeatureLevel::SCRIPTS,
        },
        Command::Import(command) => level_for_imports(command),
        Command::Script(
            ScriptCommand::Put { .. }
            | ScriptCommand::Delete { .. }
            | ScriptCommand::Rename { .. }
            | ScriptCommand::Activate(_),
        )
        | Command::Undelete(
            UndeleteCommand::Keep { .. }
            | UndeleteCommand::Restore { .. }
            | UndeleteCommand::Expire { .. }
            | UndeleteCommand::Purge,
        ) => FeatureLevel::SCRIPTS,
        Command::Slots(command) => match command.step {
            SlotStep::Accept { .. }
            | SlotStep::Freeze { .. }
            | SlotStep::Thaw
            | SlotStep::Release { .. }
            | SlotStep::Own
            | SlotStep::Refuse => FeatureLevel::default(),
        },
        Command::Rows(RowsCommand::Install(piece)) if piece.is_ordered => FeatureLevel::ORDERED_COPIES,
        Command::Rows(RowsCommand::Install(piece)) if piece.amends.is_some() => {
            FeatureLevel::UNATTENDED_SPLITS
        }
        Command::Rows(RowsCommand::Install(_) | RowsCommand::Remove) => FeatureLevel::default(),
    }
}

#[deny(clippy::wildcard_enum_match_arm)]
fn level_for_domains(command: &DomainCommand) -> FeatureLevel {
    match command {
        DomainCommand::Create(change, _) | DomainCommand::Configure(change)
            if change.fields.contains(&DomainField::Hosting) =>
        {
            FeatureLevel::UNHOSTED_DOMAINS
        }
        DomainCommand::ChangeMembers(change) if change.check == MemberCheck::Conversion => {
            FeatureLevel::MEMBERS
        }
        DomainCommand::ChangeMembers(change)
            if change.admitted.iter().any(|member| member.name.is_some()) =>
        {
            FeatureLevel::CONSOLE
        }
        DomainCommand::RecordSurvey(_) => FeatureLevel::CONSOLE,
        DomainCommand::Create(..) | DomainCommand::ChangeLinks(_) => FeatureLevel::CUSTOMER_BORDERS,
        DomainCommand::Configure(_)
        | DomainCommand::Remove
        | DomainCommand::ChangeMembers(_)
        | DomainCommand::MarkPolicyApplied(_) => FeatureLevel::TENANTS,
    }
}

#[deny(clippy::wildcard_enum_match_arm)]
fn level_for_accounts(command: &AccountCommand) -> FeatureLevel {
    match command {
        AccountCommand::Support(command) => level_for_support(command),
        AccountCommand::Members(_) => FeatureLevel::MEMBERS,
        AccountCommand::Forwarding(command) => level_for_forwarding(command),
        AccountCommand::Pack(PackCommand::Commit(commit)) if commit.is_rewrite => FeatureLevel::PACK_REWRITES,
        AccountCommand::Pack(PackCommand::Return(_) | PackCommand::Report { .. }) => {
            FeatureLevel::PACK_REWRITES
        }
        AccountCommand::ChangeLimits(_)
        | AccountCommand::SwapStorageLimit { .. }
        | AccountCommand::FinishRestoration(..)
        | AccountCommand::ChangeLogin(LoginChange::ChangeRules(_)) => FeatureLevel::ATOMIC_ACCOUNT_CHANGES,
        AccountCommand::Webhook(WebhookCommand::ReportRefusal) => FeatureLevel::COMPLETE_EVENTS,
        AccountCommand::UpdateIndex(_) => FeatureLevel::JMAP,
        AccountCommand::Numbering(NumberingCommand::KeepCaches | NumberingCommand::RaiseModSeqs { .. }) => {
            FeatureLevel::KEPT_CACHES
        }
        AccountCommand::Numbering(_) => FeatureLevel::TAKEOVERS,
        AccountCommand::Border(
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
        ) => FeatureLevel::CUSTOMER_BORDERS,
        AccountCommand::Pack(
            PackCommand::Begin(_) | PackCommand::Commit(_) | PackCommand::Abandon(_) | PackCommand::Forget(_),
        ) => FeatureLevel::OFFLOADING,
        AccountCommand::Webhook(WebhookCommand::Acknowledge(_) | WebhookCommand::Expire(_)) => {
            FeatureLevel::WEBHOOKS
        }
        AccountCommand::ChangeLogin(LoginChange::RecordLogin(_)) => FeatureLevel::LAST_LOGIN,
        AccountCommand::ChangeLogin(LoginChange::RecordUse(_)) => FeatureLevel::LAST_USE,
        AccountCommand::SetDomainPolicy(..) | AccountCommand::DropShares(_) => FeatureLevel::TENANTS,
        AccountCommand::SetRestoration(state) if state.partial_at.is_some() => FeatureLevel::PARTIAL_RESTORES,
        AccountCommand::Create(NewAccount { credentials, .. })
        | AccountCommand::SetCredentials(credentials)
        | AccountCommand::UpgradeCredentials { credentials, .. }
            if !sasl::is_readable_by_first_release(credentials) =>
        {
            FeatureLevel::SCRIPTS
        }
        AccountCommand::AddAlias(_)
        | AccountCommand::RemoveAlias(_)
        | AccountCommand::SetRestoration(_)
        | AccountCommand::AddBodyKey(_)
        | AccountCommand::ChangeBackend(
            BackendChange::Proxy(_)
            | BackendChange::Freeze(_)
            | BackendChange::CutOver
            | BackendChange::RollBack,
        )
        | AccountCommand::ChangeLogin(
            LoginChange::SetRules(_)
            | LoginChange::AddAppPassword(_)
            | LoginChange::RecordAppPasswordUse(_)
            | LoginChange::RemoveAppPassword(_),
        ) => FeatureLevel::SCRIPTS,
        AccountCommand::Create(NewAccount { limits, .. }) | AccountCommand::SetLimits(limits)
            if limits.mailboxes.is_some() =>
        {
            FeatureLevel::SHARING
        }
        AccountCommand::Create(_)
        | AccountCommand::SetCredentials(_)
        | AccountCommand::UpgradeCredentials { .. }
        | AccountCommand::SetSuspended(_)
        | AccountCommand::SetAddress(_)
        | AccountCommand::SetLimits(_)
        | AccountCommand::Remove { .. }
        | AccountCommand::Restore
        | AccountCommand::Purge
        | AccountCommand::RenewUidValidity => FeatureLevel::default(),
    }
}

#[deny(clippy::wildcard_enum_match_arm)]
fn level_for_support(command: &SupportCommand) -> FeatureLevel {
    match command {
        SupportCommand::EndSessions => FeatureLevel::CONSOLE,
        SupportCommand::RestoreAccess { .. } => FeatureLevel::LOGIN_CHECKS,
        SupportCommand::Secure { .. }
        | SupportCommand::SetSendingLimit(_)
        | SupportCommand::ReportSendingLimit
        | SupportCommand::SwitchProtocols { .. }
        | SupportCommand::ReleaseQueue
        | SupportCommand::PruneHistory
        | SupportCommand::RestoreSecured(_) => FeatureLevel::SUPPORT_TOOLS,
    }
}

#[deny(clippy::wildcard_enum_match_arm)]
fn level_for_forwarding(command: &ForwardingCommand) -> FeatureLevel {
    match command {
        _ if command.has_lapsed_target() => FeatureLevel::LAPSED_TARGETS,
        ForwardingCommand::ChangeForward { .. } => FeatureLevel::CONSOLE,
        _ if command.has_bindings() => FeatureLevel::BOUND_TARGETS,
        ForwardingCommand::Rebind(_)
        | ForwardingCommand::MarkAsTarget
        | ForwardingCommand::SwapVacation(_) => FeatureLevel::BOUND_TARGETS,
        ForwardingCommand::SetForward(_)
        | ForwardingCommand::SetVacation(_)
        | ForwardingCommand::MakeTeam { .. }
        | ForwardingCommand::ChangeTargets(_) => FeatureLevel::FORWARDING,
    }
}

#[deny(clippy::wildcard_enum_match_arm)]
fn level_for_imports(command: &ImportCommand) -> FeatureLevel {
    match command {
        ImportCommand::Tracked(import) => match import.step {
            ImportStep::Open(_)
            | ImportStep::Messages { .. }
            | ImportStep::Link { .. }
            | ImportStep::Unlink { .. }
            | ImportStep::Changes { .. }
            | ImportStep::Finish { .. }
            | ImportStep::Retire { .. } => FeatureLevel::TRACKED_IMPORTS,
        },
        ImportCommand::Messages { messages, .. }
            if messages.iter().any(|message| message.joined_thread.is_some()) =>
        {
            FeatureLevel::RESTORED_THREADS
        }
        ImportCommand::Mailbox(_)
        | ImportCommand::Messages { .. }
        | ImportCommand::Changes { .. }
        | ImportCommand::Script(_) => FeatureLevel::SCRIPTS,
        ImportCommand::WithheldScript(_) => FeatureLevel::SUPPORT_TOOLS,
    }
}

#[deny(clippy::wildcard_enum_match_arm)]
fn level_for_transfers(command: &TransferCommand) -> FeatureLevel {
    match command {
        TransferCommand::Receive { payload, .. } if payload.filing.is_some() => FeatureLevel::SHARED_FILING,
        TransferCommand::Settle { undelete: Some(_), .. } => FeatureLevel::UNDELETE_AFTER_TRANSFER,
        // A transfer has a sender if a user caused it, and none if an administrator did.
        TransferCommand::Begin(new) if new.sender.is_some() => FeatureLevel::SHARING,
        TransferCommand::Receive { payload, .. } if payload.sender.is_some() => FeatureLevel::SHARING,
        TransferCommand::RecordSharing(notice) if notice.member_of.is_some() => FeatureLevel::MEMBERS,
        TransferCommand::RecordSharing(_)
        | TransferCommand::SharingAcknowledged { .. }
        | TransferCommand::RemoveGrantee(_) => FeatureLevel::SHARING,
        TransferCommand::Begin(_)
        | TransferCommand::Receive { .. }
        | TransferCommand::Refuse { .. }
        | TransferCommand::Settle { .. } => FeatureLevel::default(),
    }
}

#[deny(clippy::wildcard_enum_match_arm)]
fn level_for_messages(command: &MessageCommand) -> FeatureLevel {
    match command {
        MessageCommand::Copy { trash_allowance, .. } if *trash_allowance != QuotaUsage::default() => {
            FeatureLevel::TRASH_ALLOWANCE
        }
        MessageCommand::RefreshVirtual(refresh) if refresh.parser_version > 0 => {
            FeatureLevel::PARSER_VERSIONS
        }
        MessageCommand::RefreshVirtual(_) => FeatureLevel::SHARING,
        MessageCommand::Store { operation, .. } => match operation {
            FlagOperation::ReplaceWithin(_) => FeatureLevel::SHARING,
            FlagOperation::Replace | FlagOperation::Add | FlagOperation::Remove => FeatureLevel::default(),
        },
        MessageCommand::Deliver(delivery) if delivery.outgoing.iter().any(has_submission_record) => {
            FeatureLevel::SUBMISSIONS
        }
        MessageCommand::Deliver(delivery) if delivery.outgoing.iter().any(is_local_forward) => {
            FeatureLevel::BOUND_TARGETS
        }
        MessageCommand::Deliver(delivery) if delivery.has_fallbacks() => FeatureLevel::DELIVERY_FALLBACKS,
        MessageCommand::Deliver(delivery) if delivery.has_side_effects() => FeatureLevel::SCRIPTS,
        MessageCommand::PinUidls { .. } => FeatureLevel::PINNED_UIDLS,
        MessageCommand::Expire(_) => FeatureLevel::SCRIPTS,
        MessageCommand::Deliver(_) | MessageCommand::Replace { .. } => FeatureLevel::DELIVERIES,
        MessageCommand::Append { .. }
        | MessageCommand::Copy { .. }
        | MessageCommand::Move { .. }
        | MessageCommand::Expunge { .. }
        | MessageCommand::ClaimRecent { .. } => FeatureLevel::default(),
    }
}

#[deny(clippy::wildcard_enum_match_arm)]
fn level_for_mailboxes(command: &MailboxCommand) -> FeatureLevel {
    match command {
        MailboxCommand::MoveInbox { .. } => FeatureLevel::INBOX_MOVES,
        MailboxCommand::Grant(change) => match change.to {
            Grantee::Domain(_) => FeatureLevel::TENANTS,
            Grantee::Anyone | Grantee::Account { .. } => FeatureLevel::SHARING,
        },
        MailboxCommand::ChangeAccessKey(
            AccessKeyChange::Ensure { .. } | AccessKeyChange::Replace { .. } | AccessKeyChange::RemoveAll,
        ) => FeatureLevel::SHARING,
        MailboxCommand::Annotate(annotate) => match annotate.search {
            Some(SearchChange::Show(_) | SearchChange::Remove) => FeatureLevel::SHARING,
            None => FeatureLevel::DELIVERIES,
        },
        MailboxCommand::Create { .. }
        | MailboxCommand::Delete { .. }
        | MailboxCommand::Rename { .. }
        | MailboxCommand::Subscribe { .. } => FeatureLevel::default(),
    }
}

#[deny(clippy::wildcard_enum_match_arm)]
fn level_for_outgoing(command: &OutgoingCommand) -> FeatureLevel {
    match command {
        OutgoingCommand::Submission(_) => FeatureLevel::SUBMISSIONS,
        OutgoingCommand::Salvage { mail, .. } if has_submission_record(mail) => FeatureLevel::SUBMISSIONS,
        OutgoingCommand::Salvage { .. } => FeatureLevel::STANDBY_SETS,
        OutgoingCommand::Requeue { mail, .. } if is_local_forward(mail) => FeatureLevel::BOUND_TARGETS,
        OutgoingCommand::RecordAttempt { .. }
        | OutgoingCommand::Retry(_)
        | OutgoingCommand::Settle { .. }
        | OutgoingCommand::Requeue { .. } => FeatureLevel::SCRIPTS,
    }
}

fn has_submission_record(mail: &OutgoingMail) -> bool {
    mail.submission.is_some()
}

fn is_local_forward(mail: &OutgoingMail) -> bool {
    matches!(mail.expansion, Some(Expansion::Forward(_)))
}

/// Returns the mailbox names in a command, and the error to return if one of them is invalid at the current level.
fn names(command: &Command) -> (Vec<&MailboxName>, StoreError) {
    let missing = StoreError::from(Rejection::NoSuchMailbox);
    match command {
        Command::Mailbox(command) => match command {
            MailboxCommand::Create { name, .. } | MailboxCommand::Subscribe { name, .. } => {
                (vec![name], TOO_EARLY)
            }
            MailboxCommand::Rename { from, to } => (vec![from, to], TOO_EARLY),
            MailboxCommand::MoveInbox { to } => (vec![to], TOO_EARLY),
            MailboxCommand::Delete { name } => (vec![name], missing),
            MailboxCommand::Annotate(annotate) => (annotate.mailbox.iter().collect(), missing),
            MailboxCommand::Grant(change) => (vec![&change.mailbox], missing),
            MailboxCommand::ChangeAccessKey(_) => (Vec::new(), missing),
        },
        Command::Message(command) => match command {
            MessageCommand::Append { mailbox, .. } => (vec![mailbox], missing),
            MessageCommand::Replace { target, .. }
            | MessageCommand::Copy { target, .. }
            | MessageCommand::Move { target, .. } => (vec![target], missing),
            MessageCommand::Deliver(delivery) => {
                let copies = delivery.copies.iter();
                (copies.map(|copy| &copy.mailbox).collect(), missing)
            }
            MessageCommand::Store { .. }
            | MessageCommand::Expunge { .. }
            | MessageCommand::Expire(_)
            | MessageCommand::ClaimRecent { .. }
            | MessageCommand::PinUidls { .. }
            | MessageCommand::RefreshVirtual(_) => (Vec::new(), missing),
        },
        Command::Account(AccountCommand::Create(new)) => {
            (new.mailboxes.iter().map(|(name, _)| name).collect(), TOO_EARLY)
        }
        Command::Transfer(TransferCommand::Begin(new)) => (vec![&new.target], TOO_EARLY),
        Command::Transfer(TransferCommand::Receive { payload, .. }) => (vec![&payload.mailbox], TOO_EARLY),
        Command::Transfer(
            TransferCommand::Refuse { .. }
            | TransferCommand::Settle { .. }
            | TransferCommand::RecordSharing(_)
            | TransferCommand::SharingAcknowledged { .. }
            | TransferCommand::RemoveGrantee(_),
        )
        | Command::Account(_)
        | Command::Domain(_)
        | Command::Address(_)
        | Command::Emails(_)
        | Command::Script(_)
        | Command::Outgoing(_)
        | Command::ImapSieveEvent(_)
        | Command::Import(_)
        | Command::Undelete(_)
        | Command::Slots(_)
        | Command::Rows(_) => (Vec::new(), missing),
    }
}

#[cfg(test)]
mod tests {
    use mailstore::account::QuotaLimits;
    use mailstore::annotation::Annotate;
    use mailstore::command::{Expire, NewDelivery};
    use mailstore::flags::NamedFlags;
    use mailstore::imapsieve_event::ImapSieveContext;
    use mailstore::import::tracked::{ImportOrigin, SourceId, TrackedImport};
    use mailstore::login::{LoginChange, LoginRules};
    use mailstore::mailbox::SpecialUse;
    use mailstore::outgoing::OutgoingNumber;
    use mailstore::rights::{GrantChange, Grantee, Rights};
    use mailstore::script::{TrackingKey, TrackingRecord};
    use mailstore::time::Timestamp;
    use mailstore::transfer::{NewTransfer, TransferKind};
    use mailstore::{AccountId, MailboxId, UidSet};

    use super::*;

    fn create(name: &str) -> Command {
        Command::Mailbox(MailboxCommand::Create {
            name: MailboxName::parse(name).expect("a name"),
            special_use: SpecialUse::NONE,
        })
    }

    #[test]
    fn wildcard_mailbox_names_wait_for_their_level() {
        let before = FeatureLevel(FeatureLevel::DELIVERIES.0 - 1);
        assert_eq!(check(&create("50% off"), before), Err(TOO_EARLY));
        assert_eq!(check(&create("50% off"), FeatureLevel::DELIVERIES), Ok(()));
        assert_eq!(check(&create("half price"), before), Ok(()));
    }

    /// Asserts that the commands require `level`.
    fn check_wait(commands: &[Command], level: FeatureLevel) {
        let before = FeatureLevel(level.0 - 1);
        for command in commands {
            let refused = check(command, before);
            assert!(matches!(refused, Err(StoreError::Unavailable(_))), "{command:?}");
            assert_eq!(check(command, level), Ok(()), "{command:?}");
        }
    }

    fn annotate(search: Option<SearchChange>) -> Command {
        Command::Mailbox(MailboxCommand::Annotate(Annotate {
            mailbox: None,
            user: AccountId([1; 16]),
            changes: Vec::new(),
            special_use: None,
            search,
        }))
    }

    #[test]
    fn commands_unknown_to_first_release_wait_for_their_level() {
        let deliver = Command::Message(MessageCommand::Deliver(NewDelivery::default()));
        check_wait(&[deliver, annotate(None)], FeatureLevel::DELIVERIES);
    }

    /// Clusters may have been bootstrapped at the previous level.
    #[test]
    fn sharing_commands_wait_for_their_level() {
        let grant = Command::Mailbox(MailboxCommand::Grant(GrantChange {
            mailbox: MailboxName::inbox(),
            to: Grantee::Anyone,
            denied: false,
            removed: Rights::NONE,
            added: Rights::READ,
        }));
        let store = Command::Message(MessageCommand::Store {
            mailbox: MailboxId(1),
            uids: UidSet::new(),
            operation: FlagOperation::ReplaceWithin(Rights::SEEN),
            flags: NamedFlags::default(),
            unchanged_since: None,
        });
        let transfer = |sender| {
            Command::Transfer(TransferCommand::Begin(NewTransfer {
                kind: TransferKind::Copy,
                mailbox: MailboxId(1),
                uids: UidSet::new(),
                to: AccountId([2; 16]),
                target: MailboxName::inbox(),
                sender,
                requires_all: false,
            }))
        };
        let reset = Command::Mailbox(MailboxCommand::ChangeAccessKey(AccessKeyChange::RemoveAll));
        let forget = Command::Transfer(TransferCommand::RemoveGrantee(AccountId([2; 16])));
        let new = [
            grant,
            store,
            transfer(Some(AccountId([1; 16]))),
            reset,
            forget,
            annotate(Some(SearchChange::Remove)),
            limit_to(Some(9)),
        ];
        check_wait(&new, FeatureLevel::SHARING);
        for known in [limit_to(None), transfer(None)] {
            assert_eq!(check(&known, FeatureLevel::default()), Ok(()));
        }
    }

    #[test]
    fn scripts_wait_for_their_level() {
        let deactivate = Command::Script(ScriptCommand::Activate(None));
        let remember = Command::Message(MessageCommand::Deliver(NewDelivery {
            tracking_records: vec![TrackingRecord {
                key: TrackingKey([1; 16]),
                until: Timestamp(1),
                was_known: false,
            }],
            ..NewDelivery::default()
        }));
        let attempt = Command::Outgoing(OutgoingCommand::RecordAttempt {
            number: OutgoingNumber(1),
            attempts: 1,
            due: Timestamp(1),
            last_result: None,
        });
        let account = AccountId([1; 16]);
        let alias = Command::Address(AddressCommand::ActivateAlias { account });
        let take_over = Command::Account(AccountCommand::ChangeBackend(BackendChange::CutOver));
        let expire = Command::Message(MessageCommand::Expire(Expire {
            mailbox: MailboxId(1),
            saved_before: Timestamp(1),
        }));
        let change = Command::Message(MessageCommand::Append {
            mailbox: MailboxName::inbox(),
            messages: Vec::new(),
            create: false,
        });
        assert_eq!(check(&change, FeatureLevel::default()), Ok(()));
        let witnessed = ImapSieveCommand::Trigger(ImapSieveContext::default(), Box::new(change));
        let import = Command::Import(ImportCommand::Messages { mailbox: MailboxId(1), messages: Vec::new() });
        let purge = Command::Undelete(UndeleteCommand::Purge);
        let rules = LoginChange::SetRules(LoginRules::default());
        let rules = Command::Account(AccountCommand::ChangeLogin(rules));
        let hash = sasl::Verifiers::import("{SHA}2njt5THUyy/Yf96M+em2TDVtFIE=").expect("a hash");
        let hash = Command::Account(AccountCommand::SetCredentials(hash.encode()));
        let source = Command::Account(AccountCommand::SetCredentials(sasl::credentials_at_source()));
        check_wait(
            &[
                deactivate,
                remember,
                attempt,
                alias,
                take_over,
                expire,
                rules,
                hash,
                source,
                import,
                purge,
                Command::ImapSieveEvent(witnessed),
            ],
            FeatureLevel::SCRIPTS,
        );
    }

    #[test]
    fn members_wait_for_their_level() {
        let account = AccountId([1; 16]);
        let address = mailstore::address::Address::parse("support@example.org").expect("an address");
        let restore = mailstore::members::MembersCommand::Restore(account, address.clone());
        let notice = mailstore::rights::SharingNotice {
            account,
            number: mailstore::transfer::TransferNumber(1),
            shares: true,
            member_of: Some(address.clone()),
        };
        let admission = mailstore::domain::MemberChange {
            name: mailstore::domain::DomainName::of(&address).expect("a domain"),
            admitted: Vec::new(),
            released: Vec::new(),
            check: MemberCheck::Conversion,
        };
        let commands = [
            Command::Account(AccountCommand::Members(restore)),
            Command::Transfer(TransferCommand::RecordSharing(notice)),
            Command::Domain(DomainCommand::ChangeMembers(admission)),
        ];
        check_wait(&commands, FeatureLevel::MEMBERS);
    }

    #[test]
    fn tracked_import_waits_for_its_level() {
        let origin = ImportOrigin {
            source: SourceId([1; 16]),
            mailbox: MailboxName::inbox(),
            uid_validity: mailstore::UidValidity::MIN,
        };
        let import = TrackedImport::new(origin, ImportStep::Retire { mailbox: MailboxId(1) });
        check_wait(&[Command::Import(ImportCommand::Tracked(import))], FeatureLevel::DELIVERY_FALLBACKS);
    }

    #[test]
    fn fallbacks_wait_for_their_level() {
        let delivery = NewDelivery {
            outgoing: vec![mailstore::outgoing::OutgoingMail {
                sender: String::new(),
                recipients: Vec::new(),
                reported: None,
                envelope_id: None,
                deliver_by: None,
                head: bytes::Bytes::new(),
                content: mailstore::ports::DeliveryContent::Inline(bytes::Bytes::new()),
                notify_owner: true,
                fallback: Some(Box::default()),
                expansion: None,
                submission: None,
            }],
            ..NewDelivery::default()
        };
        let deliver = Command::Message(MessageCommand::Deliver(delivery));
        check_wait(&[deliver], FeatureLevel::DELIVERY_FALLBACKS);
    }

    #[test]
    fn imapsieve_context_keeps_the_level_of_its_command() {
        let command = Command::Account(AccountCommand::DropShares(AccountId([1; 16])));
        let wrapped = ImapSieveCommand::Trigger(ImapSieveContext::default(), Box::new(command));
        check_wait(&[Command::ImapSieveEvent(wrapped)], FeatureLevel::TENANTS);
    }

    fn limit_to(mailboxes: Option<u64>) -> Command {
        Command::Account(AccountCommand::SetLimits(QuotaLimits {
            messages: Some(9),
            mailboxes,
            ..QuotaLimits::default()
        }))
    }
}
