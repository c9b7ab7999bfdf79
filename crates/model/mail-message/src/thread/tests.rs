//! Threading tests, compared in THREAD response syntax.

use std::hash::{DefaultHasher, Hash, Hasher};

use imap_wire::response::{ThreadMember, thread};

use super::{Message, ThreadHash, ThreadMessages, Threading};
use crate::summary::Summary;

/// Identifier, references, subject and minute of the Date field.
type Case<'a> = (&'a str, &'a str, &'a str, u32);

fn name(text: &[u8]) -> ThreadHash {
    let mut hasher = DefaultHasher::new();
    text.hash(&mut hasher);
    ThreadHash(hasher.finish())
}

/// Builds messages that arrive one second apart.
fn messages<'a>(cases: impl IntoIterator<Item = Case<'a>>) -> ThreadMessages {
    let mut messages = ThreadMessages::default();
    for ((id, references, subject, minute), arrival) in cases.into_iter().zip(0..) {
        let references: String = references.split_whitespace().map(|id| format!(" <{id}@x>")).collect();
        let header = format!(
            "Message-ID: <{id}@x>\r\nReferences:{references}\r\nSubject: {subject}\r\n\
             Date: Thu, 1 Jan 2026 10:{minute:02}:00 +0100\r\n\r\n"
        );
        let summary = Summary::of(header.as_bytes()).expect("short");
        let mut one = ThreadMessages::default();
        one.push(&summary.view(), arrival, name);
        messages.append(one);
    }
    messages
}

/// Returns the threads as a response to THREAD has them.
fn listed(messages: &ThreadMessages, threading: Threading) -> String {
    let members = messages.threads(threading).into_iter().map(|member| ThreadMember {
        number: member.message.and_then(|message| (message + 1).try_into().ok()),
        depth: member.depth,
    });
    let mut out = Vec::new();
    thread(&mut out, &members.collect::<Vec<_>>());
    let line = String::from_utf8(out).expect("text");
    line.trim_start_matches("* THREAD").trim().to_owned()
}

fn check(threading: Threading, cases: &[Case<'_>], expected: &str) {
    assert_eq!(listed(&messages(cases.iter().copied()), threading), expected, "{cases:?}");
}

/// RFC 5256 §3, steps 1 to 3 and 6.
#[test]
fn replies_are_children_of_their_parents() {
    let check = |cases: &[Case<'_>], expected| {
        check(Threading::References, cases, expected);
    };
    check(&[], "");
    check(&[("a", "", "", 1), ("b", "a", "", 2), ("c", "a b", "", 3), ("d", "a", "", 4)], "(1 (2 3)(4))");
    // By sent date, wherever they are in the mailbox.
    check(&[("d", "a", "", 4), ("c", "a b", "", 3), ("b", "a", "", 5), ("a", "", "", 6)], "(4 (1)(3 2))");
    // A missing message groups its children, and is omitted if it has only one.
    check(&[("a", "x", "", 1), ("b", "x", "", 2)], "((1)(2))");
    check(&[("a", "x", "", 1), ("b", "y", "", 2)], "(1)(2)");
    check(&[("a", "x y", "", 1), ("b", "x z", "", 2), ("c", "x y", "", 3)], "((1)(2)(3))");
    check(&[("a", "", "", 1), ("b", "a x", "", 2), ("c", "a x", "", 3)], "(1 (2)(3))");
}

#[test]
fn reference_cycles_are_broken() {
    let check = |cases: &[Case<'_>], expected| {
        check(Threading::References, cases, expected);
    };
    check(&[("a", "a", "", 1)], "(1)");
    check(&[("a", "b", "", 1), ("b", "a", "", 2)], "(2 1)");
    check(&[("a", "", "", 1), ("b", "c a", "", 2), ("c", "b", "", 3)], "(3 1 2)");
    check(&[("a", "x y x", "", 1), ("b", "y x y", "", 2)], "((1)(2))");
    // A duplicate identifier resolves to the first message.
    check(&[("a", "", "", 1), ("a", "", "", 2), ("b", "a", "", 3)], "(1 3)(2)");
}

/// RFC 5256 §3, steps 4 and 5.
#[test]
fn threads_with_same_subject_are_merged() {
    let check = |cases: &[Case<'_>], expected| {
        check(Threading::References, cases, expected);
    };
    check(&[("a", "", "x", 1), ("b", "", "Re: X", 2)], "(1 2)");
    check(&[("a", "", "Re: x", 1), ("b", "", "x", 2)], "(2 1)");
    check(&[("a", "", "x", 1), ("b", "", "x", 2)], "((1)(2))");
    check(&[("a", "", "Re: x", 1), ("b", "", "Fwd: x", 2), ("c", "", "Re: x", 3)], "((1)(2)(3))");
    check(&[("a", "", "", 1), ("b", "", "Re:", 2)], "(1)(2)");
    // Both have a missing root.
    let missing = [("a", "p", "x", 1), ("b", "p", "x", 2), ("c", "q", "x", 3), ("d", "q", "x", 4)];
    check(&missing, "((1)(2)(3)(4))");
    check(&[("a", "", "x", 1), ("b", "p", "x", 2), ("c", "p", "x", 3)], "((1)(2)(3))");
    // Only the subjects of roots count.
    check(&[("a", "", "x", 1), ("b", "a", "y", 2), ("c", "", "y", 3)], "(1 2)(3)");
}

/// draft-ietf-morg-inthread §4.
#[test]
fn the_thread_with_the_latest_arrival_comes_last() {
    let cases = [("a", "", "x", 9), ("b", "", "x", 5), ("c", "a", "y", 7), ("d", "a", "", 6)];
    check(Threading::Refs, &cases, "(2)(1 (4)(3))");
    check(Threading::References, &cases, "((2)(1 (4)(3)))");
}

/// RFC 5256 §3, "ORDEREDSUBJECT": there are no grandchildren, and empty subjects form a thread too.
#[test]
fn subjects_alone_make_threads() {
    let cases = [
        ("a", "", "one", 4),
        ("b", "a", "two", 1),
        ("c", "", "Re: ONE", 2),
        ("d", "", "", 5),
        ("e", "", "[list] one (fwd)", 3),
        ("f", "", "", 6),
    ];
    check(Threading::OrderedSubject, &cases, "(2)(3 (5)(1))(4 6)");
}

#[test]
fn picked_subset_threads_independently() {
    let cases = [("a", "", "x", 1), ("b", "a", "y", 2), ("c", "a b", "z", 3), ("d", "a", "z", 4)];
    let all = messages(cases);
    for places in [&[][..], &[3], &[1, 2], &[0, 2, 3], &[0, 1, 2, 3]] {
        let alone = messages(places.iter().map(|place| cases[*place]));
        for threading in [Threading::References, Threading::OrderedSubject] {
            let some = listed(&all.pick(places), threading);
            assert_eq!(some, listed(&alone, threading), "{places:?}");
        }
    }
}

/// Builds messages from identifier and parent pairs.
fn linked(messages: impl IntoIterator<Item = (u64, u64)>) -> ThreadMessages {
    let mut linked = ThreadMessages::default();
    for (id, parent) in messages {
        linked.references.push(ThreadHash(parent));
        linked.messages.push(Message {
            id: Some(ThreadHash(id)),
            references: 1,
            subject: None,
            is_reply: false,
            sent: 0,
            arrival: 0,
        });
    }
    linked
}

/// A quadratic step would take minutes here, and recursion would overflow the stack.
#[test]
fn threads_100_000_deep() {
    const DEPTH: u64 = 100_000;
    let chain = |number| (number, number + 1);
    for messages in [linked((0..DEPTH).map(chain)), linked((0..DEPTH).rev().map(chain))] {
        let members = messages.threads(Threading::References);
        assert!(members.iter().map(|member| u64::from(member.depth)).eq(0..DEPTH));
    }
    // Half the messages form one chain. The others already have a child when they are linked to its end.
    let long = (1..DEPTH / 2).map(|number| (number, number - 1));
    let (answers, late) = (2 * DEPTH, 4 * DEPTH);
    let short =
        (0..DEPTH / 4).flat_map(|number| [(answers + number, late + number), (late + number, DEPTH / 2 - 1)]);
    let members = linked(long.chain(short)).threads(Threading::Refs);
    assert_eq!(members.iter().filter(|member| member.depth == 0).count(), 1);
    let deepest = members.iter().map(|member| u64::from(member.depth)).max();
    assert_eq!(deepest, Some(DEPTH / 2));
}
