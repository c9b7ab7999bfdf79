//! What an import adds, changes and removes, and under which UIDs.

use super::*;

#[tokio::test(start_paused = true)]
async fn second_source_with_the_same_uidvalidity_only_adds() {
    let fixture = Fixture::start().await;
    fixture.maildir("one", &THREE);
    fixture.maildir("two", &[(1, "x"), (2, "y")]);
    assert_eq!([fixture.import("one").await, fixture.import("two").await], [[3, 0, 0], [2, 0, 0]]);
    assert_eq!([fixture.import("one").await, fixture.import("two").await], [[0, 3, 0], [0, 2, 0]]);
    let describe = fixture.describe("INBOX").await;
    assert!(describe.starts_with("1:a 2:b 3:c ") && describe.split(' ').count() == 5, "{describe}");
}

/// RFC 9051 §2.3.1.1.
#[tokio::test(start_paused = true)]
async fn late_message_is_not_numbered_below_uidnext() {
    let mut fixture = Fixture::start().await;
    fixture.maildir("old", &THREE);
    fixture.import("old").await;
    fixture.append("here").await;
    let next = fixture.mailbox("INBOX").await.and_then(|inbox| inbox.uid_next).expect("a UID").get();
    fixture.maildir("old", &[(1, "a"), (2, "b"), (3, "c"), (4, "late")]);
    assert_eq!([fixture.import("old").await, fixture.import("old").await], [[1, 3, 0], [0, 4, 0]]);
    assert_eq!(fixture.describe("INBOX").await, format!("1:a 2:b 3:c {}:here {next}:late", next - 1));
}

#[tokio::test(start_paused = true)]
async fn unused_account_follows_the_source_into_undelete() {
    let fixture = Fixture::start().await;
    fixture.maildir("old", &THREE);
    fixture.import("old").await;
    fixture.maildir("old", &[(1, "a"), (3, "c"), (4, "d")]);
    fs::rename(fixture.path("old/cur/1.x:2,"), fixture.path("old/cur/1.x:2,S")).expect("renamed");
    assert_eq!(fixture.import("old").await, [1, 2, 1]);
    assert_eq!(
        (fixture.describe("INBOX").await.as_str(), fixture.undeletable().await),
        ("1:a\\Seen 3:c 4:d", 1)
    );
}

#[tokio::test(start_paused = true)]
async fn account_in_use_only_gains_mail_unless_forced() {
    for is_taken_over in [false, true] {
        let mut fixture = Fixture::start().await;
        fixture.maildir("old", &THREE);
        fixture.import("old").await;
        let change = BackendChange::Proxy(BackendServer::parse("old.example.org").expect("a name"));
        let steps = [change, BackendChange::Freeze(Duration::from_mins(1)), BackendChange::CutOver];
        for step in steps.into_iter().filter(|_| is_taken_over) {
            let Account { storage, selector } = &fixture.account;
            storage.account_change_backend(selector, step).await.expect("accepted");
        }
        let flag = if is_taken_over { "" } else { "\\Flagged" };
        if !is_taken_over {
            fixture.flag(1, flag).await;
        }
        fixture.maildir("old", &[(1, "a"), (3, "c"), (4, "d")]);
        assert_eq!(counts(&fixture.import_with("old", follow()).await), [1, 2, 0]);
        assert_eq!(fixture.describe("INBOX").await, format!("1:a{flag} 2:b 3:c 4:d"));
        let force = MoveOptions { force: true, ..MoveOptions::default() };
        assert_eq!(counts(&fixture.import_with("old", force).await), [0, 3, 1]);
        assert_eq!(
            (fixture.describe("INBOX").await.as_str(), fixture.undeletable().await),
            ("1:a 3:c 4:d", 1)
        );
    }
}

#[tokio::test(start_paused = true)]
async fn mail_that_the_user_deleted_or_renamed_does_not_return() {
    let mut fixture = Fixture::start().await;
    fixture.maildir("old", &THREE);
    fixture.maildir("old/.Work", &[(1, "w")]);
    fixture.import("old").await;
    fixture.flag(2, "\\Deleted").await;
    let rename = MailboxCommand::Rename { from: name("Work"), to: name("Done") };
    fixture.session.mailbox(rename).await.expect("renamed");
    fixture.maildir("old/.Work", &[(1, "w"), (2, "late")]);
    assert_eq!(fixture.import("old").await, [1, 4, 0]);
    assert_eq!([fixture.describe("INBOX").await, fixture.describe("Done").await], ["1:a 3:c", "1:w 2:late"]);
    assert_eq!(fixture.mailbox("Work").await, None);
}

#[tokio::test(start_paused = true)]
async fn restored_mail_is_not_mistaken_for_imported_mail() {
    let fixture = Fixture::start().await;
    fixture.import_untracked(70_000, &[(1, "a"), (2, "b"), (1029, "here")]).await;
    let restored =
        AccountCommand::SetRestoration(Restoration { partial_at: None, of: None, is_complete: true });
    let (router, id) = (fixture.world.router(), fixture.session.caller.owner);
    router.restore_part(id, Command::Account(restored)).await.expect("noted");
    fixture.maildir("old", &[(1, "a"), (2, "b"), (1029, "other")]);
    let force = MoveOptions { force: true, ..follow() };
    assert_eq!(counts(&fixture.import_with("old", force).await), [1, 2, 0]);
    assert_eq!(fixture.describe("INBOX").await, "1:a 2:b 1029:here 71025:other");
    let source = AccountSource { account: fixture.account.clone(), without_imported: true };
    let (memory, state) = (MemoryTarget::default(), fixture.state("back", Mode::Write));
    let balance = copy(&source, &memory, &state, &MoveOptions::default()).await.balance;
    assert_eq!((balance.found, balance.stored, balance.skipped), (4, 1, 3));
    assert!(memory.shown().contains(&"INBOX: 1029 () Subject: here".to_owned()));
}

#[tokio::test(start_paused = true)]
async fn renamed_and_emptied_mailboxes_are_followed_on_request() {
    let fixture = Fixture::start().await;
    fixture.maildir("old", &THREE);
    fixture.maildir("old/.Spam", &[(5, "s")]);
    fixture.import("old").await;
    fs::rename(fixture.path("old/.Spam"), fixture.path("old/.Bulk mail")).expect("renamed");
    fixture.maildir("old", &[]);
    let report = fixture.import_with("old", MoveOptions::default()).await;
    let kept: Vec<_> = report.findings.iter().map(|finding| finding.subject.as_str()).collect();
    assert_eq!((counts(&report), kept), ([1, 0, 0], vec!["INBOX", "Spam"]));
    assert_eq!(counts(&fixture.import_with("old", follow()).await), [0, 1, 4]);
    assert_eq!([fixture.describe("INBOX").await, fixture.describe("Bulk mail").await], ["", "5:s"]);
    assert_eq!((fixture.mailbox("Spam").await, fixture.undeletable().await), (None, 4));
    assert_eq!(fixture.mailbox("Bulk mail").await.map(|mailbox| mailbox.special_use), Some(SpecialUse::JUNK));
    assert_eq!(fixture.import_with("old", follow()).await.findings, []);
}

#[tokio::test(start_paused = true)]
async fn import_of_an_older_version_continues() {
    let seen = Seen { uid_validity: 7, highest_modseq: 0, uid_next: 4, messages: 3 };
    let later = [(1, "a"), (3, "c"), (4, "d")];
    // Without its state file, nothing shows that the source ever had the second message.
    for (seen, removed, expected) in [(Some(seen), 1, "1:a 3:c 4:d"), (None, 0, "1:a 2:b 3:c 4:d")] {
        let fixture = Fixture::start().await;
        fixture.import_untracked(4, &THREE).await;
        if let Some(seen) = seen {
            let state = State::open(&fixture.path("old.state")).expect("a state");
            state.set_seen(&MailboxName::inbox(), seen).expect("written");
        }
        fixture.maildir("old", &later);
        assert_eq!([fixture.import("old").await, fixture.import("old").await], [[1, 2, removed], [0, 3, 0]]);
        assert_eq!(fixture.describe("INBOX").await, expected);
    }
    let mut fixture = Fixture::start().await;
    fixture.import_untracked(4, &THREE).await;
    fixture.flag(3, "\\Deleted").await;
    fixture.maildir("other", &[(1, "x")]);
    fixture.maildir("old", &later);
    assert_eq!([fixture.import("other").await, fixture.import("old").await], [[1, 0, 0], [1, 2, 0]]);
    assert_eq!(fixture.describe("INBOX").await, "1:a 2:b 1029:x 1030:d");
}

#[tokio::test(start_paused = true)]
async fn reused_source_uids_lose_no_mail() {
    let fixture = Fixture::start().await;
    fixture.maildir("old", &THREE);
    fixture.import("old").await;
    fixture.maildir("old", &[(1, "b"), (2, "x")]);
    assert_eq!([fixture.import("old").await, fixture.import("old").await], [[1, 1, 0], [0, 2, 0]]);
    assert_eq!(fixture.describe("INBOX").await, "1:a 2:b 3:c 1029:x");
    fixture.maildir("old", &[(8, "b")]);
    fs::write(fixture.path("old/dovecot-uidlist"), "3 V9 N9\n8 :8.x\n").expect("written");
    assert_eq!(fixture.import("old").await, [0, 1, 0]);
    assert_eq!(counts(&fixture.import_with("old", follow()).await), [0, 1, 1]);
    assert_eq!(fixture.describe("INBOX").await, "1:a 2:b 3:c");
}

#[tokio::test(start_paused = true)]
async fn oversized_message_and_excluded_mailbox_are_counted() {
    let fixture = Fixture::start().await;
    let large = "x".repeat(usize::try_from(MESSAGE_BYTES_MAX).expect("small"));
    fixture.maildir("old", &[(1, "a"), (2, &large), (3, "c")]);
    fixture.maildir("old/.Junk", &THREE);
    let options =
        MoveOptions { excluded: crate::Pattern::new("Junk").into_iter().collect(), ..MoveOptions::default() };
    let report = fixture.import_with("old", options).await;
    let findings: Vec<_> =
        report.findings.iter().map(|finding| (finding.kind, finding.subject.as_str())).collect();
    assert_eq!(findings, [(FindingKind::Failed, "INBOX UID 2"), (FindingKind::Excluded, "Junk")]);
    let expected = Balance { found: 6, stored: 2, skipped: 3, failed: 1, ..Balance::default() };
    assert_eq!((report.balance, fixture.describe("INBOX").await.as_str()), (expected, "1:a 3:c"));
}

#[tokio::test(start_paused = true)]
async fn keyword_over_the_limit_is_reported() {
    let mut fixture = Fixture::start().await;
    let flags = named((0..KEYWORDS_MAX).map(|number| format!("k{number}")));
    fixture.session.append(&MailboxName::inbox(), b"a: b\r\n\r\n", flags).await.expect("appended");
    fixture.maildir("old", &[(1, "a")]);
    fs::rename(fixture.path("old/cur/1.x:2,"), fixture.path("old/cur/1.x:2,a")).expect("renamed");
    fs::write(fixture.path("old/dovecot-keywords"), "0 Extra\n").expect("written");
    let report = fixture.import_with("old", MoveOptions::default()).await;
    let changed = report.findings.iter().find(|finding| finding.kind == FindingKind::Changed);
    assert!(changed.is_some_and(|finding| finding.reason.contains("Extra")), "{report:?}");
    assert_eq!(report.balance.stored, 1);
}

#[tokio::test(start_paused = true)]
async fn numbered_mailbox_keeps_its_name_when_the_other_is_gone() {
    let fixture = Fixture::start().await;
    fixture.maildir("old", &[]);
    fixture.maildir("old/.&AOk-", &[(1, "composed")]);
    fixture.maildir("old/.e&AwE-", &[(1, "decomposed")]);
    assert_eq!(fixture.import_with("old", MoveOptions::default()).await.balance.stored, 2);
    fs::remove_dir_all(fixture.path("old/.&AOk-")).expect("removed");
    let balance = fixture.import_with("old", MoveOptions::default()).await.balance;
    assert_eq!((balance.stored, balance.present, balance.removed), (0, 1, 0));
    assert_eq!(
        [fixture.describe("é").await, fixture.describe("é (2)").await],
        ["1:composed", "1:decomposed"]
    );
}
