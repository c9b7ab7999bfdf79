//! Sends an upload to the leader while it arrives, and again from the spool after a failure or if the client is slow.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use mailstore::ports::content::Packing;
use mailstore::ports::{BlobUpload, Caller, Packer, Piece, StorageNode, StoredBlob};
use mailstore::{AccountId, GroupId, StoreError};
use parking_lot::Mutex;
use throttle::Wait;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::retry::{Attempts, should_retry};
use crate::router::{Router, name_destination};
use crate::spool::{CALL_TIMEOUT, STALLED, Spooled, within};
use crate::spool_budget::SpoolOwner;

/// Timeout for a node to make the upload durable on a quorum.
const FINISH_TIMEOUT: Duration = Duration::from_secs(20);
/// How long an open upload to a node, which takes memory on every replica, waits for the client's next bytes. Waiting uses this
/// time up, and each megabyte received adds a second, so a client that sends 1 MB/s never runs out. A slower client's message is
/// only spooled, and is sent when it is complete.
const PATIENCE_MAX: Duration = Duration::from_secs(2);

/// The target of an upload.
pub(crate) enum Target {
    /// The group of the caller's account.
    Account(Caller),
    /// A specific group, for delivery, and the recipient if it has only one.
    Group(GroupId, Option<AccountId>),
}

/// An upload that restarts on another node when its node fails.
///
/// A node only reports that it is not the leader during or at the end of the upload, so this type finds the leader
/// itself instead of using [`Router::at_leader`].
pub(crate) struct SpooledUpload {
    router: Router,
    target: Target,
    size: u64,
    /// Holds the bytes that are neither spooled nor sent yet.
    packer: Packer,
    spooled: Spooled,
    /// The open upload to the node. Empty once the client has been too slow; see [`PATIENCE_MAX`].
    upload: Parking,
    /// The node receiving the content.
    node: String,
    /// Nodes to try before backing off, the likeliest leader last.
    candidates: Vec<String>,
    /// Created on a node failure and cleared when the client sends more, so that the client's time does not count
    /// against the deadline.
    attempts: Option<Attempts>,
}

impl SpooledUpload {
    pub(crate) async fn begin(router: Router, target: Target, size: u64) -> Result<Self, StoreError> {
        let spooled = router.spool().keep(target.spool_owner());
        let mut begun = Self {
            spooled: router.log_refusal(target.account(), spooled)?,
            candidates: router.candidates(target.group(&router)),
            packer: Packer::new(Some(Packing::DecodedBase64)),
            router,
            target,
            size,
            upload: Parking::default(),
            node: String::new(),
            attempts: None,
        };
        let opened = begun.open().await;
        let upload = begun.router.log_refusal(begun.target.account(), opened)?;
        begun.upload.park(upload, PATIENCE_MAX);
        begun.attempts = None;
        Ok(begun)
    }

    fn group(&self) -> GroupId {
        self.target.group(&self.router)
    }

    /// Opens an upload on the likeliest untried leader, starting a new round if all were tried.
    async fn open(&mut self) -> Result<Box<dyn BlobUpload>, StoreError> {
        loop {
            let Some(name) = self.candidates.pop() else {
                self.router.check_not_lost(self.group())?;
                let attempts = self.attempts.get_or_insert_with(|| self.router.attempts());
                attempts.pause(self.router.jitter()).await?;
                self.candidates = self.router.candidates(self.group());
                continue;
            };
            let Some(node) = self.router.node(&name) else {
                continue;
            };
            name_destination(&name, self.group());
            let begun = within(CALL_TIMEOUT, self.target.upload(&*node, self.size)).await;
            self.node = name;
            match begun {
                Ok(upload) => return Ok(upload),
                Err(error) => self.on_node_failure(error)?,
            }
        }
    }

    /// Handles a failure of the current node.
    ///
    /// # Errors
    /// When the failure is not retryable.
    fn on_node_failure(&mut self, error: StoreError) -> Result<(), StoreError> {
        if !should_retry(&error) {
            return Err(error);
        }
        if error == STALLED {
            self.router.waits_for(&self.node).record(Wait::TimedOut);
        }
        tracing::debug!(node = self.node, %error, "upload failed; retrying on another node");
        self.attempts.get_or_insert_with(|| self.router.attempts());
        let group = self.group();
        let node = std::mem::take(&mut self.node);
        self.router.note_response(&node, Some(&error));
        match error {
            StoreError::NotLeader { hint } => self.router.follow(group, &node, hint, &mut self.candidates),
            _ => self.router.forget(group, &node),
        }
        Ok(())
    }

    /// Writes a piece to the spool, uncompressed, and sends it to the node if the upload is still open.
    async fn send(&mut self, piece: Piece) -> Result<(), StoreError> {
        name_destination(&self.node, self.group());
        let resumed = self.upload.resume();
        let spooled = self.spooled.push(piece.raw()).await;
        self.router.log_refusal(self.target.account(), spooled)?;
        let Some((mut upload, patience)) = resumed else {
            return Ok(());
        };
        let earned = Duration::from_micros(piece.raw().len() as u64);
        let waits = self.router.waits_for(&self.node);
        match waits.watch(within(CALL_TIMEOUT, upload.push_piece(piece))).await {
            Ok(()) => self.attempts = None,
            Err(error) => {
                drop(upload);
                self.on_node_failure(error)?;
                upload = self.replay().await?;
            }
        }
        self.upload.park(upload, patience + earned);
        Ok(())
    }

    /// Starts the upload again on the current leader, and sends the spooled content.
    async fn replay(&mut self) -> Result<Box<dyn BlobUpload>, StoreError> {
        loop {
            let mut upload = self.open().await?;
            match self.spooled.replay(&mut *upload).await {
                Ok(()) => return Ok(upload),
                Err(error) => self.on_node_failure(error)?,
            }
        }
    }
}

impl Target {
    fn account(&self) -> Option<AccountId> {
        match self {
            Self::Account(caller) => Some(caller.owner),
            Self::Group(..) => None,
        }
    }

    /// Returns whose spool quota the content counts against.
    fn spool_owner(&self) -> SpoolOwner {
        self.account().map_or(SpoolOwner::Deliveries, SpoolOwner::Account)
    }

    fn group(&self, router: &Router) -> GroupId {
        match self {
            Self::Account(caller) => router.group_at(caller.owner),
            Self::Group(group, _) => *group,
        }
    }

    async fn upload(&self, node: &dyn StorageNode, size: u64) -> Result<Box<dyn BlobUpload>, StoreError> {
        match self {
            Self::Account(caller) => node.upload(caller, size).await,
            Self::Group(group, recipient) => node.upload_to_group(*group, size, *recipient).await,
        }
    }
}

#[async_trait]
impl BlobUpload for SpooledUpload {
    async fn push(&mut self, bytes: Bytes) -> Result<(), StoreError> {
        self.push_piece(bytes.into()).await
    }

    async fn push_piece(&mut self, piece: Piece) -> Result<(), StoreError> {
        for piece in self.packer.push(piece) {
            self.send(piece).await?;
        }
        Ok(())
    }

    fn renew_caller(&mut self, caller: &Caller) {
        if let Target::Account(own) = &mut self.target {
            own.clone_from(caller);
        }
    }

    async fn finish(mut self: Box<Self>) -> Result<StoredBlob, StoreError> {
        if let Some(last) = self.packer.finish() {
            self.send(last).await?;
        }
        let mut upload = match self.upload.resume() {
            Some((upload, _)) => upload,
            None => {
                self.attempts = None;
                self.candidates = self.router.candidates(self.group());
                let replayed = self.replay().await;
                self.router.log_refusal(self.target.account(), replayed)?
            }
        };
        loop {
            name_destination(&self.node, self.group());
            let timed = self.router.time(&self.node);
            let waits = self.router.waits_for(&self.node);
            let finished = waits.watch(within(FINISH_TIMEOUT, upload.finish())).await;
            drop(timed);
            match finished {
                Ok(stored) => {
                    let node = std::mem::take(&mut self.node);
                    self.router.remember(self.group(), node);
                    return Ok(stored);
                }
                Err(error) => self.on_node_failure(error)?,
            }
            upload = self.replay().await?;
        }
    }
}

/// Holds a node's upload while it waits for the client, and abandons it at a deadline.
#[derive(Default)]
struct Parking {
    slot: Arc<Mutex<Slot>>,
    /// Aborted on drop.
    timers: JoinSet<()>,
}

#[derive(Default)]
struct Slot {
    parked: Option<(Box<dyn BlobUpload>, Instant)>,
    /// The deadline never moves closer, so one timer serves all pieces until it finds the slot empty.
    has_timer: bool,
}

impl Parking {
    fn park(&mut self, upload: Box<dyn BlobUpload>, patience: Duration) {
        let mut deadline = Instant::now() + patience.min(PATIENCE_MAX);
        let mut slot = self.slot.lock();
        slot.parked = Some((upload, deadline));
        if std::mem::replace(&mut slot.has_timer, true) {
            return;
        }
        let slot = Arc::downgrade(&self.slot);
        self.timers.try_join_next();
        self.timers.spawn(async move {
            loop {
                tokio::time::sleep_until(deadline).await;
                match slot.upgrade().and_then(|slot| slot.lock().expire()) {
                    Some(later) => deadline = later,
                    None => return,
                }
            }
        });
    }

    /// Returns the upload and the remaining patience, unless it was abandoned.
    fn resume(&self) -> Option<(Box<dyn BlobUpload>, Duration)> {
        let (upload, deadline) = self.slot.lock().parked.take()?;
        Some((upload, deadline.saturating_duration_since(Instant::now())))
    }
}

impl Slot {
    /// Abandons an upload that is overdue, and returns the deadline of one that is not.
    fn expire(&mut self) -> Option<Instant> {
        if self.parked.take_if(|(_, deadline)| *deadline <= Instant::now()).is_some() {
            tracing::debug!("the client is slow; its upload is sent when it is complete");
        }
        self.has_timer = self.parked.is_some();
        self.parked.as_ref().map(|(_, deadline)| *deadline)
    }
}
