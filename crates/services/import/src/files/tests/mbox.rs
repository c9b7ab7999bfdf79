//! Trees of mbox files as real servers and clients write them.

use super::*;

fn mbox(subject: &str) -> String {
    format!(
        "From ada@example.net Mon Mar  2 11:00:00 2026\nSubject: {subject}\nFrom: ada@example.net\n\nx\n\n"
    )
}

fn takeout(id: u32, labels: &str) -> String {
    format!(
        "From {id}@xxx Thu Apr 16 09:53:0{id} +0000 2015\r\nX-GM-THRID: {id}\r\nX-Gmail-Labels: {labels}\r\nSubject: x\r\n\r\nx\r\n\r\n"
    )
}

#[tokio::test]
async fn takeout_labels_become_mailboxes_and_flags() {
    let starred = takeout(1, "Inbox,Starred,Opened,\r\n =?UTF-8?Q?Caf=C3=A9/2024?=");
    let rest = [
        (5, "Inbox,Unread"),
        (2, "Spam,Unread"),
        (3, "Trash,Opened,Inbox"),
        (4, "=?UTF-8?Q?Archived,Category_Forums?="),
    ];
    let all = String::from_iter(rest.map(|(id, labels)| takeout(id, labels))) + &starred;
    let tree = Tree::of(&[("Takeout/Mail/All mail.mbox", &all), ("Takeout/Mail/Starred.mbox", &starred)]);
    for root in ["Takeout", "Takeout/Mail/All mail.mbox"] {
        let imported = tree.import(Layout::Mbox, root).await;
        let expected = [
            "Archive: 1 (\\Seen) X-GM-THRID: 4",
            "Café/2024: 1 (\\Flagged \\Seen) X-GM-THRID: 1",
            "INBOX: 1 (\\Flagged \\Seen) X-GM-THRID: 1, 2 () X-GM-THRID: 5",
            "Spam: 1 () X-GM-THRID: 2",
            "Trash: 1 (\\Seen) X-GM-THRID: 3",
        ];
        assert_eq!(imported.memory.shown(), expected);
        assert_eq!(imported.names_where(|mailbox| mailbox.special_use == SpecialUse::JUNK), ["Spam"]);
        assert_eq!(imported.findings, [""; 0]);
    }
}

#[tokio::test]
async fn unreadable_takeout_file_removes_nothing_from_its_labels() {
    let tree = Tree::of(&[("in/a.mbox", &takeout(1, "Inbox")), ("in/b.mbox", &takeout(2, "Inbox"))]);
    let (source, memory) = (MboxSource::new(tree.path("in"), None, tree.state()), MemoryTarget::default());
    let options = MoveOptions::default();
    tree.run(&source, &memory, &options).await.expect("a report");
    let before = memory.shown();
    tree.write("in/b.mbox", [0; 64]);
    let report = tree.run(&source, &memory, &options).await.expect("a report");
    assert_eq!((report.is_complete(), memory.shown()), (false, before));
}

#[tokio::test]
async fn takeout_in_an_unknown_language_gets_a_warning() {
    let imported = Tree::of(&[("a.mbox", &takeout(1, "Innboks,Ulest"))]).import(Layout::Mbox, "a.mbox").await;
    assert_eq!(imported.names_where(|_| true), ["Innboks", "Ulest"]);
    assert_eq!(imported.findings, ["changed a.mbox"]);
}

#[tokio::test]
async fn apple_mail_packages_are_mailboxes() {
    let tree = Tree::of(&[
        ("in/Tax.mbox/mbox", &mbox("tax")),
        ("in/Tax.mbox/table_of_contents", "\0\r\u{1}"),
        ("in/Tax/2024.mbox/mbox", &mbox("year")),
        ("in/.DS_Store", "\0"),
        ("in/Live.mbox/Messages/1.emlx", "3\nx:y"),
    ]);
    let imported = tree.import(Layout::Mbox, "in").await;
    assert_eq!(imported.memory.shown(), ["Tax/2024: 1 () Subject: year", "Tax: 1 () Subject: tax"]);
    assert_eq!(imported.findings, ["failed in/Live.mbox/Messages/1.emlx"]);
    let imported = tree.import(Layout::Mbox, "in/Tax.mbox").await;
    assert_eq!((imported.names_where(|_| true), imported.findings), (vec!["Tax".to_owned()], Vec::new()));
}

#[tokio::test]
async fn thunderbird_profile_keeps_tags_and_counts_deleted_mail() {
    let message = |status: &str, keys: &str| {
        format!(
            "From - Mon Mar 02 11:00:00 2026\r\nX-Mozilla-Status: {status}\r\nX-Mozilla-Keys: {keys}  \r\nSubject: x\r\n\r\nx\r\n\r\n"
        )
    };
    let tree = Tree::of(&[
        ("in/Inbox", &(message("0009", "") + &message("0001", "$label1"))),
        ("in/Inbox.msf", "// <!-- <mdb:mork:z v=\"1.4\"/> -->"),
        ("in/Work", ""),
        ("in/Work.msf", ""),
        ("in/Work.sbd/Old", &message("0004", "a(b")),
        ("in/msgFilterRules.dat", "version=\"9\"\nlogging=\"no\"\n"),
    ]);
    let imported = tree.import(Layout::Mbox, "in").await;
    let expected = ["INBOX: 1 (\\Seen $label1) Subject: x", "Work/Old: 1 (\\Flagged) Subject: x", "Work: "];
    assert_eq!(imported.memory.shown(), expected);
    assert_eq!(imported.findings, ["changed Work/Old UID 1", "excluded in/Inbox"]);
    assert_eq!((imported.report.balance.found, imported.report.balance.skipped), (3, 1));
}

#[tokio::test]
async fn dovecot_home_has_subscriptions_and_scripts() {
    let tree = Tree::of(&[
        ("mail/A/Entw&APw-rfe 1.2", &mbox("x")),
        ("mail/A/.imap/x/dovecot.index.log", "\0"),
        ("mail/Other", ""),
        ("mail/.subscriptions", "V\t2\n\nA\tEntw&APw-rfe 1.2\n"),
        (".dovecot.sieve", "keep;"),
        (".procmailrc", ":0\nspam\n"),
    ]);
    let imported = tree.import(Layout::Mbox, "mail").await;
    assert_eq!(imported.names_where(|mailbox| mailbox.subscribed), ["A/Entwürfe 1.2"]);
    assert!(imported.model().extras.active_script.is_some());
    assert_eq!(imported.findings, ["skipped .procmailrc"]);
}

#[tokio::test]
async fn every_file_is_imported_or_listed() {
    let mail = mbox("x");
    let tree = Tree::of(&[
        ("outside", &mail),
        ("in/notes.html", &mail),
        ("in/Notes.lock", &mail),
        ("in/.hidden", &mail),
        ("in/tab\tname", &mail),
        ("in/damaged", &format!("rest of a message\n\n{mail}")),
        ("in/page.html", "<html>"),
        ("in/letter", "From time to time\nI write.\n"),
        ("in/mmdf", &format!("\u{1}\u{1}\u{1}\u{1}\n{mail}")),
        ("in/mac", &mail.replace('\n', "\r")),
        ("in/.git/HEAD", "x"),
        ("in/md/cur/1", "x"),
        ("in/md/tmp/1", "x"),
    ]);
    tree.write("in/old.gz", b"\x1f\x8b\x08");
    tree.write("in/wide", b"\xff\xfeF\0r\0");
    tree.link("in/linked", "../outside");
    tree.link("in/broken", "nowhere");
    tree.link("in/loop", ".");
    rustix::fs::mkfifoat(rustix::fs::CWD, tree.path("in/pipe"), rustix::fs::Mode::RUSR).expect("a pipe");
    let imported = tree.import(Layout::Mbox, "in").await;
    let names = [".hidden", "Notes.lock", "damaged", "linked", "notes.html", "tab_name"];
    assert_eq!(imported.names_where(|mailbox| mailbox.messages.len() == 1), names);
    let failed = ["broken", "damaged line 3", "mac", "md", "mmdf", "old.gz", "wide"]
        .map(|name| format!("failed in/{name}"));
    let skipped = [".git", "letter", "loop", "page.html", "pipe"].map(|name| format!("skipped in/{name}"));
    assert_eq!(
        imported.findings,
        [&["changed in/tab\tname".to_owned()], failed.as_slice(), &skipped].concat()
    );
}

#[tokio::test]
async fn exhausted_uids_lose_no_message() {
    let first = mbox("a\nX-IMAPbase: 5 4294967294");
    let imported = Tree::of(&[("in", &(first + &mbox("b") + &mbox("c")))]).import(Layout::Mbox, "in").await;
    assert_eq!((imported.report.balance.stored, imported.findings), (3, vec!["changed in".to_owned()]));
}
