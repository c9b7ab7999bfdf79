//! Synchronizes the client's view of the selected mailbox.

use std::sync::Arc;

use imap_wire::response::{self, Condition, ResponseCode, Status};
use mailstore::command::MessageCommand;
use mailstore::mailbox::Mailbox;
use mailstore::query::{MailboxChanges, MailboxRef, Vanished};
use mailstore::small_read::{FoundMessages, SmallRead, WantedMessages};
use mailstore::{ModSeq, Rejection, Reply, StoreError, Uid, UidSet};

use super::Connection;
use crate::account_handle::AccountHandle;
use crate::cache::snapshot::Snapshot;
use crate::cache::watch_hub::MailboxSubscription;
use crate::commands::announce_new;
use crate::completion::{Disconnect, Failure};
use crate::convert;
use crate::session::notify::MessageEvents;
use crate::session::report;
use crate::session::selected::{Access, Expunges, MailboxUpdate, Selected};

impl Connection {
    /// Sends updates for the selected mailbox, if any. Fetches only the changes from the storage.
    pub(crate) async fn sync(&mut self, expunges: Expunges) -> Result<(), Failure> {
        match self.selected() {
            Ok(_) if self.wants_updates(expunges) => self.sync_selected(expunges).await.map(drop),
            _ => Ok(()),
        }
    }

    fn wants_updates(&self, expunges: Expunges) -> bool {
        expunges == Expunges::Requested || self.session.message_events() > MessageEvents::Nothing
    }

    /// Like [`sync`](Self::sync), or like [`sync_view`](Self::sync_view) if the caller `needs_view`. Reads a few messages with the
    /// same storage call.
    pub(crate) async fn sync_and_read(
        &mut self,
        expunges: Expunges,
        needs_view: bool,
        messages: WantedMessages,
    ) -> Result<(Option<Arc<Snapshot>>, FoundMessages), Failure> {
        let store = self.store()?;
        let selected = self.selected()?;
        let cached = self.services.views.peek(store.account(), selected.mailbox);
        let view_modseq = cached.map(|view| view.modseq()).or(needs_view.then_some(ModSeq::ZERO));
        let read = SmallRead {
            mailbox: MailboxRef::Id(selected.mailbox),
            since: view_modseq.unwrap_or(selected.modseq()),
            messages,
        };
        let response = if read.messages.uids.is_empty() {
            None
        } else {
            self.in_progress(store.small_read(&read)).await?.map_err(lost_mailbox)?
        };
        let response = response.unwrap_or_default();
        let changes = if needs_view || self.wants_updates(expunges) { response.changes } else { None };
        let snapshot = match &changes {
            Some(changes) if view_modseq.is_some() => self.services.views.merge(store.account(), changes),
            _ => None,
        };
        let view = match (snapshot, changes) {
            (Some(snapshot), _) => Some(self.report_snapshot(snapshot, expunges).await?),
            (None, Some(changes)) if view_modseq.is_none() => {
                self.report_current(&changes, expunges).await?;
                None
            }
            _ if needs_view => Some(self.sync_view(expunges).await?),
            _ => self.sync(expunges).await.map(|()| None)?,
        };
        Ok((if needs_view { view } else { None }, response.messages))
    }

    /// Returns whether any of these messages is expunged without the client having been notified. Sends nothing and leaves
    /// the session's view as it is, so that a search result stays consistent with it.
    pub(crate) async fn has_pending_expunges(&mut self, uids: &UidSet) -> Result<bool, Failure> {
        let store = self.store()?;
        let selected = self.selected()?;
        if selected.holds_expunges_among(uids) {
            return Ok(true);
        }
        let mailbox = MailboxRef::Id(selected.mailbox);
        let since = selected.modseq();
        let changes = self.in_progress(store.changes(&mailbox, since)).await?;
        let expunged = match changes.map_err(lost_mailbox)?.vanished {
            Vanished::Exactly(gone) => uids.intersection(&gone),
            Vanished::AllBut { present } => uids.difference(&present),
        };
        Ok(!expunged.is_empty())
    }

    /// Enables CONDSTORE. The first time, it sends HIGHESTMODSEQ of the selected mailbox (RFC 7162 §3.1), after a sync:
    /// the value must cover earlier changes, including the session's own.
    pub(crate) async fn enable_condstore(&mut self, expunges: Expunges) -> Result<(), Failure> {
        if std::mem::replace(&mut self.session.enabled.condstore, true) {
            return Ok(());
        }
        // Boxed: it is large and runs once per session.
        if let Err(failure) = Box::pin(self.sync(expunges)).await {
            // The client's retry then becomes the enabling command.
            self.session.enabled.condstore = false;
            return Err(failure);
        }
        self.send_highest_modseq();
        Ok(())
    }

    /// Sends HIGHESTMODSEQ of the selected mailbox, if there is one, as of the last sync.
    pub(crate) fn send_highest_modseq(&mut self) {
        let Some(selected) = self.session.selected() else {
            return;
        };
        let highest = convert::wire_modseq(selected.resume_point.complete());
        self.write_status(Status {
            tag: None,
            condition: Condition::Ok,
            code: Some(ResponseCode::HighestModSeq(highest)),
            text: "Highest modification sequence",
        });
    }

    /// Ends a batch of responses, so that the client can resume from what it was sent (docs/internals/invariants.md, 21).
    pub(crate) fn correct_resume_point(&mut self) {
        let selected = self.session.selected_mut();
        let is_ahead = selected.is_some_and(|selected| selected.resume_point.take_correction());
        if is_ahead && self.session.enabled.condstore {
            self.send_highest_modseq();
        }
    }

    /// Loads the messages of a mailbox that was selected from its summary, if any. On failure it stays selected, and
    /// the next command retries.
    pub(crate) async fn complete_opening(&mut self) -> Result<(), Failure> {
        let login = self.session.login.as_ref();
        let Some(opening) = login.and_then(|login| login.opening.clone()) else {
            return Ok(());
        };
        let store = self.store()?;
        let mailbox = opening.mailbox.id;
        let reported_modseq = opening.mailbox.highest_modseq;
        let refreshed = self.services.views.refresh(&store, mailbox).await;
        let snapshot = refreshed.map_err(lost_mailbox)?;
        let mut gone = UidSet::new();
        if snapshot.modseq() != reported_modseq {
            let changes = store.changes(&MailboxRef::Id(mailbox), reported_modseq).await;
            if let Vanished::Exactly(known) = changes.map_err(lost_mailbox)?.vanished {
                gone = known;
            }
        }
        let selected = opening.complete(snapshot.sequence(), &gone);
        let login = self.login_mut()?;
        login.opening = None;
        login.selected = selected;
        match login.selected {
            Some(_) => Ok(()),
            None => Err(out_of_sync()),
        }
    }

    /// Like [`sync`](Self::sync), and returns the selected mailbox as the client now knows it.
    pub(crate) async fn sync_selected(&mut self, expunges: Expunges) -> Result<Arc<Mailbox>, Failure> {
        let selected = self.selected()?;
        let store = self.store()?;
        if self.services.views.peek(store.account(), selected.mailbox).is_some() {
            return Ok(Arc::clone(self.sync_view(expunges).await?.mailbox()));
        }
        let mailbox = MailboxRef::Id(selected.mailbox);
        let since = selected.modseq();
        let changes = self.in_progress(store.changes(&mailbox, since)).await?;
        self.report_current(&changes.map_err(lost_mailbox)?, expunges).await
    }

    /// Sends the updates from changes that this session has just fetched.
    async fn report_current(
        &mut self,
        changes: &MailboxChanges,
        expunges: Expunges,
    ) -> Result<Arc<Mailbox>, Failure> {
        let selected = self.selected()?;
        check_identity(selected, &changes.mailbox)?;
        let update = MailboxUpdate::from_changes(selected, changes);
        self.report_updates(update, expunges).await
    }

    /// Like [`sync`](Self::sync), for a session woken by a hint. The storage request is shared with other woken
    /// sessions.
    pub(crate) async fn sync_watched(&mut self, watching: &MailboxSubscription) -> Result<(), Failure> {
        let store = self.store()?;
        let selected = self.selected()?;
        let fetched = watching.fetch(&store, selected.modseq()).await;
        self.report_changes(fetched, Expunges::Sent).await
    }

    /// Sends the updates from an already fetched set of changes.
    pub(crate) async fn report_changes(
        &mut self,
        fetched: Result<Arc<MailboxChanges>, StoreError>,
        expunges: Expunges,
    ) -> Result<(), Failure> {
        let changes = fetched.map_err(lost_mailbox)?;
        let selected = self.selected()?;
        check_identity(selected, &changes.mailbox)?;
        if selected.resume_point.is_past(changes.mailbox.highest_modseq) {
            // They were fetched before this session's commit. Asking for the shared result again could return the same.
            return Box::pin(self.sync_selected(expunges)).await.map(drop);
        }
        let update = MailboxUpdate::from_changes(selected, &changes);
        self.report_updates(update, expunges).await.map(drop)
    }

    /// Like [`sync`](Self::sync), and returns a current snapshot with all flags.
    pub(crate) async fn sync_view(&mut self, expunges: Expunges) -> Result<Arc<Snapshot>, Failure> {
        let store = self.store()?;
        let mailbox = self.selected()?.mailbox;
        let services = Arc::clone(&self.services);
        let refreshed = self.in_progress(services.views.refresh(&store, mailbox)).await?;
        self.report_snapshot(refreshed.map_err(lost_mailbox)?, expunges).await
    }

    async fn report_snapshot(
        &mut self,
        snapshot: Arc<Snapshot>,
        expunges: Expunges,
    ) -> Result<Arc<Snapshot>, Failure> {
        let selected = self.selected()?;
        check_identity(selected, snapshot.mailbox())?;
        let update = MailboxUpdate::from_snapshot(selected, &snapshot);
        self.report_updates(update, expunges).await?;
        Ok(snapshot)
    }

    async fn report_updates(
        &mut self,
        update: MailboxUpdate,
        expunges: Expunges,
    ) -> Result<Arc<Mailbox>, Failure> {
        let enabled = self.session.enabled;
        let mailbox = Arc::clone(&update.mailbox);
        let events = match expunges {
            // RFC 5465 §3.1: NOTIFY governs only unsolicited responses.
            Expunges::Requested => self.session.message_events().max(MessageEvents::Counts),
            Expunges::Sent | Expunges::Held => self.session.message_events(),
        };
        let selected = self.selected_mut()?;
        selected.name = mailbox.name.clone();
        if events == MessageEvents::Nothing {
            selected.skip_updates();
            return Ok(mailbox);
        }
        if update.has_out_of_order_uids(selected) {
            return Err(out_of_sync());
        }
        if let Some(notifying) = self.session.notifying_mut() {
            notifying.record_reported(&mailbox, &update);
        }
        let added = update.added().last();
        let selected = self.selected_mut()?;
        let mut withdrawn = Vec::new();
        selected.withdraw_results(&update, &mut withdrawn);
        let updates = selected.report_updates(update, expunges, events);
        let recent = selected.recent().clone();
        let access = selected.access;
        let names = report::flag_names(&mailbox, &recent, enabled);
        self.out().append(&mut withdrawn);
        report::encode(&updates, names, access, enabled, self.out());
        if let Some(last) = added {
            self.report_recent(&mailbox, last).await?;
            // Boxed: it reads messages and is rarely needed.
            Box::pin(announce_new(self)).await?;
        }
        self.client.transport.checkpoint().await?;
        Ok(mailbox)
    }

    /// Sends the RECENT count, including the new messages. RFC 3501 §7.3.2 allows this at any time, so EXISTS goes out
    /// before they are claimed. IMAP4rev2 clients get no RECENT response, but can still search for it.
    async fn report_recent(&mut self, mailbox: &Mailbox, last: Uid) -> Result<(), Failure> {
        let recent = match mailbox.first_recent_uid {
            Some(first) if first <= last => self.recent_among(first, last).await?,
            _ => UidSet::new(),
        };
        let selected = self.selected_mut()?;
        selected.add_recent(&recent);
        let count = selected.recent_count();
        if !self.session.enabled.rev2 {
            response::recent(self.out(), count);
        }
        Ok(())
    }

    /// Returns which new messages are `\Recent` in this session. A read-write session claims them with one log entry;
    /// EXAMINE does not (RFC 3501 §2.3.2).
    async fn recent_among(&mut self, first: Uid, last: Uid) -> Result<UidSet, Failure> {
        let store = self.store()?;
        let selected = self.selected()?;
        if !store.is_own() {
            // `\Recent` is reserved for the owner.
            return Ok(UidSet::new());
        }
        if selected.access == Access::ReadOnly {
            return Ok(UidSet::range(first, last));
        }
        let mailbox = (store.account(), selected.mailbox);
        if !self.services.recent_claims.begin(mailbox, last) {
            return Ok(UidSet::new());
        }
        self.client.transport.flush().await?;
        Ok(match try_claim(&store, mailbox.1, last).await {
            Ok(recent) => recent,
            Err(error) => {
                self.services.recent_claims.failed(mailbox);
                unclaimed(&error)
            }
        })
    }
}

/// Claims the `\Recent` messages up to `last`. The flag is only advisory, so a failure does not fail the command.
pub(crate) async fn claim_recent(
    store: &Arc<AccountHandle>,
    mailbox: mailstore::MailboxId,
    last: Uid,
) -> UidSet {
    let claimed = try_claim(store, mailbox, last).await;
    claimed.unwrap_or_else(|error| unclaimed(&error))
}

async fn try_claim(
    store: &Arc<AccountHandle>,
    mailbox: mailstore::MailboxId,
    last: Uid,
) -> Result<UidSet, StoreError> {
    let claim = MessageCommand::ClaimRecent { mailbox, below: last.next() };
    Ok(match store.change_messages(claim).await? {
        Reply::RecentClaimed { first: Some(first) } if first <= last => UidSet::range(first, last),
        _ => UidSet::new(),
    })
}

fn unclaimed(error: &StoreError) -> UidSet {
    tracing::debug!(%error, "failed to claim recent messages");
    UidSet::new()
}

/// The disconnect for a client whose sequence numbers cannot be synchronized.
fn out_of_sync() -> Failure {
    Disconnect::Bye(None, "Too many changes in the mailbox").into()
}

/// Disconnects if the selected mailbox no longer exists, as RFC 2180 §3.3 allows. Anything else would leave the client
/// with meaningless sequence numbers.
fn lost_mailbox(error: StoreError) -> Failure {
    match error {
        StoreError::Rejected(Rejection::NoSuchMailbox) => {
            Disconnect::Bye(Some(ResponseCode::NonExistent), "Selected mailbox was deleted").into()
        }
        // RFC 4314 §5.1.1 allows the same when the read right is revoked.
        StoreError::Rejected(Rejection::NotPermitted) => {
            Disconnect::Bye(Some(ResponseCode::NoPerm), "Selected mailbox may not be read any more").into()
        }
        other => other.into(),
    }
}

/// Ends a session whose UIDs are no longer valid. A mailbox stays selected when it is renamed.
fn check_identity(selected: &Selected, mailbox: &Mailbox) -> Result<(), Failure> {
    if mailbox.uid_validity == selected.uid_validity {
        return Ok(());
    }
    Err(Disconnect::Bye(Some(ResponseCode::NonExistent), "Selected mailbox has a new UIDVALIDITY").into())
}
