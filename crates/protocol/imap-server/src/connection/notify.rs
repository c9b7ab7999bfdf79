//! NOTIFY (RFC 5465) state: turns storage hints into pending events.
//!
//! The session waits here for events while it also waits for client input. Fetched changes are kept until reported and
//! may be fetched twice; hints only trigger a refresh.

use std::collections::BTreeSet;
use std::sync::Arc;

use mailstore::mailbox::Mailbox;
use mailstore::query::MailboxChanges;
use mailstore::{AccountId, MailboxId, ModSeq, StoreError, UidSet};
use tokio::time::{Duration, Instant};

use super::Connection;
use super::location::MailboxKey;
use crate::account_handle::AccountHandle;
use crate::cache::account_hub::AccountSubscription;
use crate::cache::account_view::AccountView;
use crate::cache::watch_hub::MailboxSubscription;
use crate::session::LoggedIn;
use crate::session::notify::own::{OwnChanges, OwnName};
use crate::session::notify::{Interest, MessageEvents, SelectedEvents};
use crate::session::selected::{MailboxUpdate, Selected, collect_new};

/// Delay before retrying an unavailable storage.
const RESUME_WAIT: Duration = Duration::from_millis(500);

/// A session's NOTIFY state.
pub(crate) struct NotifyState {
    pub(crate) selected: SelectedEvents,
    current: Option<SelectedWatch>,
    /// `None` if the client wants events only for the selected mailbox.
    pub(crate) others: Option<OtherMailboxes>,
}

/// The selected mailbox.
struct SelectedWatch {
    mailbox: MailboxKey,
    /// The mailbox as last reported to the client, or an older state.
    reported: Option<Arc<Mailbox>>,
    /// The subscription to the mailbox; `None` if no events are requested for it.
    watching: Option<MailboxSubscription>,
    /// Changes must be fetched from the storage.
    due: bool,
    /// The earliest time to retry.
    resume_at: Option<Instant>,
    update: Option<Result<Arc<MailboxChanges>, StoreError>>,
    /// New messages that the client has so far seen only in EXISTS.
    new: Option<MailboxChanges>,
    /// Messages that the session added itself (RFC 5465 §5.2).
    own: UidSet,
}

/// The mailboxes that are not selected.
pub(crate) struct OtherMailboxes {
    pub(crate) interest: Interest,
    watching: AccountSubscription,
    /// The account as last reported to the client.
    pub(crate) known: Arc<AccountView>,
    pub(crate) own: OwnChanges,
    /// The number of the refresh that will include the session's own name changes.
    own_until: u64,
    /// Mailboxes whose counts were reported since the last IDLE.
    pub(crate) reported_outside_idle: BTreeSet<MailboxKey>,
    due: bool,
}

impl NotifyState {
    pub(crate) fn new(selected: SelectedEvents, others: Option<OtherMailboxes>) -> Self {
        Self { selected, current: None, others }
    }

    /// Records the updates about to be sent for the selected mailbox.
    pub(crate) fn record_reported(&mut self, mailbox: &Arc<Mailbox>, update: &MailboxUpdate) {
        let Some(current) = &mut self.current else { return };
        current.reported = Some(Arc::clone(mailbox));
        let own = std::mem::take(&mut current.own);
        if self.selected.items.is_empty() || update.added().is_empty() {
            return;
        }
        let mut added = update.added_states();
        added.retain(|state| !own.contains(state.uid));
        current.new = Some(collect_new(current.new.take(), mailbox, added));
    }

    /// Takes the new messages that still need FETCH responses, with the state needed to send them.
    pub(crate) fn take_new(&mut self) -> Option<MailboxChanges> {
        let new = self.current.as_mut()?.new.take()?;
        (!new.changed.is_empty()).then_some(new)
    }

    /// Requeues messages that could not be sent, for a retry.
    pub(crate) fn requeue_new(&mut self, new: MailboxChanges) {
        if let Some(current) = &mut self.current {
            current.new = Some(new);
        }
    }

    /// Takes the other mailboxes whose counts were reported since the last call.
    pub(crate) fn take_reported_outside_idle(&mut self) -> BTreeSet<MailboxKey> {
        let others = self.others.as_mut();
        others.map_or_else(BTreeSet::new, |others| std::mem::take(&mut others.reported_outside_idle))
    }

    /// Takes the selected mailbox's changes fetched since the last call.
    pub(crate) fn take_changes(&mut self) -> Option<Result<Arc<MailboxChanges>, StoreError>> {
        self.current.as_mut()?.update.take()
    }

    /// Records a storage failure for the selected mailbox: backs off, then retries if the error is retryable.
    pub(crate) fn record_failure(&mut self, error: &StoreError) {
        if let Some(current) = &mut self.current {
            current.due = error.is_retryable();
            current.resume_at = Some(Instant::now() + RESUME_WAIT);
        }
    }

    /// Tracks the session's selected mailbox, which is in `account`.
    fn follow(
        &mut self,
        selected: Option<&Selected>,
        account: AccountId,
        watch: impl FnOnce(MailboxId) -> MailboxSubscription,
    ) {
        let mailbox = selected.map(|selected| (account, selected.mailbox));
        if self.current.as_ref().map(|current| current.mailbox) != mailbox {
            if let (Some(left), Some(others)) = (self.current.take(), &mut self.others) {
                others.leave(left);
            }
            let is_watched = self.selected.messages > MessageEvents::Nothing;
            let known = |mailbox| Some(Arc::new(self.others.as_ref()?.known.mailbox(mailbox)?.clone()));
            self.current = mailbox.map(|mailbox| SelectedWatch {
                mailbox,
                reported: known(mailbox),
                watching: is_watched.then(|| watch(mailbox.1)),
                due: is_watched,
                resume_at: None,
                update: None,
                new: None,
                own: UidSet::new(),
            });
        }
        if let (Some(current), Some(selected)) = (&mut self.current, selected) {
            // A command ran in between, so the fetched changes start from an outdated MODSEQ.
            current.due |= current.update.take().is_some();
            current.due |= self.selected.immediate && selected.holds_expunges();
        }
    }

    /// Waits until events may be pending. Cancel-safe.
    async fn wait(&mut self, store: &Arc<AccountHandle>, selected: Option<&Selected>) {
        let Self { current, others, .. } = self;
        let current = async {
            match (current, selected) {
                (Some(current), Some(selected)) => current.wait(store, selected.modseq()).await,
                _ => std::future::pending().await,
            }
        };
        let others = async {
            match others {
                Some(others) => others.wait().await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            () = current => {}
            () = others => {}
        }
    }
}

impl SelectedWatch {
    /// Waits for a hint, then fetches the changes.
    async fn wait(&mut self, store: &Arc<AccountHandle>, since: ModSeq) {
        let Some(watching) = &mut self.watching else {
            return std::future::pending().await;
        };
        while self.update.is_none() {
            if let Some(deadline) = self.resume_at {
                tokio::time::sleep_until(deadline).await;
                self.resume_at = None;
            }
            if !self.due {
                watching.hint().await;
                self.due = true;
            }
            match watching.fetch(store, since).await {
                Err(error) if error.is_retryable() => self.resume_at = Some(Instant::now() + RESUME_WAIT),
                fetched => {
                    self.due = false;
                    self.update = Some(fetched);
                }
            }
        }
    }
}

impl OtherMailboxes {
    /// Starts from the account's current state.
    pub(crate) async fn new(
        interest: Interest,
        mut watching: AccountSubscription,
    ) -> Result<Self, StoreError> {
        Ok(Self {
            interest,
            known: watching.refresh().await?,
            watching,
            own: OwnChanges::default(),
            own_until: 0,
            reported_outside_idle: BTreeSet::new(),
            due: false,
        })
    }

    /// Resumes tracking a deselected mailbox; changes since its last report become events.
    fn leave(&mut self, left: SelectedWatch) {
        if let Some(reported) = left.reported {
            Arc::make_mut(&mut self.known).put_named_by(left.mailbox.0, reported);
            self.due = true;
        }
    }

    async fn wait(&mut self) {
        if !self.due {
            self.watching.changed().await;
            self.due = true;
        }
    }

    /// Returns the latest view of the account, if events may be pending.
    pub(crate) fn take_view(&mut self) -> Option<(Arc<AccountView>, u64)> {
        let is_due = std::mem::take(&mut self.due);
        if is_due { self.watching.newest() } else { None }
    }

    /// Records that everything up to this view was reported.
    pub(crate) fn reported(&mut self, mut view: Arc<AccountView>, answered: u64) {
        self.own.forget_messages(|mailbox| Some(view.mailbox(mailbox)?.highest_modseq));
        if answered >= self.own_until {
            self.own.forget_names();
        }
        for mailbox in self.known.ahead_of(&view) {
            // It was reported while it was selected; do not report it again.
            Arc::make_mut(&mut view).put(mailbox);
        }
        self.known = view;
    }
}

impl Connection {
    /// Points NOTIFY at the currently selected mailbox. Call this before each wait for client input.
    pub(crate) fn sync_notify_watch(&mut self) {
        let services = &self.services;
        if let Some(LoggedIn { selected_store: store, selected, notify: Some(notifying), .. }) =
            &mut self.session.login
        {
            let tasks = &services.connections.tasks;
            notifying.follow(selected.as_ref(), store.account(), |mailbox| {
                services.watches.watch(tasks, store, mailbox)
            });
        }
    }

    /// Records messages that this session added, which need not be reported to it (RFC 5465 §5.2).
    pub(crate) fn record_added(&mut self, mailbox: MailboxKey, modseq: ModSeq, uids: &UidSet) {
        let Some(notifying) = self.session.notifying_mut() else {
            return;
        };
        match (&mut notifying.current, &mut notifying.others) {
            (Some(current), _) if current.mailbox == mailbox => {
                for (first, last) in uids.ranges() {
                    current.own.insert_range(first, last);
                }
            }
            (_, Some(others)) => {
                let count = u32::try_from(uids.len()).unwrap_or(u32::MAX);
                others.own.add_messages(mailbox, modseq, count);
            }
            (_, None) => {}
        }
    }

    /// Records names and annotations that this session changed (RFC 5465 §5).
    pub(crate) fn record_own_names(&mut self, names: impl IntoIterator<Item = OwnName>) {
        let notifying = self.session.notifying_mut();
        if let Some(others) = notifying.and_then(|notifying| notifying.others.as_mut()) {
            names.into_iter().for_each(|name| others.own.add_name(name));
            others.own_until = others.watching.request_refresh();
        }
    }
}

/// Waits until NOTIFY events may be pending. Cancel-safe; never completes for a session that has not used NOTIFY.
pub(crate) async fn notified(login: &mut Option<LoggedIn>) {
    match login {
        Some(LoggedIn { selected_store: store, selected, notify: Some(notifying), .. }) => {
            Box::pin(notifying.wait(store, selected.as_ref())).await
        }
        _ => std::future::pending().await,
    }
}
