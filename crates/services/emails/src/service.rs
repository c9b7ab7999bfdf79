//! Keeps the views of active accounts, and brings one up to date before it answers.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use account_store::{AccountStore, tables};
use mailstore::command::{AccountCommand, Command, Subject};
use mailstore::emails::edit::Located;
use mailstore::emails::index::IndexUpdate;
use mailstore::emails::{ObjectChanges, ObjectType, Selection, Snapshot, State};
use mailstore::message::EmailId;
use mailstore::{AccountId, Rejection, StoreError};
use mailstore_engine::read;
use mailstore_engine::rows::ReadRows;
use parking_lot::Mutex;
use tokio::sync::OwnedMutexGuard;
use tokio::time::Instant;

use crate::content::PartSizes;
use crate::log;
use crate::view::View;
use crate::views::{Viewer, Views};

/// How long one call indexes an account. The router then calls again, and others may use the view in between.
const INDEXING_TIME_MAX: Duration = Duration::from_secs(5);
/// Number of Emails from which work on a view leaves the runtime's threads.
pub(crate) const MANY_EMAILS: usize = 1_000;
/// One summary takes about as many bytes as this many Emails in the index.
const INDEXED_EMAILS_PER_SUMMARY: usize = 64;
/// So few summaries are read without asking whether the index is cheaper.
const FEW_SUMMARIES: usize = 16;

/// The exclusive use of an account's view.
pub(crate) type HeldView = OwnedMutexGuard<View>;

/// The service of one node. Its callers have checked that the session may read the account.
pub struct EmailService {
    pub(crate) store: AccountStore,
    pub(crate) views: Mutex<Views>,
    loads: AtomicU64,
    pub(crate) examined: AtomicU64,
    pub(crate) part_sizes: Arc<PartSizes>,
}

impl EmailService {
    /// Creates the service, whose views take about this much memory beyond those in use.
    #[must_use]
    pub fn new(store: AccountStore, bytes_max: usize) -> Self {
        Self {
            store,
            views: Mutex::new(Views::new(bytes_max)),
            loads: AtomicU64::new(0),
            examined: AtomicU64::new(0),
            part_sizes: Arc::default(),
        }
    }

    /// Returns how often a whole account has been loaded.
    pub fn loads(&self) -> u64 {
        self.loads.load(Ordering::Relaxed)
    }

    /// Returns an upper bound on the number of Emails that queries have examined.
    pub fn examined(&self) -> u64 {
        self.examined.load(Ordering::Relaxed)
    }

    /// See [`Emails::snapshot`](mailstore::ports::Emails::snapshot).
    pub async fn snapshot(&self, viewer: &Viewer, selection: &Selection) -> Result<Snapshot, StoreError> {
        let without_view = match &viewer.scope {
            None => self.without_view(viewer.account, selection).await?,
            Some(scope) if selection.is_for_push => {
                self.pushed_to_reader(viewer.account, Arc::clone(scope)).await?
            }
            Some(_) => None,
        };
        if let Some(snapshot) = without_view {
            return Ok(snapshot);
        }
        let view = self.current(viewer).await?;
        let wanted = selection.clone();
        let mut snapshot = if selection.threads.is_empty() {
            view.snapshot(selection)
        } else {
            self.compute(view, move |view| view.snapshot(&wanted)).await?.1
        };
        if selection.has_summaries || selection.includes_removed {
            self.add_content(viewer, selection, &mut snapshot.emails).await?;
        }
        Ok(snapshot)
    }

    /// See [`Emails::object_changes`](mailstore::ports::Emails::object_changes).
    pub async fn changes(
        &self,
        viewer: &Viewer,
        of: ObjectType,
        since: State,
        objects_max: u64,
    ) -> Result<Option<ObjectChanges>, StoreError> {
        let account = viewer.account;
        let mut merger = log::Merger::new(of, since, objects_max);
        if viewer.scope.is_some() {
            let view = self.current(viewer).await?;
            let merged = view
                .shared_changes(of, since)
                .map(|mut later| later.all(|(state, change)| merger.add(state, change)));
            return Ok(merged.map(|_| merger.finish()));
        }
        if self.without_view(account, &Selection::default()).await?.is_none() {
            drop(self.current(viewer).await?);
        }
        let changes = self.store.read_messages(account, objects_max, move |rows| {
            let known = log::each_after(rows, of, since, |state, change| merger.add(state, change))?;
            Ok(known.map(|_| merger.finish()))
        });
        changes.await
    }

    /// Returns where the copies of some Emails are. Unlike a read, it does not wait for the index.
    ///
    /// # Errors
    /// If this node does not lead the account's group.
    pub async fn locate(&self, viewer: &Viewer, emails: Vec<EmailId>) -> Result<Located, StoreError> {
        if emails.is_empty() {
            return Ok(Located::default());
        }
        Ok(self.latest(viewer).await?.locate(&emails))
    }

    /// Returns the key that authenticates the IDs of an account's uploads.
    ///
    /// # Errors
    /// As [`snapshot`](Self::snapshot).
    pub async fn upload_key(&self, account: AccountId) -> Result<[u8; 32], StoreError> {
        let header = self.store.read_account(account, |rows| Ok(read::email_index(rows)?)).await?;
        if header.version != State::default() {
            return Ok(header.upload_key);
        }
        Ok(self.current(&account.into()).await?.header.upload_key)
    }

    /// Returns the view, with everything that was committed before the call, and equal to the index. Cancel-safe.
    pub(crate) async fn current(&self, viewer: &Viewer) -> Result<HeldView, StoreError> {
        let account = viewer.account;
        let until = Instant::now() + INDEXING_TIME_MAX;
        let mut view = self.latest(viewer).await?;
        if viewer.scope.is_some() && view.unknown_stamps() > FEW_SUMMARIES {
            view = Box::pin(self.use_owners_index(account, view)).await?;
        }
        while !view.is_indexed() {
            if Instant::now() > until {
                return Err(StoreError::unavailable("the account is still being indexed"));
            }
            let stamps = self.stamps(account, view.unstamped()).await?;
            let merges_mailboxes = self.store.merges_indexed_mailboxes();
            let update;
            (view, update) =
                self.compute(view, move |view| view.next_update(stamps, merges_mailboxes)).await?;
            let Some(update) = update else { continue };
            view = match self.commit(account, update).await {
                Ok(()) => self.confirm(viewer, view).await?,
                // An entry of an earlier call or leader has overtaken it.
                Err(StoreError::Rejected(Rejection::DecisionConflict)) => self.catch_up(viewer, view).await?,
                Err(error) => return Err(error),
            };
        }
        Ok(view)
    }

    /// Gives the view of a scope the stamps that the owner's index has, if reading it costs less than their summaries.
    ///
    /// An owner who does not use JMAP has no index, or an old one. A reader who lacks most of the account then has it updated, so that
    /// the next load reads no summary.
    async fn use_owners_index(&self, account: AccountId, mut view: HeldView) -> Result<HeldView, StoreError> {
        let mailboxes = self.store.read_account(account, |rows| Ok(read::mailboxes(rows)?));
        let messages: usize = mailboxes.await?.iter().map(|mailbox| mailbox.messages as usize).sum();
        if view.unknown_stamps() * INDEXED_EMAILS_PER_SUMMARY < messages {
            return Ok(view);
        }
        view = self.adopt_stamps(account, view).await?;
        if view.unknown_stamps() < MANY_EMAILS || view.len() * 2 < messages {
            return Ok(view);
        }
        if let Err(error) = self.current(&account.into()).await {
            tracing::debug!(%account, %error, "failed to index an account for its reader; reading the remaining summaries");
        }
        self.adopt_stamps(account, view).await
    }

    async fn adopt_stamps(&self, account: AccountId, mut view: HeldView) -> Result<HeldView, StoreError> {
        let adopt = move |rows: &dyn ReadRows| view.adopt_stamps(rows).map(|()| view);
        self.store.read_messages(account, u64::MAX, adopt).await
    }

    /// Returns the view, with everything that was committed before the call.
    async fn latest(&self, viewer: &Viewer) -> Result<HeldView, StoreError> {
        let (view, former) = self.views.lock().get(viewer);
        let view = view.lock_owned().await;
        match former {
            Some(former) if view.version().is_none() => {
                let former = former.lock_owned().await;
                self.refresh(viewer, view, Some(former)).await
            }
            Some(_) | None => self.catch_up(viewer, view).await,
        }
    }

    async fn catch_up(&self, viewer: &Viewer, view: HeldView) -> Result<HeldView, StoreError> {
        let now = self.store.read_account(viewer.account, |rows| {
            Ok((tables::account(rows)?.modseq, read::email_index(rows)?))
        });
        let (modseq, header) = now.await.inspect_err(|_| self.views.lock().remove(viewer))?;
        if view.is_at(modseq, &header) { Ok(view) } else { self.refresh(viewer, view, None).await }
    }

    /// Applies the account's changes to a view, or to a copy of that of the reader's former scope.
    async fn refresh(
        &self,
        viewer: &Viewer,
        mut view: HeldView,
        former: Option<HeldView>,
    ) -> Result<HeldView, StoreError> {
        let refreshed = self.store.read_messages(viewer.account, u64::MAX, move |rows| {
            if let Some(former) = former {
                view.continue_from(&former);
            }
            view.refresh(rows).map(|is_loaded| (view, is_loaded))
        });
        let refreshed = refreshed.await.map(|(view, is_loaded)| {
            self.loads.fetch_add(is_loaded.into(), Ordering::Relaxed);
            view
        });
        let views = &mut self.views.lock();
        match &refreshed {
            Ok(view) => views.resize(viewer, view.bytes()),
            Err(_) => views.remove(viewer),
        }
        refreshed
    }

    async fn commit(&self, account: AccountId, mut update: IndexUpdate) -> Result<(), StoreError> {
        if update.version == State::default() {
            tracing::debug!(%account, "indexing an account for JMAP");
            update.upload_key = Some(replicas::random(self.store.environment()));
        }
        let command = Command::Account(AccountCommand::UpdateIndex(Box::new(update)));
        match self.store.propose_for(Subject::Account(account), None, command).await {
            // The call is a read, which can be repeated.
            Err(StoreError::OutcomeUnknown) => {
                Err(StoreError::unavailable("the index has not been committed"))
            }
            committed => committed.map(drop),
        }
    }

    /// Tells the view the numbers that its update has got.
    async fn confirm(&self, viewer: &Viewer, mut view: HeldView) -> Result<HeldView, StoreError> {
        let header = self.store.read_account(viewer.account, |rows| Ok(read::email_index(rows)?)).await?;
        if view.confirm(&header) { Ok(view) } else { self.catch_up(viewer, view).await }
    }

    /// Runs work whose time grows with the account.
    pub(crate) async fn compute<T: Send + 'static>(
        &self,
        mut view: HeldView,
        work: impl FnOnce(&mut View) -> T + Send + 'static,
    ) -> Result<(HeldView, T), StoreError> {
        let is_small = view.len() < MANY_EMAILS;
        let run = move || {
            let result = work(&mut view);
            (view, result)
        };
        if is_small { Ok(run()) } else { self.store.content_pool().run(run).await }
    }
}
