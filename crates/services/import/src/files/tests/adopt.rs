//! Exports of the versions that wrote no manifest.

use mailstore::script::ScriptName;

use super::*;
use crate::Mode;

const FORMATS: [Layout; 2] = [Layout::Maildir, Layout::Mbox];

/// Returns such an export, whose INBOX has these subjects and whose `Work` is empty.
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

fn subjects(model: &Model) -> Vec<Vec<bytes::Bytes>> {
    let mailboxes = model.mailboxes.values();
    mailboxes
        .map(|mailbox| mailbox.messages.iter().map(|message| message.content.clone()).collect())
        .collect()
}

#[tokio::test]
async fn earlier_export_of_the_account_is_updated() {
    for layout in FORMATS {
        let tree = legacy(layout, &["one", "two"]);
        let mut model = Model::of(&[("INBOX", &["one", "two", "three"]), ("Work", &["four"])]);
        model.inbox().messages[0].flags = named(["\\Seen", "Label"]);
        let name = ScriptName::parse("new").expect("a name");
        (model.extras.scripts, model.extras.active_script) =
            (vec![(name.clone(), "keep;".into())], Some(name));
        let (before, dry) = (tree.snapshot(), MoveOptions { mode: Mode::DryRun, ..MoveOptions::default() });
        let predicted = tree.export_with(&model, layout, "a@one.example", &dry).await.expect("a report");
        assert_eq!(tree.snapshot(), before);
        let report = tree.export(&model, layout).await;
        assert!(report.is_complete(), "{report:?}");
        assert_eq!((report.balance, report.balance.removed), (predicted.balance, 0));
        assert!(report.findings[0].reason.contains("adopted"), "{report:?}");
        model.inbox().messages.remove(1);
        let again = tree.export(&model, layout).await;
        assert_eq!((again.balance.present, again.balance.removed, again.findings), (3, 1, Vec::new()));
        let imported = tree.import(layout, "out").await;
        assert_eq!((subjects(&imported.model()), &imported.findings), (subjects(&model), &Vec::new()));
        assert_eq!(imported.model().inbox().messages[0].flags, model.inbox().messages[0].flags);
        assert_eq!(imported.model().extras, model.extras);
    }
}

#[tokio::test]
async fn earlier_export_that_may_be_of_another_account_is_refused() {
    let mut renumbered = Model::of(&[("INBOX", &["one", "two"]), ("Work", &[])]);
    renumbered.inbox().uid_validity = UidValidity::new(8);
    let mut younger = Model::of(&[("INBOX", &["one"])]);
    younger.inbox().uid_next = Uid::new(2);
    let cases = [
        (Model::of(&[("INBOX", &["one", "other"])]), "INBOX UID 2 differs"),
        (younger, "INBOX UID 2 differs"),
        (Model::of(&[("INBOX", &[])]), "no exported message in common"),
        (renumbered, "no exported message in common"),
    ];
    for layout in FORMATS {
        let tree = legacy(layout, &["one", "two"]);
        let before = tree.snapshot();
        for (model, reason) in &cases {
            let refused = tree.export_with(model, layout, "a@one.example", &MoveOptions::default()).await;
            let refused = refused.expect_err(reason).to_string();
            assert!(refused.contains(reason), "{refused}");
        }
        assert_eq!(tree.snapshot(), before);
    }
}

#[tokio::test]
async fn directory_with_mail_in_another_mailbox_is_refused() {
    let model = Model::of(&[("INBOX", &["one"]), ("Work", &["two"])]);
    for (layout, foreign) in [
        (Layout::Maildir, "out/.Work/new/1.x"),
        (Layout::Maildir, "out/.Private/cur/1.x"),
        (Layout::Mbox, "out/Work"),
        (Layout::Mbox, "out/Private"),
    ] {
        let tree = legacy(layout, &["one"]);
        tree.write(foreign, "From x Mon Mar  2 11:00:00 2026\nSubject: foreign\n\nx\n\n");
        let before = tree.snapshot();
        let refused = tree.export_with(&model, layout, "a@one.example", &MoveOptions::default()).await;
        let refused = refused.expect_err(foreign).to_string();
        assert!(refused.contains("is no exported mailbox"), "{refused}");
        assert_eq!(tree.snapshot(), before);
    }
}

#[tokio::test]
async fn earlier_export_without_mail_is_updated() {
    for layout in FORMATS {
        let report =
            legacy(layout, &[]).export(&Model::of(&[("INBOX", &["one"]), ("Work", &[])]), layout).await;
        assert!(report.is_complete() && report.balance.stored == 1, "{report:?}");
    }
}

#[tokio::test]
async fn one_common_message_does_not_prove_a_larger_export() {
    for layout in FORMATS {
        let tree = legacy(layout, &["welcome", "two"]);
        let (before, model) = (tree.snapshot(), Model::of(&[("INBOX", &["welcome"])]));
        let options = MoveOptions::default();
        let refused = tree.export_with(&model, layout, "a@one.example", &options).await;
        let refused = refused.expect_err("refused").to_string();
        assert!(refused.contains("only 1 of its 2 messages"), "{refused}");
        assert_eq!(tree.snapshot(), before);
    }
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
        let tree = legacy(layout, &["welcome", "two"]);
        tree.export(&Model::of(&[("INBOX", &["welcome", "two"])]), layout).await;
        // As an earlier version recorded it.
        let manifest = fs::read_to_string(tree.path("out/.facteur-export")).expect("a manifest");
        let adopted = r#""is_adopted":true"#;
        tree.write(
            "out/.facteur-export",
            manifest.replace(adopted, &format!(r#"{adopted},"unverified":"2""#)),
        );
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
        let tree = legacy(layout, &["one"]);
        let model = Model::of(&[("INBOX", &["one"]), ("Work", &[])]);
        tree.export(&model, layout).await;
        tree.write(file, "x");
        for _ in 0..2 {
            let mut findings = tree.export(&model, layout).await.findings;
            findings.retain(|finding| finding.reason.starts_with("not part of this export"));
            assert_eq!(findings.len(), 1, "{findings:?}");
            assert!(findings[0].subject.ends_with(listed));
        }
    }
}

#[tokio::test]
async fn truncated_file_of_an_earlier_export_is_kept() {
    let (tree, file) = (legacy(Layout::Maildir, &["one"]), "out/cur/5.2.facteur,S=99:2,");
    tree.write(file, "Subject: two");
    let (model, options) = (Model::of(&[("INBOX", &["one"])]), MoveOptions::default());
    let refused = tree.export_with(&model, Layout::Maildir, "a@one.example", &options).await;
    assert!(refused.is_err() && tree.path(file).exists());
}
