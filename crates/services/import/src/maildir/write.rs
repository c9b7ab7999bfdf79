//! An exported Maildir, with the UID and keyword files of Dovecot.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use mailstore::flags::{Keyword, NamedFlags, SystemFlag};
use mailstore::import::Uidl;
use mailstore::ports::MessageWithContent;
use mailstore::{Uid, UidSet, UidValidity};

use crate::files::walk::is_metadata;
use crate::files::write::{MailboxFiles, create_private, make_private, remove_if_present, replace};
use crate::maildir::metadata::{COURIER_KEYWORDS, KEYWORDS, LETTERS_MAX, MaildirMetadata, UIDLIST};
use crate::maildir::name::{self, Exported};

const PARTS: [&str; 3] = ["cur", "new", "tmp"];
const SYSTEM_LETTERS: [(SystemFlag, char); 5] = [
    (SystemFlag::Draft, 'D'),
    (SystemFlag::Flagged, 'F'),
    (SystemFlag::Answered, 'R'),
    (SystemFlag::Seen, 'S'),
    (SystemFlag::Deleted, 'T'),
];

/// An exported Maildir.
///
/// File names have letters for 26 keywords. Further ones are written as Courier does, in a file for each message.
pub(crate) struct MaildirFiles {
    folder: PathBuf,
    uid_validity: UidValidity,
    owner: u64,
    /// Keywords by their letter.
    letters: Vec<String>,
    messages: BTreeMap<Uid, Message>,
    /// Files that do not have their full size, as after a crash.
    incomplete: Vec<PathBuf>,
    /// `dovecot-uidlist`, open for appending, so that an interrupted run keeps the UIDLs of the messages that it wrote.
    uidlist: Option<File>,
}

struct Message {
    path: PathBuf,
    base: String,
    uidl: Option<Uidl>,
    /// Keywords without a letter.
    overflow: Vec<String>,
}

impl MaildirFiles {
    /// Reads the Maildir if it exists. `None`: it holds something that no export of this mailbox wrote.
    pub(crate) fn open(
        folder: &Path,
        uid_validity: UidValidity,
        owner: u64,
        is_adopted: bool,
    ) -> io::Result<Option<Self>> {
        if PARTS.iter().chain(&[COURIER_KEYWORDS, UIDLIST]).any(|part| folder.join(part).is_symlink()) {
            return Ok(None);
        }
        let metadata = MaildirMetadata::read(folder).map_err(io::Error::other)?;
        let mut messages = BTreeMap::new();
        let mut incomplete = Vec::new();
        for entry in list(&folder.join("cur"))?.into_iter().chain(list(&folder.join("new"))?) {
            let name = entry.file_name();
            let name = name.as_encoded_bytes();
            let own = Exported::parse(name).filter(|exported| exported.owner == owner);
            let own = own.map(|exported| (exported.uid, exported.size));
            match own.or_else(|| if is_adopted { name::legacy(name) } else { None }) {
                None if is_metadata(name) => {}
                None => return Ok(None),
                Some((_, size)) if entry.metadata()?.len() < size => incomplete.push(entry.path()),
                Some((uid, _)) => {
                    let stored = metadata.of(name).cloned().unwrap_or_default();
                    let message = Message {
                        path: entry.path(),
                        base: String::from_utf8_lossy(name::base(name)).into_owned(),
                        uidl: stored.uidl,
                        overflow: stored.keywords,
                    };
                    messages.insert(uid, message);
                }
            }
        }
        Ok(Some(Self {
            folder: folder.to_owned(),
            letters: metadata.letters,
            uidlist: None,
            uid_validity,
            owner,
            messages,
            incomplete,
        }))
    }

    /// Adds a message of `size` bytes. `create` puts its content at a path in `tmp`, and returns that file.
    fn add_with(
        &mut self,
        uid: Uid,
        message: &MessageWithContent,
        size: u64,
        create: impl FnOnce(&Path) -> io::Result<File>,
    ) -> io::Result<()> {
        let exported = Exported { uid, owner: self.owner, date: message.internal_date, size };
        let mut added = Message {
            path: self.folder.join("tmp").join(exported.base()),
            base: exported.base(),
            uidl: message.uidl.clone(),
            overflow: Vec::new(),
        };
        let written = create(&added.path).and_then(|file| {
            let seconds = u64::try_from(exported.date.seconds).unwrap_or(0);
            file.set_modified(UNIX_EPOCH + Duration::from_secs(seconds))?;
            let uidlist = self.uidlist.as_mut().ok_or(io::ErrorKind::NotFound)?;
            uidlist.write_all(added.uidlist_line(uid).as_bytes())?;
            self.set_flags(&mut added, &message.flags)
        });
        // The first error is the one to report.
        written.inspect_err(|_| drop(fs::remove_file(&added.path)))?;
        self.messages.insert(uid, added);
        Ok(())
    }

    /// Gives a message its flags, and moves it to `cur`.
    fn set_flags(&mut self, message: &mut Message, flags: &NamedFlags) -> io::Result<()> {
        let system = SYSTEM_LETTERS.iter().filter(|(flag, _)| flags.system.has(*flag));
        let mut letters: Vec<char> = system.map(|(_, letter)| *letter).collect();
        let mut overflow = Vec::new();
        for keyword in &flags.keywords {
            match self.letter(keyword)? {
                Some(letter) => letters.push(letter),
                None => overflow.push(keyword.to_string()),
            }
        }
        self.set_overflow(message, overflow)?;
        letters.sort_unstable();
        let path = self.folder.join("cur").join(format!(
            "{}:2,{}",
            message.base,
            letters.into_iter().collect::<String>()
        ));
        if path != message.path {
            fs::rename(&message.path, &path)?;
            message.path = path;
        }
        Ok(())
    }

    /// Returns the letter of a keyword, and assigns one if any is left.
    fn letter(&mut self, keyword: &Keyword) -> io::Result<Option<char>> {
        let known = self.letters.iter().position(|known| known.eq_ignore_ascii_case(keyword.as_str()));
        let index = known.unwrap_or(self.letters.len());
        if known.is_none() && index < LETTERS_MAX {
            let keywords = self
                .letters
                .iter()
                .map(String::as_str)
                .chain([keyword.as_str()])
                .enumerate()
                .filter(|(_, keyword)| !keyword.is_empty());
            let lines: String = keywords.map(|(index, keyword)| format!("{index} {keyword}\n")).collect();
            replace(&self.folder.join(KEYWORDS), lines.as_bytes())?;
            self.letters.push(keyword.to_string());
        }
        Ok(('a'..='z').nth(index))
    }

    fn set_overflow(&self, message: &mut Message, overflow: Vec<String>) -> io::Result<()> {
        if overflow != message.overflow {
            let directory = self.folder.join(COURIER_KEYWORDS);
            let path = directory.join(&message.base);
            if overflow.is_empty() {
                remove_if_present(&path)?;
            } else {
                make_private(&directory)?;
                create_private(&path)?.write_all((overflow.join("\n") + "\n").as_bytes())?;
            }
            message.overflow = overflow;
        }
        Ok(())
    }

    fn uidlist_text(&self, uid_next: Option<Uid>) -> String {
        let after_last = self.messages.last_key_value().and_then(|(uid, _)| uid.next());
        let uid_next = uid_next.max(after_last).unwrap_or(Uid::MIN);
        let header = format!("3 V{} N{}\n", self.uid_validity.get(), uid_next.get());
        self.messages.iter().fold(header, |text, (uid, message)| text + &message.uidlist_line(*uid))
    }
}

impl MailboxFiles for MaildirFiles {
    fn present(&self) -> UidSet {
        self.messages.keys().copied().collect()
    }

    fn create(&mut self) -> io::Result<()> {
        PARTS.iter().try_for_each(|part| make_private(&self.folder.join(part)))?;
        self.incomplete.drain(..).try_for_each(fs::remove_file)?;
        let path = self.folder.join(UIDLIST);
        if self.messages.is_empty() || !path.exists() {
            create_private(&path)?.write_all(self.uidlist_text(None).as_bytes())?;
        }
        self.uidlist = Some(OpenOptions::new().append(true).open(path)?);
        Ok(())
    }

    fn add(&mut self, uid: Uid, message: &MessageWithContent) -> io::Result<()> {
        self.add_with(uid, message, message.content.len() as u64, |path| {
            let mut file = create_private(path)?;
            file.write_all(&message.content)?;
            Ok(file)
        })
    }

    fn add_file(&mut self, uid: Uid, message: &MessageWithContent, file: &Path) -> io::Result<()> {
        let content = OpenOptions::new().write(true).open(file)?;
        let size = content.metadata()?.len();
        self.add_with(uid, message, size, |path| fs::rename(file, path).map(|()| content))
    }

    fn update(&mut self, flags: &[(Uid, NamedFlags)], gone: &UidSet) -> io::Result<()> {
        for (uid, flags) in flags {
            if let Some(mut message) = self.messages.remove(uid) {
                self.set_flags(&mut message, flags)?;
                self.messages.insert(*uid, message);
            }
        }
        for uid in gone.iter() {
            if let Some(mut message) = self.messages.remove(&uid) {
                fs::remove_file(&message.path)?;
                self.set_overflow(&mut message, Vec::new())?;
            }
        }
        Ok(())
    }

    fn finish(&mut self, uid_next: Option<Uid>) -> io::Result<()> {
        let path = self.folder.join(UIDLIST);
        let text = self.uidlist_text(uid_next);
        self.uidlist = None;
        if fs::read(&path)? == text.as_bytes() { Ok(()) } else { replace(&path, text.as_bytes()) }
    }

    fn remove(&mut self) -> io::Result<()> {
        self.update(&[], &self.present())?;
        self.incomplete.drain(..).try_for_each(fs::remove_file)?;
        [UIDLIST, KEYWORDS].iter().try_for_each(|name| remove_if_present(&self.folder.join(name)))?;
        // A directory stays if it holds anything else, such as a child mailbox.
        for part in PARTS.iter().chain(&[COURIER_KEYWORDS, ""]) {
            drop(fs::remove_dir(self.folder.join(part)));
        }
        Ok(())
    }
}

impl Message {
    fn uidlist_line(&self, uid: Uid) -> String {
        let mut line = format!("{} ", uid.get());
        line.extend(self.uidl.as_ref().map(|uidl| format!("P{uidl} ")));
        line.extend(self.uidl.as_ref().and_then(Uidl::position).map(|position| format!("O{position} ")));
        line + ":" + &self.base + "\n"
    }
}

fn list(directory: &Path) -> io::Result<Vec<fs::DirEntry>> {
    match fs::read_dir(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        entries => entries?.collect(),
    }
}
