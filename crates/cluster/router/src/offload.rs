//! Runs an operator's task on the offloaded mail of all groups.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::channel::mpsc;
use futures::{SinkExt, StreamExt, stream};
use mailstore::ids::SLOT_COUNT;
use mailstore::ports::BoxStream;
use mailstore::ports::offload::{BucketAccess, OffloadProgress, OffloadTask};
use mailstore::{GroupId, ReachedLimit, Slot, StoreError};
use topology::{Command, Epoch, MoveOutcome, OffloadPhase, RecallStep, SlotMove, Topology};

use crate::router::Router;
use crate::topology_access::TopologyAccess;

const PAUSE: Duration = Duration::from_millis(500);
/// A task gives up after this many pauses without a group that has finished, or a node that has caught up.
const PAUSES_MAX: u32 = 60;
/// How many pauses one call of an import waits for disk space.
const ROOM_POLLS: u32 = 6;
/// A node reports every second. The groups of a silent one will have other leaders.
const SILENCE_MAX: Duration = Duration::from_secs(30);

const SLOTS_MOVE: StoreError =
    StoreError::unavailable("slots have been moving between groups; repeat the command when that has ended");

/// A running task.
struct Job {
    router: Router,
    topology: Arc<TopologyAccess>,
    sender: mpsc::Sender<OffloadProgress>,
}

impl Router {
    /// Asks the replicas of a group, or those of all groups, whether they could serve offloaded mail.
    pub async fn bucket_access(
        &self,
        group: Option<GroupId>,
        reads_claim: bool,
    ) -> Vec<(String, Result<BucketAccess, StoreError>)> {
        let groups = group.map_or_else(|| self.groups(), |group| vec![group]);
        let names: BTreeSet<_> = groups.into_iter().flat_map(|group| self.candidates(group)).collect();
        self.at_nodes(
            names.into_iter().collect(),
            |node| async move { node.bucket_access(reads_claim).await },
        )
        .await
    }

    /// Lets an import or a restore add mail to a group only while each replica is well above its reserve, so that deliveries continue.
    /// Without offloading nothing would free space, so they go on up to the reserve.
    ///
    /// # Errors
    /// [`ReachedLimit::Offloading`] after a wait of some seconds, and the cause if further waiting is futile.
    pub async fn await_room(&self, group: GroupId) -> Result<(), StoreError> {
        let known = self.topology.as_ref().and_then(|topology| topology.known().get());
        let is_offloading = known.is_some_and(|known| {
            let claim = &known.bucket_claim;
            claim.found.is_some() && claim.phase == OffloadPhase::Offloading
        });
        if !is_offloading {
            return Ok(());
        }
        for _ in 0..ROOM_POLLS {
            let mut replicas = self.bucket_access(Some(group), false).await;
            replicas.retain(|(_, access)| access.as_ref().is_ok_and(|access| !access.has_room));
            if replicas.is_empty() {
                return Ok(());
            }
            if let Some((node, cause)) =
                replicas.into_iter().find_map(|(node, access)| Some((node, access.ok()?.stalled_by?)))
            {
                return Err(ReachedLimit::OffloadingStalled { node: node.into(), cause: cause.into() }.into());
            }
            tokio::time::sleep(PAUSE).await;
        }
        Err(ReachedLimit::Offloading.into())
    }

    /// Starts a task in all groups, and streams its progress.
    ///
    /// # Errors
    /// If the router has no access to the topology.
    pub fn start_offload_task(
        &self,
        task: OffloadTask,
    ) -> Result<BoxStream<Result<OffloadProgress, StoreError>>, StoreError> {
        let topology = self.topology.clone().ok_or(StoreError::unavailable("there is no cluster yet"))?;
        let (sender, steps) = mpsc::channel(1);
        let router = self.clone();
        let work = stream::once(Job { router, topology, sender }.run(task));
        let errors = work.filter_map(|ended| std::future::ready(ended.err().map(Err)));
        Ok(stream::select(steps.map(Ok), errors).boxed())
    }
}

impl Job {
    async fn run(mut self, task: OffloadTask) -> Result<(), StoreError> {
        // The others work while a node is down.
        let needs_all = matches!(task, OffloadTask::Recall | OffloadTask::Resume | OffloadTask::TakeOver);
        let known = self.known_to_nodes(Epoch(1), needs_all).await?;
        match task {
            OffloadTask::Run => self.in_groups(task, known.slots.groups()).await.map(drop),
            OffloadTask::Verify => self.verify(known.epoch).await,
            OffloadTask::DeleteOrphans => self.in_all_accounts(task, &known).await.map(drop),
            OffloadTask::Recall => {
                // Once a node knows, it commits no new pack. Those that it has begun are seen by the scan.
                let begun = self.step(RecallStep::Begin).await?;
                // No split starts a batch from now on.
                let known = self.await_moves(begun, true, |_| true, &OffloadProgress::default()).await?;
                if self.in_all_accounts(task, &known).await?.failures.is_empty() {
                    self.step_everywhere(RecallStep::Finish(known.epoch)).await
                } else {
                    Ok(())
                }
            }
            OffloadTask::Resume => {
                let mut nodes = self.router.bucket_access(None, true).await.into_iter();
                match nodes.find_map(|(node, access)| Some((node, access.ok()?.problem?))) {
                    Some((node, problem)) => Err(StoreError::Unavailable(
                        format!("{node} cannot use the bucket: {problem}").into(),
                    )),
                    None => self.step_everywhere(RecallStep::Cancel).await,
                }
            }
            OffloadTask::TakeOver => {
                if self.in_groups(task, vec![GroupId(0)]).await?.failures.is_empty() {
                    self.step_everywhere(RecallStep::Cancel).await
                } else {
                    Ok(())
                }
            }
        }
    }

    /// Waits until the nodes know the topology of an epoch, and returns the newest. Fails if one has no bucket.
    async fn known_to_nodes(&mut self, epoch: Epoch, needs_all: bool) -> Result<Arc<Topology>, StoreError> {
        for _ in 0..PAUSES_MAX {
            let mut newest = epoch.0;
            let mut oldest = epoch.0;
            for (node, access) in self.router.bucket_access(None, false).await {
                let cause = match access {
                    Ok(access) if access.is_configured => {
                        newest = newest.max(access.epoch);
                        oldest = oldest.min(access.epoch);
                        continue;
                    }
                    Ok(_) => format!("`offload.destination` is not set on {node}"),
                    Err(error) if needs_all => {
                        format!("this needs every storage node, but {node} fails: {error}")
                    }
                    Err(_) => continue,
                };
                return Err(StoreError::Unavailable(cause.into()));
            }
            let known = self.topology.known().get();
            if let Some(known) = known.filter(|known| known.epoch.0 >= newest && oldest == epoch.0) {
                return Ok(known);
            }
            tokio::time::sleep(PAUSE).await;
        }
        Err(StoreError::unavailable("a storage node does not follow the topology"))
    }

    /// Like [`known_to_nodes`](Self::known_to_nodes), but also waits until the selected slot moves have ended.
    async fn await_moves(
        &mut self,
        epoch: Epoch,
        needs_all: bool,
        is_awaited: fn(&SlotMove) -> bool,
        progress: &OffloadProgress,
    ) -> Result<Arc<Topology>, StoreError> {
        loop {
            let known = self.known_to_nodes(epoch, needs_all).await?;
            if !known.moves.values().any(is_awaited) {
                return Ok(known);
            }
            // This also ends the wait when the client has gone.
            self.send(progress.clone()).await?;
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// Verifies all groups, and again those that have got slots meanwhile: an account that moves could be missed in both of its groups.
    async fn verify(&mut self, epoch: Epoch) -> Result<(), StoreError> {
        let is_changing_hands = |moved: &SlotMove| matches!(moved.outcome, MoveOutcome::Done(_));
        let mut total = OffloadProgress::default();
        let mut before = self.await_moves(epoch, false, is_changing_hands, &total).await?;
        let mut groups = before.slots.groups();
        while !groups.is_empty() && total.failures.is_empty() {
            total.finished.retain(|group| !groups.contains(group));
            total = self.continue_in_groups(OffloadTask::Verify, groups, total).await?;
            let after = self.await_moves(before.epoch, false, is_changing_hands, &total).await?;
            let slots = (0..SLOT_COUNT).map(Slot);
            let moved = slots.filter(|slot| before.slots.group_of(*slot) != after.slots.group_of(*slot));
            groups = moved
                .map(|slot| after.slots.group_of(slot))
                .collect::<BTreeSet<_>>()
                .into_iter()
                .collect::<Vec<_>>();
            before = after;
        }
        Ok(())
    }

    async fn step(&mut self, step: RecallStep) -> Result<Epoch, StoreError> {
        let applied = self.topology.submit(&Command::Recall(step)).await?;
        let overtaken = "slots have moved, or offloading was resumed, during the recall; repeat it";
        Ok(applied.map_err(|_| StoreError::unavailable(overtaken))?.epoch)
    }

    /// Takes a step, and waits until it holds on every node.
    async fn step_everywhere(&mut self, step: RecallStep) -> Result<(), StoreError> {
        let epoch = self.step(step).await?;
        self.known_to_nodes(epoch, true).await.map(drop)
    }

    /// Fails unless every account has stayed in its group, because one that moves could be missed in both.
    async fn in_all_accounts(
        &mut self,
        task: OffloadTask,
        before: &Topology,
    ) -> Result<OffloadProgress, StoreError> {
        if !before.moves.is_empty() {
            return Err(SLOTS_MOVE);
        }
        let progress = self.in_groups(task, before.slots.groups()).await?;
        let after = self.known_to_nodes(before.epoch, false).await?;
        if after.moves.is_empty() && after.slots == before.slots { Ok(progress) } else { Err(SLOTS_MOVE) }
    }

    async fn in_groups(
        &mut self,
        task: OffloadTask,
        groups: Vec<GroupId>,
    ) -> Result<OffloadProgress, StoreError> {
        self.continue_in_groups(task, groups, OffloadProgress::default()).await
    }

    /// Lets all nodes work on the groups that they lead, again and again until none is left or something has failed.
    async fn continue_in_groups(
        &mut self,
        task: OffloadTask,
        mut left: Vec<GroupId>,
        mut total: OffloadProgress,
    ) -> Result<OffloadProgress, StoreError> {
        let mut pauses = 0;
        loop {
            let before = left.len();
            total = self.round(task, &left, total).await?;
            left.retain(|group| !total.finished.contains(group));
            if !total.failures.is_empty() {
                return Ok(total);
            }
            let Some(group) = left.first() else {
                return Ok(total);
            };
            pauses = if left.len() < before { 0 } else { pauses + 1 };
            if pauses == PAUSES_MAX {
                return Err(StoreError::Unavailable(format!("group {} has no leader", group.0).into()));
            }
            // What an interrupted node has left undone is counted again.
            total.bytes_total = total.bytes_done;
            tokio::time::sleep(PAUSE).await;
        }
    }

    async fn round(
        &mut self,
        task: OffloadTask,
        groups: &[GroupId],
        earlier: OffloadProgress,
    ) -> Result<OffloadProgress, StoreError> {
        let started = self
            .router
            .at_serving_nodes(|node| async move { node.offload_groups(task, groups.to_vec()).await });
        let streams = started.await.into_iter().filter_map(|(_, steps)| steps.ok());
        let streams = streams.enumerate().map(|(index, steps)| {
            let until_silent = stream::unfold(steps, async |mut steps| {
                let step = tokio::time::timeout(SILENCE_MAX, steps.next()).await;
                Some((step.ok()??.ok()?, steps))
            });
            until_silent.map(move |step| (index, step)).boxed()
        });
        let mut steps = stream::select_all(streams);
        let mut latest = vec![OffloadProgress::default(); steps.len()];
        let mut total = earlier.clone();
        while let Some((index, step)) = steps.next().await {
            latest[index] = step;
            total = latest.iter().fold(earlier.clone(), OffloadProgress::plus);
            self.send(total.clone()).await?;
        }
        Ok(total)
    }

    async fn send(&mut self, progress: OffloadProgress) -> Result<(), StoreError> {
        let sent = self.sender.send(progress).await;
        sent.map_err(|_| StoreError::unavailable("the client has disconnected"))
    }
}
