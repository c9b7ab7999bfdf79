//! Accounts that are read from and written to real directories.

mod export;
mod maildir;
mod mbox;
mod old_exports;
mod round_trip;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use async_trait::async_trait;
use mailstore::address::Address;
use mailstore::mailbox::SpecialUse;
use mailstore::name::MailboxName;
use mailstore::ports::{AccountExtras, MessageWithContent};
use mailstore::time::InternalDate;
use mailstore::{ModSeq, Uid, UidSet, UidValidity};
use tempfile::TempDir;
use tokio::sync::Semaphore;

use crate::flags::named;
use crate::testing::MemoryTarget;
use crate::{
    AccountIdentity, AccountInventory, Batches, FileTarget, FoundMailbox, ImportError, Layout, Listing,
    MaildirSource, MboxSource, MoveOptions, Mover, Progress, Reader, Report, Source, SourceCounters, State,
    Target,
};

const LAYOUTS: [Layout; 3] = [Layout::Maildir, Layout::NestedMaildir, Layout::Mbox];

#[test]
fn fuzz_corpora_pass_their_checks() {
    for (target, check) in [("mbox", crate::check_mbox as fn(&[u8])), ("uidlist", crate::check_uidlist)] {
        let corpus = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../fuzz/corpus").join(target);
        let files: Vec<_> = fs::read_dir(corpus).expect("a corpus").collect();
        assert!(!files.is_empty());
        for file in files {
            let data = fs::read(file.expect("an entry").path()).expect("a file");
            (0..=data.len()).for_each(|length| check(&data[..length]));
        }
    }
}

/// An account in memory, as a source.
#[derive(Clone, PartialEq, Debug, Default)]
struct Model {
    mailboxes: BTreeMap<MailboxName, ModelMailbox>,
    extras: AccountExtras,
}

#[derive(Clone, PartialEq, Debug)]
struct ModelMailbox {
    special_use: SpecialUse,
    subscribed: bool,
    uid_validity: Option<UidValidity>,
    uid_next: Option<Uid>,
    messages: Vec<MessageWithContent>,
}

impl Model {
    /// Returns an account whose messages, numbered from 1, have these subjects.
    fn of(mailboxes: &[(&str, &[&str])]) -> Self {
        let message = |(subject, uid): (&&str, u32)| MessageWithContent {
            content: format!("Subject: {subject}\r\n\r\nx\r\n").into(),
            flags: named([""; 0]),
            internal_date: InternalDate { seconds: 5, zone_minutes: 0 },
            saved: None,
            uid: Uid::new(uid),
            uidl: None,
        };
        let mailboxes = mailboxes.iter().map(|(name, subjects)| {
            let mailbox = ModelMailbox {
                special_use: SpecialUse::NONE,
                subscribed: true,
                uid_validity: UidValidity::new(7),
                uid_next: Uid::new(10),
                messages: subjects.iter().zip(1..).map(message).collect(),
            };
            (MailboxName::parse(name).expect("a name"), mailbox)
        });
        Self { mailboxes: mailboxes.collect(), extras: AccountExtras::default() }
    }

    fn inbox(&mut self) -> &mut ModelMailbox {
        self.mailboxes.get_mut(&MailboxName::inbox()).expect("INBOX")
    }
}

#[async_trait]
impl Source for Model {
    async fn inventory(&self) -> Result<AccountInventory, ImportError> {
        let mailboxes = self.mailboxes.iter().map(|(name, mailbox)| FoundMailbox {
            name: name.clone(),
            location: name.to_string().into(),
            special_use: mailbox.special_use,
            subscribed: mailbox.subscribed,
        });
        Ok(AccountInventory {
            mailboxes: mailboxes.collect(),
            extras: self.extras.clone(),
            has_exact_subscriptions: true,
            ..AccountInventory::default()
        })
    }

    async fn open(&self, mailbox: &FoundMailbox) -> Result<Box<dyn Reader>, ImportError> {
        Ok(Box::new(self.mailboxes[&mailbox.name].clone()))
    }
}

#[async_trait]
impl Reader for ModelMailbox {
    fn numbers(&self) -> SourceCounters {
        SourceCounters {
            uid_validity: self.uid_validity,
            uid_next: self.uid_next,
            highest_modseq: ModSeq::ZERO,
            messages: u32::try_from(self.messages.len()).expect("few"),
        }
    }

    async fn list(&mut self, _: Option<ModSeq>) -> Result<Listing, ImportError> {
        let messages = self.messages.iter().filter_map(|message| Some((message.uid?, message.flags.clone())));
        Ok(Listing { messages: messages.collect(), ..Listing::default() })
    }

    async fn read(&mut self, uids: &UidSet, batches: &mut Batches) -> Result<(), ImportError> {
        for message in
            self.messages.iter().filter(|message| message.uid.is_some_and(|uid| uids.contains(uid)))
        {
            batches.add(message.clone()).await;
        }
        Ok(())
    }
}

/// A temporary directory.
struct Tree(TempDir);

/// The result of an import.
struct Imported {
    memory: MemoryTarget,
    report: Report,
    /// Each finding as `kind subject`, with paths relative to the tree.
    findings: Vec<String>,
}

impl Tree {
    fn of(files: &[(&str, &str)]) -> Self {
        let tree = Self(tempfile::tempdir().expect("a directory"));
        for (name, content) in files {
            tree.write(name, content);
        }
        tree
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        let path = self.path(name);
        fs::create_dir_all(path.parent().expect("a parent")).expect("created");
        fs::write(path, content).expect("written");
    }

    fn link(&self, name: &str, target: impl AsRef<Path>) {
        std::os::unix::fs::symlink(target, self.path(name)).expect("linked");
    }

    /// Returns every file with its content, and every directory and link.
    fn snapshot(&self) -> BTreeMap<PathBuf, Option<Vec<u8>>> {
        let (mut found, mut pending) = (BTreeMap::new(), vec![self.path("")]);
        while let Some(path) = pending.pop() {
            pending.extend(
                fs::read_dir(&path).into_iter().flatten().map(|entry| entry.expect("an entry").path()),
            );
            found.insert(path.clone(), fs::read(path).ok());
        }
        found
    }

    async fn import(&self, layout: Layout, name: &str) -> Imported {
        let (root, state, memory) = (self.path(name), self.state(), MemoryTarget::default());
        let source: Box<dyn Source> = match layout {
            Layout::Mbox => Box::new(MboxSource::new(root, None, state)),
            Layout::Maildir | Layout::NestedMaildir => Box::new(MaildirSource::new(root, state)),
        };
        let report = self.run(&*source, &memory, &MoveOptions::default()).await.expect("a report");
        let findings =
            report.findings.iter().map(|finding| format!("{} {}", finding.kind.as_str(), finding.subject));
        let mut findings =
            Vec::from_iter(findings.map(|text| text.replace(&*self.path("").to_string_lossy(), "")));
        findings.sort();
        Imported { memory, report, findings }
    }

    /// Exports to `out`.
    async fn export(&self, model: &Model, layout: Layout) -> Report {
        self.export_with(model, layout, "a@one.example", &MoveOptions::default()).await.expect("a report")
    }

    async fn export_with(
        &self,
        model: &Model,
        layout: Layout,
        account: &str,
        options: &MoveOptions,
    ) -> Result<Report, ImportError> {
        let target = FileTarget::new(self.path("out"), layout, AccountIdentity::example(account, 1));
        self.run(model, &target, options).await
    }

    /// Returns an empty state: an export must be safe without one.
    fn state(&self) -> State {
        State::read_only(&self.path("no state")).expect("a state")
    }

    async fn run(
        &self,
        source: &dyn Source,
        target: &dyn Target,
        options: &MoveOptions,
    ) -> Result<Report, ImportError> {
        let mover = Mover {
            source,
            target,
            state: &self.state(),
            options,
            progress: &Progress::default(),
            permits: &Semaphore::new(2),
        };
        mover.run().await
    }
}

impl Imported {
    fn model(&self) -> Model {
        let mailboxes = self.memory.mailboxes.lock();
        let mailboxes = mailboxes.iter().map(|kept| {
            let mailbox = ModelMailbox {
                special_use: kept.mailbox.special_use,
                subscribed: kept.mailbox.subscribed,
                uid_validity: kept.mailbox.uid_validity,
                uid_next: kept.mailbox.uid_next,
                messages: kept.messages.values().cloned().collect(),
            };
            (kept.mailbox.name.clone(), mailbox)
        });
        Model {
            mailboxes: mailboxes.collect(),
            extras: self.memory.extras.lock().last().cloned().unwrap_or_default(),
        }
    }

    fn names_where(&self, test: impl Fn(&ModelMailbox) -> bool) -> Vec<String> {
        let mailboxes = self.model().mailboxes.into_iter();
        mailboxes.filter(|(_, mailbox)| test(mailbox)).map(|(name, _)| name.to_string()).collect()
    }
}
