//! Corrupt rows cause an error, never a panic: a panic in `apply` would stop every replica.

use bytes::Bytes;
use mailstore::account::{Credentials, NewAccount, QuotaLimits, QuotaUsage};
use mailstore::address::Address;
use mailstore::annotation::Annotate;
use mailstore::command::{AccountCommand, Command, MailboxCommand, MessageCommand, NewDelivery, Subject};
use mailstore::flags::{FlagBits, FlagOperation, Keyword, NamedFlags, SystemFlag};
use mailstore::ids::SessionId;
use mailstore::import::{ImportCommand, ImportedMailbox, ImportedMessage, Uidl};
use mailstore::mailbox::SpecialUse;
use mailstore::message::{EmailId, NewMessage};
use mailstore::name::MailboxName;
use mailstore::outgoing::{OutgoingCommand, OutgoingMail, OutgoingRecipient, Route};
use mailstore::ports::DeliveryContent;
use mailstore::query::MailboxRef;
use mailstore::rights::{GrantChange, Grantee, Rights, SharingNotice};
use mailstore::script::{ScriptCommand, ScriptName, TrackingKey, TrackingRecord};
use mailstore::search::SearchKey;
use mailstore::time::{InternalDate, Timestamp};
use mailstore::transfer::{TransferCommand, TransferNumber};
use mailstore::undelete::{SelfServicePolicy, UndeleteCommand};
use mailstore::urlauth::{AccessKey, AccessKeyChange};
use mailstore::virtual_mailbox::{RefreshKind, SavedSearch, SearchChange};
use mailstore::{AccountId, BlobId, Entry, MailboxId, ModSeq, RequestId, Uid, UidSet, UidValidity};
use mailstore_engine::rows::{MemoryRows, Rows};
use mailstore_engine::{apply, read};
use proptest::prelude::*;

fn inbox() -> MailboxName {
    MailboxName::inbox()
}

fn everything() -> UidSet {
    UidSet::range(Uid::MIN, Uid::MAX)
}

fn flags() -> NamedFlags {
    NamedFlags {
        system: FlagBits::system(SystemFlag::Deleted),
        keywords: Keyword::new("$Junk").into_iter().collect(),
    }
}

fn message() -> NewMessage {
    NewMessage {
        blob: BlobId([1; 32]),
        size: 10,
        flags: flags(),
        internal_date: InternalDate { seconds: 3, zone_minutes: 0 },
        email_id: EmailId([1; 12]),
    }
}

/// Commands that read ACL and sharing rows.
fn sharing_commands() -> [Command; 3] {
    let (other, third) = (AccountId([2; 16]), AccountId([3; 16]));
    let grant = GrantChange {
        mailbox: inbox(),
        to: Grantee::Account {
            account: other,
            address: Address::parse("b@example.org").expect("an address"),
        },
        denied: false,
        removed: Rights::NONE,
        added: Rights::READ,
    };
    let notice = SharingNotice {
        account: other,
        number: TransferNumber(1),
        shares: true,
        member_of: Address::parse("team@example.org"),
    };
    [
        Command::Mailbox(MailboxCommand::Grant(grant)),
        Command::Transfer(TransferCommand::RecordSharing(notice)),
        Command::Transfer(TransferCommand::RemoveGrantee(third)),
    ]
}

/// The key of a Sieve tracking record.
const TRACKING_KEY: TrackingKey = TrackingKey([1; 16]);

/// Commands that read scripts, tracking records and the outgoing queue.
fn script_commands() -> [Command; 3] {
    let name = ScriptName::parse("s").expect("a name");
    let recipient = |address: &str| OutgoingRecipient {
        address: address.into(),
        reports: None,
        original: None,
        account: None,
    };
    let mail = OutgoingMail {
        sender: "a@example.org".into(),
        recipients: vec![recipient("b@example.org"), recipient("c@example.org")],
        reported: None,
        envelope_id: None,
        deliver_by: None,
        head: Bytes::new(),
        content: DeliveryContent::Inline(Bytes::from_static(b"text")),
        notify_owner: false,
        fallback: None,
        expansion: None,
        submission: None,
    };
    let tracking = TrackingRecord {
        key: TRACKING_KEY,
        // Between the two runs.
        until: Timestamp(60_000_000),
        was_known: false,
    };
    [
        Command::Script(ScriptCommand::Put {
            name: name.clone(),
            content: Bytes::from_static(b"keep;"),
            replace: true,
        }),
        Command::Script(ScriptCommand::Activate(Some(name))),
        Command::Message(MessageCommand::Deliver(NewDelivery {
            tracking_records: vec![tracking],
            outgoing: vec![mail],
            ..NewDelivery::default()
        })),
    ]
}

/// Returns the command that settles the first recipient of queued mail, if the rows are still readable.
fn settle(rows: &MemoryRows) -> Option<Command> {
    let next = read::next_outgoing(rows, Route::Smarthost).ok()??;
    let recipients = next.mail.recipients.into_iter().take(1);
    Some(Command::Outgoing(OutgoingCommand::Settle {
        number: next.number,
        recipients: recipients.map(|to| to.address).collect(),
        report: None,
        failures: Vec::new(),
    }))
}

/// The virtual mailbox; three others are created before it.
const VIRTUAL: MailboxId = MailboxId(4);

/// Commands that create or clear a virtual mailbox.
fn virtual_mailbox_commands() -> [Command; 3] {
    let name = || MailboxName::parse("v").expect("a name");
    let annotate = |search| {
        Command::Mailbox(MailboxCommand::Annotate(Annotate {
            mailbox: Some(name()),
            user: AccountId([1; 16]),
            changes: Vec::new(),
            special_use: None,
            search: Some(search),
        }))
    };
    let create = MailboxCommand::Create { name: name(), special_use: SpecialUse::NONE };
    let all = SavedSearch { key: SearchKey::All, mailboxes: Vec::new() };
    [Command::Mailbox(create), annotate(SearchChange::Remove), annotate(SearchChange::Show(all))]
}

/// Commands that change messages through a virtual mailbox and leave some of them.
fn commands_via_virtual_mailbox() -> [Command; 4] {
    let uids =
        |first, last| UidSet::range(Uid::new(first).expect("nonzero"), Uid::new(last).expect("nonzero"));
    let mailbox = VIRTUAL;
    [
        Command::Message(MessageCommand::Store {
            mailbox,
            uids: everything(),
            operation: FlagOperation::Replace,
            flags: flags(),
            unchanged_since: None,
        }),
        Command::Message(MessageCommand::Copy {
            mailbox,
            uids: uids(1, 10),
            target: inbox(),
            trash_allowance: QuotaUsage::default(),
            requires_all: false,
        }),
        Command::Message(MessageCommand::Move { mailbox, uids: uids(11, 20), target: inbox() }),
        Command::Message(MessageCommand::Expunge { mailbox, uids: Some(uids(21, 30)) }),
    ]
}

/// Commands that import into a mailbox that is in use.
fn import_commands() -> [Command; 3] {
    let (mailbox, uid) = (MailboxId(1), Uid::new(3).expect("nonzero"));
    let there = ImportedMailbox {
        name: inbox(),
        special_use: SpecialUse::JUNK,
        subscribed: true,
        uid_validity: UidValidity::new(7),
        uid_next: Some(uid),
        highest_modseq: ModSeq(1_000),
    };
    let message = ImportedMessage {
        message: message(),
        uid: Some(uid),
        saved: Some(Timestamp(1)),
        uidl: Uidl::parse("7.3"),
        joined_thread: None,
    };
    let messages = vec![message];
    let flags = vec![(uid, flags())];
    let gone = everything();
    [
        ImportCommand::Mailbox(there),
        ImportCommand::Messages { mailbox, messages },
        ImportCommand::Changes { mailbox, flags, gone },
    ]
    .map(Command::Import)
}

/// Undelete commands that leave some deleted mail.
fn undelete_commands() -> [Command; 4] {
    let self_service = SelfServicePolicy { mailbox: MailboxName::parse("Recover").ok(), purge: true };
    let expunge = Command::Message(MessageCommand::Expunge { mailbox: MailboxId(1), uids: None });
    let delete = Command::Mailbox(MailboxCommand::Delete { name: MailboxName::parse("a").expect("a name") });
    [
        expunge.with_undelete(&self_service),
        delete.with_undelete(&self_service),
        Command::Undelete(UndeleteCommand::Restore {
            messages: UidSet::range(Uid::MIN, Uid::new(5).expect("nonzero")),
            mailboxes: vec![MailboxId(2)],
        }),
        Command::Undelete(UndeleteCommand::Expire { deleted_before: Timestamp(1), mailbox: None }),
    ]
}

/// Returns the command that refreshes the virtual mailbox, if the rows are still readable.
fn refresh(rows: &MemoryRows) -> Option<Command> {
    let refresh_plan = read::refresh_plan(rows, VIRTUAL, RefreshKind::Opening).ok()??;
    let all =
        refresh_plan.source_changes.iter().map(|source_changes| source_changes.messages.clone()).collect();
    let refresh_result = refresh_plan.finish(all)?;
    Some(Command::Message(MessageCommand::RefreshVirtual(refresh_result)))
}

/// Commands that read every other kind of row.
fn commands() -> Vec<Command> {
    let account = NewAccount {
        address: Address::parse("a@example.org").expect("an address"),
        credentials: Credentials::default(),
        limits: QuotaLimits::default(),
        mailboxes: Vec::new(),
    };
    let mailbox = MailboxId(1);
    let sub = MailboxName::parse("a/b").expect("a name");
    let other = MailboxName::parse("c").expect("a name");
    let alias = Address::parse("info@example.org").expect("an address");
    vec![
        Command::Account(AccountCommand::Create(account)),
        Command::Mailbox(MailboxCommand::Create { name: sub.clone(), special_use: SpecialUse::SENT }),
        Command::Message(MessageCommand::Append {
            mailbox: inbox(),
            messages: vec![message(); 100],
            create: false,
        }),
        Command::Message(MessageCommand::Expunge { mailbox, uids: Some(UidSet::range(Uid::MIN, Uid::MIN)) }),
        Command::Message(MessageCommand::Store {
            mailbox,
            uids: everything(),
            operation: FlagOperation::Replace,
            flags: flags(),
            unchanged_since: None,
        }),
        Command::Message(MessageCommand::Copy {
            mailbox,
            uids: everything(),
            target: sub.clone(),
            trash_allowance: QuotaUsage::default(),
            requires_all: false,
        }),
        Command::Message(MessageCommand::Move {
            mailbox,
            uids: UidSet::range(Uid::MIN, Uid::new(70).expect("nonzero")),
            target: inbox(),
        }),
        Command::Message(MessageCommand::ClaimRecent { mailbox, below: None }),
        Command::Mailbox(MailboxCommand::ChangeAccessKey(AccessKeyChange::Ensure {
            mailbox: inbox(),
            key: AccessKey([1; 32]),
        })),
        Command::Mailbox(MailboxCommand::Rename { from: sub, to: other.clone() }),
        Command::Mailbox(MailboxCommand::Delete { name: other }),
        Command::Account(AccountCommand::AddAlias(alias)),
    ]
}

fn run(rows: &mut MemoryRows, start: u64) {
    // The account exists only on the second run.
    let renew = Command::Account(AccountCommand::RenewUidValidity);
    let commands = [renew].into_iter().chain(commands()).chain(sharing_commands());
    let mut index = start;
    for command in commands.chain(script_commands()).chain(virtual_mailbox_commands()) {
        commit(rows, &mut index, command);
    }
    let found = refresh(rows).into_iter().chain(settle(rows));
    let others =
        commands_via_virtual_mailbox().into_iter().chain(import_commands()).chain(undelete_commands());
    for command in found.chain(others) {
        commit(rows, &mut index, command);
    }
}

fn commit(rows: &mut MemoryRows, index: &mut u64, command: Command) {
    let time = Timestamp(1_000_000 * *index);
    let entry = Entry {
        subject: Subject::Account(AccountId([1; 16])),
        request: Some(RequestId { session: SessionId([1; 16]), sequence: *index, created: time }),
        time,
        command,
        inline_blobs: Vec::new(),
        policy: None,
    };
    // The result on corrupt rows does not matter, only that `apply` returns.
    let _ = apply(rows, *index, &entry);
    *index += 1;
}

fn read_everything(rows: &MemoryRows) {
    let reference = MailboxRef::Name(inbox());
    let _ = read::account(rows);
    let _ = read::account_info(rows);
    let _ = read::quota(rows);
    let _ = read::mailbox_tree(rows);
    let _ = read::mailbox_summary(rows, &reference);
    let _ = read::changes(rows, &reference, ModSeq::ZERO);
    let _ = read::changes(rows, &reference, ModSeq(3));
    let _ = read::messages(rows, MailboxId(1), &everything(), usize::MAX);
    if let Ok(states) = read::states(rows, MailboxId(1), &everything()) {
        let _ = read::with_records(rows, MailboxId(1), &states, &mut |_, _| {});
    }
    let _ = read::expunged(rows, MailboxId(1), ModSeq(2));
    let _ = read::live_blobs(rows, &mut |_| {});
    let _ = read::local_blobs(rows, &mut |_| {});
    let _ = read::state_hash(rows);
    let _ = read::check_append(rows, &inbox(), 1);
    let _ = read::access_key_of(rows, &inbox());
    let other = AccountId([2; 16]);
    let visitor = &mailstore::sharing::Visitor::unrestricted(other);
    let _ = read::all_grants(rows);
    let _ = read::access(rows, visitor, None);
    let _ = read::access(rows, visitor, Some(&inbox()));
    let _ = read::has_rights_in_any_mailbox(rows, visitor, Rights::READ);
    let _ = read::next_sharing_notice(rows);
    let _ = read::members(rows);
    let _ = read::memberships(rows);
    let _ = read::scripts(rows);
    let _ = read::active_script(rows);
    let _ = read::is_tracked(rows, TRACKING_KEY, Timestamp(1));
    let _ = read::next_outgoing(rows, Route::Smarthost);
    let _ = read::refresh_plan(rows, VIRTUAL, RefreshKind::Polling);
    let _ = read::uidls(rows, MailboxId(1), &everything());
    let _ = read::deleted(rows, Some(&inbox()), Timestamp(0), Timestamp(u64::MAX));
    let _ = read::deleted_maintenance_status(rows, Timestamp(1), Some(&inbox()));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(96))]

    #[test]
    fn corrupt_rows_never_panic(
        damage in proptest::collection::vec((any::<prop::sample::Index>(), any::<prop::sample::Index>(), any::<u8>(), 0_u8..4), 1..6)
    ) {
        let mut rows = MemoryRows::new();
        run(&mut rows, 1);
        let shown = read::mailbox(&rows, &MailboxRef::Id(VIRTUAL)).expect("intact rows");
        prop_assert!(shown.is_some_and(|shown| shown.is_virtual && shown.messages > 0));
        let deleted = read::mailbox(&rows, &MailboxRef::Id(MailboxId::DELETED)).expect("intact rows");
        prop_assert!(deleted.is_some_and(|deleted| deleted.messages > 0));
        for (row, offset, value, kind) in damage {
            let all: Vec<_> = rows.iter().map(|(key, value)| (key.to_vec(), value.to_vec())).collect();
            let (key, mut bytes) = all[row.index(all.len())].clone();
            match kind {
                0 if !bytes.is_empty() => bytes.truncate(offset.index(bytes.len())),
                1 => bytes.push(value),
                2 => {
                    rows.delete(key);
                    continue;
                }
                _ if !bytes.is_empty() => {
                    let offset = offset.index(bytes.len());
                    bytes[offset] = value;
                }
                _ => {}
            }
            rows.put(key, bytes.into());
        }
        read_everything(&rows);
        run(&mut rows, 100);
        read_everything(&rows);
    }
}
