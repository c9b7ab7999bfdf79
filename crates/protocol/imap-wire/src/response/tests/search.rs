//! Results of SEARCH, SORT and THREAD.

use super::*;

#[test]
fn search_results() {
    check(|out| search(out, [nz(2), nz(84), nz(882)], None), "* SEARCH 2 84 882"); // RFC 3501 §7.2.5
    check(|out| search(out, [], None), "* SEARCH");
    check(|out| search(out, [nz(2), nz(5)], ModSeq::new(917)), "* SEARCH 2 5 (MODSEQ 917)");
    check(|out| sort(out, [nz(5), nz(3), nz(4)], None), "* SORT 5 3 4"); // RFC 5256 §3
    let tag = Tag::new(b"A285").expect("tag");
    let found = set(&[(43, 43), (45, 47)]);
    let mut response = ESearch {
        tag: &tag,
        source: None,
        addressing: Addressing::Uid,
        min: Some(nz(7)),
        max: Some(nz(3800)),
        all: Some(&found),
        partial: None,
        count: Some(15),
        relevancy: &[],
        mod_seq: ModSeq::new(917),
    };
    check(
        |out| response.encode(out),
        "* ESEARCH (TAG \"A285\") UID MIN 7 MAX 3800 COUNT 15 ALL 43,45:47 MODSEQ 917",
    );
    response = ESearch { addressing: Addressing::Sequence, min: None, max: None, all: Some(&[]), ..response };
    check(|out| response.encode(out), "* ESEARCH (TAG \"A285\") COUNT 15 MODSEQ 917");
    let (first, last) = (
        PartialRange::new(ResultEnd::First, nz(500), nz(1)),
        PartialRange::new(ResultEnd::Last, nz(1), nz(100)),
    );
    for (range, results, expected) in [
        (first, found.as_slice(), "PARTIAL (1:500 43,45:47)"),
        (last, [].as_slice(), "PARTIAL (-1:-100 NIL)"), // RFC 9394 §3.1
    ] {
        let response = ESearch { count: None, partial: Some((range, results)), mod_seq: None, ..response };
        check(|out| response.encode(out), &format!("* ESEARCH (TAG \"A285\") {expected}"));
    }
}

/// RFC 6203 §4.
#[test]
fn results_with_their_relevancy() {
    let tag = Tag::new(b"B1").expect("tag");
    let found = set(&[(1, 1), (5, 5), (10, 10)]);
    let response = ESearch {
        tag: &tag,
        source: None,
        addressing: Addressing::Sequence,
        min: None,
        max: None,
        all: Some(&found),
        partial: None,
        count: None,
        relevancy: &[4, 99, 42],
        mod_seq: None,
    };
    check(|out| response.encode(out), "* ESEARCH (TAG \"B1\") ALL 1,5,10 RELEVANCY (4 99 42)");
}

/// RFC 7377 §2.1, §3.
#[test]
fn multi_mailbox_results() {
    let tag = Tag::new(b"tag1").expect("tag");
    let source = |mailbox, validity| ResultSource {
        mailbox,
        names: NameEncoding::ModifiedUtf7,
        uid_validity: UidValidity(nz(validity)),
    };
    let found = set(&[(3002, 3002), (4004, 4004)]);
    let response = ESearch {
        tag: &tag,
        source: Some(source("folder2/banana", 503)),
        addressing: Addressing::Uid,
        min: None,
        max: None,
        all: Some(&found),
        partial: None,
        count: None,
        relevancy: &[],
        mod_seq: None,
    };
    check(
        |out| response.encode(out),
        "* ESEARCH (TAG \"tag1\" MAILBOX folder2/banana UIDVALIDITY 503) UID ALL 3002,4004",
    );
    let update = ResultUpdate {
        tag: &tag,
        source: Some(source("a é", 7)),
        addressing: Addressing::Uid,
        change: ResultChange::RemoveFrom,
        blocks: &[(0, set(&[(2, 2)]))],
    };
    check(
        |out| update.encode(out),
        "* ESEARCH (TAG \"tag1\" MAILBOX \"a &AOk-\" UIDVALIDITY 7) UID REMOVEFROM (0 2)",
    );
}

#[test]
fn changed_results() {
    let tag = Tag::new(b"B01").expect("tag");
    let mut update = ResultUpdate {
        tag: &tag,
        source: None,
        addressing: Addressing::Uid,
        change: ResultChange::AddTo,
        blocks: &[(0, set(&[(32768, 32769)]))],
    };
    check(|out| update.encode(out), "* ESEARCH (TAG \"B01\") UID ADDTO (0 32768:32769)"); // RFC 5267 §4.3.3
    let blocks = [(7, set(&[(9, 9), (4, 5)])), (1, set(&[(2, 2)]))];
    update = ResultUpdate {
        addressing: Addressing::Sequence,
        change: ResultChange::RemoveFrom,
        blocks: &blocks,
        ..update
    };
    check(|out| update.encode(out), "* ESEARCH (TAG \"B01\") REMOVEFROM (7 9,4:5 1 2)");
    check_code(ResponseCode::NoUpdate(&tag), "NOUPDATE \"B01\"");
    let filter = FilterName::new(b"on-the-road").expect("a name");
    check_code(ResponseCode::UndefinedFilter(&filter), "UNDEFINED-FILTER on-the-road"); // RFC 5466 §3.1
}

/// Zero stands for a message that is missing.
fn check_threads(members: &[(u32, u32)], expected: &str) {
    let members = members
        .iter()
        .map(|(number, depth)| ThreadMember { number: NonZeroU32::new(*number), depth: *depth });
    let members: Vec<ThreadMember> = members.collect();
    check(|out| thread(out, &members), expected);
}

/// The examples of RFC 5256 §3 and §4.
#[test]
fn threads() {
    check_threads(&[], "* THREAD");
    check_threads(
        &[(2, 0), (3, 0), (6, 1), (4, 2), (23, 3), (44, 2), (7, 3), (96, 4)],
        "* THREAD (2)(3 6 (4 23)(44 7 96))",
    );
    check_threads(&[(0, 0), (3, 1), (5, 1)], "* THREAD ((3)(5))");
    let replies = [(196, 0), (197, 1), (198, 1), (199, 0), (200, 0), (202, 1)];
    check_threads(&replies, "* THREAD (196 (197)(198))(199)(200 202)");
    let missing = [(0, 0), (177, 1), (188, 1), (184, 2), (189, 2), (185, 1), (186, 2), (190, 0)];
    check_threads(&missing, "* THREAD ((177)(188 (184)(189))(185 186))(190)");
}

#[test]
fn deeply_nested_threads() {
    let members: Vec<(u32, u32)> = (0..100_000).map(|depth| (7, depth)).collect();
    check_threads(&members, &format!("* THREAD ({})", vec!["7"; 100_000].join(" ")));
    // Each message has two replies, and the second one continues the thread.
    let forks = (0..50_000).flat_map(|depth| [(7, depth), (7, depth)]).skip(1);
    let mut out = Vec::new();
    let members: Vec<ThreadMember> =
        forks.map(|(number, depth)| ThreadMember { number: NonZeroU32::new(number), depth }).collect();
    thread(&mut out, &members);
    let count = |byte| out.iter().filter(|other| **other == byte).count();
    assert_eq!((count(b'('), count(b')')), (99_999, 99_999));
}
