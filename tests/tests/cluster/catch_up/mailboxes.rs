//! Mailboxes whose names mean different things in the two histories.

use cluster_tests::{Imap, Scratch, Server, mail};

use super::{ALICE, catch_up, revert_and, run, start, subjects, take_snapshot};

fn create(server: &Server, mailbox: &str, subject: &str) {
    let mut client = Imap::login(server.access());
    client.ok(format!("CREATE {mailbox}"));
    client.append_all(mailbox, &[mail::message(subject, "text")]);
}

#[test]
fn renames_keep_mail_apart_and_no_namesake_exposes_it() {
    let scratch = Scratch::new();
    let mut server = start(&scratch);
    let share = |server: &Server, mailbox| {
        run(server, &format!("acl set {ALICE} {mailbox} {} lr", server.access().other_user))
    };
    create(&server, "Last", "oldest");
    create(&server, "Cur", "older");
    let snapshot = take_snapshot(&mut server);
    for command in ["RENAME Last Oldest", "RENAME Cur Last"] {
        Imap::login(server.access()).ok(command);
    }
    for mailbox in ["Cur", "Theirs", "Ours", "Only"] {
        create(&server, mailbox, "abandoned");
    }
    share(&server, "Theirs");
    share(&server, "Only");
    revert_and(&mut server, &snapshot, &scratch, |server| {
        for mailbox in ["Theirs", "Ours"] {
            create(server, mailbox, "present");
        }
        share(server, "Ours");
    });
    let output = catch_up(&server, 65);
    assert_eq!(output.matches(": conflict: ").count(), 1, "{output}");
    let found = ["Oldest", "Last", "Cur", "Theirs", "Ours", "\"Ours (restored)\"", "Only"]
        .map(|mailbox| subjects(&server, ALICE, mailbox).join(" "));
    assert_eq!(
        found,
        ["oldest", "older", "abandoned", "abandoned present", "present", "abandoned", "abandoned"]
    );
    let shared = run(&server, &format!("acl list {ALICE}"));
    assert_eq!(
        ["Theirs", "Ours", "restored", "Only"].map(|name| shared.contains(name)),
        [false, true, false, true]
    );
}
