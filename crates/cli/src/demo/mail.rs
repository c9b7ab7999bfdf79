//! The sample mail of the demo.

use std::time::Duration;

use accounts::AccountRouter;
use bytes::Bytes;
use host::exit::{Exit, Failure, OrExit};
use jiff::tz::TimeZone;
use mailstore::command::{Command, MailboxCommand, MessageCommand, Subject};
use mailstore::flags::{FlagBits, NamedFlags, SystemFlag};
use mailstore::mailbox::Mailbox;
use mailstore::message::{EmailId, NewMessage};
use mailstore::name::MailboxName;
use mailstore::ports::content::UPLOAD_CHUNK_BYTES_MAX;
use mailstore::ports::{AccountSelector, Administration, StoredBlob};
use mailstore::time::InternalDate;
use mailstore::{AccountId, StoreError};
use server::Machine;

const HOUR: Duration = Duration::from_secs(3600);

/// A sample message: mailbox, age in hours, flags, and text with a `{date}` placeholder.
type Sample = (&'static str, u32, &'static [SystemFlag], &'static str);

use SystemFlag::{Answered, Draft, Flagged, Seen};

const SAMPLES: &[Sample] = &[
    ("INBOX", 300, &[Seen], include_str!("../../demo/no-subject.eml")),
    ("INBOX", 250, &[Seen], include_str!("../../demo/groups.eml")),
    ("INBOX", 200, &[Seen], include_str!("../../demo/bounce.eml")),
    ("INBOX", 170, &[Seen, Flagged], include_str!("../../demo/signed.eml")),
    ("INBOX", 150, &[Seen], include_str!("../../demo/nested.eml")),
    ("INBOX", 120, &[Seen], include_str!("../../demo/forwarded.eml")),
    ("INBOX", 90, &[Seen], include_str!("../../demo/cafe.eml")),
    ("INBOX", 72, &[Seen, Answered], include_str!("../../demo/figures.eml")),
    ("INBOX", 50, &[Seen], include_str!("../../demo/plan.eml")),
    ("INBOX", 48, &[Seen, Answered], include_str!("../../demo/plan-reply.eml")),
    ("INBOX", 40, &[Flagged], include_str!("../../demo/invitation.eml")),
    ("INBOX", 30, &[], include_str!("../../demo/plan-last.eml")),
    ("INBOX", 20, &[], include_str!("../../demo/newsletter.eml")),
    ("INBOX", 12, &[], include_str!("../../demo/postcard.eml")),
    ("INBOX", 5, &[], include_str!("../../demo/tokyo.eml")),
    ("INBOX", 0, &[], include_str!("../../demo/welcome.eml")),
    ("Sent", 45, &[Seen], include_str!("../../demo/plan-sent.eml")),
    ("Drafts", 2, &[Seen, Draft], include_str!("../../demo/draft.eml")),
    ("Archive", 900, &[Seen], include_str!("../../demo/receipt.eml")),
    ("Junk", 60, &[], include_str!("../../demo/junk.eml")),
    ("Trash", 80, &[Seen], include_str!("../../demo/trash.eml")),
    ("Lists/distributed", 26, &[Seen], include_str!("../../demo/list.eml")),
    ("Lists/distributed", 25, &[], include_str!("../../demo/list-reply.eml")),
    ("Projects/Facteur", 400, &[Seen], include_str!("../../demo/design.eml")),
];

/// An account that receives sample mail.
#[derive(Clone, Copy)]
pub struct Destination<'a> {
    /// A router that may administer.
    pub admin: &'a AccountRouter,
    /// A router that may upload.
    pub delivery: &'a AccountRouter,
    /// The account.
    pub account: AccountId,
}

/// Stores the sample mail. Each mailbox is filled by one command, so an interrupted start creates no duplicates.
pub async fn deliver(destination: &Destination<'_>) -> Result<(), Failure> {
    let mut mailboxes: Vec<&str> = SAMPLES.iter().map(|(mailbox, ..)| *mailbox).collect();
    mailboxes.dedup();
    for mailbox in mailboxes {
        let delivered = destination.deliver_to(mailbox, mailbox, &[]).await;
        delivered.or_exit(Exit::Unavailable, format_args!("sample mail for {mailbox}"))?;
    }
    Ok(())
}

impl Destination<'_> {
    /// Stores the samples of `mailbox` in `target`, with further flags, unless that has mail.
    pub async fn deliver_to(
        &self,
        mailbox: &str,
        target: &str,
        added: &[SystemFlag],
    ) -> Result<(), StoreError> {
        if self.has_mail(target).await? {
            return Ok(());
        }
        let mut messages = Vec::new();
        for (_, hours, flags, text) in SAMPLES.iter().filter(|sample| sample.0 == mailbox) {
            let stored = self.upload(text, *hours).await?;
            messages.push(new_message(stored, *hours, &[flags, added].concat()));
        }
        self.append(target, messages).await
    }

    /// Returns a mailbox, if it exists.
    pub async fn mailbox(&self, name: &str) -> Result<Option<Mailbox>, StoreError> {
        let tree = self.admin.mailbox_list(&AccountSelector::Id(self.account)).await?;
        let entry = tree.entries.into_iter().find(|entry| entry.name.to_string() == name);
        Ok(entry.and_then(|entry| entry.mailbox))
    }

    /// Returns whether a mailbox exists and is not empty.
    pub async fn has_mail(&self, name: &str) -> Result<bool, StoreError> {
        Ok(self.mailbox(name).await?.is_some_and(|mailbox| mailbox.messages > 0))
    }

    /// Adds messages to a mailbox, which it creates and subscribes to.
    pub async fn append(&self, mailbox: &str, messages: Vec<NewMessage>) -> Result<(), StoreError> {
        let name = MailboxName::parse(mailbox).map_err(mailstore::Rejection::from)?;
        let append = MessageCommand::Append { mailbox: name.clone(), messages, create: true };
        self.propose(Command::Message(append)).await?;
        let subscribed = true;
        self.propose(Command::Mailbox(MailboxCommand::Subscribe { name, subscribed })).await
    }

    /// Commits a command in the account.
    pub async fn propose(&self, command: Command) -> Result<(), StoreError> {
        let subject = &Subject::Account(self.account);
        let id = self.admin.new_request();
        let command = &command;
        let proposed = self.admin.at_leader(self.account, |node| async move {
            node.propose(subject.clone(), Some(id), command.clone()).await
        });
        proposed.await.map(drop)
    }

    /// Stores a sample of this age in the account's group.
    pub async fn upload(&self, text: &str, hours: u32) -> Result<StoredBlob, StoreError> {
        let content = &Bytes::from(message(text, seconds_ago(hours)));
        let group = self.delivery.group_at(self.account);
        let upload = self.delivery.at_leader(self.account, |node| async move {
            let mut upload = node.upload_to_group(group, content.len() as u64, None).await?;
            for piece in content.chunks(UPLOAD_CHUNK_BYTES_MAX) {
                upload.push(content.slice_ref(piece)).await?;
            }
            upload.finish().await
        });
        upload.await
    }
}

/// Returns a message that arrived this many hours ago.
pub fn new_message(stored: StoredBlob, hours: u32, flags: &[SystemFlag]) -> NewMessage {
    NewMessage {
        blob: stored.blob,
        size: stored.size,
        flags: NamedFlags {
            system: flags.iter().fold(FlagBits::EMPTY, |bits, flag| bits.with(FlagBits::system(*flag))),
            keywords: Vec::new(),
        },
        internal_date: InternalDate { seconds: seconds_ago(hours), zone_minutes: 0 },
        email_id: EmailId(host::random()),
    }
}

fn seconds_ago(hours: u32) -> i64 {
    i64::try_from(Machine::timestamp().before(HOUR * hours).seconds()).unwrap_or_default()
}

/// Fills in the date and converts line endings to CRLF (RFC 5322 §2.3).
fn message(text: &str, seconds: i64) -> String {
    text.replace("{date}", &date(seconds)).replace('\n', "\r\n")
}

/// Returns a date as in RFC 5322 §3.3.
fn date(seconds: i64) -> String {
    let at = jiff::Timestamp::from_second(seconds).unwrap_or_default();
    jiff::fmt::rfc2822::to_string(&at.to_zoned_datetime(TimeZone::UTC)).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;

    #[test]
    fn date_has_message_format() {
        assert_eq!(date(1_700_000_000), "Tue, 14 Nov 2023 22:13:20 +0000");
    }

    #[test]
    fn every_sample_has_a_date_and_crlf() {
        for (mailbox, hours, _, text) in SAMPLES {
            let message = message(text, 1_700_000_000);
            assert!(message.contains("\r\nDate: Tue, 14 Nov 2023"), "{mailbox}, {hours} hours");
            assert!(message.contains("\r\n\r\n"), "{mailbox}, {hours} hours");
            assert!(!message.contains('{'), "{mailbox}, {hours} hours");
            assert_eq!(message.matches('\n').count(), message.matches("\r\n").count());
        }
    }

    #[test]
    fn samples_are_distinct_and_grouped_by_mailbox() {
        let texts: HashSet<_> = SAMPLES.iter().map(|sample| sample.3).collect();
        assert_eq!(texts.len(), SAMPLES.len());
        let mut mailboxes: Vec<_> = SAMPLES.iter().map(|sample| sample.0).collect();
        mailboxes.dedup();
        let distinct: HashSet<_> = mailboxes.iter().collect();
        assert_eq!(distinct.len(), mailboxes.len());
    }
}
