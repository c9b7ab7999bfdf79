//! Every combination of what the two histories can do to a message, against a model of the merge.

use std::collections::BTreeSet;

use cluster_tests::{Imap, Scratch, Server, mail};

use super::{catch_up, revert_and, start, take_snapshot};

#[derive(Clone, Copy, PartialEq, Debug)]
enum Action {
    Nothing,
    Flag,
    Unflag,
    Move,
    Copy,
    Delete,
}

const ACTIONS: [Action; 6] =
    [Action::Nothing, Action::Flag, Action::Unflag, Action::Move, Action::Copy, Action::Delete];
const SIDES: [&str; 2] = ["Abandoned", "Present"];

fn pairs() -> impl Iterator<Item = [Action; 2]> {
    ACTIONS.into_iter().flat_map(|abandoned| ACTIONS.map(|present| [abandoned, present]))
}

/// Each side has a mailbox and a keyword of its name.
fn act(server: &Server, side: usize) {
    let name = SIDES[side];
    let mut client = Imap::login(server.access());
    client.ok(format!("CREATE {name}"));
    let stored = client.dump("INBOX");
    client.ok("SELECT INBOX");
    for (pair, uid) in pairs().zip(stored.iter().map(|message| message.uid)) {
        client.ok(match pair[side] {
            Action::Nothing => continue,
            Action::Flag => format!("UID STORE {uid} +FLAGS ({name})"),
            Action::Unflag => format!("UID STORE {uid} -FLAGS (\\Seen)"),
            Action::Move => format!("UID MOVE {uid} {name}"),
            Action::Copy => format!("UID COPY {uid} {name}"),
            Action::Delete => format!("UID STORE {uid} +FLAGS (\\Deleted)"),
        });
    }
    client.ok("EXPUNGE");
}

/// Returns the mailboxes in which a message ends, with its flags there.
fn expected(pair: [Action; 2]) -> Vec<(&'static str, Vec<&'static str>)> {
    let mailbox = match pair {
        [_, Action::Delete] => return Vec::new(),
        [_, Action::Move] => SIDES[1],
        [Action::Move, _] => SIDES[0],
        _ => "INBOX",
    };
    let sides_with = |wanted| {
        SIDES.into_iter().zip(pair).filter(move |(_, action)| *action == wanted).map(|(side, _)| side)
    };
    let seen = (!pair.contains(&Action::Unflag)).then_some("\\Seen");
    // A copy that the user has made again is not doubled, wherever it is.
    let copy = sides_with(Action::Copy).next_back().map(|side| (side, vec!["\\Seen"]));
    [(mailbox, sides_with(Action::Flag).chain(seen).collect())].into_iter().chain(copy).collect()
}

#[test]
fn mail_merges_as_in_the_model() {
    let scratch = Scratch::new();
    let mut server = start(&scratch);
    let mut client = Imap::login(server.access());
    client.append_all(
        "INBOX",
        &Vec::from_iter(pairs().map(|pair| mail::message(&format!("{pair:?}"), "text"))),
    );
    client.ok("SELECT INBOX");
    client.ok("STORE 1:* +FLAGS (\\Seen)");
    drop(client);
    let snapshot = take_snapshot(&mut server);
    act(&server, 0);
    revert_and(&mut server, &snapshot, &scratch, |server| {
        act(server, 1);
    });
    let output = catch_up(&server, 65);
    assert!(output.contains("conflict: 2 messages: filed in Abandoned"), "{output}");

    let mut missing = BTreeSet::new();
    for pair in pairs() {
        missing.extend(
            expected(pair).into_iter().map(|(mailbox, flags)| format!("{pair:?} {mailbox} {flags:?}")),
        );
    }
    for mailbox in ["INBOX", SIDES[0], SIDES[1]] {
        for message in Imap::login(server.access()).dump(mailbox) {
            let found = format!(
                "{} {mailbox} {:?}",
                mail::header(&message.body, "Subject").expect("a subject"),
                message.flags
            );
            assert!(missing.remove(&found), "{found}");
        }
    }
    assert_eq!(missing, BTreeSet::new());
}
