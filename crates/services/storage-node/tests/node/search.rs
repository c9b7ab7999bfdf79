//! SEARCH, SORT and THREAD.

use mailstore::command::MessageCommand;
use mailstore::flags::{Keyword, NamedFlags, SystemFlag};
use mailstore::message::ThreadId;
use mailstore::ports::Mail;
use mailstore::search::{
    Comparator, Comparison, DateField, SearchKey, SearchProgram, SortCriterion, SortKey, TextScope,
    ThreadAlgorithm, ThreadProgram,
};
use mailstore::{MailboxId, ModSeq, Rejection, UidSet};
use simulation::Session;

use crate::support::{everything, flagged, inbox, mail, mailbox_id, no_flags, uid, uids, world};

async fn found(session: &Session, mailbox: MailboxId, key: SearchKey) -> Vec<u32> {
    found_within(session, mailbox, key, UidSet::range(uid(1), uid(u32::MAX))).await
}

async fn found_within(session: &Session, mailbox: MailboxId, key: SearchKey, within: UidSet) -> Vec<u32> {
    let program =
        SearchProgram { key, comparator: Comparator::default(), within, order: Vec::new(), relevancy: false };
    let result = session.router.search(&session.caller, mailbox, program).await;
    result.expect("a result").uids.iter().map(|uid| uid.get()).collect()
}

/// 2026-01-01, the start of the simulated clock, in days since the epoch.
const TODAY: i32 = 20_454;

async fn filled() -> (simulation::World, Session, MailboxId) {
    let (world, mut session) = world().await;
    let important =
        NamedFlags { keywords: vec![Keyword::new("$Important").expect("a keyword")], ..no_flags() };
    let german = "From: Uwe <uwe@example.de>\r\nSubject: =?UTF-8?Q?Gr=C3=BC=C3=9Fe?=\r\n\
                  Date: Fri, 2 Jan 2026 23:30:00 -0500\r\n\
                  Content-Type: text/plain; charset=ISO-8859-1\r\n\
                  Content-Transfer-Encoding: quoted-printable\r\n\r\nSch=F6ne Tage\r\n";
    let bodies = [
        (mail("Hello", "the quick brown fox"), flagged(SystemFlag::Seen)),
        (mail("World", &"lazy dog ".repeat(20_000)), important),
        (german.as_bytes().to_vec(), no_flags()),
    ];
    for (content, flags) in bodies {
        session.append(&inbox(), &content, flags).await.expect("appended");
    }
    let mailbox = mailbox_id(&session, "INBOX").await;
    (world, session, mailbox)
}

#[tokio::test(start_paused = true)]
async fn lookups_and_counts_answer_as_a_scan_does() {
    let (_world, mut session) = world().await;
    let mailbox = mailbox_id(&session, "INBOX").await;
    let deleted = SearchKey::Flag(SystemFlag::Deleted);
    let unseen = SearchKey::Not(Box::new(SearchKey::Flag(SystemFlag::Seen)));
    let check = async |session: &Session, expected: [&[u32]; 3]| {
        for (key, expected) in [&SearchKey::All, &deleted, &unseen].into_iter().zip(expected) {
            assert_eq!(found(session, mailbox, key.clone()).await, expected, "{key:?}");
            assert_eq!(
                found_within(session, mailbox, key.clone(), uids(&[1, 2, 9])).await,
                expected,
                "{key:?}"
            );
        }
    };
    session.append(&inbox(), &mail("Read", "text"), flagged(SystemFlag::Seen)).await.expect("appended");
    check(&session, [&[1], &[], &[]]).await;
    session.append(&inbox(), &mail("Gone", "text"), flagged(SystemFlag::Deleted)).await.expect("appended");
    check(&session, [&[1, 2], &[2], &[2]]).await;
    session.change(MessageCommand::Expunge { mailbox, uids: None }).await.expect("expunged");
    check(&session, [&[1], &[], &[]]).await;
}

#[tokio::test(start_paused = true)]
async fn keys_on_state_and_record() {
    let (_world, session, mailbox) = filled().await;
    let check = async |key: SearchKey, expected: &[u32]| {
        assert_eq!(found(&session, mailbox, key.clone()).await, expected, "{key:?}");
    };
    let seen = || SearchKey::Flag(SystemFlag::Seen);
    check(SearchKey::All, &[1, 2, 3]).await;
    check(seen(), &[1]).await;
    check(SearchKey::Not(Box::new(seen())), &[2, 3]).await;
    let keyword = |text| SearchKey::Keyword(Keyword::new(text).expect("a keyword"));
    check(keyword("$important"), &[2]).await;
    check(keyword("$Unknown"), &[]).await;
    check(SearchKey::Uids(uids(&[2, 9])), &[2]).await;
    check(SearchKey::Or(Box::new((seen(), keyword("$Important")))), &[1, 2]).await;
    check(SearchKey::And(vec![SearchKey::All, seen()]), &[1]).await;
    check(SearchKey::Size(Comparison::Above, 1000), &[2]).await;
    check(SearchKey::Size(Comparison::Below, 1000), &[1, 3]).await;
    let size = u32::try_from(mail("Hello", "the quick brown fox").len()).expect("small");
    check(SearchKey::Size(Comparison::At, size), &[1]).await;
    check(SearchKey::ModSeq(ModSeq(1)), &[1, 2, 3]).await;
    let last = everything(&session, "INBOX").await.mailbox.highest_modseq;
    check(SearchKey::ModSeq(last), &[3]).await;
    check(SearchKey::ModSeq(ModSeq(last.0 + 1)), &[]).await;
    check(SearchKey::And(vec![SearchKey::ModSeq(ModSeq(0)), SearchKey::ModSeq(last)]), &[3]).await;
    check(SearchKey::Or(Box::new((seen(), SearchKey::ModSeq(last)))), &[1, 3]).await;
    check(SearchKey::Not(Box::new(SearchKey::ModSeq(last))), &[1, 2]).await;
    let parts = mailstore::query::MessageParts::default();
    let second = session.messages(mailbox, uids(&[2]), parts).await.expect("a message");
    let email = second[0].record.email_id;
    check(SearchKey::EmailId(email), &[2]).await;
    let thread = |first: &[u8]| SearchKey::ThreadId(ThreadId::of(Some(first), email));
    check(thread(b"World@example.org"), &[2]).await;
    check(thread(b"nobody@example.org"), &[]).await;
}

#[tokio::test(start_paused = true)]
async fn keys_on_dates() {
    let (_world, session, mailbox) = filled().await;
    let check = async |key: SearchKey, expected: &[u32]| {
        assert_eq!(found(&session, mailbox, key.clone()).await, expected, "{key:?}");
    };
    let date = |field, comparison, day| SearchKey::Date(field, comparison, day);
    for field in [DateField::Internal, DateField::Saved] {
        check(date(field, Comparison::At, TODAY), &[1, 2, 3]).await;
        check(date(field, Comparison::Below, TODAY), &[]).await;
        check(date(field, Comparison::Above, TODAY), &[1, 2, 3]).await;
        check(date(field, Comparison::Above, TODAY + 1), &[]).await;
    }
    check(date(DateField::Sent, Comparison::At, TODAY), &[1, 2]).await;
    // The date in the sender's time zone (RFC 9051 §6.4.4).
    check(date(DateField::Sent, Comparison::At, TODAY + 1), &[3]).await;
    let began = i64::from(TODAY) * 86_400;
    let younger = |now| SearchKey::Younger { seconds: 3600, now };
    check(younger(began + 60), &[1, 2, 3]).await;
    check(younger(began + 86_400), &[]).await;
}

#[tokio::test(start_paused = true)]
async fn keys_on_text() {
    let (_world, session, mailbox) = filled().await;
    let check = async |key: SearchKey, expected: &[u32]| {
        assert_eq!(found(&session, mailbox, key.clone()).await, expected, "{key:?}");
    };
    let header = |name: &str, value: &str| SearchKey::Header { name: name.into(), value: value.into() };
    check(header("Subject", "WORLD"), &[2]).await;
    check(header("subject", "grüße"), &[3]).await;
    check(header("Message-ID", ""), &[1, 2]).await;
    check(header("X-None", ""), &[]).await;
    check(SearchKey::Body("QUICK brown".into()), &[1]).await;
    check(SearchKey::Body("dog lazy dog".into()), &[2]).await;
    check(SearchKey::Body("schöne".into()), &[3]).await;
    check(SearchKey::Body("Hello".into()), &[]).await;
    check(SearchKey::Text("hello".into()), &[1]).await;
    check(SearchKey::Text("uwe@example.de".into()), &[3]).await;
    check(SearchKey::Text("nowhere".into()), &[]).await;
}

/// RFC 9051 §6.4.4: unlike TEXT, BODY matches no header fields; the empty string is in every text.
#[tokio::test(start_paused = true)]
async fn body_key_does_not_match_part_headers() {
    let (_world, mut session) = world().await;
    let message = "Content-Type: multipart/mixed; boundary=b\r\n\r\n\
                   --b\r\nContent-Type: application/pdf; name=plan.pdf\r\n\r\nx\r\n--b--\r\n";
    session.append(&inbox(), message.as_bytes(), no_flags()).await.expect("appended");
    let mailbox = mailbox_id(&session, "INBOX").await;
    for (text, in_body, in_text) in [("plan.pdf", false, true), ("", true, true), ("nowhere", false, false)] {
        for (key, is_found) in
            [(SearchKey::Body(text.to_owned()), in_body), (SearchKey::Text(text.to_owned()), in_text)]
        {
            let expected: &[u32] = if is_found { &[1] } else { &[] };
            assert_eq!(found(&session, mailbox, key.clone()).await, expected, "{key:?}");
        }
    }
}

/// RFC 3501 §6.4.4: text that ENVELOPE shows is found, whether the header comes from the summary or from the message.
#[tokio::test(start_paused = true)]
async fn headers_match_in_decoded_form() {
    let (_world, mut session) = world().await;
    let fields = "Subject: Summer party\r\n\t(garden) =?utf-8?q?=C3=9C?=\r\n\t=?utf-8?q?bung?=\r\n\
                  From: user @ domain.org\r\nTo: =?iso-8859-1?q?J=FCrgen?=\r\n <j (at home) @example.org>\r\n";
    let long = format!("X-Long: {}\r\n", "word ".repeat(10)).repeat(2_000);
    for more in ["", &long] {
        let content = format!("{fields}{more}\r\nbody\r\n");
        session.append(&inbox(), content.as_bytes(), no_flags()).await.expect("appended");
    }
    let mailbox = mailbox_id(&session, "INBOX").await;
    for (name, value, expected) in [
        ("Subject", "party (garden) übung", true),
        ("From", "user@domain.org", true),
        ("To", "Jürgen <j@example.org>", true),
        ("Subject", "utf", false),
        ("To", "iso-8859-1", false),
    ] {
        let expected: &[u32] = if expected { &[1, 2] } else { &[] };
        let header = SearchKey::Header { name: name.into(), value: value.into() };
        for key in [header, SearchKey::Text(value.into())] {
            assert_eq!(found(&session, mailbox, key.clone()).await, expected, "{key:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn search_is_limited_to_uids_known_to_session() {
    let (_world, session, mailbox) = filled().await;
    let program = SearchProgram {
        key: SearchKey::All,
        comparator: Comparator::default(),
        within: uids(&[1, 3, 8]),
        order: Vec::new(),
        relevancy: false,
    };
    let result = session.router.search(&session.caller, mailbox, program).await;
    let result = result.expect("a result");
    assert_eq!(result.uids, uids(&[1, 3]));
    let last = everything(&session, "INBOX").await.mailbox.highest_modseq;
    assert_eq!(result.highest_modseq, Some(last));
    let program = SearchProgram {
        key: SearchKey::All,
        comparator: Comparator::default(),
        within: uids(&[1]),
        order: Vec::new(),
        relevancy: false,
    };
    let nowhere = session.router.search(&session.caller, MailboxId(999), program).await;
    assert_eq!(nowhere.err(), Some(Rejection::NoSuchMailbox.into()));
}

/// RFC 5256 §3: messages that compare equal stay in mailbox order.
#[tokio::test(start_paused = true)]
async fn results_follow_sort_criteria() {
    let (_world, session, mailbox) = filled().await;
    let check = async |keys: &[(SortKey, bool)], expected: &[u32]| {
        let order = keys.iter().map(|(key, reverse)| SortCriterion { key: *key, reverse: *reverse });
        let order: Vec<SortCriterion> = order.collect();
        // One key matches immediately, the other only after the record has been read.
        let last = SearchKey::Uids(uids(&[3]));
        let needs_record = SearchKey::Or(Box::new((last, SearchKey::Size(Comparison::Above, 0))));
        for key in [SearchKey::All, needs_record] {
            let program = SearchProgram {
                key: key.clone(),
                comparator: Comparator::default(),
                within: UidSet::range(uid(1), uid(u32::MAX)),
                order: order.clone(),
                relevancy: false,
            };
            let result = session.router.search(&session.caller, mailbox, program).await;
            let result = result.expect("a result");
            let order: Vec<u32> = result.order.iter().map(|uid| uid.get()).collect();
            assert_eq!((order.as_slice(), result.uids), (expected, uids(&[1, 2, 3])), "{keys:?} {key:?}");
        }
    };
    check(&[(SortKey::Subject, false)], &[3, 1, 2]).await;
    check(&[(SortKey::Subject, true)], &[2, 1, 3]).await;
    check(&[(SortKey::From, false)], &[1, 2, 3]).await;
    check(&[(SortKey::From, true)], &[3, 1, 2]).await;
    check(&[(SortKey::From, false), (SortKey::Size, true)], &[2, 1, 3]).await;
    check(&[(SortKey::Date, true)], &[3, 1, 2]).await;
    check(&[(SortKey::To, false)], &[3, 1, 2]).await;
}

/// RFC 6203 §3, §4, §6.
#[tokio::test(start_paused = true)]
async fn fuzzy_search_matches_and_sorts_by_relevancy() {
    let (_world, mut session) = world().await;
    for (subject, body) in [
        ("Lunch", "the invoice, by the way"),
        ("Your invoice", "attached"),
        ("Lunch", "at noon"),
        ("Invocies", "all of them"),
    ] {
        let appended = session.append(&inbox(), &mail(subject, body), no_flags()).await;
        appended.expect("appended");
    }
    let mailbox = mailbox_id(&session, "INBOX").await;
    let ask = async |key: SearchKey, by_relevancy: bool| {
        let criterion = SortCriterion { key: SortKey::Relevancy, reverse: false };
        let program = SearchProgram {
            key,
            comparator: Comparator::default(),
            within: UidSet::range(uid(1), uid(u32::MAX)),
            order: by_relevancy.then_some(criterion).into_iter().collect(),
            relevancy: true,
        };
        let result = session.router.search(&session.caller, mailbox, program).await;
        let result = result.expect("a result");
        let order: Vec<u32> = result.order.iter().map(|uid| uid.get()).collect();
        (result.uids, order, result.relevancy)
    };
    let invoice = |place| SearchKey::Fuzzy(place, "invoice".to_owned());
    let answer = ask(invoice(TextScope::Text), false).await;
    assert_eq!(answer, (uids(&[1, 2, 4]), vec![], vec![70, 100, 70]));
    let answer = ask(invoice(TextScope::Text), true).await;
    assert_eq!(answer, (uids(&[1, 2, 4]), vec![2, 1, 4], vec![100, 70, 70]));
    let answer = ask(invoice(TextScope::Body), false).await;
    assert_eq!(answer, (uids(&[1]), vec![], vec![70]));
    let other = SearchKey::Or(Box::new((invoice(TextScope::Body), SearchKey::Uids(uids(&[3])))));
    let answer = ask(other, false).await;
    assert_eq!(answer, (uids(&[1, 3]), vec![], vec![70, 1]), "any condition is enough");
}

/// RFC 5256 §3, from the stored summaries. Threading a subset ignores the other messages.
#[tokio::test(start_paused = true)]
async fn messages_are_threaded() {
    let (_world, mut session) = world().await;
    for (subject, references) in [("a", ""), ("b", "<a@example.org>"), ("c", "<x@y>"), ("d", "<x@y>")] {
        let message = String::from_utf8(mail(subject, "text")).expect("text");
        let message = format!("References: {references}\r\n{message}");
        let appended = session.append(&inbox(), message.as_bytes(), no_flags()).await;
        appended.expect("appended");
    }
    let mailbox = mailbox_id(&session, "INBOX").await;
    let check = async |algorithm, within: &[u32], expected: &[(u32, u32)]| {
        let program = ThreadProgram {
            algorithm,
            key: SearchKey::All,
            comparator: Comparator::default(),
            within: uids(within),
        };
        let threads = session.router.threads(&session.caller, mailbox, program).await;
        let members = threads.expect("threads").into_iter();
        let members = members.map(|member| (member.uid.map_or(0, |uid| uid.get()), member.depth));
        assert_eq!(members.collect::<Vec<_>>(), expected, "{algorithm:?} of {within:?}");
    };
    let all = [(1, 0), (2, 1), (0, 0), (3, 1), (4, 1)];
    check(ThreadAlgorithm::References, &[1, 2, 3, 4], &all).await;
    check(ThreadAlgorithm::Refs, &[1, 2, 3, 4], &all).await;
    check(ThreadAlgorithm::Refs, &[2, 4], &[(2, 0), (4, 0)]).await;
    let alone = [(1, 0), (2, 0), (3, 0), (4, 0)];
    check(ThreadAlgorithm::OrderedSubject, &[1, 2, 3, 4], &alone).await;
}

/// RFC 5255 §4.2: the comparator applies to search keys, sorting and threading.
#[tokio::test(start_paused = true)]
async fn text_is_compared_with_requested_comparator() {
    let (_world, mut session) = world().await;
    for subject in ["Zebra", "=?UTF-8?Q?=C3=84pfel?=", "=?UTF-8?Q?=C3=A4pfel?="] {
        let kind = "Content-Type: text/plain; charset=UTF-8";
        let message = format!("Subject: {subject}\r\n{kind}\r\n\r\nÖl\r\n");
        let appended = session.append(&inbox(), message.as_bytes(), no_flags()).await;
        appended.expect("appended");
    }
    let mailbox = mailbox_id(&session, "INBOX").await;
    let by_subject = SortCriterion { key: SortKey::Subject, reverse: false };
    let check = async |comparator: Comparator, key: SearchKey, expected: &[u32]| {
        let program = SearchProgram {
            key: key.clone(),
            comparator,
            within: UidSet::range(uid(1), uid(u32::MAX)),
            order: vec![by_subject],
            relevancy: false,
        };
        let result = session.router.search(&session.caller, mailbox, program).await;
        let order = result.expect("a result").order.into_iter();
        let order: Vec<u32> = order.map(|uid| uid.get()).collect();
        assert_eq!(order, expected, "{key:?} by {comparator:?}");
    };
    let (unicode, ascii) = (Comparator::UnicodeCasemap, Comparator::AsciiCasemap);
    let apples = || SearchKey::Header { name: "Subject".to_owned(), value: "äPFEL".to_owned() };
    check(unicode, SearchKey::All, &[2, 3, 1]).await;
    check(ascii, SearchKey::All, &[1, 2, 3]).await;
    check(unicode, apples(), &[2, 3]).await;
    check(ascii, apples(), &[3]).await;
    check(unicode, SearchKey::Body("öL".to_owned()), &[2, 3, 1]).await;
    check(ascii, SearchKey::Body("öL".to_owned()), &[]).await;
    check(ascii, SearchKey::Text("ÖL".to_owned()), &[1, 2, 3]).await;
    // Fuzzy matching ignores the comparator (RFC 6203 §3).
    let words = SearchKey::Fuzzy(TextScope::Header("Subject".to_owned()), "apfel".to_owned());
    check(ascii, words, &[2, 3]).await;
    for (comparator, expected) in [(unicode, [0, 0, 1]), (ascii, [0, 0, 0])] {
        let program = ThreadProgram {
            algorithm: ThreadAlgorithm::OrderedSubject,
            key: SearchKey::All,
            comparator,
            within: UidSet::range(uid(1), uid(u32::MAX)),
        };
        let threads = session.router.threads(&session.caller, mailbox, program).await;
        let depths = threads.expect("threads").into_iter().map(|member| member.depth);
        assert_eq!(depths.collect::<Vec<_>>(), expected, "{comparator:?}");
    }
}
