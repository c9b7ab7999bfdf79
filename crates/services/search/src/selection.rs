//! Finds the messages that an administrator wants to remove, by rows and headers. It searches no body and queues no indexing.

use std::collections::BTreeMap;
use std::ops::Range;

use account_store::{GroupContent, Listed, ScanKind, listed_field};
use mail_message::entity::{FieldAddress, fields_named};
use mailstore::account::QuotaUsage;
use mailstore::flags::{FlagBits, SystemFlag};
use mailstore::mailbox::{Mailbox, SpecialUse};
use mailstore::message::MessageRecord;
use mailstore::name::MailboxName;
use mailstore::support::{MailSelection, RemovalMatch, RemovalSender, SenderCounts};
use mailstore::{AccountId, MailboxId, StoreError, Uid, UidSet};
use mailstore_engine::read::{self, Candidates};

use crate::candidate::Content;
use crate::deleted::senders_and_subjects;
use crate::service::SearchService;

/// Number of messages of an account whose headers a preview shows.
const PREVIEW_MESSAGES_MAX: usize = 100;
/// Maximum length of the text that stands for a sender.
const SENDER_CHARS_MAX: usize = 200;

type Message = (FlagBits, MessageRecord);

/// What the header of a message says about a selection.
enum Verdict {
    Match { sender: String, subject: String },
    Mismatch,
    Unreadable,
}

/// The messages of an account that match a selection.
#[derive(Default)]
pub struct SelectedMail {
    /// The messages of each mailbox, ascending by UID.
    pub mailboxes: Vec<(Mailbox, Vec<Selected>)>,
    /// The number and size of the messages.
    pub usage: QuotaUsage,
    /// The number of messages whose header could not be read. They do not match.
    pub unreadable: u64,
    /// The mailbox of deleted mail, with the matching messages that an undelete would restore.
    pub deleted: Option<(Mailbox, UidSet)>,
    /// Who has sent the messages that were selected by a header.
    pub senders: SenderCounts,
    /// The first of the messages that were selected by a header.
    samples: Vec<(MailboxName, MessageRecord)>,
}

/// A message that matches a selection.
pub struct Selected {
    /// The message's UID.
    pub uid: Uid,
    /// For a duplicate, the message that stays, and the flags that only the duplicate has.
    pub original: Option<(Uid, FlagBits)>,
}

impl SelectedMail {
    /// Counts a message of a mailbox, and returns whether it matches.
    fn count(&mut self, mailbox: MailboxId, verdict: Verdict) -> bool {
        match verdict {
            Verdict::Match { sender, subject } => {
                let is_deleted = mailbox == MailboxId::DELETED;
                self.senders.add(RemovalSender {
                    address: sender,
                    messages: u64::from(!is_deleted),
                    withheld: u64::from(is_deleted),
                    subjects: vec![subject],
                });
                true
            }
            Verdict::Mismatch => false,
            Verdict::Unreadable => {
                self.unreadable += 1;
                false
            }
        }
    }
}

impl SearchService {
    /// Finds the messages that match a selection at one point in time.
    pub async fn select(
        &self,
        account: AccountId,
        selection: &MailSelection,
    ) -> Result<SelectedMail, StoreError> {
        let candidates = self.removal_candidates(account, selection).await?;
        let mut found = SelectedMail::default();
        for Candidates { mailbox, mut messages } in candidates {
            if selection.has_header() {
                let verdicts = self.match_headers(account, mailbox.id, selection, &messages).await?;
                let mut verdicts = verdicts.into_iter();
                messages.retain(|_| verdicts.next().is_some_and(|verdict| found.count(mailbox.id, verdict)));
                if mailbox.id == MailboxId::DELETED {
                    found.deleted = Some((mailbox, messages.iter().map(|(_, record)| record.uid).collect()));
                    continue;
                }
                let samples = messages.iter().take(PREVIEW_MESSAGES_MAX - found.samples.len());
                found.samples.extend(samples.map(|(_, record)| (mailbox.name.clone(), *record)));
            }
            let mut oldest = BTreeMap::new();
            let mut selected = Vec::new();
            for (flags, MessageRecord { uid, blob, size, .. }) in messages {
                // The next EXPUNGE would take a message with `\Deleted`, so it is neither kept nor gives its flags.
                let original = (selection.is_duplicate && !flags.has(SystemFlag::Deleted))
                    .then(|| *oldest.entry(blob).or_insert((uid, flags)));
                if !selection.is_duplicate || original.is_some_and(|(first, _)| first != uid) {
                    selected.push(Selected {
                        uid,
                        original: original.map(|(first, its_flags)| (first, flags.without(its_flags))),
                    });
                    found.usage.messages += 1;
                    found.usage.storage_bytes += u64::from(size);
                }
            }
            found.mailboxes.push((mailbox, selected));
        }
        Ok(found)
    }

    /// Describes selected messages: by their senders and subjects if a header has selected them, and otherwise by mailbox.
    pub async fn preview(
        &self,
        account: AccountId,
        found: &SelectedMail,
    ) -> Result<Vec<RemovalMatch>, StoreError> {
        if found.samples.is_empty() {
            let counts = found.mailboxes.iter().filter(|(_, messages)| !messages.is_empty()).map(
                |(mailbox, messages)| RemovalMatch {
                    mailbox: mailbox.name.to_string(),
                    messages: messages.len() as u64,
                    ..RemovalMatch::default()
                },
            );
            return Ok(counts.take(PREVIEW_MESSAGES_MAX).collect());
        }
        let records: Vec<_> = found.samples.iter().map(|(_, record)| *record).collect();
        let describe = move |content: &GroupContent| senders_and_subjects(content, &records);
        let headers = self.store.with_content(self.store.owner(account), describe).await?;
        let matches = found.samples.iter().zip(headers).map(|((mailbox, _), (sender, subject))| {
            RemovalMatch { mailbox: mailbox.to_string(), sender, subject, messages: 1 }
        });
        Ok(matches.collect())
    }

    /// Returns the messages that match all conditions but those on a header.
    async fn removal_candidates(
        &self,
        account: AccountId,
        selection: &MailSelection,
    ) -> Result<Vec<Candidates>, StoreError> {
        let folder = trash_folder(selection);
        let mut by_rows = selection.clone();
        if folder.is_some() {
            // Reading all of Trash shows whether the folder is still in it.
            by_rows.mailbox = None;
            by_rows.includes_subfolders = true;
        }
        let reading =
            self.store.read_messages(account, u64::MAX, move |rows| Ok(read::candidates(rows, &by_rows)?));
        let mut candidates = reading.await?;
        if let Some(folder) = folder {
            candidates.retain(|one| one.mailbox.name == folder);
        }
        if let Some(before) = selection.before
            && selection.has_exact_conditions()
        {
            drop_saved_since(&mut candidates, before);
        }
        Ok(candidates)
    }

    /// Returns a verdict for each message.
    async fn match_headers(
        &self,
        account: AccountId,
        mailbox: MailboxId,
        selection: &MailSelection,
        messages: &[Message],
    ) -> Result<Vec<Verdict>, StoreError> {
        let records: Vec<_> = messages.iter().map(|(_, record)| *record).collect();
        let listed = records.iter().map(|record| Listed::of(mailbox, record)).collect();
        let owner = self.store.owner(account);
        let selection = selection.clone();
        let judge = move |range: Range<usize>, content: &GroupContent| {
            records[range]
                .iter()
                .map(|record| verdict(content, record, &selection))
                .collect::<Result<Vec<_>, _>>()
        };
        let steps = self.store.scan(owner, ScanKind::Background, listed, judge);
        Ok(steps.all().await?.into_iter().flatten().collect())
    }
}

/// Returns the name of the mailbox if a selection is for a single one in or below Trash.
fn trash_folder(selection: &MailSelection) -> Option<MailboxName> {
    let name = selection.mailbox.as_deref()?;
    if !selection.is_in_trash || selection.includes_subfolders || SpecialUse::named(name).is_some() {
        return None;
    }
    MailboxName::parse(name).ok()
}

/// Drops the messages that were put into their mailbox after a count. The internal date does not show that, since APPEND can set it.
fn drop_saved_since(candidates: &mut Vec<Candidates>, count_time: u64) {
    candidates.retain_mut(|Candidates { mailbox, messages }| {
        // The save date of deleted mail is the time of its deletion. A counted message that its owner deletes must still be withheld.
        if mailbox.id != MailboxId::DELETED {
            messages.retain(|(_, record)| record.saved.0 < count_time);
        }
        !messages.is_empty()
    });
}

fn verdict(
    content: &GroupContent,
    record: &MessageRecord,
    selection: &MailSelection,
) -> Result<Verdict, StoreError> {
    let judge = |header: &[u8]| {
        if header.is_empty() && record.size > 0 {
            // A lost message reads as empty.
            Verdict::Unreadable
        } else if is_match(header, selection) {
            Verdict::Match { sender: exact_sender(header), subject: listed_field(header, "subject") }
        } else {
            Verdict::Mismatch
        }
    };
    match Content::new(record.blob, content).with_listing_fields(judge) {
        Err(StoreError::ContentUnavailable) => Ok(Verdict::Unreadable),
        verdict => verdict,
    }
}

fn is_match(header: &[u8], selection: &MailSelection) -> bool {
    let contains = |name, part: &String| {
        fields_named(header, name).any(|field| field.text().to_lowercase().contains(&part.to_lowercase()))
    };
    let has_id =
        |id: &String| fields_named(header, "message-id").any(|field| bare_id(&field.text()) == bare_id(id));
    selection.message_id.as_ref().is_none_or(has_id)
        && selection.sender.as_ref().is_none_or(|part| contains("from", part))
        && selection.subject.as_ref().is_none_or(|part| contains("subject", part))
        && (selection.exact_senders.is_empty() || selection.exact_senders.contains(&exact_sender(header)))
}

/// Returns the addresses in `From:`, or else its text. A display name is left out, because it is what a forger imitates.
fn exact_sender(header: &[u8]) -> String {
    let addresses: Vec<_> = fields_named(header, "from")
        .flat_map(|field| field.addresses())
        .filter(|address| !address.domain.is_empty())
        .map(|FieldAddress { local, domain }| format!("{local}@{domain}").to_lowercase())
        .collect();
    if addresses.is_empty() {
        return listed_field(header, "from");
    }
    addresses.join(", ").chars().take(SENDER_CHARS_MAX).collect()
}

fn bare_id(text: &str) -> &str {
    let opened = text.split_once('<').map_or(text, |(_, rest)| rest);
    opened.split_once('>').map_or(opened, |(id, _)| id).trim()
}
