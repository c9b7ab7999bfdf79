//! The per-account state that persists between runs.

mod numbering;

use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use mailstore::name::MailboxName;
use mailstore::{BlobId, Uid, UidSet, UidValidity};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::error::ImportError;
use crate::extras::{Item, ItemRecord};
use crate::identity::AccountIdentity;
use crate::source::SourceCounters;
use crate::target::Mode;
use crate::uids;
use numbering::Numbering;

/// Maximum size of a line. The file has no limit, because it grows with every run.
const LINE_MEBIBYTES_MAX: u64 = 64;

/// Reads a line, with its end if it has one.
fn next_line(stored: &mut impl BufRead) -> io::Result<Option<Vec<u8>>> {
    let mut line = Vec::new();
    let mut limited = Read::take(stored, LINE_MEBIBYTES_MAX << 20);
    limited.read_until(b'\n', &mut line)?;
    if limited.limit() == 0 {
        return Err(io::Error::other(format!("a line is larger than the limit of {LINE_MEBIBYTES_MAX} MiB")));
    }
    Ok(Some(line).filter(|line| !line.is_empty()))
}

/// The state file of an account: an append-only log with a line for each change. A torn line is ignored.
#[derive(Clone, Debug)]
pub struct State(Arc<Mutex<Lines>>);

#[derive(Debug)]
struct Lines {
    path: PathBuf,
    /// `None` in a dry run.
    file: Option<File>,
    seen: BTreeMap<String, Seen>,
    numberings: BTreeMap<String, Numbering>,
    sent: BTreeMap<String, UidSet>,
    /// The UIDVALIDITY that the sent UIDs belong to.
    sent_validity: BTreeMap<String, u32>,
    owner: Option<String>,
    account: Option<String>,
    are_extras_pending: bool,
    uidls: Option<String>,
    items: Option<BTreeMap<Item, ItemRecord>>,
    aliases: BTreeMap<String, String>,
    /// Separate from `aliases`, because an import and an export may share the file.
    imported_names: BTreeMap<u64, String>,
    /// For each message whose APPEND was not confirmed, the lowest remote UID it can have, by mailbox and UID.
    in_flight: BTreeMap<String, BTreeMap<u32, u32>>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Line {
    Seen(String, Seen),
    Numbering(String, Numbering),
    /// Messages that the remote server has received.
    Sent(String, String),
    /// The remote server has lost the messages of a mailbox.
    Unsent(String),
    /// The mailbox's `Seen` record is no longer valid.
    Forgotten(String),
    /// The UIDVALIDITY of a mailbox's sent messages. Those sent under another UIDVALIDITY are forgotten.
    SentValidity(String, u32),
    /// The source or target that the file describes.
    Owner(String),
    /// The ID of the local account.
    Account(String),
    /// Whether the first import has yet to store scripts, rights and annotations.
    ExtrasPending(bool),
    /// The origin of the UIDLs that INBOX was first copied with; empty for none.
    Uidls(String),
    /// The scripts, rights, annotations and subscriptions that imports found.
    Items(Vec<(Item, ItemRecord)>),
    /// The remote name of an exported mailbox.
    Alias(String, String),
    /// The name that a mailbox was imported under, by the digest of its location at the source.
    ImportedAs(u64, String),
    /// A message is about to be sent: its UID, and the lowest remote UID that it can get.
    Sending(String, u32, u32),
}

/// The counters of a source mailbox as of the last run.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Seen {
    pub(crate) uid_validity: u32,
    /// The last HIGHESTMODSEQ that was copied; zero if unknown.
    pub(crate) highest_modseq: u64,
    pub(crate) uid_next: u32,
    pub(crate) messages: u32,
}

impl Seen {
    /// Returns the record of a copied mailbox. If the copy is incomplete, the next run compares the whole mailbox.
    pub(crate) fn of(numbers: &SourceCounters, is_complete: bool) -> Self {
        Self {
            uid_validity: numbers.uid_validity.map_or(0, UidValidity::get),
            highest_modseq: if is_complete { numbers.highest_modseq.0 } else { 0 },
            uid_next: numbers.uid_next.map_or(0, Uid::get),
            messages: numbers.messages,
        }
    }

    /// Returns whether the source mailbox is unchanged. Always false for a source without mod-sequences.
    pub(crate) fn is_unchanged(&self, numbers: &SourceCounters) -> bool {
        self.highest_modseq != 0 && *self == Self::of(numbers, true)
    }

    /// Returns an error if the UIDVALIDITY has changed.
    pub(crate) fn renumbered(&self, numbers: &SourceCounters) -> Option<ImportError> {
        let from = self.uid_validity;
        let to = numbers.uid_validity.map_or(0, UidValidity::get);
        (from != to).then_some(ImportError::Renumbered { from, to })
    }
}

impl State {
    /// Opens an account's state file, creating it if necessary.
    pub fn open(path: &Path) -> Result<Self, ImportError> {
        let mut options = OpenOptions::new();
        let file = options.append(true).create(true).mode(0o600).open(path);
        Self::load(path, Some(file.map_err(ImportError::file(path))?))
    }

    /// Opens the state file of an account's migration from or to `owner`, such as a location and a user there. That is
    /// the file at `path` unless it has another owner. A file of an older version has no owner, and the first one
    /// claims it.
    ///
    /// # Errors
    /// Fails if the file cannot be read or, unless in a dry run, written.
    pub fn open_for(path: &Path, owner: &str, mode: Mode) -> Result<Self, ImportError> {
        let open = |path: &Path| match mode {
            Mode::Write => Self::open(path),
            Mode::DryRun => Self::read_only(path),
        };
        let mut state = open(path)?;
        if state.0.lock().owner.as_ref().is_some_and(|known| known != owner) {
            let name = [path.file_name().unwrap_or_default().as_encoded_bytes(), owner.as_bytes()].concat();
            state = open(&path.with_file_name(format!("{:016x}", digest(&name))))?;
        }
        let mut lines = state.0.lock();
        if lines.owner.replace(owner.to_owned()).is_none() {
            lines.add(&Line::Owner(owner.to_owned()))?;
        }
        drop(lines);
        Ok(state)
    }

    /// Like [`open_for`](Self::open_for), and binds the file to the local account.
    ///
    /// # Errors
    /// Fails if earlier runs were for another account with the same address.
    pub fn open_bound(
        path: &Path,
        owner: &str,
        account: &AccountIdentity,
        mode: Mode,
    ) -> Result<Self, ImportError> {
        // Opening it for writing may change its modification time.
        let earlier = Self::open_for(path, owner, Mode::DryRun)?;
        let earlier = earlier.0.lock();
        if let Some(accounts) = account.conflict(earlier.account.as_deref(), &earlier.path) {
            return Err(ImportError::OtherAccount {
                path: earlier.path.clone(),
                accounts,
                remedy: "if both are the same person's, delete this state file and run again",
            });
        }
        let state = Self::open_for(path, owner, mode)?;
        let id = account.id.to_string();
        if earlier.account.as_ref() != Some(&id) {
            state.0.lock().add(&Line::Account(id))?;
        }
        Ok(state)
    }

    /// Reads an account's state file if it exists, and keeps all changes in memory.
    ///
    /// # Errors
    /// Fails if the file exists but cannot be read.
    pub fn read_only(path: &Path) -> Result<Self, ImportError> {
        Self::load(path, None)
    }

    fn load(path: &Path, file: Option<File>) -> Result<Self, ImportError> {
        let mut lines = Lines {
            path: path.to_owned(),
            file,
            seen: BTreeMap::new(),
            numberings: BTreeMap::new(),
            sent: BTreeMap::new(),
            sent_validity: BTreeMap::new(),
            owner: None,
            account: None,
            are_extras_pending: false,
            uidls: None,
            items: None,
            aliases: BTreeMap::new(),
            imported_names: BTreeMap::new(),
            in_flight: BTreeMap::new(),
        };
        let mut stored = match File::open(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return Ok(Self(Arc::new(Mutex::new(lines))));
            }
            opened => BufReader::new(opened.map_err(ImportError::file(path))?),
        };
        let mut is_torn = false;
        while let Some(line) = next_line(&mut stored).map_err(ImportError::file(path))? {
            is_torn = !line.ends_with(b"\n");
            match serde_json::from_slice(&line) {
                Ok(Line::Seen(name, seen)) => {
                    lines.seen.insert(name, seen);
                }
                Ok(Line::Forgotten(name)) => {
                    lines.seen.remove(&name);
                }
                Ok(Line::Numbering(name, numbering)) => {
                    lines.numberings.insert(name, numbering);
                }
                Ok(Line::Sent(name, sent)) => lines.confirm(name, &uids::read(&sent)),
                Ok(Line::Unsent(name)) => {
                    lines.clear_sent(&name);
                }
                Ok(Line::SentValidity(name, validity)) => lines.set_sent_validity(name, validity),
                Ok(Line::Owner(owner)) => lines.owner = Some(owner),
                Ok(Line::Account(id)) => lines.account = Some(id),
                Ok(Line::ExtrasPending(is_pending)) => lines.are_extras_pending = is_pending,
                Ok(Line::Uidls(origin)) => lines.uidls = Some(origin),
                Ok(Line::Items(items)) => lines.items = Some(items.into_iter().collect()),
                Ok(Line::ImportedAs(key, name)) => {
                    lines.imported_names.insert(key, name);
                }
                Ok(Line::Alias(key, name)) => {
                    lines.aliases.insert(key, name);
                }
                Ok(Line::Sending(name, uid, floor)) => {
                    lines.in_flight.entry(name).or_default().insert(uid, floor);
                }
                Err(_) => {}
            }
        }
        if is_torn {
            lines.write(b"\n")?;
        }
        Ok(Self(Arc::new(Mutex::new(lines))))
    }

    /// Lists the mailboxes that earlier runs copied.
    pub(crate) fn names(&self) -> Vec<MailboxName> {
        let lines = self.0.lock();
        lines.seen.keys().filter_map(|name| MailboxName::parse(name).ok()).collect()
    }

    /// Removes the record of a mailbox.
    pub(crate) fn forget(&self, name: &MailboxName) -> Result<(), ImportError> {
        let mut lines = self.0.lock();
        lines.seen.remove(name.as_str());
        lines.add(&Line::Forgotten(name.to_string()))
    }

    /// Returns the record of a mailbox from the last run.
    pub(crate) fn seen(&self, name: &MailboxName) -> Option<Seen> {
        self.0.lock().seen.get(name.as_str()).copied()
    }

    pub(crate) fn set_seen(&self, name: &MailboxName, seen: Seen) -> Result<(), ImportError> {
        let name = name.as_str().to_owned();
        let mut lines = self.0.lock();
        lines.seen.insert(name.clone(), seen);
        lines.add(&Line::Seen(name, seen))
    }

    pub(crate) fn are_extras_pending(&self) -> bool {
        self.0.lock().are_extras_pending
    }

    /// Returns the scripts, rights, annotations and subscriptions that earlier imports found; `None` if none recorded them.
    pub(crate) fn items(&self) -> Option<BTreeMap<Item, ItemRecord>> {
        self.0.lock().items.clone()
    }

    pub(crate) fn set_items(&self, items: BTreeMap<Item, ItemRecord>) -> Result<(), ImportError> {
        let mut lines = self.0.lock();
        if lines.items.as_ref() != Some(&items) {
            lines.add(&Line::Items(items.clone().into_iter().collect()))?;
            lines.items = Some(items);
        }
        Ok(())
    }

    /// Returns the origin of the UIDLs that the messages in INBOX have, if it is known. `new` replaces it first.
    pub(crate) fn uidls(&self, new: Option<&str>) -> Result<Option<String>, ImportError> {
        let mut lines = self.0.lock();
        if let Some(new) = new.filter(|new| lines.uidls.as_deref() != Some(new)) {
            lines.add(&Line::Uidls(new.to_owned()))?;
            lines.uidls = Some(new.to_owned());
        }
        Ok(lines.uidls.clone())
    }

    /// Returns the name that the mailbox at this location of the source was imported under.
    pub(crate) fn imported_name(&self, location: &[u8]) -> Option<MailboxName> {
        MailboxName::parse(self.0.lock().imported_names.get(&digest(location))?).ok()
    }

    pub(crate) fn set_imported_name(&self, location: &[u8], name: &MailboxName) -> Result<(), ImportError> {
        let mut lines = self.0.lock();
        let key = digest(location);
        if lines.imported_names.insert(key, name.to_string()).as_deref() == Some(name.as_str()) {
            Ok(())
        } else {
            lines.add(&Line::ImportedAs(key, name.to_string()))
        }
    }

    /// Returns the remote name of an exported mailbox.
    pub(crate) fn alias(&self, key: &str) -> Option<String> {
        self.0.lock().aliases.get(key).cloned()
    }

    /// Returns whether any mailbox has this name at the target.
    pub(crate) fn has_alias(&self, name: &str) -> bool {
        self.0.lock().aliases.values().any(|alias| alias == name)
    }

    pub(crate) fn set_alias(&self, key: &str, name: &str) -> Result<(), ImportError> {
        let mut lines = self.0.lock();
        lines.aliases.insert(key.to_owned(), name.to_owned());
        lines.add(&Line::Alias(key.to_owned(), name.to_owned()))
    }

    pub(crate) fn set_extras_pending(&self, is_pending: bool) -> Result<(), ImportError> {
        let mut lines = self.0.lock();
        if std::mem::replace(&mut lines.are_extras_pending, is_pending) == is_pending {
            Ok(())
        } else {
            lines.add(&Line::ExtrasPending(is_pending))
        }
    }

    /// Returns the messages of a mailbox that the remote server has received under this UIDVALIDITY.
    pub(crate) fn sent(
        &self,
        name: &MailboxName,
        validity: Option<UidValidity>,
    ) -> Result<UidSet, ImportError> {
        let mut lines = self.0.lock();
        let validity = validity.map_or(0, UidValidity::get);
        if lines.sent_validity.get(name.as_str()) != Some(&validity) {
            lines.set_sent_validity(name.to_string(), validity);
            lines.add(&Line::SentValidity(name.to_string(), validity))?;
        }
        Ok(lines.sent.get(name.as_str()).cloned().unwrap_or_default())
    }

    /// Forgets which messages of a mailbox the remote server has received.
    pub(crate) fn forget_sent(&self, name: &MailboxName) -> Result<(), ImportError> {
        let mut lines = self.0.lock();
        if lines.clear_sent(name.as_str()) { lines.add(&Line::Unsent(name.to_string())) } else { Ok(()) }
    }

    /// Records that a message is about to be sent, and cannot get a remote UID below `floor`.
    pub(crate) fn begin_send(&self, name: &MailboxName, uid: Uid, floor: u32) -> Result<(), ImportError> {
        let mut lines = self.0.lock();
        lines.in_flight.entry(name.to_string()).or_default().insert(uid.get(), floor);
        lines.add(&Line::Sending(name.to_string(), uid.get(), floor))
    }

    /// Returns the `floor` of a message that was sent without confirmation.
    pub(crate) fn in_flight(&self, name: &MailboxName, uid: Uid) -> Option<u32> {
        self.0.lock().in_flight.get(name.as_str())?.get(&uid.get()).copied()
    }

    /// Records that the remote server has received messages.
    pub(crate) fn record_sent(&self, name: &MailboxName, sent: &UidSet) -> Result<(), ImportError> {
        let name = name.as_str().to_owned();
        let mut lines = self.0.lock();
        lines.confirm(name.clone(), sent);
        lines.add(&Line::Sent(name, uids::written(sent)))
    }
}

impl Lines {
    fn set_sent_validity(&mut self, name: String, validity: u32) {
        // Older versions recorded it only in the `Seen` record.
        let seen = self.seen.get(&name).map(|seen| seen.uid_validity);
        let before = self.sent_validity.insert(name.clone(), validity).or(seen);
        if before.is_some_and(|before| before != validity) {
            self.clear_sent(&name);
        }
    }

    fn confirm(&mut self, name: String, sent: &UidSet) {
        if let Some(in_flight) = self.in_flight.get_mut(&name) {
            in_flight.retain(|uid, _| !Uid::new(*uid).is_some_and(|uid| sent.contains(uid)));
        }
        uids::add(self.sent.entry(name).or_default(), sent);
    }

    /// Returns whether anything was recorded.
    fn clear_sent(&mut self, name: &str) -> bool {
        let in_flight = self.in_flight.remove(name);
        self.sent.remove(name).is_some() || in_flight.is_some()
    }

    fn add(&mut self, line: &Line) -> Result<(), ImportError> {
        let mut text =
            serde_json::to_vec(line).map_err(|error| ImportError::file(&self.path)(error.into()))?;
        text.push(b'\n');
        self.write(&text)
    }

    fn write(&mut self, text: &[u8]) -> Result<(), ImportError> {
        let written = self.file.as_mut().map_or(Ok(()), |file| file.write_all(text));
        written.map_err(ImportError::file(&self.path))
    }
}

/// Returns a 64-bit digest, such as the one that identifies a message across runs.
pub(crate) fn digest(bytes: &[u8]) -> u64 {
    let [a, b, c, d, e, f, g, h, ..] = BlobId::of(bytes).0;
    u64::from_be_bytes([a, b, c, d, e, f, g, h])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn uid(value: u32) -> Uid {
        Uid::new(value).expect("not zero")
    }

    #[test]
    fn assigned_uids_persist_as_messages_come_and_go() {
        let folder = tempfile::tempdir().expect("a directory");
        let path = folder.path().join("anna");
        let number = |validity: Option<u32>, messages: &[(u64, Option<u32>)]| {
            let messages: Vec<_> =
                messages.iter().map(|(digest, listed)| (*digest, listed.map(uid))).collect();
            let state = State::open(&path).expect("a state");
            let validity = validity.and_then(UidValidity::new);
            let (validity, uids) = state.number("x", validity, None, &messages).expect("numbers");
            (validity, uids.into_iter().map(Uid::get).collect::<Vec<_>>())
        };
        let (first, uids) = number(None, &[(10, None), (20, None), (30, None)]);
        assert_eq!(uids, [1, 2, 3]);
        assert_eq!(number(None, &[(20, None), (40, None), (10, None)]), (first, vec![2, 4, 1]));
        // One message had no UID when first seen, and its server has since given the assigned UID to another message.
        let validity = UidValidity::new(7);
        assert_eq!(number(Some(7), &[(1, Some(5)), (2, None)]), (validity, vec![5, 6]));
        assert_eq!(number(Some(7), &[(1, Some(5)), (3, Some(6)), (2, Some(7))]), (validity, vec![5, 7, 6]));
    }

    #[test]
    fn sent_uids_belong_to_one_owner_and_one_uidvalidity() {
        let folder = tempfile::tempdir().expect("a directory");
        let (path, name, uids) =
            (folder.path().join("anna"), MailboxName::inbox(), UidSet::range(uid(1), uid(3)));
        State::open(&path).expect("a state").record_sent(&name, &uids).expect("written");
        let sent = |owner, validity| {
            let state = State::open_for(&path, owner, Mode::Write).expect("a state");
            state.sent(&name, UidValidity::new(validity)).expect("written").len()
        };
        assert_eq!([sent("anna", 7), sent("bob", 7), sent("anna", 7)], [3, 0, 3]);
        assert_eq!([sent("anna", 8), sent("anna", 8)], [0, 0]);
    }

    #[test]
    fn torn_last_line_is_ignored() {
        let folder = tempfile::tempdir().expect("a directory");
        let path = folder.path().join("anna");
        let seen = |messages| Seen { uid_validity: 7, highest_modseq: 1 << 60, uid_next: 9, messages };
        let name = MailboxName::inbox();
        let state = State::open(&path).expect("a state");
        assert_eq!(state.seen(&name), None);
        state.set_seen(&name, seen(1)).expect("written");
        state.set_seen(&name, seen(2)).expect("written");
        let text = std::fs::read(&path).expect("a file");
        std::fs::write(&path, text.strip_suffix(b"]}\n").expect("a line")).expect("written");
        let state = State::open(&path).expect("a state");
        assert_eq!(state.seen(&name), Some(seen(1)));
        state.set_seen(&name, seen(3)).expect("written");
        assert_eq!(State::open(&path).expect("a state").seen(&name), Some(seen(3)));
    }
}
