//! Random values of every type that has an encoded form.

use std::net::IpAddr;

use bytes::Bytes;
use ipnet::IpNet;
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;

use super::imports::import_reply;
use crate::account::{Account, AccountState, Credentials, QuotaLimits, QuotaUsage, Restoration};
use crate::address::{Address, AddressRecord, AddressState};
use crate::annotation::{Annotation, AnnotationQuery, AnnotationScope, EntryDepth, EntryName};
use crate::backend::{BackendAssignment, BackendServer, BackendState};
use crate::body_key::{BodyKey, BodyKeyNumber};
use crate::domain::{DomainError, DomainName};
use crate::error::{Rejection, StoreError};
use crate::event::Event;
use crate::flags::{FlagBits, Keyword, NamedFlags};
use crate::ids::{
    AccountId, BlobId, GroupId, MailboxId, ModSeq, SLOT_COUNT, SessionId, Slot, Uid, UidValidity,
};
use crate::login::{
    AppPassword, AppPasswordError, AppPasswordName, AppPasswordNumber, LoginRules, Protocols,
};
use crate::mailbox::{Mailbox, SpecialUse};
use crate::message::{EmailId, MessageRecord, MessageState, ThreadId};
use crate::name::{MailboxName, NameError};
use crate::query::{MailboxChanges, MailboxRef, MailboxTree, TreeEntry, Vanished};
use crate::reply::{Appended, Copied, Expunged, Reply, Stored, TransferBegun};
use crate::rights::{AccountAccess, Grant, Grantee, MailboxAccess, Rights};
use crate::search::{
    Comparator, Comparison, DateField, SearchKey, SearchProgram, SortCriterion, SortKey, TextScope,
    ThreadAlgorithm, ThreadMember, ThreadProgram,
};
use crate::time::{InternalDate, Timestamp};
use crate::transfer::{TransferMessage, TransferNumber, TransferOutcome, TransferPayload};
use crate::uid_set::UidSet;
use crate::urlauth::{UrlAuth, UrlAuthAudience};

pub fn account_id() -> impl Strategy<Value = AccountId> {
    any::<[u8; 16]>().prop_map(AccountId)
}

pub fn session_id() -> impl Strategy<Value = SessionId> {
    any::<[u8; 16]>().prop_map(SessionId)
}

pub fn mailbox_id() -> impl Strategy<Value = MailboxId> {
    any::<u32>().prop_map(MailboxId)
}

pub fn modseq() -> impl Strategy<Value = ModSeq> {
    any::<u64>().prop_map(ModSeq)
}

pub fn time() -> impl Strategy<Value = Timestamp> {
    any::<u64>().prop_map(Timestamp)
}

pub fn uid() -> impl Strategy<Value = Uid> {
    (1_u32..).prop_map(|value| Uid::new(value).expect("nonzero"))
}

pub fn uid_validity() -> impl Strategy<Value = UidValidity> {
    (1_u32..).prop_map(|value| UidValidity::new(value).expect("nonzero"))
}

pub fn uid_set() -> impl Strategy<Value = UidSet> {
    let ranges = prop_oneof![
        (uid(), uid()),
        (1_u32..50, 1_u32..50).prop_map(|(one, other)| {
            (Uid::new(one).expect("nonzero"), Uid::new(other).expect("nonzero"))
        })
    ];
    vec(ranges, 0..6).prop_map(|ranges| {
        let mut set = UidSet::new();
        ranges.into_iter().for_each(|(one, other)| set.insert_range(one, other));
        set
    })
}

pub fn bytes() -> impl Strategy<Value = Bytes> {
    vec(any::<u8>(), 0..40).prop_map(Bytes::from)
}

pub fn text() -> impl Strategy<Value = String> {
    ".{0,20}"
}

pub fn address() -> impl Strategy<Value = Address> {
    "[a-zA-ZÀ-ž0-9.+]{1,12}@[a-z]{1,8}\\.org".prop_map(|text| Address::parse(&text).expect("an address"))
}

pub fn name() -> impl Strategy<Value = MailboxName> {
    "[a-zA-ZÀ-ž0-9 .]{1,8}x(/[a-zé&]{1,5}){0,3}|[iI]nbox(/a)?"
        .prop_map(|text| MailboxName::parse(&text).expect("a name"))
}

pub fn entry_name() -> impl Strategy<Value = EntryName> {
    "/(private|shared)(/[a-z0-9 .:-]{1,8}){0,4}".prop_map(|text| EntryName::parse(&text).expect("an entry"))
}

pub fn annotation() -> impl Strategy<Value = Annotation> {
    let parts = (option::of(mailbox_id()), entry_name(), bytes());
    parts.prop_map(|(mailbox, entry, value)| Annotation { mailbox, entry, value })
}

pub fn annotation_query() -> impl Strategy<Value = AnnotationQuery> {
    let place = prop_oneof![
        Just(AnnotationScope::Server),
        name().prop_map(AnnotationScope::Mailbox),
        Just(AnnotationScope::Mailboxes),
    ];
    let parts = (place, vec(entry_name(), 0..4), entry_depth());
    parts.prop_map(|(place, entries, depth)| AnnotationQuery {
        scope: place,
        entries: entries.into_iter().collect(),
        depth,
    })
}

pub fn entry_depth() -> impl Strategy<Value = EntryDepth> {
    let depths = [EntryDepth::Entry, EntryDepth::Children, EntryDepth::All];
    prop::sample::select(depths.to_vec())
}

pub fn rights() -> impl Strategy<Value = Rights> {
    (0..=Rights::ALL.0).prop_map(Rights)
}

pub fn grantee() -> impl Strategy<Value = Grantee> {
    let account = (account_id(), address());
    prop_oneof![
        Just(Grantee::Anyone),
        Just(Grantee::Domain(DomainName::parse("example.org").expect("a domain"))),
        account.prop_map(|(account, address)| Grantee::Account { account, address }),
    ]
}

pub fn access() -> impl Strategy<Value = AccountAccess> {
    let grant = (grantee(), rights(), rights());
    let grant = grant.prop_map(|(to, rights, denied)| Grant { to, rights, denied });
    let mailbox = (mailbox(), rights(), vec(grant, 0..3));
    let mailbox = mailbox.prop_map(|(mailbox, rights, grants)| MailboxAccess { mailbox, rights, grants });
    let parts = (address(), vec(mailbox, 0..3));
    parts.prop_map(|(owner, mailboxes)| AccountAccess { owner, mailboxes })
}

pub fn link() -> impl Strategy<Value = UrlAuth> {
    let audience = prop_oneof![
        Just(UrlAuthAudience::AnyAuthenticated),
        account_id().prop_map(UrlAuthAudience::User),
        Just(UrlAuthAudience::Submission),
    ];
    let message = (name(), option::of(uid_validity()), uid());
    (text(), message, option::of(time()), audience).prop_map(
        |(text, (mailbox, uid_validity, uid), expires, audience)| UrlAuth {
            text,
            mailbox,
            uid_validity,
            uid,
            expires,
            audience,
        },
    )
}

pub fn special_use() -> impl Strategy<Value = SpecialUse> {
    any::<u8>().prop_map(SpecialUse)
}

pub fn keyword() -> impl Strategy<Value = Keyword> {
    "[$a-zA-Z0-9!-]{1,10}".prop_map(|text| Keyword::new(&text).expect("an atom"))
}

pub fn named_flags() -> impl Strategy<Value = NamedFlags> {
    (0_u128..32, vec(keyword(), 0..4))
        .prop_map(|(system, keywords)| NamedFlags { system: FlagBits(system), keywords })
}

pub fn internal_date() -> impl Strategy<Value = InternalDate> {
    (any::<i64>(), any::<i16>()).prop_map(|(seconds, zone_minutes)| InternalDate { seconds, zone_minutes })
}

pub fn blob() -> impl Strategy<Value = BlobId> {
    any::<[u8; 32]>().prop_map(BlobId)
}

pub fn email_id() -> impl Strategy<Value = EmailId> {
    any::<[u8; 12]>().prop_map(EmailId)
}

pub fn thread_id() -> impl Strategy<Value = ThreadId> {
    any::<[u8; 12]>().prop_map(ThreadId)
}

pub fn limits() -> impl Strategy<Value = QuotaLimits> {
    option::of(any::<(Option<u64>, Option<u64>, Option<u64>)>()).prop_map(|limits| {
        let (storage_bytes, messages, mailboxes) = limits.unwrap_or_default();
        QuotaLimits { storage_bytes, messages, mailboxes }
    })
}

pub fn usage() -> impl Strategy<Value = QuotaUsage> {
    any::<(u64, u64)>().prop_map(|(storage_bytes, messages)| QuotaUsage { storage_bytes, messages })
}

pub fn login_rules() -> impl Strategy<Value = LoginRules> {
    let network = (any::<IpAddr>(), 0..=32_u8);
    let network = network.prop_map(|(address, length)| IpNet::new(address, length).expect("a network"));
    (any::<u8>(), vec(network, 0..3))
        .prop_map(|(protocols, networks)| LoginRules { protocols: Protocols::from_bits(protocols), networks })
}

pub fn app_password() -> impl Strategy<Value = AppPassword> {
    let parts = ("[a-z]{1,9}", any::<u32>(), any::<u8>(), bytes(), time(), option::of(time()));
    parts.prop_map(|(name, number, protocols, credentials, created, used)| AppPassword {
        number: AppPasswordNumber(number),
        name: AppPasswordName::parse(&name).expect("a name"),
        protocols: Protocols::from_bits(protocols),
        credentials: Credentials(credentials),
        created,
        used,
    })
}

pub fn account() -> impl Strategy<Value = Account> {
    let state = prop_oneof![
        Just(AccountState::Active),
        Just(AccountState::Suspended),
        time().prop_map(|purge_after| AccountState::Removed { purge_after }),
    ];
    let first = (account_id(), address(), state, bytes(), any::<u64>());
    let second = (limits(), usage(), time(), modseq(), uid_validity());
    (first, second, option::of(backend()), option::of(restoration())).prop_map(
        |((id, address, state, credentials, credentials_version), second, backend, restoration)| {
            let (limits, usage, created, modseq, uid_validity) = second;
            Account {
                marks: crate::border::AccountMarks(u32::from(credentials_version.to_le_bytes()[0])),
                id,
                address,
                state,
                credentials: Credentials(credentials),
                credentials_version,
                limits,
                usage,
                created,
                modseq,
                uid_validity,
                backend,
                restoration,
            }
        },
    )
}

pub fn restoration() -> impl Strategy<Value = Restoration> {
    (option::of(account_id()), any::<bool>(), any::<Option<u64>>())
        .prop_map(|(of, is_complete, partial_at)| Restoration { of, is_complete, partial_at })
}

pub fn body_key() -> impl Strategy<Value = BodyKey> {
    (any::<u32>(), any::<[u8; 32]>(), time()).prop_map(|(number, secret, created)| BodyKey {
        number: BodyKeyNumber(number),
        secret,
        created,
    })
}

pub fn backend_server() -> impl Strategy<Value = BackendServer> {
    "[a-z][a-z0-9.-]{0,20}".prop_map(|name| BackendServer::parse(&name).expect("a name"))
}

fn backend() -> impl Strategy<Value = BackendAssignment> {
    let state = prop_oneof![
        Just(BackendState::Passthrough),
        time().prop_map(|until| BackendState::Frozen { until }),
        Just(BackendState::Local),
    ];
    (backend_server(), state, option::of(time())).prop_map(|(server, state, cut_over_at)| BackendAssignment {
        server,
        state,
        cut_over_at,
    })
}

pub fn address_record() -> impl Strategy<Value = AddressRecord> {
    let state =
        prop_oneof![Just(AddressState::Reserved), Just(AddressState::Active), Just(AddressState::Alias),];
    (address(), account_id(), state).prop_map(|(address, account, state)| AddressRecord {
        address,
        account,
        state,
    })
}

fn mailbox() -> impl Strategy<Value = Mailbox> {
    let first = (mailbox_id(), name(), uid_validity(), option::of(uid()), modseq());
    let second = (modseq(), option::of(uid()), special_use(), vec(keyword(), 0..5), time());
    let counts = any::<(u32, u32, u32, u32, u64)>();
    (first, second, counts, any::<bool>()).prop_map(|(first, second, counts, is_virtual)| {
        let (id, name, uid_validity, uid_next, highest_modseq) = first;
        let (expunge_floor, first_recent_uid, special_use, keywords, created) = second;
        let (messages, recent, unseen, deleted, size_bytes) = counts;
        Mailbox {
            id,
            name,
            uid_validity,
            uid_next,
            highest_modseq,
            expunge_floor,
            first_recent_uid,
            messages,
            recent,
            unseen,
            deleted,
            size_bytes,
            special_use,
            keywords,
            created,
            is_virtual,
        }
    })
}

pub fn tree() -> impl Strategy<Value = MailboxTree> {
    let entry = (name(), option::of(mailbox()), any::<bool>());
    let entry = entry.prop_map(|(name, mailbox, subscribed)| TreeEntry { name, mailbox, subscribed });
    let parts = (vec(entry, 0..4), vec(account_id(), 0..3), vec(account_id(), 0..3));
    parts.prop_map(|(entries, sharers, memberships)| MailboxTree {
        unsubscribed: memberships.iter().map(|account| (*account, crate::ids::MailboxId(7))).collect(),
        entries,
        sharers,
        memberships,
    })
}

fn states() -> impl Strategy<Value = Vec<MessageState>> {
    let flags = prop_oneof![0_u128..4, any::<u128>()];
    proptest::collection::btree_map(1_u32.., (flags, modseq()), 0..20).prop_map(|states| {
        let state = |(uid, (flags, modseq))| {
            let uid = Uid::new(uid)?;
            let flags = FlagBits(flags);
            Some(MessageState { uid, flags, modseq })
        };
        states.into_iter().filter_map(state).collect()
    })
}

pub fn changes() -> impl Strategy<Value = MailboxChanges> {
    let vanished = prop_oneof![
        uid_set().prop_map(Vanished::Exactly),
        uid_set().prop_map(|present| Vanished::AllBut { present }),
    ];
    let parts = (mailbox(), modseq(), states(), vanished);
    parts.prop_map(|(mailbox, since, changed, vanished)| MailboxChanges { mailbox, since, changed, vanished })
}

pub fn mailbox_ref() -> impl Strategy<Value = MailboxRef> {
    prop_oneof![name().prop_map(MailboxRef::Name), mailbox_id().prop_map(MailboxRef::Id)]
}

pub fn record() -> impl Strategy<Value = MessageRecord> {
    let parts = (uid(), blob(), any::<u32>(), internal_date(), time(), email_id());
    parts.prop_map(|(uid, blob, size, internal_date, saved, email_id)| MessageRecord {
        joined_thread: (email_id.0[0] < 128).then_some(crate::message::ThreadId(email_id.0)),
        uid,
        blob,
        size,
        internal_date,
        saved,
        email_id,
    })
}

pub fn copied() -> impl Strategy<Value = Copied> {
    let uids = (uid_set(), uid_set());
    let parts = (mailbox_id(), uid_validity(), uids, modseq(), any::<bool>());
    parts.prop_map(|(target, uid_validity, (source, uids), modseq, quota_reached)| Copied {
        target,
        uid_validity,
        source,
        uids,
        modseq,
        quota_reached,
    })
}

pub fn transfer_outcome() -> impl Strategy<Value = TransferOutcome> {
    prop_oneof![copied().prop_map(Ok), rejection().prop_map(Err)]
}

pub fn payload() -> impl Strategy<Value = TransferPayload> {
    let message = (record(), any::<u128>()).prop_map(|(record, flags)| TransferMessage {
        joined_thread: record.joined_thread,
        uid: record.uid,
        blob: record.blob,
        size: record.size,
        flags: FlagBits(flags),
        internal_date: record.internal_date,
        email_id: record.email_id,
    });
    let parts = (
        name(),
        vec(keyword(), 0..4),
        vec(message, 0..4),
        option::of(account_id()),
        option::of(any::<bool>()),
    );
    parts.prop_map(|(mailbox, keywords, messages, sender, create)| TransferPayload {
        mailbox,
        keywords,
        messages,
        sender,
        filing: create.map(|create| crate::transfer::Filing { create }),
    })
}

pub fn reply() -> impl Strategy<Value = Reply> {
    let appended = (mailbox_id(), uid_validity(), uid_set(), modseq(), any::<bool>());
    let appended = appended.prop_map(|(mailbox, uid_validity, uids, modseq, quota_reached)| {
        Reply::Appended(Appended { mailbox, uid_validity, uids, modseq, quota_reached })
    });
    let stored = (modseq(), modseq(), uid_set(), uid_set(), uid_set(), states());
    let stored = stored
        .prop_map(|(modseq, previous, changed, modified, missing, states)| Stored {
            modseq,
            previous,
            changed,
            modified,
            missing,
            states,
        })
        .boxed();
    prop_oneof![
        Just(Reply::Done),
        mailbox_id().prop_map(|mailbox| Reply::Created { mailbox }),
        appended,
        stored.clone().prop_map(Reply::Stored),
        proptest::collection::vec(stored, 0..3).prop_map(Reply::StoredBatch),
        copied().prop_map(Reply::Copied),
        (uid_set(), modseq()).prop_map(|(uids, modseq)| Reply::Expunged(Expunged { uids, modseq })),
        option::of(uid()).prop_map(|first| Reply::RecentClaimed { first }),
        super::undelete::restored().prop_map(Reply::Restored),
        any::<bool>().prop_map(|more| Reply::RowsRemoved { more }),
        (any::<u64>(), uid_set(), any::<bool>()).prop_map(|(number, uids, more)| {
            let number = TransferNumber(number);
            Reply::TransferBegun(TransferBegun { number, uids, more })
        }),
        import_reply().prop_map(Reply::Imported),
        super::email_edits::edited().prop_map(Reply::Edited),
    ]
}

pub fn group() -> impl Strategy<Value = GroupId> {
    any::<u32>().prop_map(GroupId)
}

pub fn slot() -> impl Strategy<Value = Slot> {
    (0..SLOT_COUNT).prop_map(Slot)
}

pub fn rejection() -> impl Strategy<Value = Rejection> {
    let names =
        [NameError::Empty, NameError::TooLong, NameError::TooDeep, NameError::Level, NameError::Character];
    let mut all = vec![
        Rejection::NoSuchAccount,
        Rejection::AccountExists,
        Rejection::AccountNotActive,
        Rejection::AccountState,
        Rejection::AddressTaken,
        Rejection::NoSuchAddress,
        Rejection::NoSuchMailbox,
        Rejection::MailboxExists,
        Rejection::MailboxHasChildren,
        Rejection::Inbox,
        Rejection::RenameBelowItself,
        Rejection::SpecialUseTaken,
        Rejection::OverQuota,
        Rejection::TooManyKeywords,
        Rejection::TooManyMailboxes,
        Rejection::TooManyMessages,
        Rejection::UidsExhausted,
        Rejection::MessageTooLarge,
        Rejection::OutcomeUnknown,
        Rejection::MessagesInTransfer,
        Rejection::TransferQueueFull,
        Rejection::ContentLost,
        Rejection::NoSuchMessage,
        Rejection::SlotMoving,
        Rejection::WrongGroup,
        Rejection::SlotStep,
        Rejection::AnnotationTooLarge,
        Rejection::TooManyAnnotations,
        Rejection::NotPermitted,
        Rejection::TooManyGrants,
        Rejection::VirtualMailbox,
        Rejection::MailboxHasMessages,
        Rejection::NoSuchScript,
        Rejection::ScriptExists,
        Rejection::ScriptActive,
        Rejection::ScriptTooLarge,
        Rejection::TooManyScripts,
        Rejection::TooManyAliases,
        Rejection::UnusableAddress,
        Rejection::AppPassword(AppPasswordError::Missing),
        Rejection::AppPassword(AppPasswordError::Exists),
        Rejection::AppPassword(AppPasswordError::TooMany),
        Rejection::DecisionConflict,
        Rejection::OutgoingQueueFull,
        Rejection::ImapSieveQueueFull,
        Rejection::BeingRestored,
        Rejection::ImpliedMessageLimit,
        Rejection::Domain(DomainError::Missing),
        Rejection::Domain(DomainError::Exists),
        Rejection::Domain(DomainError::InUse),
        Rejection::Domain(DomainError::IsAlias),
        Rejection::Domain(DomainError::Suspended),
        Rejection::Domain(DomainError::TooManyAccounts),
        Rejection::Domain(DomainError::TooMuchAssigned),
    ];
    all.extend(names.map(Rejection::Name));
    prop::sample::select(all)
}

pub fn store_error() -> impl Strategy<Value = StoreError> {
    prop_oneof![
        rejection().prop_map(StoreError::Rejected),
        Just(StoreError::Unauthorized),
        option::of(text()).prop_map(|hint| StoreError::NotLeader { hint }),
        (any::<u64>(), option::of(group()))
            .prop_map(|(epoch, group)| StoreError::WrongGroup { epoch, group }),
        "[ -~é]{0,40}".prop_map(|cause| StoreError::Unavailable(cause.into())),
        "[ -~é]{0,40}"
            .prop_map(|limit| StoreError::Limit(crate::ReachedLimit::Unknown { text: limit.into() })),
        Just(StoreError::Overloaded),
        Just(StoreError::NoSpace),
        Just(StoreError::OutcomeUnknown),
        Just(StoreError::ContentUnavailable),
        Just(StoreError::OffloadUnavailable),
        text().prop_map(StoreError::Internal),
    ]
}

pub fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        (account_id(), mailbox_id(), modseq())
            .prop_map(|(account, mailbox, modseq)| { Event::MailboxChanged { account, mailbox, modseq } }),
        (account_id(), mailbox_id())
            .prop_map(|(account, mailbox)| Event::MailboxDeleted { account, mailbox }),
        account_id().prop_map(|account| Event::TreeChanged { account }),
        (account_id(), any::<u64>()).prop_map(|(account, credentials_version)| Event::AccountChanged {
            account,
            credentials_version,
        }),
        account_id().prop_map(|account| Event::TransferBegun { account }),
        account_id().prop_map(|account| Event::OutgoingAdded { account }),
        account_id().prop_map(|account| Event::WebhookQueued { account }),
        account_id().prop_map(|account| Event::ImapSieveEventQueued { account }),
        slot().prop_map(|slot| Event::SlotOwned { slot }),
        slot().prop_map(|slot| Event::SlotReleased { slot }),
    ]
}

pub fn search_program() -> impl Strategy<Value = SearchProgram> {
    let keys = [
        SortKey::Arrival,
        SortKey::Cc,
        SortKey::Date,
        SortKey::From,
        SortKey::Size,
        SortKey::Subject,
        SortKey::To,
        SortKey::DisplayFrom,
        SortKey::DisplayTo,
        SortKey::Relevancy,
    ];
    let criterion = (prop::sample::select(keys.to_vec()), any::<bool>());
    let criterion = criterion.prop_map(|(key, reverse)| SortCriterion { key, reverse });
    let parts = (search_key(), comparator(), uid_set(), vec(criterion, 0..3), any::<bool>());
    parts.prop_map(|(key, comparator, within, order, relevancy)| SearchProgram {
        key,
        comparator,
        within,
        order,
        relevancy,
    })
}

fn comparator() -> impl Strategy<Value = Comparator> {
    prop::sample::select(vec![Comparator::UnicodeCasemap, Comparator::AsciiCasemap])
}

pub fn thread_program() -> impl Strategy<Value = ThreadProgram> {
    let algorithms = [ThreadAlgorithm::OrderedSubject, ThreadAlgorithm::References, ThreadAlgorithm::Refs];
    let algorithm = prop::sample::select(algorithms.to_vec());
    let parts = (algorithm, search_key(), comparator(), uid_set());
    parts.prop_map(|(algorithm, key, comparator, within)| ThreadProgram {
        algorithm,
        key,
        comparator,
        within,
    })
}

pub fn threads() -> impl Strategy<Value = Vec<ThreadMember>> {
    vec((option::of(uid()), any::<u32>()), 0..8).prop_map(|members| {
        let mut deepest = 0;
        let member = |(uid, depth): (Option<Uid>, u32)| {
            // A missing message is always the root of a thread.
            let depth = uid.map_or(0, |_| depth % (deepest + 1));
            deepest = depth + 1;
            ThreadMember { uid, depth }
        };
        members.into_iter().map(member).collect()
    })
}

fn text_scope() -> impl Strategy<Value = TextScope> {
    prop_oneof![text().prop_map(TextScope::Header), Just(TextScope::Body), Just(TextScope::Text),]
}

pub fn search_key() -> impl Strategy<Value = SearchKey> {
    let field = prop::sample::select(&[DateField::Internal, DateField::Sent, DateField::Saved][..]);
    let comparison = || prop::sample::select(&[Comparison::Below, Comparison::At, Comparison::Above][..]);
    let flag = prop::sample::select(&crate::flags::SystemFlag::ALL[..]);
    let leaf = prop_oneof![
        Just(SearchKey::All),
        uid_set().prop_map(SearchKey::Uids),
        flag.prop_map(SearchKey::Flag),
        keyword().prop_map(SearchKey::Keyword),
        (field, comparison(), any::<i32>()).prop_map(|(field, how, day)| SearchKey::Date(field, how, day)),
        (comparison(), any::<u32>()).prop_map(|(how, size)| SearchKey::Size(how, size)),
        (any::<u32>(), any::<i64>()).prop_map(|(seconds, now)| SearchKey::Younger { seconds, now }),
        (text(), text()).prop_map(|(name, value)| SearchKey::Header { name, value }),
        text().prop_map(SearchKey::Body),
        text().prop_map(SearchKey::Text),
        (text_scope(), text()).prop_map(|(place, text)| SearchKey::Fuzzy(place, text)),
        modseq().prop_map(SearchKey::ModSeq),
        email_id().prop_map(SearchKey::EmailId),
        thread_id().prop_map(SearchKey::ThreadId),
    ];
    leaf.prop_recursive(4, 16, 3, |key| {
        prop_oneof![
            vec(key.clone(), 0..3).prop_map(SearchKey::And),
            (key.clone(), key.clone()).prop_map(|pair| SearchKey::Or(Box::new(pair))),
            key.prop_map(|key| SearchKey::Not(Box::new(key))),
        ]
    })
}
