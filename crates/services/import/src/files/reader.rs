//! An open mailbox whose messages are in files.

use std::collections::BTreeMap;

use async_trait::async_trait;
use bytes::Bytes;
use mailstore::flags::NamedFlags;
use mailstore::import::Uidl;
use mailstore::ports::MessageWithContent;
use mailstore::time::InternalDate;
use mailstore::{ModSeq, Uid, UidSet, UidValidity};

use crate::error::ImportError;
use crate::files::manifest::MailboxRecord;
use crate::files::{MESSAGE_BYTES_MAX, blocking};
use crate::imap::Uidls;
use crate::report::Finding;
use crate::source::{Alteration, Batches, Listing, Reader, SourceCounters, read_each};
use crate::state::State;
use crate::uidl::{self, UidlForm};

/// Number of bytes that one blocking task reads before it returns.
const CHUNK_BYTES: usize = 1024 * 1024;

/// The location of a message.
pub(crate) trait Location: Clone + Send + Sync + 'static {
    /// Reads the message; `None` if it has been deleted. Fails without holding one that is much larger than `bytes_max`.
    fn read(&self, bytes_max: u64) -> Result<Option<Content>, ImportError>;

    /// Returns whether a server has recorded the UIDL that it gave to the message, instead of computing it.
    fn has_recorded_uidl(&self) -> bool;
}

/// What is known of a message before it is read.
#[derive(Clone, Debug)]
pub(crate) struct Listed<L> {
    /// Identifies the message within its mailbox, from one run to the next.
    pub(crate) digest: u64,
    /// The UID that the previous server assigned.
    pub(crate) uid: Option<Uid>,
    pub(crate) flags: NamedFlags,
    pub(crate) location: L,
}

/// A message that has been read.
pub(crate) struct Content {
    pub(crate) bytes: Bytes,
    pub(crate) date: InternalDate,
    pub(crate) uidl: Option<Uidl>,
    pub(crate) alterations: Vec<Alteration>,
}

/// The contents of a mailbox, as found by a format's scanner.
pub(crate) struct MailboxInventory<L> {
    /// Names the mailbox in findings and in the state file.
    pub(crate) key: String,
    pub(crate) uid_validity: Option<UidValidity>,
    pub(crate) uid_next: Option<Uid>,
    pub(crate) messages: Vec<Listed<L>>,
    pub(crate) findings: Vec<Finding>,
    /// See [`Listing::doubt`].
    pub(crate) doubt: Option<String>,
}

struct FileReader<L> {
    numbers: SourceCounters,
    messages: BTreeMap<Uid, Listed<L>>,
    findings: Vec<Finding>,
    doubt: Option<String>,
    /// The UIDVALIDITY that the files state.
    own_validity: Option<UidValidity>,
    /// The UIDLs that replace those in the files.
    uidls: BTreeMap<Uid, Uidl>,
    bytes_max: u64,
}

impl<L: Location> MailboxInventory<L> {
    /// Assigns UIDs and returns a reader. `record` is what the manifest of an export says about the mailbox.
    pub(crate) fn open(
        mut self,
        state: &State,
        record: Option<&MailboxRecord>,
    ) -> Result<Box<dyn Reader>, ImportError> {
        if let Some(record) = record {
            self.compare(record);
        }
        self.check_uid_space();
        let known: Vec<_> = self.messages.iter().map(|one| (one.digest, one.uid)).collect();
        let (uid_validity, uids) = state.number(&self.key, self.uid_validity, self.uid_next, &known)?;
        let messages: BTreeMap<_, _> = uids.into_iter().zip(self.messages).collect();
        let after_last = messages.last_key_value().and_then(|(uid, _)| uid.next());
        Ok(Box::new(FileReader {
            numbers: SourceCounters {
                uid_validity,
                uid_next: self.uid_next.max(after_last),
                highest_modseq: ModSeq::ZERO,
                messages: u32::try_from(messages.len()).unwrap_or(u32::MAX),
            },
            messages,
            findings: self.findings,
            doubt: self.doubt,
            own_validity: self.uid_validity,
            uidls: BTreeMap::new(),
            bytes_max: MESSAGE_BYTES_MAX,
        }))
    }

    fn compare(&mut self, record: &MailboxRecord) {
        // An empty mbox file has no message that could state them.
        if self.uid_validity.is_none() && self.messages.is_empty() {
            self.uid_validity = record.uid_validity.and_then(UidValidity::new);
            self.uid_next = record.uid_next.and_then(Uid::new);
        }
        self.findings.extend(record.shortfall(&self.key, self.messages.len() as u64));
    }

    /// Discards the source's UIDs if too few are left for the messages that have none.
    fn check_uid_space(&mut self) {
        let last = self.messages.iter().filter_map(|one| one.uid).max().max(self.uid_next);
        let missing = self.messages.iter().filter(|one| one.uid.is_none()).count() as u64;
        if missing > 0 && last.is_some_and(|last| u64::from(last.get()) + missing >= u64::from(u32::MAX)) {
            self.uid_validity = None;
            self.uid_next = None;
            self.messages.iter_mut().for_each(|one| one.uid = None);
            let reason = "its UIDs are exhausted, so the messages were renumbered";
            self.findings.push(Finding::changed(&self.key, reason));
        }
    }
}

impl<L: Location> FileReader<L> {
    /// Returns the UIDLs that the old server computed. It has never listed a message to which it gave no UID.
    fn computed_uidls(&self, form: UidlForm) -> (BTreeMap<Uid, Uidl>, Option<Finding>) {
        let open = self.messages.iter().filter(|(_, one)| !one.location.has_recorded_uidl());
        let Some(validity) = self.own_validity else {
            return (
                BTreeMap::new(),
                uidl::lost(open.count(), "the files have no UIDs to compute UIDLs from"),
            );
        };
        let unlisted = open.clone().filter(|(_, one)| one.uid.is_none()).count() as u64;
        let reason = "these messages have no UIDL yet; a POP3 client that downloads them from the old server will \
                      download them again";
        let notice = (unlisted > 0).then(|| Finding::notice("INBOX", reason).with_messages(unlisted));
        let computed = open.filter_map(|(uid, one)| Some((*uid, form.of(validity, one.uid?)?)));
        (computed.collect(), notice)
    }
}

#[async_trait]
impl<L: Location> Reader for FileReader<L> {
    fn numbers(&self) -> SourceCounters {
        self.numbers
    }

    fn limit_size(&mut self, bytes_max: u64) {
        self.bytes_max = bytes_max;
    }

    async fn use_uidls(&mut self, uidls: &Uidls) -> Result<(), ImportError> {
        let lost;
        (self.uidls, lost) = match uidls {
            Uidls::Discarded | Uidls::Gmail => return Ok(()),
            Uidls::Form(form) => self.computed_uidls(*form),
            Uidls::Listed(server) => {
                let all = self.messages.keys().copied().collect();
                let mut sizes = Vec::new();
                read_each(self, &all, |uid, content| sizes.push((uid, content.len() as u64))).await?;
                uidl::matched(&server.list().await?, &sizes)
            }
        };
        self.findings.extend(lost);
        Ok(())
    }

    async fn list(&mut self, _since: Option<ModSeq>) -> Result<Listing, ImportError> {
        let messages = self.messages.iter().map(|(uid, one)| (*uid, one.flags.clone()));
        Ok(Listing {
            messages: messages.collect(),
            findings: self.findings.clone(),
            doubt: self.doubt.clone(),
            gone: None,
        })
    }

    async fn read(&mut self, uids: &UidSet, batches: &mut Batches) -> Result<(), ImportError> {
        let wanted = self.messages.iter().filter(|(uid, _)| uids.contains(**uid));
        let wanted: Vec<_> = wanted.map(|(uid, one)| (*uid, one.clone())).collect();
        let mut wanted = wanted.into_iter();
        let bytes_max = self.bytes_max;
        while wanted.len() > 0 {
            let chunk;
            (chunk, wanted) = blocking(move || Ok((read_chunk(&mut wanted, bytes_max), wanted))).await?;
            for (uid, flags, content) in chunk {
                match content {
                    Ok(Some(mut content)) => {
                        content.uidl = self.uidls.get(&uid).cloned().or(content.uidl);
                        content.submit(uid, flags, batches).await;
                    }
                    Ok(None) => {}
                    Err(error) if error.is_retryable() => return Err(error),
                    Err(error) => batches.report_unreadable(uid, error),
                }
            }
        }
        Ok(())
    }
}

type Chunk = Vec<(Uid, NamedFlags, Result<Option<Content>, ImportError>)>;

fn read_chunk<L: Location>(wanted: &mut impl Iterator<Item = (Uid, Listed<L>)>, bytes_max: u64) -> Chunk {
    let mut chunk = Vec::new();
    let mut bytes = 0;
    while bytes < CHUNK_BYTES
        && let Some((uid, listed)) = wanted.next()
    {
        let content = listed.location.read(bytes_max);
        bytes += content.iter().flatten().map(|content| content.bytes.len()).sum::<usize>();
        chunk.push((uid, listed.flags, content));
    }
    chunk
}

impl Content {
    async fn submit(self, uid: Uid, flags: NamedFlags, batches: &mut Batches) {
        for alteration in self.alterations {
            batches.alter(uid, alteration);
        }
        let message = MessageWithContent {
            content: self.bytes,
            flags,
            internal_date: self.date,
            saved: None,
            uid: Some(uid),
            uidl: self.uidl,
        };
        batches.add(message).await;
    }
}
