//! Complete exports of an account that changes between the listing of a pass and its reads.

use serde_json::{Map, Value};

use super::*;
use crate::AccountIdentity;

impl Fixture {
    async fn complete_export(&self) -> CompleteExport {
        let info = self.account.storage.account_show(&self.account.selector).await;
        let identity = AccountIdentity::new(&info.expect("an account").account, None);
        CompleteExport::new(self.account.clone(), identity, self.path("out"), Vec::new()).expect("empty")
    }

    /// Runs `change` after each listing, with the number of the pass. Returns the report and the number of passes.
    async fn export_during(&mut self, mut change: impl AsyncFnMut(&mut Self, usize)) -> (Report, usize) {
        let export = self.complete_export().await;
        let mut passes = 0;
        let list = async || {
            let items = self.account.storage.export_items(&self.account.selector).await;
            passes += 1;
            Box::pin(change(self, passes)).await;
            items
        };
        let exported = Box::pin(export.run_with(Map::new(), list)).await;
        (exported.expect("exported").report, passes)
    }

    async fn create(&mut self, mailbox: &str, subjects: &[&str]) {
        let create = MailboxCommand::Create {
            name: name(mailbox),
            special_use: SpecialUse::NONE,
        };
        self.session.mailbox(create).await.expect("created");
        for subject in subjects {
            let mailbox = name(mailbox);
            let text = text(subject);
            let append = self
                .session
                .append(&mailbox, text.as_bytes(), NamedFlags::default());
            append.await.expect("appended");
        }
    }

    async fn move_all(&mut self, from: &str, to: &str) {
        let command = MessageCommand::Move {
            mailbox: self.mailbox(from).await.expect("a mailbox").id,
            uids: UidSet::range(Uid::MIN, Uid::MAX),
            target: name(to),
        };
        self.session.change(command).await.expect("moved");
    }

    async fn delete(&mut self, mailbox: &str) {
        let delete = MailboxCommand::Delete { name: name(mailbox) };
        self.session.mailbox(delete).await.expect("deleted");
    }

    /// Returns the subjects in a directory of the export, sorted.
    fn exported(&self, directory: &str) -> Vec<String> {
        let files = fs::read_dir(self.path("out").join(directory)).expect("a directory");
        let texts = files.map(|file| fs::read_to_string(file.expect("a file").path()).expect("text"));
        let mut subjects: Vec<_> = texts
            .filter_map(|text| Some(text.lines().next()?.strip_prefix("Subject: ")?.to_owned()))
            .collect();
        subjects.sort();
        subjects
    }

    fn description(&self) -> Value {
        serde_json::from_slice(&fs::read(self.path("out/account.json")).expect("a file")).expect("JSON")
    }
}

#[tokio::test(start_paused = true)]
async fn arrivals_flags_and_fresh_expunges_need_no_second_pass() {
    let mut fixture = Fixture::start(FeatureLevel::NEWEST).await;
    // They fill more than one response, which must not cut off the expunged one.
    for number in 0..300 {
        fixture
            .append(&format!("{number}\r\nX: {}", "x".repeat(4000)))
            .await;
    }
    let (report, passes) = fixture
        .export_during(async |fixture, _| {
            fixture.append("late").await;
            fixture.flag(1, "\\Deleted").await;
            fixture.flag(2, "\\Seen").await;
        })
        .await;
    assert_eq!((counts(&report), passes), ([300, 0, 0], 1));
    assert_eq!(fixture.exported("Maildir/cur").len(), 300);
}

#[tokio::test(start_paused = true)]
async fn mail_that_leaves_with_its_mailbox_is_found_by_the_next_pass() {
    let mut fixture = Fixture::start(FeatureLevel::NEWEST).await;
    fixture.append("kept").await;
    fixture.create("Moved", &["moved"]).await;
    fixture.create("Deleted", &["deleted"]).await;
    let (report, passes) = fixture
        .export_during(async |fixture, pass| {
            if pass == 1 {
                fixture.delete("Deleted").await;
                fixture.create("Deleted", &[]).await;
                fixture.move_all("Moved", "Deleted").await;
                fixture.delete("Moved").await;
                fixture.move_all("INBOX", "Deleted").await;
            }
        })
        .await;
    assert_eq!((counts(&report), passes), ([4, 0, 0], 2));
    assert_eq!(
        listed(&report.findings),
        ["notice Deleted UID 1", "notice Moved UID 1"]
    );
    let validity = fixture.mailbox("Deleted").await.expect("a mailbox").uid_validity;
    let namesake = format!("Maildir/.Deleted ({})/cur", validity.get());
    assert_eq!(fixture.exported(&namesake), ["kept", "moved"]);
    assert_eq!(fixture.exported("Maildir/cur"), ["kept"]);
    assert_eq!(fixture.exported("deleted"), ["deleted"]);
    assert_eq!(fixture.description()["deleted"][0]["mailbox"], "Deleted");
}

#[tokio::test(start_paused = true)]
async fn mail_that_escapes_five_passes_is_named() {
    let mut fixture = Fixture::start(FeatureLevel::NEWEST).await;
    fixture.create("1", &["restless"]).await;
    let (report, passes) = fixture
        .export_during(async |fixture, pass| {
            let [from, to] = [pass, pass + 1].map(|number| number.to_string());
            fixture.create(&to, &[]).await;
            fixture.move_all(&from, &to).await;
            fixture.delete(&from).await;
        })
        .await;
    assert_eq!((passes, report.balance.failed), (5, 1));
    assert_eq!(
        listed(&report.findings).last().expect("a finding"),
        "failed 5 UID 1"
    );
    assert_eq!(fixture.description()["complete"], false);
}

#[tokio::test(start_paused = true)]
async fn mail_that_leaves_the_account_fails_the_export() {
    let mut fixture = Fixture::start(FeatureLevel::NEWEST).await;
    fixture.create("Work", &["one", "two"]).await;
    let (report, passes) = fixture
        .export_during(async |fixture, pass| {
            if pass == 1 {
                fixture.delete("Work").await;
                let Account { storage, selector } = &fixture.account;
                storage.deleted_purge(selector).await.expect("purged");
            }
        })
        .await;
    assert_eq!((passes, report.balance.failed), (2, 2));
    assert_eq!(fixture.description()["complete"], false);
}

#[tokio::test(start_paused = true)]
async fn leader_that_cannot_list_the_queue_fails_the_export() {
    let fixture = Fixture::start(FeatureLevel::NEWEST).await;
    let list = async || Err(StoreError::Internal("it runs an older version".to_owned()));
    let exported = Box::pin(fixture.complete_export().await.run_with(Map::new(), list)).await;
    let error = log_lines::with_causes(&exported.expect_err("no export"));
    assert!(
        error.contains("queue") && error.contains("older version"),
        "{error}"
    );
    assert!(!fixture.path("out").exists());
}
