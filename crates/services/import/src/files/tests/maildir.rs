//! Maildirs and Sieve scripts as real servers and clients write them.

use super::*;

const MESSAGE: &str = "Subject: x\n\nx\n";

/// Returns a tree with a message in each of these directories.
fn with_messages(directories: &[&str]) -> Tree {
    let tree = Tree::of(&[]);
    for directory in directories {
        tree.write(&format!("{directory}/1.x"), MESSAGE);
    }
    tree
}

#[tokio::test]
async fn dotted_and_nested_layouts_are_read() {
    async fn check(directories: &[&str], expected: &[&str]) {
        let imported = with_messages(directories).import(Layout::Maildir, "").await;
        assert_eq!(imported.names_where(|mailbox| mailbox.messages.len() == 1), expected);
        assert_eq!(imported.findings, [""; 0]);
    }
    let dotted = ["cur", "tmp", ".Old.2024/new", ".Entw&APw-rfe/cur", ".a\\2eb/cur", ".A&B/cur"];
    check(&dotted, &["A&B", "Entwürfe", "INBOX", "Old/2024", "a.b"]).await;
    let nested =
        ["INBOX/cur", "A/2024/cur", "A/%new/cur", "%.x/cur", "Maildir/cur", "dovecot-x/y/z/cur", "sieve/cur"];
    check(&nested, &[".x", "A/2024", "A/new", "INBOX", "Maildir", "dovecot-x/y/z", "sieve"]).await;
    check(&["Maildir/cur", "Maildir/.Sent/cur"], &["INBOX", "Sent"]).await;
}

#[tokio::test]
async fn dbox_is_refused_by_name() {
    let tree = with_messages(&["mailboxes/INBOX/dbox-Mails"]);
    let inventory = MaildirSource::new(tree.path(""), tree.state()).inventory().await;
    assert!(matches!(inventory, Err(ImportError::DboxFormat { .. })), "{inventory:?}");
}

#[tokio::test]
async fn subscriptions_of_dovecot_and_courier_are_read() {
    for (file, text, expected) in [
        ("courierimapsubscribed", "INBOX\nINBOX.Old.2024\n", ["INBOX", "Old/2024"]),
        ("subscriptions", "\u{feff}INBOX\r\nOld.2024\r\n", ["INBOX", "Old/2024"]),
        ("subscriptions", "V\t2\n\nOld\t2024\nEntw&APw-rfe\n", ["Entwürfe", "Old/2024"]),
    ] {
        let tree = with_messages(&["cur", ".Old.2024/cur", ".Entw&APw-rfe/cur"]);
        tree.write(file, text);
        let imported = tree.import(Layout::Maildir, "").await;
        assert_eq!(imported.names_where(|mailbox| mailbox.subscribed), expected);
    }
}

#[tokio::test]
async fn flags_of_all_writers_are_read() {
    let tree = Tree::of(&[
        ("cur/1.x,U=4:2,FSa", MESSAGE),
        ("cur/2.x;2,R", MESSAGE),
        ("cur/3.x!2,PT", MESSAGE),
        (
            "cur/4.x.eml",
            "From - Mon Mar 02 11:00:00 2026\nX-Mozilla-Status: 0001\nX-Mozilla-Keys: $label2\nSubject: x\n\nx\n",
        ),
        ("dovecot-keywords", "0 $Work\r\n"),
    ]);
    let imported = tree.import(Layout::Maildir, "").await;
    let expected = "INBOX: 1 (\\Flagged \\Seen $Work) Subject: x, 2 (\\Answered) Subject: x, \
                    3 (\\Deleted $Forwarded) Subject: x, 4 (\\Seen $label2) Subject: x";
    assert_eq!((imported.memory.shown(), imported.findings), (vec![expected.to_owned()], Vec::new()));
}

#[tokio::test]
async fn every_file_is_imported_or_listed() {
    let tree = Tree::of(&[
        ("Maildir/cur/1.x:2,S", MESSAGE),
        ("Maildir/new/1.x", "Subject: same name\n\nx\n"),
        ("Maildir/cur/2.x:2,q", MESSAGE),
        ("Maildir/cur/3.x,S=900:2,", MESSAGE),
        ("Maildir/cur/4.x", ""),
        ("Maildir/cur/.5.x", MESSAGE),
        ("Maildir/cur/sub/6.x", MESSAGE),
        ("Maildir/dovecot-uidlist", "3 V7 N2\n1 :1.x\n\0\0\0\n"),
        ("Maildir/dovecot.index.log", "\0"),
        ("Maildir/maildirsize", "0S\n"),
        ("Maildir/dovecot-acl", "user=bob lr\n"),
        ("Maildir/saved", "From x Mon Mar  2 11:00:00 2026\n"),
        ("Maildir/.Broken/7.x", MESSAGE),
        ("Maildir/mh/1", MESSAGE),
        ("mail/sent", "From x Mon Mar  2 11:00:00 2026\n"),
    ]);
    let imported = tree.import(Layout::Maildir, "").await;
    let expected = [
        "changed INBOX UID 3",
        "changed INBOX UID 4",
        "changed Maildir/dovecot-uidlist",
        "failed INBOX UID 5",
        "skipped Maildir/.Broken/7.x",
        "skipped Maildir/cur/.5.x",
        "skipped Maildir/cur/sub",
        "skipped Maildir/dovecot-acl",
        "skipped Maildir/mh/1",
        "skipped Maildir/saved",
        "skipped mail",
    ];
    assert_eq!(imported.findings, expected);
    assert_eq!((imported.report.balance.stored, imported.report.balance.failed), (4, 1));
}

#[tokio::test]
async fn identical_copies_of_a_message_are_imported_once() {
    let imported =
        Tree::of(&[("new/1.x", MESSAGE), ("cur/1.x:2,S", MESSAGE)]).import(Layout::Maildir, "").await;
    assert!(imported.report.balance.stored == 1 && imported.report.is_complete(), "{:?}", imported.report);
}

/// `files` are scripts, or `link -> target`. The active script is marked by `*`.
async fn check_scripts(files: &[&str], expected: &str, findings: &[&str]) {
    for root in ["", "Maildir"] {
        let tree = with_messages(&["Maildir/cur"]);
        for file in files {
            match file.split_once(" -> ") {
                Some((link, target)) => tree.link(link, target),
                None => tree.write(file, format!("# {file}")),
            }
        }
        let imported = tree.import(Layout::Maildir, root).await;
        let extras = imported.model().extras;
        let mark = |name| {
            if Some(name) == extras.active_script.as_ref() { "*" } else { "" }
        };
        let names = Vec::from_iter(extras.scripts.iter().map(|(name, _)| format!("{name}{}", mark(name))));
        assert_eq!(names.join(" "), expected, "{files:?}");
        assert_eq!(imported.findings, findings, "{files:?}");
    }
}

#[tokio::test]
async fn active_script_is_found_wherever_installations_keep_it() {
    check_scripts(&[".dovecot.sieve", ".dovecot.svbin"], "dovecot*", &[]).await;
    check_scripts(
        &["sieve/a.sieve", "sieve/b.sieve", "sieve/b.svbin", ".dovecot.sieve -> sieve/b.sieve"],
        "a b*",
        &[],
    )
    .await;
    check_scripts(&["sieve/a.sieve", ".dovecot.sieve -> /old/home/sieve/a.sieve"], "a*", &[]).await;
    check_scripts(&["sieve/a.sieve", "sieve/dovecot.sieve"], "a dovecot*", &[]).await;
    check_scripts(&["sieve/a.sieve", "sieve/dovecot.sieve -> a.sieve"], "a*", &[]).await;
    check_scripts(&["Maildir/sieve/dovecot.sieve"], "dovecot*", &[]).await;
    check_scripts(&["Maildir/home/sieve/a.sieve", "Maildir/home/.dovecot.sieve -> sieve/a.sieve"], "a*", &[])
        .await;
    check_scripts(&[".sieve/a.sieve", ".dovecot.sieve -> .sieve/a.sieve"], "a*", &[]).await;
    check_scripts(&[".sieve"], "dovecot*", &[]).await;
    check_scripts(
        &["sieve/dovecot.sieve", ".dovecot.sieve"],
        "dovecot dovecot (2)*",
        &["changed .dovecot.sieve"],
    )
    .await;
    check_scripts(&["sieve/a.sieve", "sieve/a.txt"], "a", &["notice sieve", "skipped sieve/a.txt"]).await;
    check_scripts(
        &["sieve/a.sieve", ".dovecot.sieve -> sieve/gone.sieve"],
        "a",
        &["failed .dovecot.sieve", "notice sieve"],
    )
    .await;
}
