//! Migrations between file formats.

use std::fs;
use std::path::Path;

use mailstore::name::MailboxName;
use tokio::sync::Semaphore;

use super::{MoveOptions, Mover, Progress};
use crate::files::{FileTarget, Layout};
use crate::maildir::MaildirSource;
use crate::mbox::MboxSource;
use crate::report::Report;
use crate::source::Source;
use crate::state::State;
use crate::target::Target;
use crate::testing::MemoryTarget;

fn state(folder: &Path, name: &str) -> State {
    State::open(&folder.join(name)).expect("a state")
}

async fn run(source: &dyn Source, target: &dyn Target, state: &State, options: &MoveOptions) -> Report {
    let mover =
        Mover { source, target, state, options, progress: &Progress::default(), permits: &Semaphore::new(2) };
    let report = mover.run().await.expect("a report");
    assert!(report.is_complete(), "{report:?}");
    report
}

/// Creates files with these names and contents.
fn write(root: &Path, files: &[(&str, &str)]) {
    for (name, text) in files {
        let path = root.join(name);
        fs::create_dir_all(path.parent().expect("a folder")).expect("made");
        if let Some((folder, _)) = name.split_once("cur/") {
            fs::create_dir_all(root.join(folder).join("new")).expect("made");
        }
        fs::write(path, text).expect("written");
    }
}

/// UIDs with holes, keywords, subscriptions, a file that Dovecot has not numbered yet, and one that is gone.
const DOVECOT: [(&str, &str); 9] = [
    ("cur/17.M1.host:2,Sa", "Subject: one\n\nx\n"),
    ("cur/18.M2.host:2,F", "Subject: two\n\nx\n"),
    ("new/19.M3.host", "Subject: new\n\nx\n"),
    ("dovecot-uidlist", "3 V7 N30 Gx\n3 :17.M1.host:2,\n9 :18.M2.host\n12 :gone\n"),
    ("dovecot-keywords", "0 $Work\n"),
    ("subscriptions", "Old.2024\nGone\n"),
    (".Old.2024/cur/5.x:2,RS", "Subject: old\n\nx\n"),
    (".Old.2024/dovecot-uidlist", "3 V8 N6\n5 W20 P00000005 :5.x\n"),
    (".Sent/cur/1.y:2,", "Subject: sent\n\nx\n"),
];

const MOVED: [&str; 3] = [
    "INBOX: 3 (\\Seen $Work) Subject: one, 9 (\\Flagged) Subject: two, 30 () Subject: new",
    "Old/2024: 5 (\\Answered \\Seen) Subject: old",
    "Sent: 1 () Subject: sent",
];

#[tokio::test]
async fn maildir_survives_conversion_through_all_formats() {
    let folder = tempfile::tempdir().expect("a directory");
    let root = folder.path();
    write(&root.join("old"), &DOVECOT);
    let options = MoveOptions::default();
    let old = MaildirSource::new(root.join("old"), state(root, "a"));
    let account = crate::AccountIdentity::example("anna@example.org", 1);
    let maildir = FileTarget::new(root.join("maildir"), Layout::Maildir, account.clone());
    assert_eq!(run(&old, &maildir, &state(root, "b"), &options).await.balance.stored, 5);
    let maildir = MaildirSource::new(root.join("maildir"), state(root, "c"));
    let mbox = FileTarget::new(root.join("mbox"), Layout::Mbox, account);
    run(&maildir, &mbox, &state(root, "d"), &options).await;
    let mbox = MboxSource::new(root.join("mbox"), None, state(root, "e"));
    let memory = MemoryTarget::default();
    run(&mbox, &memory, &state(root, "f"), &options).await;
    assert_eq!(memory.shown(), MOVED);
    let direct = MemoryTarget::default();
    run(&old, &direct, &state(root, "g"), &options).await;
    assert_eq!(direct.shown(), MOVED);
    let extras = direct.extras.lock();
    let subscriptions = extras.iter().flat_map(|extras| &extras.subscriptions);
    assert_eq!(subscriptions.map(MailboxName::as_str).collect::<Vec<_>>(), ["Gone"]);
    let mailboxes = direct.mailboxes.lock();
    let subscribed = mailboxes.iter().filter(|kept| kept.mailbox.subscribed);
    assert_eq!(subscribed.map(|kept| kept.mailbox.name.as_str()).collect::<Vec<_>>(), ["Old/2024"]);
}

#[tokio::test]
async fn second_run_copies_changes_and_never_empties_a_mailbox() {
    let folder = tempfile::tempdir().expect("a directory");
    let root = folder.path();
    write(&root.join("old"), &DOVECOT);
    let old = MaildirSource::new(root.join("old"), state(root, "a"));
    let (memory, states, mut options) = (MemoryTarget::default(), state(root, "b"), MoveOptions::default());
    run(&old, &memory, &states, &options).await;
    assert_eq!(run(&old, &memory, &states, &options).await.balance.stored, 0);
    let cur = root.join("old/cur");
    fs::rename(cur.join("17.M1.host:2,Sa"), cur.join("17.M1.host:2,T")).expect("renamed");
    fs::remove_file(cur.join("18.M2.host:2,F")).expect("removed");
    fs::remove_file(root.join("old/.Sent/cur/1.y:2,")).expect("removed");
    write(&root.join("old"), &[("new/20.M4.host", "Subject: newer\n\nx\n")]);
    options.only_new = true;
    assert_eq!(run(&old, &memory, &states, &options).await.balance.stored, 1);
    let [inbox, ..] = memory.shown().try_into().unwrap_or(["", "", ""].map(str::to_owned));
    assert_eq!(
        inbox,
        format!("{}, 31 () Subject: newer", MOVED[0]),
        "--only-new must not change existing messages"
    );
    options.only_new = false;
    let report = run(&old, &memory, &states, &options).await;
    let notices: Vec<_> = report.findings.iter().map(|finding| finding.subject.as_str()).collect();
    assert_eq!((notices, report.balance.removed), (vec!["Sent"], 1));
    let expected =
        ["INBOX: 3 (\\Deleted) Subject: one, 30 () Subject: new, 31 () Subject: newer", MOVED[1], MOVED[2]];
    assert_eq!(memory.shown(), expected);
}

#[tokio::test]
async fn exclude_and_into_select_and_rename_mailboxes() {
    let folder = tempfile::tempdir().expect("a directory");
    let root = folder.path();
    write(&root.join("old"), &DOVECOT);
    let old = MaildirSource::new(root.join("old"), state(root, "a"));
    let options = MoveOptions {
        excluded: ["Old*"].into_iter().filter_map(|name| crate::Pattern::new(name).ok()).collect(),
        into: MailboxName::parse("Before").ok(),
        ..MoveOptions::default()
    };
    let memory = MemoryTarget::default();
    run(&old, &memory, &state(root, "b"), &options).await;
    let names = memory.shown();
    let names: Vec<_> = names.iter().filter_map(|shown| shown.split(':').next()).collect();
    assert_eq!(names, ["Before/Sent", "Before"]);
}

#[tokio::test]
async fn target_that_removes_nothing_does_not_suggest_follow_source() {
    let folder = tempfile::tempdir().expect("a directory");
    let root = folder.path();
    write(&root.join("old"), &DOVECOT);
    let old = MaildirSource::new(root.join("old"), state(root, "a"));
    let (memory, states, options) = (MemoryTarget::default(), state(root, "b"), MoveOptions::default());
    run(&old, &memory, &states, &options).await;
    fs::remove_dir_all(root.join("old/.Old.2024")).expect("removed");
    fs::remove_file(root.join("old/.Sent/cur/1.y:2,")).expect("removed");
    let findings = run(&old, &memory, &states, &options).await.findings;
    assert_eq!(findings.len(), 2, "{findings:?}");
    assert!(findings.iter().all(|finding| !finding.reason.contains("--follow-source")));
}
