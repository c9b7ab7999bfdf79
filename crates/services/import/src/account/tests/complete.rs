//! Complete exports of an account that changes between the listing of a pass and its reads.

mod archive;
mod filing;

use mailstore::annotation::EntryName;
use mailstore::ports::export::EXPORT_MESSAGES_MAX;
use mailstore::ports::{ExportItem, ImportedAnnotation};
use serde_json::{Map, Value, json};

use super::*;
use crate::AccountIdentity;

impl Fixture {
    async fn complete_export(&self) -> CompleteExport {
        let info = self.account.storage.account_show(&self.account.selector).await;
        let identity = AccountIdentity::new(&info.expect("an account").account, None);
        CompleteExport::new(self.account.clone(), identity, self.path("out"), Vec::new()).expect("empty")
    }

    async fn items(&self) -> Vec<ExportItem> {
        let items = self.account.storage.export_items(&self.account.selector).await;
        items.expect("listed")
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
        let create = MailboxCommand::Create { name: name(mailbox), special_use: SpecialUse::NONE };
        self.session.mailbox(create).await.expect("created");
        for subject in subjects {
            let mailbox = name(mailbox);
            let text = text(subject);
            let append = self.session.append(&mailbox, text.as_bytes(), NamedFlags::default());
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
    let mut fixture = Fixture::start().await;
    // They fill more than one response, which must not cut off the expunged one.
    for number in 0..300 {
        fixture.append(&format!("{number}\r\nX: {}", "x".repeat(4000))).await;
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
    let mut fixture = Fixture::start().await;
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
    assert_eq!(listed(&report.findings), ["notice Deleted UID 1", "notice Moved UID 1"]);
    let validity = fixture.mailbox("Deleted").await.expect("a mailbox").uid_validity;
    let namesake = format!("Maildir/.Deleted ({})/cur", validity.get());
    assert_eq!(fixture.exported(&namesake), ["kept", "moved"]);
    assert_eq!(fixture.exported("Maildir/cur"), ["kept"]);
    assert_eq!(fixture.exported("deleted"), ["deleted"]);
    assert_eq!(fixture.description()["deleted"][0]["mailbox"], "Deleted");
}

#[tokio::test(start_paused = true)]
async fn mail_that_escapes_five_passes_is_named() {
    let mut fixture = Fixture::start().await;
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
    assert_eq!(listed(&report.findings).last().expect("a finding"), "failed 5 UID 1");
    assert_eq!(fixture.description()["complete"], false);
}

#[tokio::test(start_paused = true)]
async fn mail_that_leaves_the_account_is_named_however_much_arrives() {
    let mut fixture = Fixture::start().await;
    fixture.create("Work", &["one", "two"]).await;
    let (report, passes) = fixture
        .export_during(async |fixture, pass| {
            if pass == 1 {
                fixture.delete("Work").await;
                let Account { storage, selector } = &fixture.account;
                storage.deleted_purge(selector).await.expect("purged");
                // The same content does not make them the same messages.
                fixture.create("Work", &["one", "two", "three"]).await;
            }
        })
        .await;
    assert_eq!((passes, report.balance.stored, report.balance.failed), (2, 3, 2));
    assert_eq!(listed(&report.findings), ["failed Work UID 1:2"]);
    assert!(report.findings[0].reason.starts_with("left the account"));
    assert_eq!(fixture.description()["complete"], false);
}

#[tokio::test(start_paused = true)]
async fn pass_is_final_if_what_it_missed_is_already_written() {
    let mut fixture = Fixture::start().await;
    fixture.create("1", &["restless"]).await;
    fixture.create("Work", &["slow"]).await;
    let (report, passes) = fixture
        .export_during(async |fixture, pass| {
            // The first pass still reads the moved message in its old place, and the second finds the new one gone.
            let [from, to] = [pass, pass + 1].map(|number| number.to_string());
            fixture.create(&to, &[]).await;
            fixture.move_all(&from, &to).await;
            fixture.delete(if pass == 1 { "Work" } else { &from }).await;
        })
        .await;
    assert_eq!((counts(&report), passes), ([2, 0, 0], 2));
    assert_eq!(listed(&report.findings), ["notice 2 UID 1", "notice Work UID 1"]);
}

#[tokio::test(start_paused = true)]
async fn mailbox_that_a_later_pass_finds_is_described_under_its_name_in_the_maildir() {
    let mut fixture = Fixture::start().await;
    fixture.create("Work", &["one"]).await;
    let (report, _) = fixture
        .export_during(async |fixture, pass| {
            if pass > 1 {
                return;
            }
            fixture.create("New", &[]).await;
            fixture.move_all("Work", "New").await;
            fixture.delete("Work").await;
            fixture.create("Work", &[]).await;
            let extras = AccountExtras {
                annotations: vec![ImportedAnnotation {
                    mailbox: Some(name("Work")),
                    entry: EntryName::parse("/private/comment").expect("an entry"),
                    value: "second".into(),
                }],
                rights: vec![ImportedGrant {
                    mailbox: name("New"),
                    to: None,
                    rights: Rights::parse("lr").expect("rights"),
                    denied: Rights::NONE,
                }],
                ..AccountExtras::default()
            };
            let Account { storage, selector } = &fixture.account;
            storage.import_extras(selector, extras).await.expect("stored");
        })
        .await;
    assert_eq!(fixture.exported("Maildir/.New/cur"), ["one"]);
    let validity = fixture.mailbox("Work").await.expect("a mailbox").uid_validity;
    let namesake = format!("Work ({})", validity.get());
    let description = fixture.description();
    let mailboxes = description["mailboxes"].as_array().expect("a list");
    assert_eq!(mailboxes.len(), report.mailboxes);
    for name in ["Work", "New", namesake.as_str()] {
        assert!(mailboxes.iter().any(|mailbox| mailbox["name"] == name), "{name}");
    }
    assert_eq!(
        description["annotations"],
        json!([{ "mailbox": namesake, "entry": "/private/comment", "value": "second" }])
    );
    assert_eq!(description["rights"][0]["mailbox"], "New");
}

#[tokio::test(start_paused = true)]
async fn large_mailbox_is_listed_in_parts_and_written_whole() {
    let mut fixture = Fixture::start().await;
    let count = u32::try_from(EXPORT_MESSAGES_MAX + 1).expect("a count");
    let messages: Vec<_> = (1..=count).map(|uid| (uid, "alike")).collect();
    fixture.import_untracked(count + 1, &messages).await;
    let items = fixture.items().await;
    let parts = items.iter().filter(|item| matches!(item, ExportItem::Messages(..)));
    assert_eq!(parts.count(), 2);
    let (report, passes) = fixture.export_during(async |_, _| {}).await;
    assert_eq!((counts(&report), passes), ([u64::from(count), 0, 0], 1));
}

#[tokio::test(start_paused = true)]
async fn failure_to_list_again_leaves_the_missed_mail_named() {
    let mut fixture = Fixture::start().await;
    fixture.create("Work", &["one"]).await;
    let export = fixture.complete_export().await;
    let mut first = Some(fixture.items().await);
    fixture.delete("Work").await;
    let list = async || first.take().ok_or(StoreError::OutcomeUnknown);
    let exported = Box::pin(export.run_with(Map::new(), list)).await;
    assert_eq!(
        listed(&exported.expect("exported").report.findings),
        ["failed Work UID 1", "failed another pass"]
    );
}
