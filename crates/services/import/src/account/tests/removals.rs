//! An import removes nothing on the evidence of a source that it did not copy completely.

use super::*;

#[tokio::test(start_paused = true)]
async fn missing_message_directory_removes_nothing() {
    for (parts, is_complete) in [(&["new"][..], true), (&["cur"], false), (&["cur", "new"], false)] {
        let fixture = Fixture::start().await;
        fixture.maildir("old", &[]);
        fixture.maildir("old/.Work", &THREE);
        fs::write(fixture.path("old/.Work/new/4.x"), text("d")).expect("written");
        fixture.import("old").await;
        let paths = |part| (fixture.path("old/.Work").join(part), fixture.path(part));
        for (path, away) in parts.iter().copied().map(paths) {
            fs::rename(path, away).expect("moved");
        }
        for options in [MoveOptions::default(), follow()] {
            let report = fixture.import_with("old", options).await;
            assert_eq!((report.balance.removed, report.is_complete()), (0, is_complete), "{report:?}");
            let kept = report.findings.last().expect("a notice");
            assert!(kept.reason.contains(&format!(".Work/{}", parts[0])), "{kept:?}");
        }
        for (path, away) in parts.iter().copied().map(paths) {
            fs::rename(away, path).expect("moved");
        }
        assert_eq!(fixture.import("old").await, [0, 4, 0]);
    }
}

#[tokio::test(start_paused = true)]
async fn archive_without_its_empty_directories_is_imported() {
    let fixture = Fixture::start().await;
    fixture.maildir("old", &THREE);
    fixture.maildir("old/.Empty", &[]);
    fs::remove_file(fixture.path("old/cur/3.x:2,")).expect("removed");
    for directory in ["old/new", "old/.Empty/cur", "old/.Empty/new"] {
        fs::remove_dir(fixture.path(directory)).expect("removed");
    }
    let report = fixture.import_with("old", MoveOptions::default()).await;
    assert_eq!((counts(&report), report.findings), ([2, 0, 0], Vec::new()));
    let inbox = fixture.mailbox("INBOX").await.expect("a mailbox");
    assert!(inbox.uid_next >= Uid::new(4), "{inbox:?}");
}

#[tokio::test(start_paused = true)]
async fn moved_message_stays_until_its_new_copy_is_imported() {
    for validity in [7, 8] {
        let fixture = Fixture::start().await;
        fixture.maildir("old", &THREE);
        fixture.import("old").await;
        fixture.maildir("old", &THREE[..2]);
        let list = format!("3 V{validity} N4\n1 :1.x\n2 :2.x\n");
        fs::write(fixture.path("old/dovecot-uidlist"), list).expect("written");
        fixture.maildir("old/.Work", &[(1, "c")]);
        fs::write(fixture.path("old/.Work/cur/1.x:2,"), "").expect("written");
        let balance = fixture.import_with("old", follow()).await.balance;
        assert_eq!((balance.failed, balance.removed), (1, 0));
        assert_eq!(fixture.describe("INBOX").await, "1:a 2:b 3:c");
        fixture.maildir("old/.Work", &[(1, "c")]);
        assert_eq!(counts(&fixture.import_with("old", follow()).await), [1, 2, 1]);
    }
}
