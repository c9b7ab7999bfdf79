//! Writes one mailbox of an export.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use async_trait::async_trait;
use mailstore::flags::NamedFlags;
use mailstore::import::ImportedMailbox;
use mailstore::ports::MessageWithContent;
use mailstore::{Uid, UidSet, UidValidity};
use parking_lot::Mutex;

use super::{Export, FileTarget, UNVERIFIED, refuse};
use crate::error::ImportError;
use crate::files::blocking;
use crate::files::layout::Layout;
use crate::files::manifest::Line;
use crate::files::write::MailboxFiles;
use crate::report::Finding;
use crate::source::{Reader, SourceCounters};
use crate::target::{Added, Mode, Outcome, Writer};
use crate::uids;

/// The disk space that a file can take beyond its size.
const BLOCK_BYTES: u64 = 4096;

pub(crate) struct FileWriter {
    target: FileTarget,
    mailbox: ImportedMailbox,
    mode: Mode,
    /// The mailbox's path in the manifest.
    key: String,
    present: UidSet,
    /// Messages that must stay as they are. They are not among the present ones.
    unverified: UidSet,
    before_restore: UidSet,
    /// `None` in a dry run, and once the mailbox is finished.
    files: Option<Arc<Mutex<Box<dyn MailboxFiles>>>>,
}

impl FileWriter {
    pub(crate) async fn open(
        target: &FileTarget,
        mailbox: &ImportedMailbox,
        mode: Mode,
    ) -> Result<Self, ImportError> {
        let name = mailbox.name.clone();
        let validity = mailbox.uid_validity.unwrap_or(UidValidity::MIN);
        let files = target.with(move |export| export.open(&name, validity, mode)).await?;
        let key = target.0.layout.path(&mailbox.name);
        let unverified = target.0.unverified(&mailbox.name, &*files);
        let manifest = target.0.manifest.lock();
        let before_restore = manifest.mailboxes.get(&key).map(|record| uids::read(&record.before_restore));
        Ok(Self {
            target: target.clone(),
            mailbox: mailbox.clone(),
            mode,
            key,
            present: files.present().difference(&unverified),
            unverified,
            before_restore: before_restore.unwrap_or_default().intersection(&files.present()),
            files: (mode == Mode::Write).then(|| Arc::new(Mutex::new(files))),
        })
    }

    /// Adds a message by moving the file that holds its content; see [`MailboxFiles::add_file`].
    pub(crate) async fn add_file(
        &self,
        uid: Uid,
        message: MessageWithContent,
        file: PathBuf,
    ) -> Result<(), ImportError> {
        self.change(move |files, _| files.add_file(uid, &message, &file)).await
    }

    /// Completes the files, records them in the manifest, and closes them.
    pub(crate) async fn close(&mut self, uid_next: Option<Uid>) -> Result<(), ImportError> {
        let key = self.key.clone();
        let before_restore = self.before_restore.clone();
        let finish = move |files: &mut dyn MailboxFiles, export: &Export| {
            files.finish(uid_next)?;
            let mut manifest = export.manifest.lock();
            let mut record = manifest.mailboxes.get(&key).cloned().ok_or(io::ErrorKind::NotFound)?;
            let present = files.present();
            record.uid_next = uid_next.map(Uid::get);
            record.messages = Some(present.len());
            record.before_restore = uids::written(&before_restore.intersection(&present));
            manifest.append(&export.root, Line::Mailbox(key, Some(record)))
        };
        let rewrite_bytes = self.files.as_ref().map_or(0, |files| files.lock().rewrite_bytes(uid_next));
        let _claim = self.target.1.claim(&self.target.0.root, rewrite_bytes)?;
        self.change(finish).await?;
        self.files = None;
        Ok(())
    }

    async fn change(
        &self,
        change: impl FnOnce(&mut dyn MailboxFiles, &Export) -> io::Result<()> + Send + 'static,
    ) -> Result<(), ImportError> {
        let (Some(files), path) = (self.files.clone(), self.target.0.root.join(&self.key)) else {
            return Ok(());
        };
        let change =
            move |export: &Export| change(&mut **files.lock(), export).map_err(ImportError::file(&path));
        self.target.with(change).await
    }
}

#[async_trait]
impl Writer for FileWriter {
    fn present(&self) -> UidSet {
        self.present.clone()
    }

    fn before_restore(&self) -> UidSet {
        self.before_restore.clone()
    }

    fn commits_at_finish(&self) -> bool {
        self.target.0.layout == Layout::Mbox
    }

    async fn identify(&mut self, _: &mut dyn Reader, listed: &UidSet) -> Result<(), ImportError> {
        self.before_restore = self.before_restore.difference(listed);
        Ok(())
    }

    async fn add(&mut self, messages: Vec<MessageWithContent>) -> Result<Added, ImportError> {
        let (Some(files), path) = (self.files.clone(), self.target.0.root.join(&self.key)) else {
            return Ok(Added::default());
        };
        let unverified = self.unverified.clone();
        let FileTarget(export, reserves) = self.target.clone();
        blocking(move || {
            let needed: u64 = messages.iter().map(|message| message.content.len() as u64 + BLOCK_BYTES).sum();
            let _claim = reserves.claim(&export.root, needed)?;
            let mut files = files.lock();
            let mut added = Added::default();
            for message in &messages {
                let uid = message.uid.ok_or(ImportError::Unreadable("without a UID"))?;
                if unverified.contains(uid) {
                    let reason = format!("its message with this UID is {UNVERIFIED}");
                    added.refused.push((uid, refuse(&path, reason)));
                    continue;
                }
                let refused = files.add(uid, message).err();
                added.refused.extend(refused.map(|error| (uid, ImportError::file(&path)(error))));
            }
            Ok(added)
        })
        .await
    }

    async fn update(&mut self, flags: Vec<(Uid, NamedFlags)>) -> Result<Outcome, ImportError> {
        self.change(move |files, _| files.update(&flags, &UidSet::new())).await?;
        Ok(Outcome::default())
    }

    async fn finish(&mut self, numbers: SourceCounters, _is_complete: bool) -> Result<Outcome, ImportError> {
        self.close(numbers.uid_next).await?;
        if self.unverified.is_empty() {
            return Ok(Outcome::default());
        }
        let path = self.target.0.root.join(&self.key);
        let reason = format!("kept UID {}: {UNVERIFIED}", uids::written(&self.unverified));
        Ok(Outcome::deferred(Finding::notice(path.display(), reason)))
    }

    async fn remove(&mut self, gone: &UidSet) -> Result<Outcome, ImportError> {
        // Thousands of mailboxes may wait for this step, so their files are not kept open.
        let mut writer = Self::open(&self.target, &self.mailbox, self.mode).await?;
        let removed = gone.len();
        let gone = gone.clone();
        writer.change(move |files, _| files.update(&[], &gone)).await?;
        writer.close(self.mailbox.uid_next).await?;
        Ok(Outcome { removed, ..Outcome::default() })
    }
}
