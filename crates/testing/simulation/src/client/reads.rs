//! The client's read operations, including the final read of the whole account.

use mailstore::ports::Mail;
use mailstore::query::{MailboxRef, MessageParts};
use mailstore::view::MailboxView;
use mailstore::{MailboxId, ModSeq, StoreError, Uid, UidSet};

use super::Client;
use crate::checker::{Observed, Operation};
use crate::history::Check;

impl Client {
    pub(super) async fn read_tree(&mut self) {
        let call = self.history.lock().call(self.account, self.number, &Operation::Tree);
        let tree = self.session.router.mailbox_tree(&self.session.caller, None).await;
        let mut history = self.history.lock();
        match tree {
            Ok(tree) => {
                history.answer(call, &Observed::Tree((*tree).clone()));
                let known = tree.entries.iter();
                let known = known.filter_map(|entry| Some((entry.name.clone(), entry.mailbox.as_ref()?.id)));
                self.mailboxes = known.collect();
            }
            Err(error) => history.give_up(call, &error),
        }
    }

    /// Updates the client's view of a mailbox, as a reconnection with QRESYNC does.
    pub(super) async fn sync_mailbox(&mut self) {
        let mailbox = self.mailbox();
        let mut view = self.views.get(self, mailbox);
        let since = view.modseq();
        let operation = Operation::Changes(mailbox, since);
        let call = self.history.lock().call(self.account, self.number, &operation);
        let changes = self.session.changes(MailboxRef::Id(mailbox), since).await;
        let mut history = self.history.lock();
        match changes {
            Ok(changes) => {
                if !view.update(&changes) {
                    let text = format!("changes of {mailbox:?} are inconsistent with the view");
                    history.violation(Check::Views, text);
                }
                history.answer(call, &Observed::Changes(Box::new(changes)));
                drop(history);
                self.views.put(self, mailbox, view);
            }
            Err(StoreError::Rejected(rejection)) => history.answer(call, &Observed::Refused(rejection)),
            Err(error) => history.give_up(call, &error),
        }
    }

    pub(super) async fn read_quota(&mut self) {
        let call = self.history.lock().call(self.account, self.number, &Operation::Quota);
        let quota = self.session.router.quota(&self.session.caller).await;
        let mut history = self.history.lock();
        match quota {
            Ok(quota) => {
                let observed = Observed::Quota {
                    storage_bytes: quota.usage.storage_bytes,
                    messages: quota.usage.messages,
                };
                history.answer(call, &observed);
            }
            Err(error) => history.give_up(call, &error),
        }
    }

    /// Reads some messages of a mailbox in full.
    pub(super) async fn read_messages(&mut self) {
        let mailbox = self.mailbox();
        let uids = self.uids(mailbox);
        let parts = MessageParts { summary: true, ..MessageParts::default() };
        let messages = match self.session.messages(mailbox, uids, parts).await {
            Ok(messages) => messages,
            Err(error) => return self.record_read_error(&error),
        };
        for message in messages.iter().take(5) {
            match self.session.content(mailbox, message.record.uid).await {
                Ok(Some(bytes)) => self.history.lock().content(message.record.blob, &bytes),
                // Expunged and purged between the two requests.
                Ok(None) => {}
                Err(error) => return self.record_read_error(&error),
            }
        }
    }

    fn missing(&self) {
        let text = "a message has no content";
        self.history.lock().violation(Check::Content, text);
    }

    fn record_read_error(&self, error: &StoreError) {
        let mut history = self.history.lock();
        match error {
            StoreError::ContentUnavailable | StoreError::OffloadUnavailable => history.content_unavailable(),
            error => history.log(format!("read failed: {error}")),
        }
    }

    /// Reads the whole account, including every message.
    pub async fn read_everything(&mut self) {
        self.read_tree().await;
        self.read_quota().await;
        for (_, mailbox) in self.mailboxes.clone() {
            self.read_whole_mailbox(mailbox).await;
        }
    }

    /// Updates every client's view of a mailbox and checks that the result equals a full fetch (RFC 7162 §3.2.5).
    async fn compare_views(&self, mailbox: MailboxId, whole: &MailboxView) {
        for mut view in self.views.of(self.account, mailbox) {
            let since = view.modseq();
            let changes = match self.session.changes(MailboxRef::Id(mailbox), since).await {
                Ok(changes) => changes,
                Err(error) => return self.record_read_error(&error),
            };
            if !view.update(&changes) || view.messages() != whole.messages() {
                let text =
                    format!("changes of {mailbox:?} since {since:?} do not reproduce the current state");
                self.history.lock().violation(Check::Views, text);
            }
        }
    }

    async fn read_whole_mailbox(&mut self, mailbox: MailboxId) {
        let operation = Operation::Changes(mailbox, ModSeq::ZERO);
        let call = self.history.lock().call(self.account, self.number, &operation);
        match self.session.changes(MailboxRef::Id(mailbox), ModSeq::ZERO).await {
            Ok(changes) => {
                let mut whole = MailboxView::default();
                whole.update(&changes);
                self.history.lock().answer(call, &Observed::Changes(Box::new(changes)));
                self.compare_views(mailbox, &whole).await;
            }
            Err(error) => self.history.lock().give_up(call, &error),
        }
        let operation = Operation::Records(mailbox);
        let call = self.history.lock().call(self.account, self.number, &operation);
        let (all, parts) =
            (UidSet::range(Uid::MIN, Uid::MAX), MessageParts { summary: true, ..MessageParts::default() });
        let messages = match self.session.messages(mailbox, all, parts).await {
            Ok(messages) => messages,
            Err(error) => {
                self.history.lock().give_up(call, &error);
                return self.record_read_error(&error);
            }
        };
        let records = messages.iter().map(|message| &message.record);
        let observed = records.map(|record| (record.uid.get(), record.blob, record.size));
        self.history.lock().answer(call, &Observed::Records(observed.collect()));
        for message in messages {
            match self.session.content(mailbox, message.record.uid).await {
                Ok(Some(bytes)) => self.history.lock().content(message.record.blob, &bytes),
                Ok(None) => self.missing(),
                Err(error) => return self.record_read_error(&error),
            }
        }
    }
}
