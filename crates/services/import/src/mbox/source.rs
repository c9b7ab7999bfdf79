//! An account whose mailboxes are mbox files.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::fs::{self, File};
use std::io::{self, BufReader, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use async_trait::async_trait;
use mailstore::mailbox::SpecialUse;
use mailstore::time::InternalDate;
use parking_lot::Mutex;

use crate::error::ImportError;
use crate::files::inventory::{Candidate, InventoryBuilder, Records, path_of, read_subscriptions};
use crate::files::reader::{Content, Listed, Location, MailboxInventory};
use crate::files::{blocking, check_length, walk};
use crate::mbox::scan::{Contents, Entry, is_takeout, scan};
use crate::mbox::separator::Sender;
use crate::mbox::status::Writer;
use crate::mbox::takeout::{self, Language};
use crate::mbox::tree::{self, Kind, NOT_MBOX};
use crate::message::sent;
use crate::names::decoded;
use crate::report::{Finding, FindingKind};
use crate::source::{AccountInventory, FoundMailbox, Reader, Source};
use crate::state::{State, digest};

/// Maximum number of line numbers in a finding.
const LINES_LISTED_MAX: usize = 10;

/// An account whose mailboxes are mbox files.
#[derive(Clone, Debug)]
pub struct MboxSource {
    root: PathBuf,
    inbox: Option<PathBuf>,
    state: State,
    catalog: Arc<Mutex<Catalog>>,
}

/// Data from the last inventory that is needed to open a mailbox.
#[derive(Debug, Default)]
struct Catalog {
    records: Records,
    labels: Labels,
}

/// The messages of each Gmail label, by the path of its [`Candidate`].
type Labels = HashMap<PathBuf, Vec<Listed<InFile>>>;

#[derive(Clone, Debug)]
struct InFile {
    path: Arc<Path>,
    entry: Arc<Entry>,
}

impl MboxSource {
    /// Creates a source for the mbox files in `root`. INBOX may be elsewhere, as in `/var/mail`. If `root` is a file,
    /// it is INBOX.
    #[must_use]
    pub fn new(root: PathBuf, inbox: Option<PathBuf>, state: State) -> Self {
        let catalog = Arc::default();
        Self { root, inbox, state, catalog }
    }

    fn inventory_files(&self) -> Result<AccountInventory, ImportError> {
        let root = self.root.as_path();
        let is_dir = fs::metadata(root).map_err(ImportError::file(root))?.is_dir();
        let mut builder = InventoryBuilder::new(root);
        let inbox = self.inbox.as_deref().into_iter().chain((!is_dir).then_some(root));
        for path in inbox {
            match check_named_file(path) {
                Ok(()) => builder.add(vec!["INBOX".to_owned()], path),
                Err(error) if !is_dir && self.inbox.is_none() => return Err(ImportError::file(path)(error)),
                Err(error) => builder.walk.fail(path, &error),
            }
        }
        let mut subscriptions = None;
        if is_dir {
            let package =
                root.join("mbox").is_file() && root.extension().is_some_and(|extension| extension == "mbox");
            let levels: Vec<_> = package.then(|| decoded(tree::directory_level(root))).into_iter().collect();
            tree::visit(&mut builder, root, &levels);
            subscriptions = read_subscriptions(&root.join(".subscriptions"), b"/", &mut builder.walk);
        }
        // No other file may take the name INBOX.
        builder.candidates.sort_by_key(|candidate| candidate.levels != ["INBOX"]);
        let labels = split_takeout(root, &mut builder);
        let level = |level: &Vec<u8>| decoded(level.trim_suffix(b".sbd"));
        let subscriptions =
            subscriptions.map(|names| names.iter().map(|name| name.iter().map(level).collect()).collect());
        let (inventory, records) = builder.finish(subscriptions)?;
        *self.catalog.lock() = Catalog { records, labels };
        Ok(inventory)
    }

    fn open_file(&self, path: &Path) -> Result<Box<dyn Reader>, ImportError> {
        let (record, labelled) = {
            let catalog = self.catalog.lock();
            (catalog.records.get(path).cloned(), catalog.labels.get(path).cloned())
        };
        let mut inventory = MailboxInventory {
            key: path.to_string_lossy().into_owned(),
            uid_validity: None,
            uid_next: None,
            messages: Vec::new(),
            findings: Vec::new(),
            doubt: None,
        };
        if let Some(labelled) = labelled {
            inventory.messages = labelled;
        } else {
            let contents = scan_file(path).map_err(ImportError::file(path))?;
            inventory.uid_validity = contents.uid_validity;
            inventory.uid_next = contents.uid_next;
            inventory.findings = findings(path, &contents);
            inventory.messages = listed(path, contents).collect();
        }
        inventory.open(&self.state, record.as_ref())
    }
}

#[async_trait]
impl Source for MboxSource {
    async fn inventory(&self) -> Result<AccountInventory, ImportError> {
        let source = self.clone();
        blocking(move || source.inventory_files()).await
    }

    async fn open(&self, mailbox: &FoundMailbox) -> Result<Box<dyn Reader>, ImportError> {
        let source = self.clone();
        let path = path_of(mailbox);
        blocking(move || source.open_file(&path)).await
    }
}

/// Checks a file that the operator has named as INBOX.
fn check_named_file(path: &Path) -> io::Result<()> {
    // A pipe cannot be read twice, and opening it may block.
    if !walk::metadata(path)?.is_file() {
        return Err(io::Error::other("not a regular file"));
    }
    match tree::sniff(path)? {
        Kind::Mbox | Kind::Empty => Ok(()),
        Kind::Unreadable(reason) => Err(io::Error::other(reason)),
        Kind::Other => Err(io::Error::other(NOT_MBOX)),
    }
}

fn scan_file(path: &Path) -> io::Result<Contents> {
    scan(&mut BufReader::with_capacity(64 * 1024, File::open(path)?))
}

fn listed(path: &Path, contents: Contents) -> impl Iterator<Item = Listed<InFile>> + use<> {
    let path: Arc<Path> = path.into();
    contents.entries.into_iter().map(move |entry| Listed {
        digest: entry.digest,
        uid: entry.uid,
        flags: entry.flags.clone(),
        location: InFile { path: Arc::clone(&path), entry: Arc::new(entry) },
    })
}

fn findings(path: &Path, contents: &Contents) -> Vec<Finding> {
    let ambiguities = contents.ambiguities.iter().map(|(ambiguity, lines)| {
        let listed: Vec<String> = lines.iter().take(LINES_LISTED_MAX).map(u64::to_string).collect();
        let mut subject = format!("{} line {}", path.display(), listed.join(", "));
        if lines.len() > listed.len() {
            subject += &format!(" and {} more", lines.len() - listed.len());
        }
        let kind = if ambiguity.may_hide_mail() { FindingKind::Failed } else { FindingKind::Changed };
        Finding::new(kind, subject, ambiguity.description())
    });
    let expunged = (contents.expunged > 0).then(|| {
        let reason = "deleted in Thunderbird, and left in the file until the folder is compacted";
        Finding::new(FindingKind::Excluded, path.display(), reason).with_messages(contents.expunged)
    });
    ambiguities.chain(expunged).collect()
}

/// Replaces the Takeout files among the candidates by one candidate for each label.
fn split_takeout(root: &Path, builder: &mut InventoryBuilder) -> Labels {
    let mut messages = Vec::new();
    let mut seen = HashSet::new();
    for candidate in std::mem::take(&mut builder.candidates) {
        // A file that cannot be read fails when its mailbox is opened.
        let is_takeout = File::open(&candidate.path).and_then(|file| is_takeout(&mut BufReader::new(file)));
        let contents = is_takeout.unwrap_or(false).then(|| scan_file(&candidate.path).ok()).flatten();
        let has_labels = |entry: &Entry| matches!(entry.writer, Writer::Takeout(Some(_)));
        let Some(contents) = contents.filter(|contents| contents.entries.iter().any(has_labels)) else {
            builder.candidates.push(candidate);
            continue;
        };
        findings(&candidate.path, &contents).into_iter().for_each(|finding| builder.walk.report(finding));
        for mut message in listed(&candidate.path, contents) {
            // An export of selected labels has a file for each, and a message in every file that it belongs to.
            if let Sender::Gmail(id) = message.location.entry.from.sender {
                message.digest ^= digest(&id.to_be_bytes());
            }
            if seen.insert(message.digest) {
                messages.push(message);
            }
        }
    }
    file_by_labels(root, messages, builder)
}

fn file_by_labels(root: &Path, mut messages: Vec<Listed<InFile>>, builder: &mut InventoryBuilder) -> Labels {
    // Takeout writes messages in no useful order, and clients expect UIDs to follow the time of arrival.
    messages.sort_by_key(|message| message.location.entry.date().map(|date| date.seconds));
    let labels_of = |message: &Listed<InFile>| match &message.location.entry.writer {
        Writer::Takeout(Some(labels)) => takeout::split(labels),
        Writer::Takeout(None) | Writer::Unix | Writer::Thunderbird | Writer::Facteur(_) => Vec::new(),
    };
    let labels: Vec<Vec<String>> = messages.iter().map(labels_of).collect();
    let language = Language::detect(&labels);
    if language.is_none() && !messages.is_empty() {
        let reason = "Gmail's system labels are in an unknown language, so they became mailboxes and all mail is unread; \
                      switch the Google account to English and export it again";
        builder.walk.report(Finding::changed(root.display(), reason));
    }
    let mut mailboxes: BTreeMap<String, (SpecialUse, Vec<Listed<InFile>>)> = BTreeMap::new();
    for (mut message, labels) in messages.into_iter().zip(&labels) {
        let filing = takeout::file(labels, language);
        message.flags = filing.flags;
        message.uid = None;
        for (name, special_use) in filing.mailboxes {
            let (known, filed) = mailboxes.entry(name).or_insert((SpecialUse::NONE, Vec::new()));
            known.0 |= special_use.0;
            filed.push(message.clone());
        }
    }
    let filed = mailboxes.into_iter().map(|(name, (special_use, messages))| {
        let path = PathBuf::from(format!("{} (label {name:?})", root.display()));
        let levels = name.split('/').map(str::to_owned).collect();
        builder.candidates.push(Candidate { levels, path: path.clone(), special_use });
        (path, messages)
    });
    filed.collect()
}

impl Location for InFile {
    /// `X-UIDL` does not count: it may have come with the message.
    fn has_recorded_uidl(&self) -> bool {
        matches!(self.entry.writer, Writer::Facteur(_))
    }

    fn read(&self, bytes_max: u64) -> Result<Option<Content>, ImportError> {
        let entry = &self.entry;
        let length = self.entry.end - self.entry.start;
        check_length(length, bytes_max)?;
        let mut text = Vec::new();
        let read = File::open(&self.path).and_then(|mut file| {
            file.seek(SeekFrom::Start(entry.start))?;
            file.take(length).read_to_end(&mut text)
        });
        read.map_err(ImportError::file(&self.path))?;
        let path = self.path.to_path_buf();
        let (bytes, status) = entry.decode(&text).ok_or(ImportError::Changed { path })?;
        if bytes.is_empty() && !matches!(entry.writer, Writer::Facteur(_)) {
            return Err(ImportError::Unreadable("empty"));
        }
        let epoch = InternalDate { seconds: 0, zone_minutes: 0 };
        Ok(Some(Content {
            date: entry.date().or_else(|| sent(&bytes)).unwrap_or(epoch),
            alterations: status.alterations(),
            uidl: status.uidl,
            bytes,
        }))
    }
}
