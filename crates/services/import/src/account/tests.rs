//! Imports from Maildirs into a simulated storage node.

mod complete;
mod extras;
mod messages;
mod removals;
mod returning;

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use mailstore::account::Restoration;
use mailstore::address::Address;
use mailstore::backend::{BackendChange, BackendServer};
use mailstore::command::{AccountCommand, Command, MailboxCommand, MessageCommand};
use mailstore::flags::{FlagOperation, KEYWORDS_MAX};
use mailstore::import::ImportedMailbox;
use mailstore::mailbox::{Mailbox, SpecialUse};
use mailstore::name::MailboxName;
use mailstore::ports::{AccountExtras, ImportedGrant, ScriptAdministration};
use mailstore::rights::Rights;
use mailstore::script::ScriptName;
use mailstore::time::InternalDate;
use mailstore::undelete::DeletedQuery;
use mailstore::{ModSeq, UidValidity};
use simulation::{Session, World, WorldOptions};
use tokio::sync::Semaphore;

use super::*;
use crate::flags::{named, names};
use crate::stable_names::StableNames;
use crate::state::Seen;
use crate::testing::MemoryTarget;
use crate::{
    Balance, Finding, FindingKind, MailLocation, MaildirSource, Mode, MoveOptions, Mover, Progress, Report,
    Source, State, Target,
};

const USER: &str = "anna@example.org";
const MESSAGE_BYTES_MAX: u64 = 4096;

struct Fixture {
    world: World,
    session: Session,
    account: Account,
    folder: tempfile::TempDir,
}

fn name(text: &str) -> MailboxName {
    MailboxName::parse(text).expect("a name")
}

fn text(subject: &str) -> String {
    format!("Subject: {subject}\r\n\r\ntext\r\n")
}

/// Returns stored, present and removed.
fn counts(report: &Report) -> [u64; 3] {
    let Balance { stored, present, removed, .. } = report.balance;
    assert!(report.is_complete(), "{report:?}");
    assert_eq!(report.balance.found, stored + present);
    [stored, present, removed]
}

/// Returns each finding as `kind subject`.
fn listed(findings: &[Finding]) -> Vec<String> {
    findings.iter().map(|finding| format!("{} {}", finding.kind.as_str(), finding.subject)).collect()
}

fn follow() -> MoveOptions {
    MoveOptions { follow_source: true, ..MoveOptions::default() }
}

impl Fixture {
    async fn start() -> Self {
        let mut world = World::new(&WorldOptions::single(1));
        let options = &mut world.machine_mut("node-1").options;
        options.node.message_bytes_max = MESSAGE_BYTES_MAX;
        options.node.undelete.retention = Some(Duration::from_hours(24));
        world.boot_all().await.expect("an empty disk starts");
        let id = world.add_account(USER, "password").await.expect("an account");
        Self {
            session: world.session(USER, "password").await.expect("a login"),
            account: Account { storage: Arc::new(world.router()), selector: AccountSelector::Id(id) },
            world,
            folder: tempfile::tempdir().expect("a directory"),
        }
    }

    fn path(&self, path: &str) -> PathBuf {
        self.folder.path().join(path)
    }

    /// Replaces a Maildir by one with UIDVALIDITY 7 and these UIDs and subjects.
    fn maildir(&self, path: &str, messages: &[(u32, &str)]) {
        let path = self.path(path);
        if path.join("cur").exists() {
            fs::remove_dir_all(path.join("cur")).expect("removed");
        }
        for part in ["cur", "new"] {
            fs::create_dir_all(path.join(part)).expect("created");
        }
        let mut list = format!("3 V7 N{}\n", messages.last().map_or(1, |(uid, _)| uid + 1));
        for (uid, subject) in messages {
            fs::write(path.join(format!("cur/{uid}.x:2,")), text(subject)).expect("written");
            list += &format!("{uid} :{uid}.x\n");
        }
        fs::write(path.join("dovecot-uidlist"), list).expect("written");
    }

    fn state(&self, source: &str, mode: Mode) -> State {
        State::open_for(&self.path(&format!("{source}.state").replace('/', "-")), source, mode)
            .expect("a state")
    }

    fn target(&self, source: &str, options: &MoveOptions, state: &State) -> AccountTarget {
        let location: MailLocation =
            format!("maildir:{}", self.path(source).display()).parse().expect("a place");
        AccountTarget::new(self.account.clone(), location.source_id(USER, None), options, state.clone())
    }

    /// Imports a Maildir, after a dry run that must predict the balance and change nothing.
    async fn import_with(&self, source: &str, options: MoveOptions) -> Report {
        let run = async |mode| {
            let (options, state) = (MoveOptions { mode, ..options.clone() }, self.state(source, mode));
            let maildir = StableNames {
                source: Box::new(MaildirSource::new(self.path(source), state.clone())),
                state: state.clone(),
            };
            copy(&maildir, &self.target(source, &options, &state), &state, &options).await
        };
        let tree = async || self.account.storage.mailbox_list(&self.account.selector).await;
        let before = tree().await;
        let predicted = run(Mode::DryRun).await;
        assert_eq!(tree().await, before);
        let report = run(Mode::Write).await;
        assert_eq!((predicted.balance, predicted.is_complete()), (report.balance, report.is_complete()));
        report
    }

    async fn import(&self, source: &str) -> [u64; 3] {
        counts(&self.import_with(source, MoveOptions::default()).await)
    }

    /// Stores messages in INBOX as a restore or an older version's import does.
    async fn import_untracked(&self, uid_next: u32, messages: &[(u32, &str)]) {
        let Account { storage, selector } = &self.account;
        let mailbox = ImportedMailbox {
            name: MailboxName::inbox(),
            special_use: SpecialUse::NONE,
            subscribed: true,
            uid_validity: UidValidity::new(7),
            uid_next: Uid::new(uid_next),
            highest_modseq: ModSeq::ZERO,
        };
        let id = storage.import_mailbox(selector, mailbox).await.expect("a mailbox").mailbox;
        let messages = messages.iter().map(|(uid, subject)| MessageWithContent {
            content: text(subject).into(),
            flags: NamedFlags::default(),
            internal_date: InternalDate { seconds: 0, zone_minutes: 0 },
            saved: None,
            uid: Uid::new(*uid),
            uidl: None,
        });
        storage.import_messages(selector, id, messages.collect()).await.expect("stored");
    }

    async fn mailbox(&self, text: &str) -> Option<Mailbox> {
        let tree = self.account.storage.mailbox_list(&self.account.selector).await;
        let mut entries = tree.expect("a tree").entries.into_iter();
        entries.find(|entry| entry.name == name(text))?.mailbox
    }

    /// Returns the UIDs, subjects and flags of a mailbox.
    async fn describe(&self, mailbox: &str) -> String {
        let id = self.mailbox(mailbox).await.expect("a mailbox").id;
        let mut uids = self.account.list(id, Uid::MIN).await.expect("a list").into_keys().collect();
        let messages = self.account.read_batch(id, &mut uids).await.expect("messages");
        let describe = messages.into_iter().map(|(uid, message)| {
            let message = message.expect("content");
            let text = String::from_utf8_lossy(&message.content);
            let subject = text.lines().find_map(|line| line.strip_prefix("Subject: "));
            format!(
                "{}:{}{}",
                uid.get(),
                subject.unwrap_or_default(),
                names(&message.flags).collect::<String>()
            )
        });
        describe.collect::<Vec<_>>().join(" ")
    }

    async fn undeletable(&self) -> u64 {
        let Account { storage, selector } = &self.account;
        storage.deleted_list(selector, &DeletedQuery::default()).await.expect("a list").messages
    }

    async fn append(&mut self, subject: &str) {
        let (inbox, text) = (MailboxName::inbox(), text(subject));
        self.session.append(&inbox, text.as_bytes(), NamedFlags::default()).await.expect("appended");
    }

    async fn flag(&mut self, uid: u32, flag: &str) {
        let mailbox = self.mailbox("INBOX").await.expect("a mailbox").id;
        let store = MessageCommand::Store {
            mailbox,
            uids: Uid::new(uid).into_iter().collect(),
            operation: FlagOperation::Add,
            flags: named([flag]),
            unchanged_since: None,
        };
        for command in [store, MessageCommand::Expunge { mailbox, uids: None }] {
            self.session.change(command).await.expect("accepted");
        }
    }
}

async fn copy(source: &dyn Source, target: &dyn Target, state: &State, options: &MoveOptions) -> Report {
    let mover =
        Mover { source, target, state, options, progress: &Progress::default(), permits: &Semaphore::new(2) };
    mover.run().await.expect("a report")
}

const THREE: [(u32, &str); 3] = [(1, "a"), (2, "b"), (3, "c")];
