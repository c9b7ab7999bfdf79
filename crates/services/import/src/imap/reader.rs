//! Reads one selected mailbox of a remote IMAP server.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use async_trait::async_trait;
use mailstore::import::Uidl;
use mailstore::mailbox::SpecialUse;
use mailstore::ports::MessageWithContent;
use mailstore::time::InternalDate;
use mailstore::{ModSeq, Uid, UidSet, UidValidity};

use crate::error::ImportError;
use crate::imap::command::Command;
use crate::imap::connection::{Completion, Connection};
use crate::imap::fetched::Fetched;
use crate::imap::pool::Pool;
use crate::imap::reorder::{Arrival, ReorderBuffer};
use crate::imap::response::{Condition, Response, Value};
use crate::imap::source::Uidls;
use crate::message::sent;
use crate::report::{Finding, FindingKind};
use crate::source::{Alteration, Batches, FoundMailbox, Listing, Reader, SourceCounters};
use crate::uidl::{self, UidlForm};
use crate::uids;

/// Messages per FETCH command. One response is read while the server works on the next command.
const FETCH_MESSAGES: u64 = 250;
/// Maximum number of pipelined commands.
const PIPELINE_DEPTH: usize = 2;

/// A selected remote mailbox.
pub(super) struct MailboxReader {
    /// `None` only after the connection was returned to the pool.
    connection: Option<Connection>,
    pool: Arc<Pool>,
    /// Whether all commands have completed, so that the connection can be reused.
    is_idle: bool,
    name: String,
    numbers: SourceCounters,
    uidls: KnownUidls,
    lost_uidls: Option<Finding>,
    /// Whether this is Gmail's "All Mail", from which only messages in no other mailbox are read.
    is_gmail_archive: bool,
    bytes_max: u64,
}

/// How the POP3 UIDLs of a mailbox's messages are determined.
enum KnownUidls {
    None,
    Form(UidlForm, UidValidity),
    Gmail,
    Listed(BTreeMap<Uid, Uidl>),
}

impl Drop for MailboxReader {
    fn drop(&mut self) {
        if let Some(connection) = self.connection.take()
            && self.is_idle
        {
            self.pool.keep(connection);
        }
    }
}

impl MailboxReader {
    pub(super) async fn open(
        pool: Arc<Pool>,
        mailbox: &FoundMailbox,
        uidls: &Uidls,
    ) -> Result<Self, ImportError> {
        let mut connection = pool.take().await?;
        // Courier does not persist a mailbox's UIDVALIDITY on EXAMINE.
        let select = Command::new("SELECT").string(&mailbox.location);
        let select = if connection.offers("CONDSTORE") && !connection.offers("QRESYNC") {
            select.words("(CONDSTORE)")
        } else {
            select
        };
        let response = connection.run(select).await?;
        let is_gmail_archive =
            connection.offers("X-GM-EXT-1") && mailbox.special_use.contains(SpecialUse::ARCHIVE);
        let mut reader = Self {
            connection: Some(connection),
            pool,
            is_idle: true,
            name: mailbox.name.to_string(),
            numbers: numbers(&response),
            uidls: KnownUidls::None,
            lost_uidls: None,
            is_gmail_archive,
            bytes_max: u64::MAX,
        };
        reader.uidls = reader.load_uidls(uidls).await?;
        Ok(reader)
    }

    fn connection(&mut self) -> Result<&mut Connection, ImportError> {
        let connection = self.connection.as_mut();
        connection.ok_or(ImportError::Malformed("an open mailbox"))
    }

    async fn run(&mut self, command: Command) -> Result<Completion, ImportError> {
        let mut response = Completion::default();
        let values = &mut response.values;
        self.run_each(command, |one| values.push(one)).await?;
        Ok(response)
    }

    async fn run_each(
        &mut self,
        command: Command,
        each: impl FnMut(Vec<Value>) + Send,
    ) -> Result<(), ImportError> {
        self.is_idle = false;
        let connection = self.connection()?;
        let name = command.name;
        let tag = connection.begin(command).await?;
        let ended = connection.end_each(name, &tag, each).await;
        self.is_idle = matches!(ended, Ok(_) | Err(ImportError::Refused { .. }));
        ended.map(drop)
    }

    async fn load_uidls(&mut self, uidls: &Uidls) -> Result<KnownUidls, ImportError> {
        Ok(match uidls {
            Uidls::Discarded => KnownUidls::None,
            Uidls::Gmail => KnownUidls::Gmail,
            Uidls::Form(form) => match self.numbers.uid_validity {
                Some(validity) => KnownUidls::Form(*form, validity),
                None => {
                    self.lost_uidls =
                        uidl::lost(self.numbers.messages as usize, "the server states no UIDVALIDITY");
                    KnownUidls::None
                }
            },
            Uidls::Listed(_) if self.numbers.messages == 0 => KnownUidls::None,
            Uidls::Listed(server) => {
                let listed = server.list().await?;
                let sizes = Command::new("UID FETCH").words("1:* (RFC822.SIZE)");
                let response = self.run(sizes).await?;
                let fetched = response.values.iter().filter_map(|values| Fetched::of(values));
                let mut sizes: Vec<_> =
                    fetched.filter_map(|message| Some((message.uid, message.size?))).collect();
                sizes.sort_unstable();
                let found;
                (found, self.lost_uidls) = uidl::matched(&listed, &sizes);
                KnownUidls::Listed(found)
            }
        })
    }

    fn uidl(&self, message: &Fetched) -> Option<Uidl> {
        match &self.uidls {
            KnownUidls::None => None,
            KnownUidls::Form(form, validity) => form.of(*validity, message.uid),
            KnownUidls::Gmail => Uidl::parse(&format!("GmailId{:x}", message.gmail_id?)),
            KnownUidls::Listed(listed) => listed.get(&message.uid).cloned(),
        }
    }

    fn fetch(&self, uids: &UidSet) -> Result<Command, ImportError> {
        let connection = self.connection.as_ref().ok_or(ImportError::Malformed("an open mailbox"))?;
        let saved = if connection.offers("SAVEDATE") { " SAVEDATE" } else { "" };
        let id = match self.uidls {
            KnownUidls::Gmail => " X-GM-MSGID",
            KnownUidls::None | KnownUidls::Form(..) | KnownUidls::Listed(_) => "",
        };
        let items = format!("{} (UID FLAGS INTERNALDATE{saved}{id} BODY.PEEK[])", uids::written(uids));
        Ok(Command::new("UID FETCH").words(&items))
    }

    /// Converts a FETCH response to a message; `None` if it has no content.
    fn message(&self, fetched: &Fetched) -> Option<Arrival> {
        let bytes = fetched.bytes.clone().filter(|bytes| !bytes.is_empty())?;
        let epoch = InternalDate { seconds: 0, zone_minutes: 0 };
        let mut alterations = fetched.dropped.clone();
        if fetched.has_invalid_date {
            alterations.push(Alteration::new(
                "invalid INTERNALDATE; replaced by the Date header, or by 1970 without one",
            ));
        }
        let message = MessageWithContent {
            flags: fetched.flags.clone().unwrap_or_default(),
            internal_date: fetched.internal_date.or_else(|| sent(&bytes)).unwrap_or(epoch),
            saved: fetched.saved,
            uid: Some(fetched.uid),
            uidl: self.uidl(fetched),
            content: bytes,
        };
        Some((message, alterations))
    }

    /// Fetches chunks until one completes with a message missing. Returns the last requested UID.
    async fn read_many(
        &mut self,
        waiting: &mut VecDeque<UidSet>,
        order: &mut ReorderBuffer<'_>,
    ) -> Result<Uid, ImportError> {
        let mut open = VecDeque::new();
        let mut last_requested = Uid::MIN;
        let mut has_gap = false;
        loop {
            while open.len() < PIPELINE_DEPTH
                && !has_gap
                && let Some(chunk) = waiting.pop_front()
            {
                let command = self.fetch(&chunk)?;
                self.connection()?.begin(command).await?;
                last_requested = chunk.last().unwrap_or(last_requested);
                open.push_back(last_requested);
            }
            if open.is_empty() {
                return Ok(last_requested);
            }
            match self.connection()?.next().await? {
                Response::Untagged(values) => {
                    let Some(fetched) = Fetched::of(&values) else { continue };
                    if fetched.is_oversized {
                        order
                            .batches
                            .report_unreadable(fetched.uid, ImportError::TooLarge { max: self.bytes_max });
                        order.put(fetched.uid, None).await;
                    } else if let Some(arrival) =
                        self.message(&fetched).filter(|(message, _)| has_header(&message.content))
                    {
                        order.put(fetched.uid, Some(arrival)).await;
                    }
                }
                Response::Tagged { status, .. } => {
                    has_gap |= open.pop_front().is_some_and(|last| order.missing(last).is_some());
                    let refused = ImportError::Refused { command: "UID FETCH", text: status.text };
                    if status.condition != Condition::Ok && refused.is_retryable() {
                        return Err(refused);
                    }
                }
                Response::Status(notice) if notice.condition == Condition::Bye => {
                    return Err(ImportError::ClosedByServer(notice.text));
                }
                Response::Status(_) | Response::Continue(_) => {}
            }
        }
    }

    /// Refetches a message that a bulk FETCH did not return. Zimbra sometimes omits headers, and a refusal may be
    /// transient.
    async fn read_one(&mut self, uid: Uid, batches: &mut Batches) -> Result<Option<Arrival>, ImportError> {
        let mut refusal = ImportError::Malformed("the content of the message");
        for _attempt in 0..2 {
            let command = self.fetch(&UidSet::range(uid, uid))?;
            let response = match self.run(command).await {
                Ok(response) => response,
                Err(error @ ImportError::Refused { .. }) if !error.is_retryable() => {
                    refusal = error;
                    continue;
                }
                Err(error) => return Err(error),
            };
            let mut fetched = response.values.iter().filter_map(|values| Fetched::of(values));
            let Some(fetched) = fetched.find(|fetched| fetched.uid == uid) else {
                // It was expunged in the meantime.
                return Ok(None);
            };
            if fetched.is_oversized {
                refusal = ImportError::TooLarge { max: self.bytes_max };
                break;
            }
            if let Some(arrival) = self.message(&fetched) {
                return Ok(Some(arrival));
            }
        }
        batches.report_unreadable(uid, refusal);
        Ok(None)
    }
}

#[async_trait]
impl Reader for MailboxReader {
    fn numbers(&self) -> SourceCounters {
        self.numbers
    }

    fn has_reliable_uids(&self) -> bool {
        true
    }

    fn limit_size(&mut self, bytes_max: u64) {
        self.bytes_max = bytes_max;
        if let Some(connection) = &mut self.connection {
            connection.limit_literals(bytes_max);
        }
    }

    async fn list(&mut self, since: Option<ModSeq>) -> Result<Listing, ImportError> {
        if self.numbers.messages == 0 {
            return Ok(Listing::default());
        }
        let since = if self.is_gmail_archive { None } else { since };
        let has_qresync = self.connection()?.offers("QRESYNC");
        let (words, is_complete) = match since {
            Some(since) if has_qresync => (format!("1:* (FLAGS) (CHANGEDSINCE {} VANISHED)", since.0), false),
            _ if self.is_gmail_archive => ("1:* (FLAGS X-GM-LABELS)".to_owned(), true),
            _ => ("1:* (FLAGS)".to_owned(), true),
        };
        let is_gmail_archive = self.is_gmail_archive;
        let mut messages = BTreeMap::new();
        let mut gone = UidSet::new();
        let mut answered = UidSet::new();
        let mut expunged = 0;
        let read = |values: Vec<Value>| {
            expunged += u64::from(matches!(values.as_slice(), [_, word] if word.is("EXPUNGE")));
            if let [first, .., Value::Atom(set)] = values.as_slice()
                && first.is("VANISHED")
            {
                uids::add(&mut gone, &uids::read(&String::from_utf8_lossy(set)));
            }
            let fetched = Fetched::of(&values).filter(|message| message.flags.is_some());
            answered.extend(fetched.as_ref().map(|message| message.uid));
            let fetched = fetched.filter(|message| !is_gmail_archive || message.is_archived());
            messages.extend(fetched.and_then(|message| Some((message.uid, message.flags?))));
        };
        self.run_each(Command::new("UID FETCH").words(&words), read).await?;
        let unlisted =
            u64::from(self.numbers.messages).saturating_sub(answered.len() + expunged + gone.len());
        let finding = (is_complete && unlisted > 0).then(|| {
            let reason = "the server announces more messages than it lists";
            Finding::new(FindingKind::Failed, &self.name, reason).with_messages(unlisted)
        });
        Ok(Listing {
            messages: messages.into_iter().collect(),
            gone: (!is_complete).then_some(gone),
            findings: finding.into_iter().chain(self.lost_uidls.clone()).collect(),
            doubt: None,
        })
    }

    async fn read(&mut self, uids: &UidSet, batches: &mut Batches) -> Result<(), ImportError> {
        let mut waiting = VecDeque::from(chunks(uids));
        let mut order = ReorderBuffer::new(uids, batches);
        while !waiting.is_empty() {
            self.is_idle = false;
            let last_requested = self.read_many(&mut waiting, &mut order).await?;
            self.is_idle = true;
            while let Some(uid) = order.missing(last_requested) {
                let arrival = self.read_one(uid, order.batches).await?;
                order.put(uid, arrival).await;
            }
        }
        Ok(())
    }
}

/// Parses the responses to SELECT.
fn numbers(response: &Completion) -> SourceCounters {
    let number = |name: &str| response.code(name)?.trim().parse::<u64>().ok();
    let short = |name: &str| number(name).and_then(|value| u32::try_from(value).ok());
    let exists = response.values.iter().rev().find_map(|values| match values.as_slice() {
        [count, name] if name.is("EXISTS") => count.number(),
        _ => None,
    });
    // RFC 4315 §2: the mailbox's UIDs are not persistent.
    let is_sticky = response.code("UIDNOTSTICKY").is_none();
    SourceCounters {
        uid_validity: if is_sticky { short("UIDVALIDITY").and_then(UidValidity::new) } else { None },
        uid_next: short("UIDNEXT").and_then(Uid::new),
        highest_modseq: ModSeq(number("HIGHESTMODSEQ").unwrap_or(0)),
        messages: exists.and_then(|count| u32::try_from(count).ok()).unwrap_or(0),
    }
}

/// Returns whether a message starts with a header field.
fn has_header(bytes: &[u8]) -> bool {
    let line = bytes.split(|byte| *byte == b'\n').next().unwrap_or_default();
    line.contains(&b':') || line.starts_with(b"From ")
}

/// Splits UIDs into one chunk per command.
fn chunks(uids: &UidSet) -> Vec<UidSet> {
    let mut chunks = Vec::new();
    let mut chunk = UidSet::new();
    for uid in uids.iter() {
        chunk.insert(uid);
        if chunk.len() >= FETCH_MESSAGES {
            chunks.push(std::mem::take(&mut chunk));
        }
    }
    chunks.extend(Some(chunk).filter(|chunk| !chunk.is_empty()));
    chunks
}
