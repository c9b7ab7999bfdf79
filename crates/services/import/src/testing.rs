//! Test support: scripted servers and an in-memory target.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::Arc;

use async_trait::async_trait;
use mailstore::flags::NamedFlags;
use mailstore::import::ImportedMailbox;
use mailstore::ports::{AccountExtras, MessageWithContent};
use mailstore::{Uid, UidSet};
use parking_lot::Mutex;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, DuplexStream};
use tokio::task::JoinSet;

use crate::error::ImportError;
use crate::report::Finding;
use crate::server::{Dial, Security, Server, Transport};
use crate::source::SourceCounters;
use crate::target::{Added, Mode, Outcome, Target, Writer};

/// A scripted server that sends the `S: ` lines and expects the `C: ` lines, one transcript per connection. It
/// disconnects at the end of each, and refuses connections after the last.
#[derive(Debug, Default)]
pub(crate) struct Script {
    dialogues: Mutex<VecDeque<String>>,
    players: Mutex<JoinSet<()>>,
}

impl Script {
    pub(crate) fn server(dialogues: &[&str]) -> (Server, Arc<Self>) {
        let script = Arc::new(Self {
            dialogues: Mutex::new(dialogues.iter().map(|text| (*text).to_owned()).collect()),
            players: Mutex::default(),
        });
        let server = Server {
            dial: Arc::clone(&script) as Arc<dyn Dial>,
            ..Server::new("old.example.org".to_owned(), 143, Security::None)
        };
        (server, script)
    }

    /// Checks that every transcript was followed to its end.
    pub(crate) async fn check(&self) {
        assert_eq!(self.dialogues.lock().len(), 0, "some transcripts were never used");
        let mut players = std::mem::take(&mut *self.players.lock());
        while let Some(played) = players.join_next().await {
            played.expect("the client follows the transcript");
        }
    }
}

#[async_trait]
impl Dial for Script {
    async fn dial(&self, _host: &str, _port: u16) -> io::Result<Box<dyn Transport>> {
        let dialogue = self.dialogues.lock().pop_front();
        let dialogue = dialogue.ok_or(io::ErrorKind::ConnectionRefused)?;
        let (near, far) = tokio::io::duplex(64 * 1024);
        self.players.lock().spawn(play(far, dialogue));
        Ok(Box::new(near))
    }
}

async fn play(stream: DuplexStream, dialogue: String) {
    let mut stream = BufReader::new(stream);
    let lines = dialogue.lines().map(str::trim_start);
    for line in lines.filter(|line| !line.is_empty()) {
        let (who, text) = line.split_once(':').expect("an S: or C: prefix");
        let text = text.trim_prefix(' ');
        if who == "S" {
            let sent = format!("{text}\r\n");
            stream.write_all(sent.as_bytes()).await.expect("a client");
            continue;
        }
        let mut received = String::new();
        stream.read_line(&mut received).await.expect("text");
        assert_eq!(received.strip_suffix("\r\n"), Some(text), "{dialogue}");
    }
}

/// An account in memory.
#[derive(Debug, Default)]
pub(crate) struct MemoryTarget {
    pub(crate) mailboxes: Arc<Mutex<Vec<MemoryMailbox>>>,
    pub(crate) extras: Mutex<Vec<AccountExtras>>,
}

/// A mailbox in memory.
#[derive(Debug)]
pub(crate) struct MemoryMailbox {
    pub(crate) mailbox: ImportedMailbox,
    pub(crate) messages: BTreeMap<Uid, MessageWithContent>,
}

impl MemoryTarget {
    /// Describes each mailbox with the UIDs, flags and first lines of its messages.
    pub(crate) fn shown(&self) -> Vec<String> {
        let mailboxes = self.mailboxes.lock();
        let message = |(uid, message): (&Uid, &MessageWithContent)| {
            let flags: Vec<&str> = crate::flags::names(&message.flags).collect();
            let text = String::from_utf8_lossy(&message.content);
            let text = text.lines().next().unwrap_or_default();
            format!("{} ({}) {text}", uid.get(), flags.join(" "))
        };
        let mailbox = |kept: &MemoryMailbox| {
            let messages: Vec<String> = kept.messages.iter().map(message).collect();
            format!("{}: {}", kept.mailbox.name, messages.join(", "))
        };
        let mut shown: Vec<String> = mailboxes.iter().map(mailbox).collect();
        shown.sort();
        shown
    }
}

#[async_trait]
impl Target for MemoryTarget {
    async fn open(&self, mailbox: &ImportedMailbox, mode: Mode) -> Result<Box<dyn Writer>, ImportError> {
        let mut mailboxes = self.mailboxes.lock();
        let known = mailboxes.iter().position(|kept| kept.mailbox.name == mailbox.name);
        let present = known.map(|index| mailboxes[index].messages.keys().copied().collect());
        let index = (mode == Mode::Write).then(|| known.unwrap_or(mailboxes.len()));
        if index == Some(mailboxes.len()) {
            mailboxes.push(MemoryMailbox { mailbox: mailbox.clone(), messages: BTreeMap::new() });
        }
        Ok(Box::new(MemoryWriter {
            mailboxes: Arc::clone(&self.mailboxes),
            index,
            present: present.unwrap_or_default(),
        }))
    }

    async fn extras(&self, extras: AccountExtras, mode: Mode) -> Result<Vec<Finding>, ImportError> {
        self.extras.lock().extend((mode == Mode::Write).then_some(extras));
        Ok(Vec::new())
    }
}

struct MemoryWriter {
    mailboxes: Arc<Mutex<Vec<MemoryMailbox>>>,
    /// `None` in a dry run.
    index: Option<usize>,
    present: UidSet,
}

impl MemoryWriter {
    fn change(&self, change: impl FnOnce(&mut MemoryMailbox)) {
        if let Some(index) = self.index {
            change(&mut self.mailboxes.lock()[index]);
        }
    }
}

#[async_trait]
impl Writer for MemoryWriter {
    fn present(&self) -> UidSet {
        self.present.clone()
    }

    async fn add(&mut self, messages: Vec<MessageWithContent>) -> Result<Added, ImportError> {
        assert!(messages.is_sorted_by_key(|message| message.uid), "{messages:?}");
        let messages = messages.into_iter().map(|message| (message.uid.expect("a UID"), message));
        self.change(|kept| kept.messages.extend(messages));
        Ok(Added::default())
    }

    async fn update(&mut self, flags: Vec<(Uid, NamedFlags)>) -> Result<Outcome, ImportError> {
        self.change(|kept| {
            for (uid, flags) in flags {
                kept.messages.get_mut(&uid).expect("a present message").flags = flags;
            }
        });
        Ok(Outcome::default())
    }

    async fn finish(&mut self, numbers: SourceCounters, _: bool) -> Result<Outcome, ImportError> {
        self.change(|kept| {
            (kept.mailbox.uid_next, kept.mailbox.highest_modseq) = (numbers.uid_next, numbers.highest_modseq);
        });
        Ok(Outcome::default())
    }

    async fn remove(&mut self, gone: &UidSet) -> Result<Outcome, ImportError> {
        self.change(|kept| kept.messages.retain(|uid, _| !gone.contains(*uid)));
        Ok(Outcome { removed: gone.len(), ..Outcome::default() })
    }
}
