//! Known answers for parsing SEARCH, SORT, THREAD and FILTER.

use super::*;

fn search_of(key: SearchKey) -> CommandBody {
    let addressing = Addressing::Sequence;
    CommandBody::Search(Search {
        addressing,
        returns: None,
        update_items: Vec::new(),
        charset: Charset::Utf8,
        key,
    })
}

fn text(text: &str) -> SearchText {
    SearchText(text.as_bytes().to_vec())
}

#[test]
fn search_keys() {
    use SearchKey::*;
    let date = Date::new(1994, 2, 1).expect("date");
    let cases = [
        ("ALL", All),
        ("RECENT", Recent),
        ("NEW", New),
        ("OLD", Old),
        ("UNSEEN", NoFlag(super::Flag::Seen)),
        ("KEYWORD $Junk", Flag(keyword("$Junk"))),
        ("UNKEYWORD a", NoFlag(keyword("a"))),
        ("2,4:*", Sequence(set(&[(2, 2), (4, 0)]))),
        ("*:*", Sequence(set(&[(0, 0)]))),
        ("$", Sequence(MessageSet::Saved)),
        ("UID 5", Uid(set(&[(5, 5)]))),
        ("SUBJECT \"a b\"", Subject(text("a b"))),
        ("BODY {2}\r\n\r\n", Body(text("\r\n"))),
        ("SINCE 1-Feb-1994", Since(date)),
        ("SENTON \"01-feb-1994\"", SentOn(date)),
        ("SAVEDBEFORE 1-Feb-1994", SavedBefore(date)),
        ("SAVEDON \"01-Feb-1994\"", SavedOn(date)),
        ("SAVEDSINCE 1-Feb-1994", SavedSince(date)),
        ("SAVEDATESUPPORTED", SaveDateSupported),
        ("LARGER 18446744073709551615", Larger(u64::MAX)),
        ("OLDER 259200", Older(nz(259_200))),
        ("YOUNGER 1", Younger(nz(1))),
        ("EMAILID M_-1", EmailId("M_-1".into())),
        ("THREADID T1", ThreadId("T1".into())),
        ("MODSEQ 620162338", ModSeq(None, mod_seq(620_162_338))),
    ];
    for (arguments, key) in cases {
        check(&format!("SEARCH {arguments}"), search_of(key));
    }
    let header = SearchHeader { name: b"Message-ID".to_vec(), text: text("") };
    check("SEARCH HEADER Message-ID \"\"", search_of(Header(header)));
    let entry = ModSeqEntry { flag: super::Flag::Draft, kind: EntryKind::All };
    check(
        r#"SEARCH MODSEQ "/flags/\\draft" all 620162338"#, // RFC 7162 §3.1.5
        search_of(ModSeq(Some(entry), mod_seq(620_162_338))),
    );
}

#[test]
fn search_trees() {
    use SearchKey::*;
    check(
        "SEARCH FLAGGED SINCE 1-Feb-1994 NOT FROM \"Smith\"", // RFC 3501 §6.4.4
        search_of(And(vec![
            Flag(super::Flag::Flagged),
            Since(Date::new(1994, 2, 1).expect("date")),
            Not(Box::new(From(text("Smith")))),
        ])),
    );
    check(
        "SEARCH OR (SEEN DRAFT) OR TO a CC b",
        search_of(Or(
            Box::new(And(vec![Flag(super::Flag::Seen), Flag(super::Flag::Draft)])),
            Box::new(Or(Box::new(To(text("a"))), Box::new(Cc(text("b"))))),
        )),
    );
    check("SEARCH ((ALL))", search_of(All));
}

/// The examples of RFC 6203 §3 and §6.
#[test]
fn fuzzy_searches() {
    use SearchKey::*;
    let fuzzy = |key| Fuzzy(Box::new(key));
    check("SEARCH FUZZY (SUBJECT \"IMAP break\")", search_of(fuzzy(Subject(text("IMAP break")))));
    check(
        "SEARCH FUZZY SUBJECT work FROM user@example.com",
        search_of(And(vec![fuzzy(Subject(text("work"))), From(text("user@example.com"))])),
    );
    let returns = SearchReturn { relevancy: true, all: true, ..SearchReturn::default() };
    let search = Search {
        addressing: Addressing::Sequence,
        returns: Some(returns),
        update_items: Vec::new(),
        charset: Charset::Utf8,
        key: fuzzy(Text(text("Helo"))),
    };
    let criteria = vec![SortCriterion { key: SortKey::Relevancy, reverse: false }];
    check(
        "SORT RETURN (RELEVANCY ALL) (RELEVANCY) UTF-8 FUZZY TEXT \"Helo\"",
        CommandBody::Sort(Sort { criteria, search }),
    );
}

/// RFC 5466 §3.1, §3.2.
#[test]
fn filters() {
    use SearchKey::*;
    let on_the_road = FilterName::new(b"on-the-road").expect("a name");
    check(
        "SEARCH FILTER on-the-road SUBJECT \"vacation\"",
        search_of(And(vec![Filter(on_the_road), Subject(text("vacation"))])),
    );
    let expected = Or(Box::new(Smaller(5000)), Box::new(From(text("boss@example.com"))));
    let stored = search_criteria(b"OR SMALLER 5000 FROM \"boss@example.com\"");
    assert_eq!(stored, Ok(expected));
    let stored = search_criteria("SUBJECT \"gr\u{fc}n\" UNSEEN".as_bytes());
    assert_eq!(stored, Ok(And(vec![Subject(text("gr\u{fc}n")), NoFlag(super::Flag::Seen)])));
    for wrong in [
        b"".as_slice(),
        b"SUBJECT",
        b"UNSEEN)",
        b"RETURN (ALL) UNSEEN",
        b"CHARSET UTF-8 UNSEEN",
        b"SUBJECT \"\xfc\"",
        b"UNSEEN\r\na SEEN",
    ] {
        assert!(search_criteria(wrong).is_err(), "{}", String::from_utf8_lossy(wrong));
    }
}

/// The saved search of a virtual mailbox: source mailboxes as in RFC 7377 §4, and keys.
#[test]
fn saved_searches() {
    let unseen = || SearchKey::NoFlag(super::Flag::Seen);
    let name = |text| MailboxName::new(text).expect("a name");
    assert_eq!(saved_search(b"UNSEEN"), Ok((Vec::new(), unseen())));
    let filters = vec![
        MailboxFilter::Subtree(vec![name("Gr\u{fc}n")]),
        MailboxFilter::Mailboxes(vec![name("INBOX"), name("a b")]),
    ];
    let saved = saved_search("in (subtree \"Gr\u{fc}n\" mailboxes (INBOX \"a b\")) UNSEEN".as_bytes());
    assert_eq!(saved, Ok((filters, unseen())));
    for wrong in
        [b"".as_slice(), b"IN (personal)", b"IN () UNSEEN", b"IN (personal)UNSEEN", b"RETURN (ALL) UNSEEN"]
    {
        assert!(saved_search(wrong).is_err(), "{}", String::from_utf8_lossy(wrong));
    }
}

#[test]
fn search_options() {
    let search = |returns, charset| {
        CommandBody::Search(Search {
            addressing: Addressing::Uid,
            returns,
            update_items: Vec::new(),
            charset,
            key: SearchKey::All,
        })
    };
    let returns = |min, count, all, save| {
        Some(SearchReturn { min, max: false, all, count, save, ..SearchReturn::default() })
    };
    check("UID SEARCH RETURN (MIN COUNT) ALL", search(returns(true, true, false, false), Charset::Utf8));
    check("UID SEARCH RETURN () ALL", search(returns(false, false, true, false), Charset::Utf8));
    check("UID SEARCH RETURN (SAVE) ALL", search(returns(false, false, false, true), Charset::Utf8));
    check("UID SEARCH CHARSET us-ascii ALL", search(None, Charset::UsAscii));
    check("UID SEARCH CHARSET \"UTF-8\" ALL", search(None, Charset::Utf8));
    check("UID SEARCH CHARSET koi8-r ALL", search(None, Charset::Other("KOI8-R".into())));
    let partial = Some(PartialRange::new(ResultEnd::First, nz(23_500), nz(24_000)));
    check(
        "UID SEARCH RETURN (PARTIAL 23500:24000) ALL", // RFC 5267 §4.4
        search(Some(SearchReturn { partial, ..SearchReturn::default() }), Charset::Utf8),
    );
    let updating = SearchReturn { count: true, update: true, context: true, ..SearchReturn::default() };
    check("UID SEARCH RETURN (UPDATE COUNT CONTEXT) ALL", search(Some(updating), Charset::Utf8));
}

/// RFC 7377 §3, and the options that may follow the mailboxes.
#[test]
fn multi_mailbox_search() {
    let search = |sources: &[MailboxFilter], returns, key| {
        let search = Search {
            addressing: Addressing::Uid,
            returns,
            update_items: Vec::new(),
            charset: Charset::Utf8,
            key,
        };
        CommandBody::ESearch(MultiSearch { sources: sources.to_vec(), search })
    };
    let folders = |name| vec![mailbox(name)];
    let unseen = || SearchKey::NoFlag(Flag::Seen);
    check(
        "ESEARCH IN (mailboxes \"folder1\" subtree \"folder2\") unseen",
        search(
            &[MailboxFilter::Mailboxes(folders("folder1")), MailboxFilter::Subtree(folders("folder2"))],
            None,
            unseen(),
        ),
    );
    check(
        "ESEARCH IN (mailboxes \"folder1\" subtree-one \"folder2\") subject \"chad\"",
        search(
            &[MailboxFilter::Mailboxes(folders("folder1")), MailboxFilter::SubtreeOne(folders("folder2"))],
            None,
            SearchKey::Subject(text("chad")),
        ),
    );
    let count = SearchReturn { count: true, ..SearchReturn::default() };
    check(
        "ESEARCH in (Selected personal) RETURN (COUNT) CHARSET UTF-8 UNSEEN",
        search(&[MailboxFilter::Selected, MailboxFilter::Personal], Some(count), unseen()),
    );
    check("ESEARCH UNSEEN", search(&[], None, unseen()));
}

/// RFC 5465 §7 has a space before the items, and §8 has none.
#[test]
fn search_update_with_fetch_items() {
    let returns = SearchReturn { count: true, update: true, ..SearchReturn::default() };
    let search = Search {
        addressing: Addressing::Sequence,
        returns: Some(returns),
        update_items: vec![FetchItem::Uid, FetchItem::Flags],
        charset: Charset::Utf8,
        key: SearchKey::All,
    };
    for options in ["COUNT UPDATE (UID FLAGS)", "UPDATE(UID FLAGS) COUNT"] {
        check(&format!("SEARCH RETURN ({options}) ALL"), CommandBody::Search(search.clone()));
    }
    let criteria = vec![SortCriterion { key: SortKey::Date, reverse: false }];
    check(
        "SORT RETURN (COUNT UPDATE (UID FLAGS)) (DATE) UTF-8 ALL",
        CommandBody::Sort(Sort { criteria, search }),
    );
}

/// The examples of RFC 5256 §3 and RFC 5267 §3.3.
#[test]
fn sort_and_thread() {
    let search = |charset, key| Search {
        addressing: Addressing::Sequence,
        returns: None,
        update_items: Vec::new(),
        charset,
        key,
    };
    let criterion = |key, reverse| SortCriterion { key, reverse };
    check(
        "SORT (SUBJECT REVERSE DATE) UTF-8 ALL",
        CommandBody::Sort(Sort {
            criteria: vec![criterion(SortKey::Subject, false), criterion(SortKey::Date, true)],
            search: search(Charset::Utf8, SearchKey::All),
        }),
    );
    let returns = SearchReturn { all: true, ..SearchReturn::default() };
    check(
        "UID SORT RETURN () (reverse displayfrom) UTF-8 UNDELETED UNKEYWORD $Junk",
        CommandBody::Sort(Sort {
            criteria: vec![criterion(SortKey::DisplayFrom, true)],
            search: Search {
                addressing: Addressing::Uid,
                returns: Some(returns),
                ..search(
                    Charset::Utf8,
                    SearchKey::And(vec![
                        SearchKey::NoFlag(Flag::Deleted),
                        SearchKey::NoFlag(keyword("$Junk")),
                    ]),
                )
            },
        }),
    );
    check(
        "THREAD ORDEREDSUBJECT US-ASCII TEXT \"gewp\"",
        CommandBody::Thread(Thread {
            algorithm: ThreadAlgorithm::OrderedSubject,
            search: search(Charset::UsAscii, SearchKey::Text(text("gewp"))),
        }),
    );
    let tag = |text: &[u8]| Tag::new(text).expect("a tag");
    check("CANCELUPDATE \"B01\" \"B02\"", CommandBody::CancelUpdate(vec![tag(b"B01"), tag(b"B02")]));
}

/// draft-bosch-imap-filter-sieve §3.2.
#[test]
fn filter() {
    let filter = |addressing, scripts, key| {
        let search =
            Search { addressing, returns: None, update_items: Vec::new(), charset: Charset::Utf8, key };
        CommandBody::Filter(Filter { scripts, search })
    };
    check(
        "FILTER SIEVE DELIVERY UNSEEN",
        filter(Addressing::Sequence, FilterScripts::Delivery, SearchKey::NoFlag(Flag::Seen)),
    );
    check(
        "uid filter sieve personal \"new\" all",
        filter(Addressing::Uid, FilterScripts::Personal("new".into()), SearchKey::All),
    );
    check(
        "FILTER SIEVE GLOBAL lists CHARSET UTF-8 ALL",
        filter(Addressing::Sequence, FilterScripts::Global("lists".into()), SearchKey::All),
    );
    check(
        "UID FILTER SIEVE SCRIPT {12+}\r\n# a\r\nkeep;\r\n ALL",
        filter(Addressing::Uid, FilterScripts::Script(b"# a\r\nkeep;\r\n".to_vec()), SearchKey::All),
    );
}
