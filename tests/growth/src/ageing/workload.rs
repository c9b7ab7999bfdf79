//! Accounts of uneven size, a few of which get mail, read it, and delete it a month later.

use std::time::Duration;

use cluster_tests::mail;
use cluster_tests::server::PASSWORD;
use mailstore::account::QuotaUsage;
use mailstore::command::MessageCommand;
use mailstore::flags::{FlagBits, FlagOperation, NamedFlags, SystemFlag};
use mailstore::name::MailboxName;
use mailstore::ports::{DeliveryContent, DeliveryEnvelope, DeliveryOutcome, Mail, NodeDelivery};
use mailstore::{MailboxId, StoreError, Uid, UidSet};
use replicas::Environment;
use simulation::{Session, World};

use super::Options;

const MONTH: Duration = Duration::from_hours(730);

pub(super) struct Workload<'a> {
    world: &'a World,
    options: &'a Options,
    message: Vec<u8>,
    /// The deliveries that each active account has had.
    rounds: u32,
}

impl<'a> Workload<'a> {
    pub(super) async fn fill(world: &'a World, options: &'a Options) -> Result<Self, StoreError> {
        let workload =
            Self { world, options, message: mail::incompressible_message("New", options.bytes), rounds: 0 };
        for number in 0..options.accounts {
            world.add_account(&address(number), PASSWORD).await?;
            let (mut session, mailbox) = workload.open(number).await?;
            session
                .append(&MailboxName::inbox(), &mail::message(&address(number), "Old"), NamedFlags::default())
                .await?;
            let wanted = workload.old_messages(number);
            let mut count = 1;
            while count < wanted {
                let copied = count.min(wanted - count);
                let uids = UidSet::range(Uid::MIN, uid(copied));
                let copy = MessageCommand::Copy {
                    mailbox,
                    uids,
                    target: MailboxName::inbox(),
                    trash_allowance: QuotaUsage::default(),
                    requires_all: true,
                };
                session.change(copy).await?;
                count += copied;
            }
        }
        Ok(workload)
    }

    pub(super) async fn pass_month(&mut self) -> Result<(), StoreError> {
        let first = self.rounds + 1;
        let mut sessions = Vec::new();
        // The largest accounts are the active ones.
        for number in 0..self.options.active {
            sessions.push(self.open(number).await?);
        }
        for _ in 0..self.options.monthly {
            self.rounds += 1;
            for (number, (session, mailbox)) in sessions.iter_mut().enumerate() {
                self.deliver(session).await?;
                let new = uid(self.old_messages(number) + self.rounds);
                assert!(
                    session.content(*mailbox, new).await?.is_some_and(|read| read.ends_with(&self.message))
                );
                session.change(flag(*mailbox, UidSet::range(new, new), SystemFlag::Seen)).await?;
            }
        }
        for (number, (mut session, mailbox)) in sessions.into_iter().enumerate() {
            let old = self.old_messages(number);
            let last_month =
                (first.saturating_sub(self.options.monthly).max(1)..first).map(|round| uid(old + round));
            session.change(flag(mailbox, last_month.collect(), SystemFlag::Deleted)).await?;
            session.change(MessageCommand::Expunge { mailbox, uids: None }).await?;
        }
        tokio::time::advance(MONTH).await;
        // The daily jobs run once. A server's compaction is outside the node.
        tokio::time::sleep(Duration::from_mins(2)).await;
        while self.world.first_running().content.compact()? {}
        Ok(())
    }

    async fn deliver(&self, session: &Session) -> Result<(), StoreError> {
        let mut transaction = [0; 16];
        self.world.clock().fill_random(&mut transaction);
        transaction[..6].copy_from_slice(&self.world.clock().steady_now().0.to_be_bytes()[2..]);
        let envelope = DeliveryEnvelope {
            sender: "ada@example.net".into(),
            transaction,
            is_sole_recipient_of_account: true,
            ..DeliveryEnvelope::default()
        };
        let header = format!("Message-ID: <{:x}@example.net>\r\n", u128::from_be_bytes(transaction));
        let content = DeliveryContent::Inline([header.as_bytes(), &self.message].concat().into());
        let outcome =
            self.world.first_running().node.deliver(session.caller.owner, None, content, &envelope).await?;
        assert_eq!(outcome, DeliveryOutcome::Done);
        Ok(())
    }

    async fn open(&self, number: usize) -> Result<(Session, MailboxId), StoreError> {
        let session = self.world.session(&address(number), PASSWORD).await?;
        let tree = session.router.mailbox_tree(&session.caller, None).await?;
        let mut mailboxes = tree.entries.iter().filter_map(|entry| entry.mailbox.as_ref());
        let inbox = mailboxes.find(|mailbox| mailbox.name == MailboxName::inbox());
        Ok((session, inbox.expect("every account has one").id))
    }

    fn old_messages(&self, number: usize) -> u32 {
        self.options.largest.div_ceil(u32::try_from(number + 1).unwrap_or(u32::MAX)).max(1)
    }
}

fn address(number: usize) -> String {
    format!("user{number}@example.org")
}

fn uid(number: u32) -> Uid {
    Uid::new(number).expect("UIDs begin at 1")
}

fn flag(mailbox: MailboxId, uids: UidSet, flag: SystemFlag) -> MessageCommand {
    let flags = NamedFlags { system: FlagBits::system(flag), keywords: Vec::new() };
    MessageCommand::Store { mailbox, uids, operation: FlagOperation::Add, flags, unchanged_since: None }
}
