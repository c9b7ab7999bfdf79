//! Mail that the user deleted or moved and that reappears at the source under another UID.

use super::*;

impl Fixture {
    /// Imports three messages, of which the user deletes `b` and moves `c` to Archive.
    async fn after_tidying() -> Self {
        let mut fixture = Self::start().await;
        fixture.maildir("old", &THREE);
        fixture.maildir("old/.Archive", &[]);
        fixture.import("old").await;
        fixture.flag(2, "\\Deleted").await;
        let mailbox = fixture.mailbox("INBOX").await.expect("a mailbox").id;
        let uids: UidSet = Uid::new(3).into_iter().collect();
        let target = name("Archive");
        fixture.session.change(MessageCommand::Move { mailbox, uids, target }).await.expect("moved");
        fixture
    }

    /// Gives a Maildir another UIDVALIDITY.
    fn renumber(&self, path: &str, validity: u32) {
        let path = self.path(path).join("dovecot-uidlist");
        let list = fs::read_to_string(&path).expect("a list");
        fs::write(path, list.replace("V7", &format!("V{validity}"))).expect("written");
    }

    async fn subjects(&self, mailbox: &str) -> String {
        self.describe(mailbox).await.chars().filter(char::is_ascii_lowercase).collect()
    }

    /// Imports and returns the findings that affect the exit code.
    async fn losses(&self) -> Vec<String> {
        let mut findings = self.import_with("old", MoveOptions::default()).await.findings;
        findings.retain(|finding| finding.kind.is_loss());
        listed(&findings)
    }
}

#[tokio::test(start_paused = true)]
async fn removed_mail_does_not_return_after_a_new_uidvalidity() {
    let fixture = Fixture::after_tidying().await;
    for (validity, expected) in [(8, [1, 3, 0]), (9, [0, 4, 0])] {
        fixture.maildir("old", &[(1, "c"), (2, "d"), (3, "a"), (4, "b")]);
        fixture.renumber("old", validity);
        assert_eq!([fixture.import("old").await, fixture.import("old").await], [expected, [0, 4, 0]]);
        assert_eq!([fixture.subjects("INBOX").await, fixture.subjects("Archive").await], ["ad", "c"]);
    }
}

#[tokio::test(start_paused = true)]
async fn removed_mail_does_not_return_when_files_are_renumbered() {
    let fixture = Fixture::after_tidying().await;
    fixture.maildir("old", &[(1, "b"), (2, "c"), (3, "a")]);
    fs::remove_file(fixture.path("old.state")).expect("removed");
    assert_eq!(fixture.import("old").await, [0, 3, 0]);
    assert_eq!(fixture.subjects("INBOX").await, "a");
}

#[tokio::test(start_paused = true)]
async fn purged_mail_that_may_have_returned_is_reported_once() {
    let fixture = Fixture::after_tidying().await;
    fixture.account.storage.deleted_purge(&fixture.account.selector).await.expect("purged");
    fixture.renumber("old", 8);
    assert_eq!(fixture.losses().await, ["changed INBOX UID 2"]);
    fixture.maildir("old", &[(1, "a"), (2, "b"), (3, "c"), (4, "d")]);
    fixture.renumber("old", 8);
    assert_eq!(fixture.import("old").await, [1, 3, 0]);
    assert_eq!(fixture.subjects("INBOX").await, "abd");
}

/// The source gets such a message from `export --only-new`.
#[tokio::test(start_paused = true)]
async fn copy_of_deleted_local_mail_is_reported() {
    let mut fixture = Fixture::start().await;
    fixture.maildir("old", &[(1, "a")]);
    fixture.import("old").await;
    fixture.append("x").await;
    let next = fixture.mailbox("INBOX").await.and_then(|inbox| inbox.uid_next).expect("a UID");
    fixture.flag(next.get() - 1, "\\Deleted").await;
    fixture.maildir("old", &[(1, "a"), (2, "x"), (3, "y")]);
    assert_eq!(fixture.losses().await, ["changed INBOX UID 2"]);
}

#[tokio::test(start_paused = true)]
async fn renamed_mailbox_is_followed_and_deleted_mailbox_is_reported() {
    let mut fixture = Fixture::start().await;
    fixture.maildir("old", &[]);
    fixture.maildir("old/.Work", &[(1, "w")]);
    fixture.maildir("old/.Old", &[(1, "o")]);
    fixture.import("old").await;
    let rename = MailboxCommand::Rename { from: name("Work"), to: name("Done") };
    for command in [rename, MailboxCommand::Delete { name: name("Old") }] {
        fixture.session.mailbox(command).await.expect("accepted");
    }
    fixture.account.storage.deleted_purge(&fixture.account.selector).await.expect("purged");
    fixture.renumber("old/.Work", 8);
    assert_eq!(fixture.losses().await, ["changed Old UID 1"]);
    assert_eq!((fixture.mailbox("Work").await, fixture.subjects("Done").await), (None, "w".to_owned()));
}
