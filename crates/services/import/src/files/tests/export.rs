//! An export changes only what it wrote for the same account and mailbox.

use std::os::unix::fs::PermissionsExt;

use mailstore::script::ScriptName;

use super::*;
use crate::{Balance, Mode};

const FOREIGN: &str = "From x Mon Mar  2 11:00:00 2026\nFrom: x\nSubject: foreign\n\nx\n\n";

fn account() -> Model {
    let mut model = Model::of(&[("INBOX", &["one", "two"]), ("Work", &["three"])]);
    let name = ScriptName::parse("main").expect("a name");
    (model.extras.scripts, model.extras.active_script) = (vec![(name.clone(), "keep;".into())], Some(name));
    model
}

fn counts(report: &Report) -> [u64; 4] {
    let Balance { stored, present, failed, removed, .. } = report.balance;
    [stored, present, failed, removed]
}

/// Returns the one file that holds the message with this subject.
fn file_with(tree: &Tree, subject: &str) -> PathBuf {
    let has = |content: &Vec<u8>| String::from_utf8_lossy(content).contains(&format!("Subject: {subject}"));
    let mut files = tree.snapshot().into_iter().filter(|(_, content)| content.as_ref().is_some_and(has));
    files.next().expect("a file").0
}

#[tokio::test]
async fn directory_of_another_account_or_program_is_refused() {
    async fn check(tree: &Tree, layout: Layout, address: &str, reason: &str) {
        let before = tree.snapshot();
        for mode in [Mode::DryRun, Mode::Write] {
            let options = MoveOptions { mode, ..MoveOptions::default() };
            let refused = tree.export_with(&account(), layout, address, &options).await.expect_err("refused");
            assert!(refused.to_string().contains(reason), "{refused}");
        }
        assert_eq!(tree.snapshot(), before);
    }
    for (layout, other) in [(Layout::Maildir, Layout::Mbox), (Layout::Mbox, Layout::Maildir)] {
        let tree = Tree::of(&[]);
        tree.export(&account(), layout).await;
        check(&tree, layout, "a@two.example", "an export of a@one.example").await;
        check(&tree, other, "a@one.example", "format").await;
        fs::rename(tree.path("out/.facteur-export"), tree.path("moved")).expect("moved");
        check(
            &tree,
            layout,
            "a@one.example",
            "has no .facteur-export file that names its account; move it away",
        )
        .await;
        fs::rename(tree.path("moved"), tree.path(".facteur-export")).expect("moved");
        check(&tree, layout, "a@one.example", "inside the export").await;
    }
}

#[tokio::test]
async fn concurrent_export_to_the_same_directory_is_refused() {
    let tree = Tree::of(&[]);
    let first = FileTarget::new(tree.path("out"), Layout::Mbox, AccountIdentity::example("a@one.example", 1));
    first.prepare(&[], Mode::Write).await.expect("prepared");
    let second = tree.export_with(&account(), Layout::Mbox, "a@one.example", &MoveOptions::default()).await;
    assert!(second.expect_err("refused").to_string().contains("another export"));
}

#[tokio::test]
async fn mailbox_with_foreign_mail_is_left_alone_and_the_others_continue() {
    for (layout, delivered, created) in
        [(Layout::Maildir, "out/new/1.x", "out/.New/cur/2.x"), (Layout::Mbox, "out/INBOX", "out/New")]
    {
        let tree = Tree::of(&[]);
        tree.export(&account(), layout).await;
        let own = fs::read_to_string(tree.path(delivered)).unwrap_or_default();
        tree.write(delivered, own.clone() + FOREIGN);
        tree.write(created, FOREIGN);
        let later = Model::of(&[("INBOX", &["one"]), ("New", &["four"]), ("Work", &["three", "five"])]);
        assert_eq!(counts(&tree.export(&later, layout).await), [1, 1, 2, 0]);
        assert_eq!(fs::read_to_string(tree.path(delivered)).expect("a file"), own + FOREIGN);
        assert_eq!(fs::read_to_string(tree.path(created)).expect("a file"), FOREIGN);
    }
}

#[tokio::test]
async fn recreated_mailbox_does_not_replace_its_predecessor() {
    for layout in LAYOUTS {
        let (tree, mut later) = (Tree::of(&[]), Model::of(&[("INBOX", &["other"])]));
        tree.export(&account(), layout).await;
        later.inbox().uid_validity = UidValidity::new(8);
        let report = tree.export(&later, layout).await;
        assert!(report.findings[0].reason.contains("UIDVALIDITY 7, now 8"), "{report:?}");
        assert_eq!(tree.import(layout, "out").await.model(), account());
    }
}

#[tokio::test]
async fn links_and_edited_files_are_not_written_through() {
    let tree = Tree::of(&[("elsewhere/keep", "")]);
    tree.export(&account(), Layout::Mbox).await;
    tree.link("out/Work.sbd", "../elsewhere");
    tree.write("out/.sieve/main.sieve", "edited");
    let mut later = account();
    later.mailboxes.append(&mut Model::of(&[("Work/Sub", &["four"])]).mailboxes);
    let report = tree.export(&later, Layout::Mbox).await;
    assert_eq!((counts(&report), report.findings.len()), ([0, 3, 1, 0], 2), "{report:?}");
    assert_eq!(fs::read_dir(tree.path("elsewhere")).expect("listed").count(), 1);
    assert_eq!(fs::read(tree.path("out/.sieve/main.sieve")).expect("a file"), b"edited");
}

#[tokio::test]
async fn dry_run_gives_the_same_balance_and_writes_nothing() {
    for layout in LAYOUTS {
        let tree = Tree::of(&[]);
        let later = Model::of(&[("INBOX", &["one"]), ("Renamed", &["three"])]);
        for (model, expected) in [(account(), [3, 0, 0, 0]), (later.clone(), [1, 1, 0, 2])] {
            let before = tree.snapshot();
            for mode in [Mode::DryRun, Mode::Write] {
                assert_eq!(tree.snapshot(), before);
                let options = MoveOptions { mode, follow_source: true, ..MoveOptions::default() };
                let report = tree.export_with(&model, layout, "a@one.example", &options).await;
                assert_eq!(counts(&report.expect("a report")), expected, "{layout} {mode:?}");
            }
        }
        let imported = tree.import(layout, "out").await;
        assert_eq!((imported.model().mailboxes, imported.findings), (later.mailboxes, Vec::new()));
    }
}

#[tokio::test]
async fn damaged_export_is_reported_by_import_and_repaired_by_export() {
    for layout in LAYOUTS {
        let tree = Tree::of(&[]);
        tree.export(&account(), layout).await;
        fs::remove_file(file_with(&tree, "three")).expect("removed");
        let cut = file_with(&tree, "two");
        let content = fs::read(&cut).expect("a file");
        fs::write(&cut, &content[..content.len() - 3]).expect("written");
        let imported = tree.import(layout, "out").await;
        assert_eq!(
            (counts(&imported.report), imported.findings.len()),
            ([2, 0, 1, 0], 2),
            "{:?}",
            imported.report
        );
        assert_eq!(counts(&tree.export(&account(), layout).await), [2, 1, 0, 0]);
        let imported = tree.import(layout, "out").await;
        assert_eq!((imported.model(), imported.findings), (account(), Vec::new()));
    }
}

#[tokio::test]
async fn exported_mail_is_private() {
    for layout in LAYOUTS {
        let tree = Tree::of(&[]);
        tree.export(&account(), layout).await;
        for path in tree.snapshot().keys().skip(1) {
            let mode = fs::metadata(path).expect("exists").permissions().mode();
            assert_eq!(mode & 0o077, 0, "{}", path.display());
        }
    }
}

#[tokio::test]
async fn export_belongs_to_the_account_and_not_to_its_address() {
    for layout in LAYOUTS {
        let tree = Tree::of(&[]);
        let export = async |identity: &AccountIdentity| {
            let target = FileTarget::new(tree.path("out"), layout, identity.clone());
            tree.run(&account(), &target, &MoveOptions::default()).await
        };
        let [first, mut next] = [1, 2].map(|id| AccountIdentity::example("a@one.example", id));
        export(&first).await.expect("exported");
        let before = tree.snapshot();
        let refused = export(&next).await.expect_err("refused").to_string();
        assert!([first.id, next.id].iter().all(|id| refused.contains(&id.to_string())), "{refused}");
        assert_eq!(tree.snapshot(), before);

        // Earlier versions recorded no owner.
        let path = tree.path("out/.facteur-export");
        let manifest = fs::read_to_string(&path).expect("a manifest");
        fs::write(&path, manifest.replace("\"owner\"", "\"unknown\"")).expect("written");
        let written = path.metadata().and_then(|file| file.modified()).expect("a time");
        next.created = written + std::time::Duration::from_secs(60);
        assert!(matches!(export(&next).await, Err(ImportError::OtherAccount { .. })));
        assert_eq!(counts(&export(&first).await.expect("updated")), [0, 3, 0, 0]);

        next.restored_from = Some(first.id);
        assert_eq!(counts(&export(&next).await.expect("updated")), [0, 3, 0, 0]);
    }
}

#[tokio::test]
async fn export_keeps_the_messages_that_a_restore_has_lost() {
    for layout in LAYOUTS {
        let tree = Tree::of(&[]);
        tree.export(&Model::of(&[("INBOX", &["one", "two", "three", "lost"])]), layout).await;
        let restored = AccountIdentity {
            restored_from: Some(AccountIdentity::example("a@one.example", 1).id),
            ..AccountIdentity::example("a@one.example", 2)
        };
        // The user deletes the third message after the first export, and later the second.
        for (subjects, follow_source, removed, notices) in [
            (&["one", "two", "three"][..], false, 0, 1),
            (&["one", "two"], false, 1, 1),
            (&["one", "two"], true, 1, 0),
            (&["one"], false, 1, 0),
        ] {
            let target = FileTarget::new(tree.path("out"), layout, restored.clone());
            let options = MoveOptions { follow_source, ..MoveOptions::default() };
            let report = tree.run(&Model::of(&[("INBOX", subjects)]), &target, &options).await;
            let report = report.expect("a report");
            assert_eq!((report.balance.removed, report.findings.len()), (removed, notices), "{report:?}");
            let imported = tree.import(layout, "out").await;
            assert_eq!(counts(&imported.report), [(subjects.len() + notices) as u64, 0, 0, 0]);
        }
    }
}

#[tokio::test]
async fn moved_message_stays_until_its_new_copy_is_exported() {
    for (layout, obstacle) in [(Layout::Maildir, "out/.Zoo"), (Layout::Mbox, "out/Zoo")] {
        let tree = Tree::of(&[]);
        tree.export(&account(), layout).await;
        tree.write(obstacle, FOREIGN);
        let later = Model::of(&[("INBOX", &["one"]), ("Work", &["three"]), ("Zoo", &["two"])]);
        assert_eq!(counts(&tree.export(&later, layout).await), [0, 2, 1, 0]);
        assert!(file_with(&tree, "two").exists());
        fs::remove_file(tree.path(obstacle)).expect("removed");
        assert_eq!(counts(&tree.export(&later, layout).await), [1, 2, 0, 1]);
    }
}

#[tokio::test]
async fn excluded_mailbox_that_was_away_is_still_part_of_the_export() {
    for layout in LAYOUTS {
        let tree = Tree::of(&[]);
        tree.export(&account(), layout).await;
        let work = tree.path("out").join(layout.path(&MailboxName::parse("Work").expect("a name")));
        fs::rename(&work, tree.path("away")).expect("moved");
        let options = MoveOptions {
            excluded: crate::Pattern::new("Work").into_iter().collect(),
            ..MoveOptions::default()
        };
        let report = tree.export_with(&account(), layout, "a@one.example", &options).await;
        assert!(report.expect("a report").is_complete());
        assert_eq!(tree.import(layout, "out").await.findings, [""; 0]);
        fs::rename(tree.path("away"), &work).expect("moved");
        assert_eq!(counts(&tree.export(&account(), layout).await), [0, 3, 0, 0]);
    }
}
