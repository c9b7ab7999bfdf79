//! Runs mbsync to synchronize an account with a Maildir.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use crate::server::Access;
use crate::{Program, Scratch, mail};

/// An account's local Maildir (mbsync's near side) and its mbsync configuration.
#[derive(Debug)]
pub struct Mbsync {
    scratch: Scratch,
    rules: PathBuf,
}

impl Mbsync {
    /// Starts with an empty Maildir.
    #[must_use]
    pub fn new(access: &Access) -> Self {
        let scratch = Scratch::new();
        let rules = Self::write_rules(&scratch, access);
        Self { rules, scratch }
    }

    /// Points mbsync at another server, to which the account was migrated.
    pub fn switch_server(&mut self, access: &Access) {
        self.rules = Self::write_rules(&self.scratch, access);
    }

    fn write_rules(scratch: &Scratch, access: &Access) -> PathBuf {
        let near = scratch.folder("near");
        let state = scratch.folder("state");
        // A command may block for the storage timeout, which exceeds mbsync's default.
        let rules = format!(
            "IMAPStore far\nTimeout 50\nHost localhost\nPort {port}\nUser \"{user}\"\nPass \"{password}\"\n\
             SSLType IMAPS\nSystemCertificates no\nCertificateFile {ca}\n\n\
             MaildirStore near\nPath {near}/\nInbox {near}/INBOX\nSubFolders Verbatim\n\n\
             Channel all\nFar :far:\nNear :near:\nPatterns *\nCreate Both\nExpunge Both\nSyncState {state}/\n",
            port = access.imaps.port(),
            user = access.user,
            password = access.password,
            ca = access.certificates.ca.display(),
            near = near.display(),
            state = state.display(),
        );
        scratch.file("mbsyncrc", rules)
    }

    /// Synchronizes both sides and returns mbsync's output.
    ///
    /// # Panics
    /// If it fails.
    pub fn run(&self) -> String {
        self.command().succeed()
    }

    /// Returns the command that does so, for a run that may fail.
    #[must_use]
    pub fn command(&self) -> Program {
        Program::new("mbsync")
            .home(self.scratch.path())
            .arguments(["--verbose", "--config"])
            .arguments([&self.rules])
            .arguments(["all"])
    }

    /// Returns the path of the local Maildir.
    #[must_use]
    pub fn near(&self) -> PathBuf {
        self.scratch.join("near")
    }

    /// Returns the path and content of each message of a mailbox, by subject.
    #[must_use]
    pub fn messages(&self, mailbox: &str) -> BTreeMap<String, (PathBuf, Vec<u8>)> {
        let folders = ["cur", "new"].map(|folder| self.near().join(mailbox).join(folder));
        let files = folders.iter().flat_map(|folder| std::fs::read_dir(folder).into_iter().flatten());
        let messages = files.filter_map(|entry| {
            let path = entry.ok()?.path();
            let content = std::fs::read(&path).ok()?;
            Some((mail::header(&content, "Subject")?, (path, content)))
        });
        messages.collect()
    }

    /// Returns the subjects of a mailbox in alphabetical order.
    #[must_use]
    pub fn subjects(&self, mailbox: &str) -> Vec<String> {
        self.messages(mailbox).into_keys().collect()
    }

    /// Adds a message to a local mailbox, as a local client would.
    ///
    /// # Panics
    /// If it cannot be written.
    pub fn add_local(&self, mailbox: &str, subject: &str) {
        let name = format!("1700000000.{subject}.localhost");
        let text = mail::message(subject, "from the near side");
        let text = String::from_utf8_lossy(&text).replace("\r\n", "\n");
        for folder in ["cur", "new", "tmp"] {
            std::fs::create_dir_all(self.near().join(mailbox).join(folder)).expect("a Maildir");
        }
        std::fs::write(self.near().join(mailbox).join("new").join(name), text).expect("a message");
    }

    /// Sets a message's Maildir flag letters.
    ///
    /// # Panics
    /// If it does not exist.
    pub fn mark(&self, mailbox: &str, subject: &str, letters: &str) {
        let messages = self.messages(mailbox);
        let (path, _) = messages.get(subject).expect("the message to mark");
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let (base, _) = name.split_once(":2,").unwrap_or((&name, ""));
        let marked = self.near().join(mailbox).join("cur").join(format!("{base}:2,{letters}"));
        std::fs::rename(path, marked).expect("a new name");
    }
}

/// Returns each file below a directory with its content.
#[must_use]
pub fn snapshot(root: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut files = BTreeMap::new();
    let mut open = vec![root.to_owned()];
    while let Some(folder) = open.pop() {
        for entry in std::fs::read_dir(&folder).into_iter().flatten().flatten() {
            let path = entry.path();
            if path.is_dir() {
                open.push(path);
            } else {
                drop(files.insert(path.clone(), std::fs::read(&path).unwrap_or_default()));
            }
        }
    }
    files
}
