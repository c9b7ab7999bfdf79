//! Strategies for SEARCH, SORT, THREAD and FILTER.

use super::*;

fn a_leaf() -> impl Strategy<Value = SearchKey> {
    let text = || bytes().prop_map(SearchText);
    let texts: Vec<fn(SearchText) -> SearchKey> = vec![
        SearchKey::Bcc,
        SearchKey::Body,
        SearchKey::Cc,
        SearchKey::From,
        SearchKey::Subject,
        SearchKey::Text,
        SearchKey::To,
    ];
    let days: Vec<fn(Date) -> SearchKey> = vec![
        SearchKey::Before,
        SearchKey::On,
        SearchKey::Since,
        SearchKey::SentBefore,
        SearchKey::SentOn,
        SearchKey::SentSince,
        SearchKey::SavedBefore,
        SearchKey::SavedOn,
        SearchKey::SavedSince,
    ];
    let entry = (a_flag(), select(vec![EntryKind::Private, EntryKind::Shared, EntryKind::All]))
        .prop_map(|(flag, kind)| ModSeqEntry { flag, kind });
    prop_oneof![
        select(vec![
            SearchKey::All,
            SearchKey::Recent,
            SearchKey::New,
            SearchKey::Old,
            SearchKey::SaveDateSupported,
        ]),
        a_message_set().prop_map(SearchKey::Sequence),
        a_message_set().prop_map(SearchKey::Uid),
        a_flag().prop_map(SearchKey::Flag),
        a_flag().prop_map(SearchKey::NoFlag),
        (select(texts), text()).prop_map(|(make, text)| make(text)),
        (select(days), a_date()).prop_map(|(make, date)| make(date)),
        (bytes(), text()).prop_map(|(name, text)| SearchKey::Header(SearchHeader { name, text })),
        any::<u64>().prop_map(SearchKey::Larger),
        any::<u64>().prop_map(SearchKey::Smaller),
        (1..=u32::MAX).prop_map(|age| SearchKey::Older(nz(age))),
        (1..=u32::MAX).prop_map(|age| SearchKey::Younger(nz(age))),
        (1..=u32::MAX).prop_map(|uid| SearchKey::UidAfter(nz(uid))),
        (1..=u32::MAX).prop_map(|uid| SearchKey::UidBefore(nz(uid))),
        (of(entry), a_mod_seq()).prop_map(|(entry, value)| SearchKey::ModSeq(entry, value)),
        an_object_id().prop_map(SearchKey::EmailId),
        an_object_id().prop_map(SearchKey::ThreadId),
        an_object_id()
            .prop_filter_map("a name", |name| FilterName::new(name.as_bytes()).map(SearchKey::Filter)),
    ]
}

fn a_search_key() -> impl Strategy<Value = SearchKey> {
    a_leaf().prop_recursive(6, 24, 4, |inner| {
        prop_oneof![
            vec(inner.clone(), 2..4).prop_map(SearchKey::And),
            inner.clone().prop_map(|key| SearchKey::Not(Box::new(key))),
            inner.clone().prop_map(|key| SearchKey::Fuzzy(Box::new(key))),
            // The parser rebalances an OR that is directly within another.
            (inner.clone(), inner).prop_map(|pair| match pair {
                (or @ SearchKey::Or(..), _) | (_, or @ SearchKey::Or(..)) => or,
                (left, right) => SearchKey::Or(Box::new(left), Box::new(right)),
            }),
        ]
    })
}

fn returns() -> impl Strategy<Value = SearchReturn> {
    let options = (vec(any::<bool>(), 8), of(a_partial_range()));
    options.prop_filter_map("RETURN () means ALL", |(on, partial)| {
        let [min, max, all, count, save, context, update, relevancy] = <[bool; 8]>::try_from(on).ok()?;
        let returns = SearchReturn {
            min,
            max,
            all: all && partial.is_none(),
            count,
            save,
            relevancy,
            partial,
            context,
            update,
        };
        (returns != SearchReturn::default()).then_some(returns)
    })
}

pub(super) fn a_search() -> impl Strategy<Value = Search> {
    let charset = select(vec![Charset::Utf8, Charset::UsAscii, Charset::Other("KOI8-R".into())]);
    let items = of(fetch_items());
    (an_addressing(), of(returns()), items, charset, a_search_key()).prop_map(
        |(addressing, returns, items, charset, key)| {
            let updates = returns.is_some_and(|returns| returns.update);
            Search {
                addressing,
                returns,
                update_items: items.filter(|_| updates).unwrap_or_default(),
                charset,
                key,
            }
        },
    )
}

pub(super) fn a_multi_search() -> impl Strategy<Value = CommandBody> {
    let filters = prop_oneof![
        1 => Just(MailboxFilter::Selected),
        5 => a_mailbox_filter(),
    ];
    (vec(filters, 0..4), a_search()).prop_map(|(sources, search)| {
        let search = Search { addressing: Addressing::Uid, ..search };
        CommandBody::ESearch(MultiSearch { sources, search })
    })
}

pub(super) fn a_sort() -> impl Strategy<Value = CommandBody> {
    let criterion = (select(SortKey::ALL.to_vec()), any::<bool>());
    let criterion = criterion.prop_map(|(key, reverse)| SortCriterion { key, reverse });
    (vec(criterion, 1..4), a_search())
        .prop_map(|(criteria, search)| CommandBody::Sort(Sort { criteria, search }))
}

pub(super) fn a_thread() -> impl Strategy<Value = CommandBody> {
    (select(ThreadAlgorithm::ALL.to_vec()), a_search()).prop_map(|(algorithm, search)| {
        let search = Search { returns: None, update_items: Vec::new(), ..search };
        CommandBody::Thread(Thread { algorithm, search })
    })
}

pub(super) fn a_filter() -> impl Strategy<Value = CommandBody> {
    let scripts = prop_oneof![
        Just(FilterScripts::Delivery),
        "\\PC{1,8}".prop_map(FilterScripts::Personal),
        "\\PC{1,8}".prop_map(FilterScripts::Global),
        bytes().prop_map(FilterScripts::Script),
    ];
    (scripts, a_search()).prop_map(|(scripts, search)| {
        let search = Search { returns: None, update_items: Vec::new(), ..search };
        CommandBody::Filter(Filter { scripts, search })
    })
}
