//! The client's operations that change the account.

use bytes::Bytes;
use futures::StreamExt;
use mailstore::account::QuotaUsage;
use mailstore::address::Address;
use mailstore::command::{Command, MailboxCommand, MessageCommand};
use mailstore::flags::FlagOperation;
use mailstore::mailbox::SpecialUse;
use mailstore::ports::{Delivery, DeliveryEnvelope, DeliveryOutcome, StoredBlob};
use mailstore::{BlobId, Rejection, Reply, StoreError};

use super::Client;
use crate::checker::{Observed, Operation};
use crate::history::Check;
use crate::session::{PIECE_BYTES, stored_blob_of};

impl Client {
    /// Commits a change and records its outcome.
    async fn change(&mut self, operation: Operation, command: Command) -> Option<Reply> {
        self.change_with(operation, command, Vec::new()).await
    }

    /// Like [`change`](Self::change), with inline content that the change references.
    async fn change_with(
        &mut self,
        operation: Operation,
        command: Command,
        contents: Vec<Bytes>,
    ) -> Option<Reply> {
        let call = self.history.lock().call(self.account, self.number, &operation);
        let outcome = self.session.submit_with(command, contents).await;
        let mut history = self.history.lock();
        match outcome {
            Ok(reply) => {
                history.answer(call, &Observed::Reply(reply.clone()));
                Some(reply)
            }
            Err(StoreError::Rejected(rejection)) if rejection != Rejection::OutcomeUnknown => {
                history.answer(call, &Observed::Refused(rejection));
                None
            }
            Err(error) => {
                history.give_up(call, &error);
                None
            }
        }
    }

    async fn change_messages(&mut self, command: MessageCommand) {
        let operation = Operation::Message(command.clone());
        self.change(operation, Command::Message(command)).await;
    }

    async fn change_mailboxes(&mut self, command: MailboxCommand) {
        let operation = Operation::Mailbox(command.clone());
        self.change(operation, Command::Mailbox(command)).await;
    }

    async fn store_content(&mut self, bytes: &[u8]) -> Option<StoredBlob> {
        match self.session.upload(bytes).await {
            Ok(stored) => {
                let durable = self.holders.check(self.session.caller.owner, stored.blob);
                self.history.lock().require(Check::Durable, durable);
                Some(stored)
            }
            Err(error) => {
                self.history.lock().log(format!("content not stored: {error}"));
                None
            }
        }
    }

    pub(super) async fn append(&mut self) {
        let (mut messages, mut contents) = (Vec::new(), Vec::new());
        // Alternate between uploaded and inline content.
        let inlines = self.messages_made.is_multiple_of(2);
        for _ in 0..=self.random.below(3) {
            let bytes = self.bytes();
            let stored = if inlines && bytes.len() <= PIECE_BYTES {
                let stored = stored_blob_of(&bytes);
                contents.push(bytes.into());
                stored
            } else {
                match self.store_content(&bytes).await {
                    Some(stored) => stored,
                    None => return,
                }
            };
            let flags = self.flags();
            messages.push(self.session.message(stored, flags));
        }
        let append =
            MessageCommand::Append { mailbox: self.name(), messages, create: self.random.chance(20) };
        let operation = Operation::Message(append.clone());
        self.change_with(operation, Command::Message(append), contents).await;
    }

    pub(super) async fn deliver(&mut self) {
        let detail = self.random.chance(30).then(|| self.name());
        let detail = detail.filter(|name| !name.is_inbox() && name.as_str() != "Sent");
        let (local, domain) = self.address.as_str().split_once('@').unwrap_or_default();
        let address = match &detail {
            Some(detail) => format!("{local}+{}@{domain}", detail.as_str()),
            None => format!("{local}@{domain}"),
        };
        let address = Address::parse(&address).expect("invariant: an address");
        let router = self.session.router.clone();
        let Ok(recipient) = router.resolve(&address.into(), 0).await else {
            return;
        };
        let bytes = self.bytes();
        let Ok(mut upload) = Delivery::upload(&router, &[recipient], bytes.len() as u64).await else {
            return;
        };
        for piece in bytes.chunks(64 * 1024) {
            if upload.push(piece.to_vec().into()).await.is_err() {
                return;
            }
        }
        let operation = Operation::Deliver {
            blob: BlobId::of(&bytes),
            size: u32::try_from(bytes.len()).unwrap_or(u32::MAX),
            detail,
        };
        let envelope = self.envelope();
        let call = self.history.lock().call(self.account, self.number, &operation);
        let outcome = match upload.deliver(envelope).await {
            Ok(mut results) => results.next().await.map(|(_, delivered)| delivered),
            Err(error) => Some(DeliveryOutcome::Deferred(error)),
        };
        let mut history = self.history.lock();
        match outcome {
            Some(DeliveryOutcome::Done) => history.answer(call, &Observed::Delivered),
            Some(DeliveryOutcome::Refused(rejection)) if rejection != Rejection::OutcomeUnknown => {
                history.answer(call, &Observed::Refused(rejection));
            }
            Some(DeliveryOutcome::Deferred(error)) => history.give_up(call, &error),
            Some(
                DeliveryOutcome::Refused(_) | DeliveryOutcome::RejectedByScript(_) | DeliveryOutcome::Loop,
            )
            | None => history.give_up(call, &StoreError::OutcomeUnknown),
        }
    }

    fn envelope(&mut self) -> DeliveryEnvelope {
        let began = self.session.request().created.0.to_be_bytes();
        let mut transaction = [0; 16];
        self.random.fill(&mut transaction);
        let time = began.iter().skip(2);
        transaction.iter_mut().zip(time).for_each(|(target, byte)| *target = *byte);
        DeliveryEnvelope { sender: "ada@example.org".to_owned(), transaction, ..DeliveryEnvelope::default() }
    }

    pub(super) async fn store(&mut self) {
        let mailbox = self.mailbox();
        let operations =
            [FlagOperation::Add, FlagOperation::Add, FlagOperation::Remove, FlagOperation::Replace];
        let known = Some(self.views.get(self, mailbox).modseq());
        let store = MessageCommand::Store {
            mailbox,
            uids: self.uids(mailbox),
            operation: self.random.pick(&operations).copied().unwrap_or(FlagOperation::Add),
            flags: self.flags(),
            unchanged_since: known.filter(|_| self.random.chance(20)),
        };
        self.change_messages(store).await;
    }

    pub(super) async fn transfer(&mut self) {
        let mailbox = self.mailbox();
        let (uids, target) = (self.uids(mailbox), self.name());
        let command = if self.random.chance(50) {
            MessageCommand::Copy {
                mailbox,
                uids,
                target,
                trash_allowance: QuotaUsage::default(),
                requires_all: false,
            }
        } else {
            MessageCommand::Move { mailbox, uids, target }
        };
        self.change_messages(command).await;
    }

    pub(super) async fn expunge(&mut self) {
        let mailbox = self.mailbox();
        let uids = self.random.chance(40).then(|| self.uids(mailbox));
        self.change_messages(MessageCommand::Expunge { mailbox, uids }).await;
    }

    pub(super) async fn create(&mut self) {
        let create = MailboxCommand::Create { name: self.name(), special_use: SpecialUse::NONE };
        self.change_mailboxes(create).await;
    }

    pub(super) async fn delete(&mut self) {
        let name = self.name();
        self.change_mailboxes(MailboxCommand::Delete { name }).await;
    }

    pub(super) async fn rename(&mut self) {
        let (from, to) = (self.name(), self.name());
        // The leader would make this conversion, and the model must see the command that is applied.
        let command = if from.is_inbox() {
            MailboxCommand::MoveInbox { to }
        } else {
            MailboxCommand::Rename { from, to }
        };
        self.change_mailboxes(command).await;
    }

    pub(super) async fn subscribe(&mut self) {
        let subscribe = MailboxCommand::Subscribe { name: self.name(), subscribed: self.random.chance(50) };
        self.change_mailboxes(subscribe).await;
    }

    pub(super) async fn claim_recent(&mut self) {
        let mailbox = self.mailbox();
        let view = self.views.get(self, mailbox);
        let below = view.messages().last().and_then(|state| state.uid.next());
        if below.is_some() {
            self.change_messages(MessageCommand::ClaimRecent { mailbox, below }).await;
        }
    }
}
