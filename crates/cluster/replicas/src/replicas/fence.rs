//! Stops a node whose data is not the current history of its cluster.
//!
//! A *witness* contradicts the node in one of two ways: it knows a higher takeover number, or it has committed history that a quorum
//! lacks. The latter is certain once a confirmed leader lacks a position that the backup had before, so such a leader checks that
//! first. The node records a contradiction, and only an operator clears it.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use consensus::{Group, LogPosition, MailMachine};
use disk::Disk;
use futures::future::BoxFuture;
use mailstore::{GroupId, StoreError, Takeover};
use parking_lot::Mutex;
use prost::Message;
use tokio::time::Instant;
use topology::{FeatureLevel, Topology};

use super::checksummed_file::ChecksummedFile;
use super::{Replicas, StartError};
use crate::Replication;

const FILE: ChecksummedFile = ChecksummedFile::new("fence", b"ffence-1");
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How long doubt about one group holds back the others. That group may have no quorum.
const HOLD_TIME_MAX: Duration = Duration::from_secs(10);
const FENCED: StoreError =
    StoreError::unavailable("the storage node's data is not the cluster's current history");

/// Why a node must not serve.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Contradiction {
    /// A witness knows of this later takeover.
    #[error(
        "this data directory is superseded: the cluster was recovered or taken over without it (takeover {}). \
         `facteur salvage --to DIR` exports mail that only this node has; after a takeover, `facteur site status` in the other site \
         shows the `--since` to add. Keep the directory until that mail is imported. To rejoin, move it aside, and start \
         with a node of the recovered cluster in `cluster.seeds`",
        .0.0
    )]
    Superseded(Takeover),
    /// The backup has committed history that a quorum lacks.
    #[error(
        "the cluster was rolled back: its backup has changes that the nodes lack, so UIDs would be assigned twice. Start the \
         nodes with their current data directories if those still exist"
    )]
    RolledBack,
    /// A recovery has begun to change the data directory.
    #[error("a recovery of this node was interrupted; run `facteur recover` again")]
    Recovering,
    /// The node has committed a takeover, which its next start executes.
    #[error("restarting to take over from the other site")]
    TakingOver,
}

pub(super) struct Fence {
    overruled: Option<Rank>,
    state: Mutex<State>,
    /// Set while `state` is not empty, so that requests need no lock.
    is_raised: AtomicBool,
}

#[derive(Default)]
struct State {
    contradiction: Option<Contradiction>,
    /// Whether the contradiction lasts only as long as this process.
    is_provisional: bool,
    /// Positions in the backup that the local replicas are not yet known to have.
    unconfirmed: BTreeMap<GroupId, LogPosition>,
    /// Until when the unconfirmed positions hold back the other groups; set by the first request that waits.
    hold_until: Option<Instant>,
}

#[derive(Clone, PartialEq, Eq, Message)]
struct Saved {
    #[prost(uint64, optional, tag = "1")]
    superseded_by: Option<u64>,
    #[prost(bool, tag = "2")]
    is_rolled_back: bool,
    #[prost(bool, tag = "3")]
    is_recovering: bool,
    /// The rank at which an operator has declared that the cluster was not rolled back. The claim that follows ends that.
    #[prost(message, optional, tag = "4")]
    overruled: Option<Rank>,
}

/// A cluster's takeover number, and its last claim to the backup.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
struct Rank {
    #[prost(uint64, tag = "1")]
    takeover: u64,
    #[prost(uint64, tag = "2")]
    claim: u64,
}

impl Rank {
    fn of(topology: &Topology) -> Self {
        Self { takeover: topology.takeover.0, claim: topology.backup.claim.0 }
    }
}

impl Fence {
    /// Blocks. [`recorded_contradiction`] reports a damaged file, which must not prevent a recovery.
    pub(super) fn read(disk: &dyn Disk) -> Self {
        let saved: Option<Saved> = FILE.read_message(disk).unwrap_or_default();
        Self {
            overruled: saved.and_then(|saved| saved.overruled),
            state: Mutex::default(),
            is_raised: AtomicBool::new(false),
        }
    }

    fn change(&self, change: impl FnOnce(&mut State)) {
        let mut state = self.state.lock();
        change(&mut state);
        let is_raised = state.contradiction.is_some() || !state.unconfirmed.is_empty();
        self.is_raised.store(is_raised, Ordering::Release);
    }
}

/// Reads the contradiction that the node has recorded, if any. Blocks.
pub fn recorded_contradiction(disk: &dyn Disk) -> Result<Option<Contradiction>, StartError> {
    let saved: Saved = FILE.read_message(disk)?.unwrap_or_default();
    let superseded = saved.superseded_by.map(|number| Contradiction::Superseded(Takeover(number)));
    let rolled_back = saved.is_rolled_back.then_some(Contradiction::RolledBack);
    Ok(superseded.or(rolled_back).or(saved.is_recovering.then_some(Contradiction::Recovering)))
}

/// Lets a stopped node start although its backup is ahead, and has it claim the backup. Replaces the recorded contradiction. Returns
/// `false` if its cluster cannot record a claim. Blocks.
pub fn overrule_rollback(disk: &dyn Disk) -> Result<bool, StartError> {
    let Some(known) =
        super::persisted_topology(disk)?.filter(|known| known.feature_level >= FeatureLevel::BACKUP_FORKS)
    else {
        return Ok(false);
    };
    let saved = Saved { overruled: Some(Rank::of(&known)), ..Saved::default() };
    FILE.write(disk, &saved.encode_to_vec()).map(|()| true)
}

impl Replicas {
    /// Returns whether this node has yet to claim the backup after [`overrule_rollback`].
    #[must_use]
    pub fn is_rollback_overruled(&self) -> bool {
        self.inner.known.get().is_some_and(|known| self.inner.fence.overruled == Some(Rank::of(&known)))
    }

    /// Returns whether some node has found a rollback, which no operator has overruled here.
    #[must_use]
    pub fn is_rolled_back(&self) -> bool {
        self.inner
            .known
            .get()
            .is_some_and(|known| known.is_rolled_back && self.inner.fence.overruled != Some(Rank::of(&known)))
    }

    /// Returns this node's takeover number.
    #[must_use]
    pub fn takeover(&self) -> Takeover {
        self.inner.known.get().map(|known| known.takeover).unwrap_or_default()
    }

    /// Refuses all requests from now on, and ends [`await_contradiction`](Self::await_contradiction).
    pub fn fence(&self, contradiction: Contradiction) {
        self.inner.fence.change(|state| {
            if state.contradiction.is_none() || state.is_provisional {
                state.contradiction = Some(contradiction);
                state.is_provisional = false;
            }
        });
    }

    /// As [`fence`](Self::fence), but a restart forgets it. For hearsay, and for a witness that must not stop a cluster permanently.
    pub fn fence_provisionally(&self, contradiction: Contradiction) {
        self.inner.fence.change(|state| {
            if state.contradiction.is_none() {
                state.contradiction = Some(contradiction);
                state.is_provisional = true;
            }
        });
    }

    /// Returns why this node is fenced, if it is.
    #[must_use]
    pub fn contradiction(&self) -> Option<Contradiction> {
        self.inner.fence.state.lock().contradiction
    }

    /// Fails if this node is fenced.
    ///
    /// # Errors
    /// [`StoreError::Unavailable`].
    pub fn check_unfenced(&self) -> Result<(), StoreError> {
        self.contradiction().map_or(Ok(()), |_| Err(FENCED))
    }

    /// Has the local replica serve only once its log is known to include a position that the backup has.
    pub fn expect_history(&self, group: GroupId, saved: LogPosition) {
        let logged =
            self.placement().replica_here(group).map(|replica| self.inner.groups.logged_position(replica));
        // A rollback only shortens a log. If this one is as long and differs, a copy of the node has written to the backup.
        if logged.is_none_or(|logged| {
            logged.index >= saved.index && !Takeover::lies_between(logged.term, saved.term)
        }) {
            return;
        }
        self.inner.fence.change(|state| {
            state.unconfirmed.insert(group, saved);
        });
    }

    /// Returns whether some replica may still lack the history that it is expected to have.
    #[must_use]
    pub fn is_history_in_doubt(&self) -> bool {
        self.inner.fence.is_raised.load(Ordering::Acquire)
    }

    /// Fails unless the local replica of a group may serve. Fences the node if it leads without the expected history. A leader
    /// also waits for the node's other groups, because a group with nothing newer in the backup cannot notice a rollback.
    ///
    /// # Errors
    /// [`StoreError::Unavailable`] on a fenced node, and those of a read barrier.
    pub fn confirm_history(&self, id: GroupId) -> BoxFuture<'_, Result<(), StoreError>> {
        Box::pin(async move {
            if self.is_history_in_doubt() {
                self.compare_history(id).await?;
                self.await_other_groups(id).await
            } else {
                Ok(())
            }
        })
    }

    fn await_other_groups(&self, id: GroupId) -> BoxFuture<'_, Result<(), StoreError>> {
        Box::pin(async move {
            // A follower must redirect its caller at once.
            while self.is_history_in_doubt() && self.leads(id) {
                self.check_unfenced()?;
                let now = Instant::now();
                if now >= *self.inner.fence.state.lock().hold_until.get_or_insert(now + HOLD_TIME_MAX) {
                    break;
                }
                tokio::time::sleep(POLL_INTERVAL / 4).await;
            }
            Ok(())
        })
    }

    fn compare_history(&self, id: GroupId) -> BoxFuture<'_, Result<(), StoreError>> {
        Box::pin(async move {
            self.check_unfenced()?;
            let Some(saved) = self.inner.fence.state.lock().unconfirmed.get(&id).copied() else {
                return Ok(());
            };
            let group = self.group(id)?;
            let failed = |error| self.store_error(&error);
            if !has_applied(&group, saved).await.map_err(failed)? {
                group.read_barrier().await.map_err(failed)?;
                if !has_applied(&group, saved).await.map_err(failed)? {
                    tracing::error!(
                        group = id.0, ?saved, applied = ?group.applied(),
                        "the backup has committed entries that the group's quorum lacks"
                    );
                    // Below feature level 12, only the terms show a takeover.
                    self.fence(if Takeover::lies_between(group.status().term, saved.term) {
                        Contradiction::Superseded(Takeover(saved.term))
                    } else {
                        Contradiction::RolledBack
                    });
                    return Err(FENCED);
                }
            }
            self.inner.fence.change(|state| {
                state.unconfirmed.remove(&id);
            });
            Ok(())
        })
    }

    /// Compares the histories that are in doubt until the node is fenced, and then records why. Cancel-safe.
    pub fn await_contradiction(&self) -> BoxFuture<'_, Contradiction> {
        Box::pin(async move {
            let contradiction = loop {
                if self.is_rolled_back() {
                    // This node may have its current data.
                    self.fence_provisionally(Contradiction::RolledBack);
                }
                if let Some(contradiction) = self.contradiction() {
                    break contradiction;
                }
                self.compare_histories().await;
                tokio::time::sleep(POLL_INTERVAL).await;
            };
            // The witness may be a node of this site, which has executed a takeover before this one.
            let is_taking_over = match contradiction {
                Contradiction::Superseded(number) => self.commit_order(number).await.unwrap_or(true),
                other => other == Contradiction::TakingOver,
            };
            if is_taking_over {
                return Contradiction::TakingOver;
            }
            let is_provisional = self.inner.fence.state.lock().is_provisional;
            if !is_provisional && let Err(error) = self.record_contradiction(Some(contradiction)).await {
                tracing::error!(%error, "failed to record that this node is fenced; it may start while no witness is reachable");
            }
            contradiction
        })
    }

    async fn compare_histories(&self) {
        let placement = self.placement();
        self.inner
            .fence
            .change(|state| state.unconfirmed.retain(|id, _| placement.replica_here(*id).is_some()));
        let groups: Vec<_> = self.inner.fence.state.lock().unconfirmed.keys().copied().collect();
        // A follower fails until it has caught up.
        let compared =
            groups.into_iter().map(|id| tokio::time::timeout(5 * POLL_INTERVAL, self.compare_history(id)));
        futures::future::join_all(compared).await;
    }

    /// Replaces the record that keeps this node from starting.
    pub(super) async fn record_contradiction(
        &self,
        contradiction: Option<Contradiction>,
    ) -> Result<(), StartError> {
        let saved = Saved {
            superseded_by: match contradiction {
                Some(Contradiction::Superseded(takeover)) => Some(takeover.0),
                Some(Contradiction::RolledBack | Contradiction::Recovering | Contradiction::TakingOver)
                | None => None,
            },
            is_rolled_back: contradiction == Some(Contradiction::RolledBack),
            is_recovering: contradiction == Some(Contradiction::Recovering),
            overruled: None,
        };
        self.write_file(FILE, saved.encode_to_vec()).await
    }
}

/// Returns whether a replica has applied the entry at a position, or has been recovered since.
async fn has_applied(group: &Group<MailMachine>, saved: LogPosition) -> consensus::Result<bool> {
    let applied = group.applied().unwrap_or_default();
    if Takeover::lies_between(saved.term, applied.term) {
        return Ok(true);
    }
    if applied.term < saved.term || applied.index < saved.index {
        return Ok(false);
    }
    // An entry that a snapshot covers may have been purged.
    let is_covered = || group.status().snapshot.is_some_and(|snapshot| snapshot.index >= saved.index);
    Ok(group.applied_after(saved, 1).await?.is_some() || is_covered())
}
