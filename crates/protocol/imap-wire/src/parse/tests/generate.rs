//! Proptest strategies that generate commands for round-trip tests.

mod notify;
mod search;

use self::notify::{a_mailbox_filter, a_notify};
use self::search::{a_filter, a_multi_search, a_search, a_sort, a_thread};
use super::*;
use crate::command::*;
use proptest::collection::vec;
use proptest::option::of;
use proptest::prelude::*;
use proptest::sample::{select, subsequence};

fn a_tag() -> impl Strategy<Value = Tag> {
    "[a-zA-Z0-9.]{1,8}".prop_map(|text| Tag::new(text.as_bytes()).expect("tag"))
}

fn an_atom() -> impl Strategy<Value = Atom> {
    "[a-zA-Z0-9=+-]{1,10}".prop_map(|text| atom(&text))
}

/// Any bytes but NUL, which no string may hold.
fn bytes() -> impl Strategy<Value = Vec<u8>> {
    prop_oneof!["[ -~]{0,12}".prop_map(String::into_bytes), vec(1_u8..=255, 0..12), Just(b"NIL".to_vec()),]
}

fn a_mailbox() -> impl Strategy<Value = MailboxName> {
    prop_oneof![
        Just(MailboxName::inbox()),
        "\\PC{1,12}".prop_filter_map("no name", |text| MailboxName::new(&text).ok()),
        "[a-z &\"\\\\]{1,4}(/[a-zé日]{1,4}){0,3}"
            .prop_filter_map("no name", |text| MailboxName::new(&text).ok()),
    ]
}

fn a_pattern() -> impl Strategy<Value = String> {
    prop_oneof!["[a-z/%* &é]{0,8}", "\\PC{0,8}"]
}

fn a_set() -> impl Strategy<Value = SequenceSet> {
    vec((0_u32..60, 0_u32..60), 1..5).prop_map(|pairs| numbers(&pairs))
}

fn a_closed_set() -> impl Strategy<Value = SequenceSet> {
    vec((1_u32..60, 1_u32..60), 1..5).prop_map(|pairs| numbers(&pairs))
}

fn a_message_set() -> impl Strategy<Value = MessageSet> {
    prop_oneof![5 => a_set().prop_map(MessageSet::Numbers), 1 => Just(MessageSet::Saved)]
}

fn an_addressing() -> impl Strategy<Value = Addressing> {
    select(vec![Addressing::Sequence, Addressing::Uid])
}

fn a_mod_seq() -> impl Strategy<Value = ModSeq> {
    (1..=ModSeq::MAX.get()).prop_map(mod_seq)
}

fn a_flag() -> impl Strategy<Value = Flag> {
    prop_oneof![
        select(vec![Flag::Answered, Flag::Flagged, Flag::Deleted, Flag::Seen, Flag::Draft]),
        "[$a-zA-Z0-9]{1,8}".prop_map(|text| keyword(&text)),
    ]
}

fn a_date() -> impl Strategy<Value = Date> {
    (0_i64..60_000).prop_map(|days| Date::from_days_since_epoch(days).expect("a day of this century"))
}

fn an_object_id() -> impl Strategy<Value = String> {
    "[A-Za-z0-9_-]{1,20}"
}

fn status_items() -> impl Strategy<Value = Vec<StatusItem>> {
    subsequence(StatusItem::ALL.to_vec(), 1..=StatusItem::ALL.len())
}

fn a_section() -> impl Strategy<Value = Section> {
    let names = || vec("[A-Za-z-]{1,10}".prop_map(String::into_bytes), 1..4);
    let text = prop_oneof![
        Just(SectionText::Header),
        Just(SectionText::Text),
        Just(SectionText::Mime),
        names().prop_map(SectionText::HeaderFields),
        names().prop_map(SectionText::HeaderFieldsNot),
    ];
    (vec((1_u32..10).prop_map(nz), 0..4), of(text))
        .prop_map(|(part, text)| Section { part, text })
        .prop_filter("MIME is of a part", |section| {
            !section.part.is_empty() || section.text != Some(SectionText::Mime)
        })
}

fn a_fetch_item() -> impl Strategy<Value = FetchItem> {
    use FetchItem::*;
    let simple = vec![
        Uid,
        Flags,
        InternalDate,
        Rfc822Size,
        Envelope,
        BodyWithoutExtensions,
        BodyStructure,
        Rfc822,
        Rfc822Header,
        Rfc822Text,
        ModSeq,
        EmailId,
        ThreadId,
        SaveDate,
        Preview { lazy: false },
        Preview { lazy: true },
    ];
    let partial = || (any::<u64>(), 1..=u64::MAX).prop_map(|(origin, length)| Partial { origin, length });
    let part = || vec((1_u32..10).prop_map(nz), 0..4);
    prop_oneof![
        select(simple),
        (any::<bool>(), a_section(), of(partial())).prop_map(|(peek, section, partial)| Body {
            peek,
            section,
            partial
        }),
        (any::<bool>(), part(), of(partial())).prop_map(|(peek, part, partial)| Binary {
            peek,
            part,
            partial
        }),
        part().prop_map(|part| BinarySize { part }),
    ]
}

fn a_partial_range() -> impl Strategy<Value = PartialRange> {
    let end = select(vec![ResultEnd::First, ResultEnd::Last]);
    (end, 1..=u32::MAX, 1..=u32::MAX).prop_map(|(end, one, other)| PartialRange::new(end, nz(one), nz(other)))
}

fn fetch_items() -> impl Strategy<Value = Vec<FetchItem>> {
    let unique = |items: &Vec<FetchItem>| (1..items.len()).all(|end| !items[..end].contains(&items[end]));
    vec(a_fetch_item(), 1..5).prop_filter("each item once", unique)
}

fn a_fetch() -> impl Strategy<Value = CommandBody> {
    (an_addressing(), a_message_set(), fetch_items(), of(a_mod_seq()), any::<bool>(), of(a_partial_range()))
        .prop_map(|(addressing, set, items, changed_since, vanished, partial)| {
            let vanished = vanished && changed_since.is_some() && addressing == Addressing::Uid;
            CommandBody::Fetch(Fetch {
                addressing,
                set,
                items,
                changed_since,
                vanished,
                partial: partial.filter(|_| addressing == Addressing::Uid),
            })
        })
}

fn a_store() -> impl Strategy<Value = CommandBody> {
    let action = select(vec![StoreAction::Replace, StoreAction::Add, StoreAction::Remove]);
    (an_addressing(), a_message_set(), of(a_mod_seq()), action, any::<bool>(), vec(a_flag(), 0..4)).prop_map(
        |(addressing, set, unchanged_since, action, silent, flags)| {
            CommandBody::Store(Store { addressing, set, unchanged_since, action, silent, flags })
        },
    )
}

fn a_copy() -> impl Strategy<Value = CopyOrMove> {
    (an_addressing(), a_message_set(), a_mailbox()).prop_map(|(addressing, set, mailbox)| CopyOrMove {
        addressing,
        set,
        mailbox,
    })
}

fn a_select() -> impl Strategy<Value = Select> {
    let qresync = (1..=u32::MAX, a_mod_seq(), of(a_closed_set()), of((a_closed_set(), a_closed_set())))
        .prop_map(|(validity, mod_seq, known_uids, sequence_match)| QResync {
            uid_validity: UidValidity(nz(validity)),
            mod_seq,
            known_uids,
            sequence_match,
        });
    (a_mailbox(), any::<bool>(), of(qresync)).prop_map(|(mailbox, condstore, qresync)| Select {
        mailbox,
        condstore,
        qresync,
    })
}

fn a_list() -> impl Strategy<Value = CommandBody> {
    let selection = (any::<bool>(), any::<bool>(), any::<bool>(), any::<bool>()).prop_map(
        |(subscribed, remote, recursive, special_use)| ListSelection {
            subscribed,
            remote,
            recursive_match: recursive && (subscribed || special_use),
            special_use,
        },
    );
    let words = any::<(bool, bool, bool, bool)>();
    let returns = (words, of(status_items()), vec(an_entry(), 0..3)).prop_map(
        |((subscribed, children, special_use, my_rights), status, metadata)| ListReturn {
            subscribed,
            children,
            special_use,
            my_rights,
            status,
            metadata,
        },
    );
    (selection, a_pattern(), vec(a_pattern(), 1..4), of(returns)).prop_map(
        |(selection, reference, mut patterns, returns)| {
            if selection != ListSelection::default() || returns.is_some() || patterns.len() > 1 {
                patterns.retain(|pattern| !pattern.is_empty());
            }
            CommandBody::List(List { selection, reference, patterns, returns })
        },
    )
}

fn an_entry() -> impl Strategy<Value = EntryName> {
    "/(private|Shared)(/[a-zA-Z0-9 .(\"]{1,6}){1,3}"
        .prop_filter_map("no entry", |text| EntryName::new(text.as_bytes()))
}

fn a_get_metadata() -> impl Strategy<Value = CommandBody> {
    let options = (of(any::<u32>()), select(EntryDepth::ALL.to_vec()));
    (of(a_mailbox()), vec(an_entry(), 1..4), options).prop_map(|(mailbox, entries, (max_size, depth))| {
        CommandBody::GetMetadata(GetMetadata { mailbox, entries, max_size, depth })
    })
}

fn a_set_metadata() -> impl Strategy<Value = CommandBody> {
    let entry = an_entry().prop_filter("no value there", EntryName::can_have_value);
    let value = prop_oneof![bytes(), vec(any::<u8>(), 0..12)];
    (of(a_mailbox()), vec((entry, of(value)), 1..4))
        .prop_map(|(mailbox, values)| CommandBody::SetMetadata(SetMetadata { mailbox, values }))
}

fn a_language() -> impl Strategy<Value = LanguageRange> {
    "([a-zA-Z]{1,8}|\\*)(-[a-z0-9]{1,8}|-\\*){0,2}"
        .prop_filter_map("no range", |text| LanguageRange::new(text.as_bytes()))
}

fn a_collation() -> impl Strategy<Value = CollationOrder> {
    "[+-]?[a-z*](;?[a-z0-9=.]\\*?){0,6}"
        .prop_filter_map("no order", |text| CollationOrder::new(text.as_bytes()))
}

fn an_acl_command() -> impl Strategy<Value = CommandBody> {
    use CommandBody::*;
    let identifier = || "[ -~é]{0,8}";
    let actions = [StoreAction::Replace, StoreAction::Add, StoreAction::Remove];
    let rights = (select(actions.to_vec()), "[a-z0-9]{0,8}");
    prop_oneof![
        (a_mailbox(), identifier(), rights).prop_map(|(mailbox, identifier, (action, rights))| SetAcl {
            mailbox,
            identifier,
            action,
            rights
        }),
        (a_mailbox(), identifier()).prop_map(|(mailbox, identifier)| DeleteAcl { mailbox, identifier }),
        (a_mailbox(), identifier()).prop_map(|(mailbox, identifier)| ListRights { mailbox, identifier }),
        a_mailbox().prop_map(GetAcl),
        a_mailbox().prop_map(MyRights),
    ]
}

fn a_signed_url() -> impl Strategy<Value = FetchedUrl> {
    let content = of(select(UrlContent::ALL.to_vec()));
    (bytes(), any::<bool>(), content).prop_map(|(url, structure, content)| FetchedUrl {
        url,
        structure,
        content,
    })
}

fn a_reset_key() -> impl Strategy<Value = ResetKey> {
    of((a_mailbox(), vec(an_atom(), 0..3))).prop_map(|of_mailbox| match of_mailbox {
        Some((mailbox, mechanisms)) => ResetKey { mailbox: Some(mailbox), mechanisms },
        None => ResetKey { mailbox: None, mechanisms: Vec::new() },
    })
}

fn a_session_command() -> impl Strategy<Value = CommandBody> {
    use CommandBody::*;
    let bare = vec![
        Capability,
        Noop,
        Logout,
        Unauthenticate,
        StartTls,
        Namespace,
        Idle,
        Check,
        Close,
        Unselect,
        Expunge,
    ];
    let initial = of(vec(any::<u8>(), 0..20).prop_map(Secret::new));
    prop_oneof![
        6 => select(bare),
        1 => vec(("[ -~]{1,8}", of("[ -~é]{0,8}")), 0..4).prop_map(Id),
        1 => (an_atom(), initial).prop_map(|(mechanism, initial_response)| Authenticate {
            mechanism,
            initial_response
        }),
        1 => (bytes(), bytes()).prop_map(|(user, password)| Login {
            user,
            password: Secret::new(password)
        }),
        1 => vec(an_atom(), 1..4).prop_map(Enable),
        1 => vec(a_language(), 0..4).prop_map(Language),
        1 => vec(a_collation(), 0..4).prop_map(Comparator),
        1 => an_atom().prop_map(Compress),
        1 => (1..=u32::MAX, of((1..=u32::MAX, 1..=u32::MAX))).prop_map(|(size, batches)| UidBatches {
            size: nz(size),
            batches: batches.map(|(first, last)| (nz(first), nz(last))),
        }),
        1 => bytes().prop_map(GetQuota),
        1 => vec((bytes(), an_atom()), 1..4).prop_map(|urls| {
            let signed = |(url, mechanism)| UrlToSign { url, mechanism };
            GenUrlAuth(urls.into_iter().map(signed).collect())
        }),
        1 => vec(a_signed_url(), 1..4).prop_map(UrlFetch),
        1 => (bytes(), vec((an_atom(), any::<u64>()), 0..3)).prop_map(|(root, limits)| SetQuota { root, limits }),
    ]
}

fn a_mailbox_command() -> impl Strategy<Value = CommandBody> {
    use CommandBody::*;
    let special_uses = subsequence(SpecialUse::ALL.to_vec(), 0..=3);
    let basic =
        || (a_pattern(), a_pattern()).prop_map(|(reference, pattern)| BasicList { reference, pattern });
    prop_oneof![
        a_select().prop_map(Select),
        a_select().prop_map(Examine),
        (a_mailbox(), special_uses).prop_map(|(mailbox, special_uses)| Create { mailbox, special_uses }),
        a_mailbox().prop_map(Delete),
        (a_mailbox(), a_mailbox()).prop_map(|(from, to)| Rename { from, to }),
        a_mailbox().prop_map(Subscribe),
        a_mailbox().prop_map(Unsubscribe),
        a_mailbox().prop_map(GetQuotaRoot),
        a_list(),
        basic().prop_map(Lsub),
        basic().prop_map(Xlist),
        (a_mailbox(), status_items()).prop_map(|(mailbox, items)| Status { mailbox, items }),
        a_notify().prop_map(Notify),
        a_get_metadata(),
        a_set_metadata(),
        an_acl_command(),
        a_reset_key().prop_map(CommandBody::ResetKey),
    ]
}

/// Any command.
pub(super) fn a_command() -> impl Strategy<Value = Command> {
    let body = prop_oneof![
        a_session_command(),
        a_mailbox_command(),
        a_search().prop_map(CommandBody::Search),
        a_multi_search(),
        a_sort(),
        a_thread(),
        vec(a_tag(), 1..3).prop_map(CommandBody::CancelUpdate),
        a_filter(),
        a_fetch(),
        a_store(),
        a_copy().prop_map(CommandBody::Copy),
        a_copy().prop_map(CommandBody::Move),
        a_message_set().prop_map(CommandBody::UidExpunge),
    ];
    (a_tag(), body).prop_map(|(tag, body)| Command { tag, body, leniencies: Leniencies::default() })
}

/// Any APPEND, with a non-synchronising literal.
pub(super) fn an_append() -> impl Strategy<Value = Append> {
    let date = (0_i64..4_000_000_000, -720_i16..720).prop_map(|(seconds, zone)| {
        DateTime::from_unix_seconds(seconds, zone).expect("a time of this century")
    });
    (
        a_tag(),
        a_mailbox(),
        vec(a_flag(), 0..3),
        of(date),
        0_u64..100,
        (any::<bool>(), any::<bool>()),
        of((an_addressing(), 0_u32..9)),
    )
        .prop_map(|(tag, mailbox, flags, internal_date, bytes, (utf8, binary), replaced)| {
            let literal = Literal { bytes, synchronising: false, binary: utf8 || binary };
            let message =
                AppendMessage { flags, internal_date, data: MessageData::Literal { literal, utf8 } };
            let replaces = replaced.map(|(addressing, message)| Replaced {
                addressing,
                message: NonZeroU32::new(message).map_or(SequenceNumber::Largest, SequenceNumber::Number),
            });
            Append { tag, mailbox, replaces, message, leniencies: Leniencies::default() }
        })
}
