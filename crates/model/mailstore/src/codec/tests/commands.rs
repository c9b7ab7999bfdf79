//! Random entries and commands.

use std::time::Duration;

use bytes::Bytes;
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;

use super::imports::import_command;
use super::scripts::*;
use super::undelete::undelete_command;
use super::values::*;
use crate::account::{Credentials, NewAccount};
use crate::annotation::{Annotate, AnnotationChange};
use crate::backend::BackendChange;
use crate::command::{
    AccountCommand, AddressCommand, Command, DeliveredCopy, Entry, Expire, InlineBlob, MailboxCommand,
    MessageCommand, NewDelivery, Subject,
};
use crate::flags::FlagOperation;
use crate::ids::{BlobId, RequestId};
use crate::imapsieve_event::{
    ImapSieveCommand, ImapSieveContext, ImapSieveEventNumber, MessageDisposition, ScriptDecision,
};
use crate::login::{AppPasswordNumber, LoginChange, NewAppPassword};
use crate::message::NewMessage;
use crate::offload::{BodyName, PackCommand, PackCommit, PackContents, PackId, PackKey, PackedBody};
use crate::rights::{GrantChange, SharingNotice};
use crate::slots::{CopiedRow, InstallRows, MoveId, RowsCommand, SlotCommand, SlotStep};
use crate::transfer::{NewTransfer, TransferCommand, TransferId, TransferKind, TransferNumber};
use crate::urlauth::{AccessKey, AccessKeyChange};
use crate::virtual_mailbox::{
    RefreshKind, RefreshResult, SavedSearch, SearchChange, SearchedMailboxes, SourceDelta,
};

pub fn subject() -> impl Strategy<Value = Subject> {
    prop_oneof![
        account_id().prop_map(Subject::Account),
        address().prop_map(Subject::Address),
        super::domains::domain_name().prop_map(|name| Subject::Domain(name.id())),
        Just(Subject::Header)
    ]
}

pub fn entry() -> impl Strategy<Value = Entry> {
    let request = (session_id(), any::<u64>(), time());
    let request = request.prop_map(|(session, sequence, created)| RequestId { session, sequence, created });
    let parts = (subject(), option::of(request), time(), command(), vec(inline_blob(), 0..3));
    parts.prop_map(|(subject, request, time, command, inline_blobs)| Entry {
        subject,
        request,
        time,
        command,
        inline_blobs,
        policy: None,
    })
}

fn inline_blob() -> impl Strategy<Value = InlineBlob> {
    let random_bytes = || vec(any::<u8>(), 0..40).prop_map(Bytes::from);
    let parts = (any::<[u8; 32]>(), any::<u32>(), random_bytes(), any::<u32>(), random_bytes());
    parts.prop_map(|(blob, size, packed, summary_version, summary)| InlineBlob {
        blob: BlobId(blob),
        size,
        packed,
        summary_version,
        summary,
    })
}

pub fn command() -> impl Strategy<Value = Command> {
    prop_oneof![
        address_command().prop_map(Command::Address),
        account_command().prop_map(Command::Account),
        super::domains::domain_command(),
        mailbox_command().prop_map(Command::Mailbox),
        message_command().prop_map(Command::Message),
        super::email_edits::edit_command().prop_map(Command::Emails),
        transfer_command().prop_map(Command::Transfer),
        script_command().prop_map(Command::Script),
        outgoing_command().prop_map(Command::Outgoing),
        imapsieve_command().prop_map(Command::ImapSieveEvent),
        import_command().prop_map(Command::Import),
        undelete_command().prop_map(Command::Undelete),
        slot_command().prop_map(Command::Slots),
        rows_command().prop_map(Command::Rows),
    ]
}

fn address_command() -> impl Strategy<Value = AddressCommand> {
    (account_id(), 0..4).prop_map(|(account, kind)| match kind {
        0 => AddressCommand::Reserve { account },
        1 => AddressCommand::Activate { account },
        2 => AddressCommand::ActivateAlias { account },
        _ => AddressCommand::Release { account },
    })
}

fn account_command() -> impl Strategy<Value = AccountCommand> {
    let mailboxes = vec((name(), special_use()), 0..3);
    let new = (address(), bytes(), limits(), mailboxes);
    let new = new.prop_map(|(address, credentials, limits, mailboxes)| NewAccount {
        address,
        credentials: Credentials(credentials),
        limits,
        mailboxes,
    });
    prop_oneof![
        new.prop_map(AccountCommand::Create),
        bytes().prop_map(|secret| AccountCommand::SetCredentials(Credentials(secret))),
        (bytes(), any::<u64>()).prop_map(|(secret, version)| AccountCommand::UpgradeCredentials {
            credentials: Credentials(secret),
            version,
        }),
        any::<bool>().prop_map(AccountCommand::SetSuspended),
        address().prop_map(AccountCommand::SetAddress),
        address().prop_map(AccountCommand::AddAlias),
        address().prop_map(AccountCommand::RemoveAlias),
        limits().prop_map(AccountCommand::SetLimits),
        any::<[Option<u64>; 2]>()
            .prop_map(|[expected, new]| AccountCommand::SwapStorageLimit { expected, new }),
        (limits(), any::<[bool; 3]>()).prop_map(
            |(limits, [keeps_storage, keeps_messages, keeps_mailboxes])| {
                AccountCommand::ChangeLimits(crate::account::QuotaChange {
                    limits,
                    keeps_storage,
                    keeps_messages,
                    keeps_mailboxes,
                })
            }
        ),
        time().prop_map(|purge_after| AccountCommand::Remove { purge_after }),
        Just(AccountCommand::Restore),
        Just(AccountCommand::Purge),
        Just(AccountCommand::RenewUidValidity),
        Just(AccountCommand::Numbering(crate::numbering::NumberingCommand::Discard {
            saved_since: crate::time::Timestamp(7),
            blobs: vec![crate::BlobId::of(b"lost")]
        })),
        proptest::sample::select(vec![
            crate::numbering::NumberingCommand::SkipAhead,
            crate::numbering::NumberingCommand::TakeOver,
            crate::numbering::NumberingCommand::KeepCaches,
            crate::numbering::NumberingCommand::RaiseModSeqs { messages_max: 7 },
            crate::numbering::NumberingCommand::Renumber
        ])
        .prop_map(AccountCommand::Numbering),
        Just(AccountCommand::Numbering(crate::numbering::NumberingCommand::RestoreIds {
            next: crate::MailboxId(9),
            mailboxes: vec![(crate::MailboxId(7), crate::name::MailboxName::inbox())],
            empty: vec![crate::import::ImportedMailbox {
                name: crate::name::MailboxName::inbox(),
                special_use: crate::mailbox::SpecialUse::NONE,
                subscribed: true,
                uid_validity: crate::UidValidity::new(5),
                uid_next: crate::Uid::new(6),
                highest_modseq: crate::ModSeq(8),
            }],
        })),
        restoration()
            .prop_map(|state| AccountCommand::FinishRestoration(state, crate::script::TrackingKey([3; 16]))),
        backend_change().prop_map(AccountCommand::ChangeBackend),
        login_change().prop_map(AccountCommand::ChangeLogin),
        restoration().prop_map(AccountCommand::SetRestoration),
        body_key().prop_map(AccountCommand::AddBodyKey),
        pack_command().prop_map(AccountCommand::Pack),
    ]
}

fn pack_command() -> impl Strategy<Value = PackCommand> {
    let id = || any::<[u8; 16]>().prop_map(PackId);
    let blob = || any::<[u8; 32]>().prop_map(crate::BlobId);
    let body = any::<([u8; 16], u32, u32)>().prop_map(|(name, frame_bytes, summary_bytes)| PackedBody {
        name: BodyName(name),
        frame_bytes,
        summary_bytes,
    });
    let contents = (any::<[u8; 32]>(), blob(), vec(body, 0..3))
        .prop_map(|(key, summaries, bodies)| PackContents { key: PackKey(key), summaries, bodies });
    let commit = (id(), contents, vec(id(), 0..3), vec(blob(), 0..3), any::<bool>());
    prop_oneof![
        id().prop_map(PackCommand::Begin),
        id().prop_map(PackCommand::Abandon),
        id().prop_map(PackCommand::Forget),
        vec(blob(), 0..3).prop_map(PackCommand::Return),
        (id(), any::<bool>()).prop_map(|(id, is_damaged)| PackCommand::Report { id, is_damaged }),
        commit.prop_map(|(id, contents, replaces, returned, is_rewrite)| PackCommand::Commit(Box::new(
            PackCommit { id, contents, replaces, returned, is_rewrite }
        ))),
    ]
}

fn backend_change() -> impl Strategy<Value = BackendChange> {
    prop_oneof![
        backend_server().prop_map(BackendChange::Proxy),
        any::<u64>().prop_map(|millis| BackendChange::Freeze(Duration::from_millis(millis))),
        Just(BackendChange::CutOver),
        Just(BackendChange::RollBack),
        any::<bool>().prop_map(|is_complete| BackendChange::RecordImport { is_complete }),
    ]
}

fn login_change() -> impl Strategy<Value = LoginChange> {
    let new = app_password().prop_map(|password| NewAppPassword {
        name: password.name,
        protocols: password.protocols,
        credentials: password.credentials,
    });
    prop_oneof![
        login_rules().prop_map(LoginChange::SetRules),
        (login_rules(), any::<[bool; 2]>()).prop_map(|(rules, [keeps_protocols, keeps_networks])| {
            LoginChange::ChangeRules(crate::login::RulesChange { rules, keeps_protocols, keeps_networks })
        }),
        time().prop_map(LoginChange::RecordLogin),
        time().prop_map(LoginChange::RecordUse),
        new.prop_map(LoginChange::AddAppPassword),
        any::<u32>().prop_map(|number| LoginChange::RecordAppPasswordUse(AppPasswordNumber(number))),
        any::<u32>().prop_map(|number| LoginChange::RemoveAppPassword(AppPasswordNumber(number))),
    ]
}

fn mailbox_command() -> impl Strategy<Value = MailboxCommand> {
    prop_oneof![
        (name(), special_use()).prop_map(|(name, special_use)| MailboxCommand::Create { name, special_use }),
        name().prop_map(|name| MailboxCommand::Delete { name }),
        (name(), name()).prop_map(|(from, to)| MailboxCommand::Rename { from, to }),
        name().prop_map(|to| MailboxCommand::MoveInbox { to }),
        (name(), any::<bool>()).prop_map(|(name, subscribed)| MailboxCommand::Subscribe { name, subscribed }),
        annotate().prop_map(MailboxCommand::Annotate),
        grant_change().prop_map(MailboxCommand::Grant),
        access_key_change().prop_map(MailboxCommand::ChangeAccessKey),
    ]
}

fn access_key_change() -> impl Strategy<Value = AccessKeyChange> {
    let new = || (name(), any::<[u8; 32]>().prop_map(AccessKey));
    prop_oneof![
        new().prop_map(|(mailbox, key)| AccessKeyChange::Ensure { mailbox, key }),
        new().prop_map(|(mailbox, key)| AccessKeyChange::Replace { mailbox, key }),
        Just(AccessKeyChange::RemoveAll),
    ]
}

fn grant_change() -> impl Strategy<Value = GrantChange> {
    let parts = (name(), grantee(), any::<bool>(), rights(), rights());
    parts.prop_map(|(mailbox, to, denied, removed, added)| GrantChange {
        mailbox,
        to,
        denied,
        removed,
        added,
    })
}

fn annotate() -> impl Strategy<Value = Annotate> {
    let change = (entry_name(), option::of(bytes()));
    let change = change.prop_map(|(entry, value)| AnnotationChange { entry, value });
    let parts = (
        option::of(name()),
        account_id(),
        vec(change, 0..4),
        option::of(special_use()),
        option::of(search_change()),
    );
    parts.prop_map(|(mailbox, user, changes, special_use, search)| Annotate {
        mailbox,
        user,
        changes,
        special_use,
        search,
    })
}

fn search_change() -> impl Strategy<Value = SearchChange> {
    let mailboxes = prop_oneof![
        Just(SearchedMailboxes::All),
        Just(SearchedMailboxes::Subscribed),
        (vec(name(), 0..3), entry_depth()).prop_map(|(names, depth)| SearchedMailboxes::Named(names, depth)),
    ];
    let search = (search_key(), vec(mailboxes, 0..3));
    prop_oneof![
        search.prop_map(|(key, mailboxes)| SearchChange::Show(SavedSearch { key, mailboxes })),
        Just(SearchChange::Remove),
    ]
}

fn refresh_result() -> impl Strategy<Value = RefreshResult> {
    let found = (mailbox_id(), uid_set(), uid_set(), uid_set());
    let found =
        found.prop_map(|(mailbox, added, changed, removed)| SourceDelta { mailbox, added, changed, removed });
    let visit = prop_oneof![Just(RefreshKind::Opening), Just(RefreshKind::Polling)];
    let sources = vec(mailbox_id(), 0..3);
    let parts = (mailbox_id(), modseq(), modseq(), visit, sources, vec(found, 0..3), any::<u32>());
    parts.prop_map(|(mailbox, last, until, visit, sources, found, parser_version)| RefreshResult {
        parser_version,
        mailbox,
        last,
        until,
        kind: visit,
        sources: sources.into_iter().collect(),
        found,
    })
}

pub fn new_message() -> impl Strategy<Value = NewMessage> {
    let parts = (blob(), any::<u32>(), named_flags(), internal_date(), email_id());
    parts.prop_map(|(blob, size, flags, internal_date, email_id)| NewMessage {
        blob,
        size,
        flags,
        internal_date,
        email_id,
    })
}

fn new_delivery() -> impl Strategy<Value = NewDelivery> {
    let copy = (name(), new_message(), any::<bool>());
    let copy = copy.prop_map(|(mailbox, message, create)| DeliveredCopy { mailbox, message, create });
    let copy = copy.boxed();
    let shared = (account_id(), copy.clone(), super::scripts::fallback());
    let shared =
        shared.prop_map(|(owner, copy, fallback)| crate::command::SharedCopy { owner, copy, fallback });
    let parts = (
        vec(copy, 0..3),
        vec(tracking(), 0..3),
        vec(outgoing_mail(), 0..3),
        any::<u64>(),
        (option::of(0..=100_u8), any::<bool>()),
        option::of(failed_script()),
        vec(shared, 0..2),
    );
    parts.prop_map(
        |(copies, tracking_records, outgoing, grace_bytes, notice, failed_script, shared_copies)| {
            let (quota_warning, beyond_quota) = notice;
            NewDelivery {
                copies,
                tracking_records,
                outgoing,
                grace_bytes,
                quota_warning,
                beyond_quota,
                failed_script,
                shared_copies,
            }
        },
    )
}

fn imapsieve_command() -> impl Strategy<Value = ImapSieveCommand> {
    let number = || any::<u64>().prop_map(ImapSieveEventNumber);
    let context = || {
        (option::of(account_id()), any::<bool>())
            .prop_map(|(user, has_site_script)| ImapSieveContext { user, has_site_script })
    };
    let disposition = prop_oneof![
        Just(MessageDisposition::Kept),
        (named_flags(), modseq()).prop_map(|(flags, since)| MessageDisposition::Flagged(flags, since)),
        Just(MessageDisposition::Deleted),
    ];
    let place = (option::of(number()), mailbox_id(), uid());
    let review = (place, disposition, new_delivery(), context());
    let review = review.prop_map(|((imapsieve_event, mailbox, uid), disposition, delivery, context)| {
        ImapSieveCommand::ScriptDecision(Box::new(ScriptDecision {
            imapsieve_event,
            mailbox,
            uid,
            disposition,
            delivery,
            context,
        }))
    });
    let change = prop_oneof![
        message_command().prop_map(Command::Message),
        annotate().prop_map(|annotate| Command::Mailbox(MailboxCommand::Annotate(annotate))),
    ];
    prop_oneof![
        (context(), change)
            .prop_map(|(context, change)| ImapSieveCommand::Trigger(context, Box::new(change))),
        (number(), uid_set()).prop_map(|(number, uids)| ImapSieveCommand::Settle { number, uids }),
        review,
    ]
}

fn message_command() -> impl Strategy<Value = MessageCommand> {
    let operation = prop_oneof![
        Just(FlagOperation::Replace),
        Just(FlagOperation::Add),
        Just(FlagOperation::Remove),
        rights().prop_map(FlagOperation::ReplaceWithin),
    ];
    let store = (uid_set(), operation, named_flags(), option::of(modseq()))
        .prop_map(|(uids, operation, flags, unchanged_since)| crate::command::BatchedStore {
            uids,
            operation,
            flags,
            unchanged_since,
        })
        .boxed();
    prop_oneof![
        (name(), vec(new_message(), 0..3), any::<bool>())
            .prop_map(|(mailbox, messages, create)| { MessageCommand::Append { mailbox, messages, create } }),
        new_delivery().prop_map(MessageCommand::Deliver),
        prop_oneof![
            (mailbox_id(), store.clone()).prop_map(|(mailbox, store)| store.in_mailbox(mailbox)),
            (mailbox_id(), vec(store, 0..3))
                .prop_map(|(mailbox, stores)| MessageCommand::StoreBatch { mailbox, stores }),
        ],
        (mailbox_id(), uid(), name(), new_message()).prop_map(|(mailbox, uid, target, message)| {
            MessageCommand::Replace { mailbox, uid, target, message }
        }),
        (mailbox_id(), uid_set(), name(), any::<(u64, u64)>()).prop_map(
            |(mailbox, uids, target, (storage_bytes, messages))| MessageCommand::Copy {
                mailbox,
                uids,
                target,
                trash_allowance: crate::account::QuotaUsage { storage_bytes, messages },
                requires_all: false,
            }
        ),
        (mailbox_id(), uid_set(), name()).prop_map(|(mailbox, uids, target)| MessageCommand::Move {
            mailbox,
            uids,
            target,
        }),
        (mailbox_id(), option::of(uid_set()))
            .prop_map(|(mailbox, uids)| MessageCommand::Expunge { mailbox, uids }),
        (mailbox_id(), time())
            .prop_map(|(mailbox, saved_before)| { MessageCommand::Expire(Expire { mailbox, saved_before }) }),
        (mailbox_id(), option::of(uid()))
            .prop_map(|(mailbox, below)| MessageCommand::ClaimRecent { mailbox, below }),
        refresh_result().prop_map(MessageCommand::RefreshVirtual),
    ]
}

pub fn slot_command() -> impl Strategy<Value = SlotCommand> {
    let step = prop_oneof![
        group().prop_map(|from| SlotStep::Accept { from }),
        group().prop_map(|to| SlotStep::Freeze { to }),
        Just(SlotStep::Thaw),
        (any::<u64>(), group()).prop_map(|(epoch, to)| SlotStep::Release { epoch, to }),
        Just(SlotStep::Own),
        Just(SlotStep::Refuse),
    ];
    let slots = vec(slot(), 0..5).prop_map(|slots| slots.into_iter().collect());
    (any::<u64>(), slots, step).prop_map(|(move_id, slots, step)| SlotCommand {
        move_id: MoveId(move_id),
        slots,
        step,
    })
}

fn rows_command() -> impl Strategy<Value = RowsCommand> {
    let row = (bytes(), bytes(), any::<bool>());
    let row = row.prop_map(|(key, value, append)| CopiedRow { key, value, append });
    let numbers = (any::<[u64; 3]>(), any::<u32>(), any::<[bool; 2]>());
    let amends = (any::<u64>(), vec(bytes(), 0..3))
        .prop_map(|(base, removed)| crate::slots::Amendment { base, removed });
    let piece = (numbers, vec(row, 0..3), proptest::option::of(amends));
    let piece =
        piece.prop_map(|(([move_id, copy, source_index], piece, [last, is_ordered]), rows, amends)| {
            InstallRows {
                is_ordered,
                amends,
                move_id: MoveId(move_id),
                copy,
                source_index,
                piece,
                last,
                rows,
            }
        });
    prop_oneof![piece.prop_map(RowsCommand::Install), Just(RowsCommand::Remove)]
}

fn transfer_command() -> impl Strategy<Value = TransferCommand> {
    let kind = prop_oneof![Just(TransferKind::Copy), Just(TransferKind::Move)];
    let to = (account_id(), name(), option::of(account_id()));
    let new = (kind, mailbox_id(), uid_set(), to);
    let new = new.prop_map(|(kind, mailbox, uids, (to, target, sender))| NewTransfer {
        kind,
        mailbox,
        uids,
        to,
        target,
        sender,
        requires_all: false,
    });
    let number = || any::<u64>().prop_map(TransferNumber);
    let transfer = || (account_id(), number()).prop_map(|(from, number)| TransferId { from, number });
    prop_oneof![
        new.prop_map(TransferCommand::Begin),
        (transfer(), rejection()).prop_map(|(transfer, reason)| TransferCommand::Refuse { transfer, reason }),
        (transfer(), payload())
            .prop_map(|(transfer, payload)| TransferCommand::Receive { transfer, payload }),
        (number(), transfer_outcome()).prop_map(|(number, outcome)| TransferCommand::Settle {
            undelete: None,
            number,
            outcome
        }),
        (account_id(), number(), any::<bool>(), proptest::option::of(address())).prop_map(
            |(account, number, shares, member_of)| {
                TransferCommand::RecordSharing(SharingNotice { account, number, shares, member_of })
            }
        ),
        (account_id(), number())
            .prop_map(|(account, number)| TransferCommand::SharingAcknowledged { account, number }),
        account_id().prop_map(TransferCommand::RemoveGrantee),
    ]
}
