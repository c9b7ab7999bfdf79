//! Exports of the versions that wrote no manifest, and those that a later version has adopted.

use super::*;
use crate::Mode;
use crate::files::manifest::MANIFEST;

const FORMATS: [Layout; 2] = [Layout::Maildir, Layout::Mbox];

/// Returns an export without a manifest, whose INBOX has these subjects and whose `Work` is empty.
fn legacy(layout: Layout, subjects: &[&str]) -> Tree {
    let tree = Tree::of(&[]);
    let (mut mbox, mut uidlist) = (String::new(), "3 V7 N10\n".to_owned());
    for (subject, uid) in subjects.iter().zip(1..) {
        let base = if uid == 1 { "X-IMAPbase: 7 0000000009\n" } else { "" };
        mbox += &format!(
            "From MAILER-DAEMON Thu Jan  1 00:00:05 1970\nSubject: {subject}\n{base}X-UID: {uid}\nStatus: O\nX-Status: \n\
             X-Keywords: \n\nx\n\n"
        );
        let text = format!("Subject: {subject}\r\n\r\nx\r\n");
        let name = format!("5.{uid}.facteur,S={}", text.len());
        uidlist += &format!("{uid} :{name}\n");
        if layout == Layout::Maildir {
            tree.write(&format!("out/cur/{name}:2,"), text);
        }
    }
    if layout == Layout::Mbox {
        tree.write("out/INBOX", mbox);
        tree.write("out/Work", "");
    } else {
        tree.write("out/dovecot-uidlist", uidlist);
        tree.write("out/.Work/dovecot-uidlist", "3 V7 N1\n");
        tree.write("out/subscriptions", "Work\nINBOX\n");
        tree.write("out/sieve/old.sieve", "stop;");
        tree.link("out/.dovecot.sieve", "sieve/old.sieve");
    }
    tree
}

/// Returns the same export as its adoption left it, with these UIDs of INBOX unverified.
async fn adopted(layout: Layout, subjects: &[&str], unverified: &str) -> Tree {
    let written = Tree::of(&[]);
    written.export(&Model::of(&[("INBOX", subjects), ("Work", &[])]), layout).await;
    let manifest = fs::read_to_string(written.path("out").join(MANIFEST)).expect("a manifest");
    let marks = format!(r#""is_adopted":true,"unverified":"{unverified}""#);
    // The adoption rewrote mbox files, and kept those of a Maildir.
    let tree = if layout == Layout::Mbox { written } else { legacy(layout, subjects) };
    tree.write("out/.facteur-export", manifest.replace(r#""is_adopted":false"#, &marks));
    tree
}

fn subjects(model: &Model) -> Vec<Vec<bytes::Bytes>> {
    let mailboxes = model.mailboxes.values();
    mailboxes
        .map(|mailbox| mailbox.messages.iter().map(|message| message.content.clone()).collect())
        .collect()
}

#[tokio::test]
async fn export_without_a_manifest_is_refused_untouched_and_can_be_imported() {
    let model = Model::of(&[("INBOX", &["one", "two"]), ("Work", &[])]);
    for layout in FORMATS {
        let tree = legacy(layout, &["one", "two"]);
        let before = tree.snapshot();
        for mode in [Mode::DryRun, Mode::Write] {
            let options = MoveOptions { mode, ..MoveOptions::default() };
            let refused = tree.export_with(&model, layout, "a@one.example", &options).await;
            let refused = refused.expect_err("refused").to_string();
            assert!(refused.contains("move it away"), "{refused}");
        }
        assert_eq!(tree.snapshot(), before);
        assert_eq!(tree.import(layout, "out").await.model().inbox().messages.len(), 2);
    }
}

#[tokio::test]
async fn adopted_export_is_still_updated() {
    let model = Model::of(&[("INBOX", &["one", "two", "three"]), ("Work", &[])]);
    for layout in FORMATS {
        let tree = adopted(layout, &["one", "two"], "").await;
        let report = tree.export(&model, layout).await;
        assert_eq!(
            (report.balance.stored, report.balance.present, report.balance.removed),
            (1, 2, 0),
            "{report:?}"
        );
        assert_eq!(subjects(&tree.import(layout, "out").await.model())[0], subjects(&model)[0]);
    }
}

#[tokio::test]
async fn mbox_file_whose_adoption_was_interrupted_is_left_alone() {
    let tree = adopted(Layout::Mbox, &["one"], "").await;
    let old = fs::read(legacy(Layout::Mbox, &["one"]).path("out/INBOX")).expect("a file");
    tree.write("out/INBOX", &old);
    let report = tree.export(&Model::of(&[("INBOX", &["one"]), ("Work", &[])]), Layout::Mbox).await;
    assert!(report.findings.iter().any(|finding| finding.reason.contains("move it away")), "{report:?}");
    assert_eq!(fs::read(tree.path("out/INBOX")).expect("a file"), old);
}

#[tokio::test]
async fn unverified_messages_are_listed_and_never_removed_or_overwritten() {
    let follow = MoveOptions { follow_source: true, ..MoveOptions::default() };
    let runs = [
        (Model::of(&[("INBOX", &["welcome"])]), "kept UID 2"),
        (Model::of(&[("INBOX", &["welcome"])]), "kept UID 2"),
        (Model::of(&[("INBOX", &["welcome", "other"])]), "with this UID"),
        (Model::of(&[("Job", &[])]), "kept: it has messages"),
    ];
    for layout in FORMATS {
        let tree = adopted(layout, &["welcome", "two"], "2").await;
        for (model, reason) in &runs {
            let report = tree.export_with(model, layout, "a@one.example", &follow).await;
            let report = report.expect("a report");
            assert!(report.findings.iter().any(|finding| finding.reason.contains(reason)), "{report:?}");
            assert_eq!(
                subjects(&tree.import(layout, "out").await.model())[0],
                subjects(&Model::of(&[("INBOX", &["welcome", "two"])]))[0]
            );
        }
    }
}

#[tokio::test]
async fn mailbox_left_by_an_earlier_export_is_listed_by_every_run() {
    for (layout, file, listed) in [
        (Layout::Maildir, "out/.Old/cur/1.x", "out/.Old"),
        (Layout::Mbox, "out/Work.sbd/%cur", "out/Work.sbd/%cur"),
    ] {
        let tree = adopted(layout, &["one"], "").await;
        let model = Model::of(&[("INBOX", &["one"]), ("Work", &[])]);
        tree.write(file, "x");
        for _ in 0..2 {
            let mut findings = tree.export(&model, layout).await.findings;
            findings.retain(|finding| finding.reason.starts_with("not part of this export"));
            assert_eq!(findings.len(), 1, "{findings:?}");
            assert!(findings[0].subject.ends_with(listed));
        }
    }
}
