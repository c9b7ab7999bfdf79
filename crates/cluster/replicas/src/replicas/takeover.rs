//! A takeover: the surviving site continues without the other, although no group has a quorum.
//!
//! 1. The node that the operator has asked plans the new topology, has each group's best survivor *gather* the bodies of the others,
//!    and *prepares* every survivor with that topology. That changes nothing yet.
//! 2. It *commits* the takeover on each. A node that it misses does so when it meets the new number, which only a commit spreads.
//! 3. Each node restarts, and executes the takeover before it serves anything. An interrupted execution is repeated at the next start.

mod execution;
mod lost_group;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cluster_state::ClusterState;
use disk::Disk;
use futures::future::join_all;
use futures::{StreamExt, TryStreamExt, stream};
use mailstore::{StoreError, Takeover};
use parking_lot::Mutex;
use prost::Message;
use rpc::{NodeReport, TakeoverRequest};
use topology::{Epoch, FeatureLevel, TakeoverPlan, Topology, codec};

use super::checksummed_file::ChecksummedFile;
use super::report::within;
use super::{Contradiction, Replicas, StartError};

const FILE: ChecksummedFile = ChecksummedFile::new("takeover", b"ftakeo-1");
/// For this many seconds, a prepared takeover may still be committed, so no other replaces it. Its number is its time.
const COMMIT_SECONDS_MAX: u64 = 15;
/// Below the timeout of the operator's call.
const GATHERING_TIME_MAX: Duration = Duration::from_secs(18);
const GATHERING_GROUPS_MAX: usize = 32;

#[derive(Clone, PartialEq, Message)]
struct Saved {
    /// Empty if there is no takeover.
    #[prost(bytes = "bytes", tag = "1")]
    topology: Bytes,
    #[prost(bool, tag = "2")]
    is_committed: bool,
}

/// The takeover that this node has been ordered to execute.
pub(super) struct Order {
    /// The takeover's topology, and whether it is committed.
    state: Mutex<Option<(Topology, bool)>>,
    /// Held while the file is replaced.
    writing: tokio::sync::Mutex<()>,
}

impl Order {
    /// Blocks. A later recovery makes the order void.
    pub(super) fn read(disk: &dyn Disk, known: Option<&Topology>) -> Result<Self, StartError> {
        let saved = FILE.read_message::<Saved>(disk)?.filter(|saved| !saved.topology.is_empty());
        let state = saved.map(|saved| Ok((codec::decode_topology(saved.topology)?, saved.is_committed)));
        let state =
            state.transpose().map_err(|error: codec::DecodeError| FILE.corrupt(&error.to_string()))?;
        let is_valid =
            |(order, _): &(Topology, bool)| known.is_none_or(|known| known.takeover <= order.takeover);
        Ok(Self { state: Mutex::new(state.filter(is_valid)), writing: tokio::sync::Mutex::default() })
    }

    pub(super) fn committed(&self) -> Option<Topology> {
        self.state.lock().clone().and_then(|(topology, is_committed)| is_committed.then_some(topology))
    }

    fn number(&self) -> Option<Takeover> {
        self.state.lock().as_ref().map(|(topology, _)| topology.takeover)
    }
}

impl Replicas {
    /// Prepares and commits the takeover by a site. `reports` are fresh.
    pub(super) async fn order_takeover(
        &self,
        request: &TakeoverRequest,
        reports: Vec<NodeReport>,
    ) -> Result<(), StoreError> {
        let terms = reports.iter().flat_map(|report| &report.replicas).map(|replica| replica.term);
        let highest = terms.fold(self.highest_number(), u64::max);
        let mut number = None;
        let (number, controls) = loop {
            let known = self.newest_topology().await?;
            let plan = ClusterState::new(known.clone(), reports.clone()).plan_takeover(request);
            let plan = plan.map_err(|refusal| StoreError::Unavailable(refusal.to_string().into()))?;
            match self.gather_for(&known, &plan).await {
                Err(error) if request.accepts_risk => tracing::warn!(%error, "failed to gather the bodies of all survivors; taking over nevertheless"),
                Ok(true) => {}
                Ok(false) => return Err(StoreError::unavailable("the survivors are still exchanging message bodies; nothing was changed. Repeat the command")),
                Err(error) => return Err(StoreError::Unavailable(format!(
                    "failed to gather the message bodies of all survivors: {error}; nothing was changed. Repeat the command, or add --accept-risk to do without them"
                ).into())),
            }
            let number =
                *number.get_or_insert_with(|| Takeover::after(highest, self.inner.content.steady_now()));
            let order = codec::encode_topology(&known.taken_over(&plan, number));
            let controls: Option<Vec<_>> = plan.nodes.iter().map(|node| self.control_of(*node)).collect();
            let controls = controls.ok_or(StoreError::unavailable("a node has no address"))?;
            let prepared =
                controls.iter().map(|control| within(control.prepare_takeover(order.clone(), known.epoch.0)));
            let answers = join_all(prepared).await.into_iter().collect::<Result<Vec<Bytes>, _>>();
            let answers = answers
                .map_err(|error| StoreError::Unavailable(format!("{error}; nothing was changed").into()))?;
            match answers.into_iter().find(|newer| !newer.is_empty()) {
                Some(newer) => self.inner.known.learn(decode(newer)?),
                None => break (number, controls),
            }
        };
        tracing::warn!(
            site = request.site,
            takeover = number.0,
            "taking over from the other site on an operator's order"
        );
        let committed =
            join_all(controls.iter().map(|control| within(control.commit_takeover(number.0)))).await;
        committed.into_iter().reduce(Result::or).unwrap_or(Ok(())).map_err(|_| StoreError::OutcomeUnknown)
    }

    /// Has each future voter copy the bodies that only other survivors have. Returns whether that has finished in time.
    async fn gather_for(&self, known: &Topology, plan: &TakeoverPlan) -> Result<bool, StoreError> {
        let groups = stream::iter(plan.voters.clone()).map(Ok);
        let gathered = groups.try_for_each_concurrent(GATHERING_GROUPS_MAX, |(id, (_, node))| async move {
            let others = known.other_survivors(plan, id);
            if !others.is_empty() && known.feature_level >= FeatureLevel::STANDBY_SETS {
                let control =
                    self.control_of(node).ok_or(StoreError::unavailable("a node has no address"))?;
                while !control.gather_bodies(id, others.clone()).await? {}
            }
            Ok::<_, StoreError>(())
        });
        Ok(tokio::time::timeout(GATHERING_TIME_MAX, gathered).await.ok().transpose()?.is_some())
    }

    /// The cache may be behind the local replica of group 0.
    async fn newest_topology(&self) -> Result<Topology, StoreError> {
        self.local_topology().await.into_iter().for_each(|local| self.inner.known.learn(local));
        let known = self.inner.known.get().map(Arc::unwrap_or_clone);
        known.ok_or(StoreError::unavailable("the cluster has not been bootstrapped"))
    }

    /// See [`rpc::GroupControl::prepare_takeover`].
    pub(super) async fn prepare_order(&self, order: Bytes, epoch: Epoch) -> Result<Bytes, StoreError> {
        let order = decode(order)?;
        let known = self.newest_topology().await?;
        if known.epoch > epoch {
            return Ok(codec::encode_topology(&known));
        }
        let _writing = self.inner.takeover.writing.lock().await;
        let is_rival =
            |other: Takeover| other != order.takeover && order.takeover.0 < other.0 + COMMIT_SECONDS_MAX;
        if self.contradiction().is_some() || self.inner.takeover.number().is_some_and(is_rival) {
            return Err(StoreError::unavailable("another takeover has just begun, so try again in a moment"));
        }
        let saved = self.save_order(Some((order, false))).await;
        saved.map(|()| Bytes::new()).map_err(|error| StoreError::Unavailable(error.to_string().into()))
    }

    /// Commits the prepared takeover if it has this number, and stops serving. Returns whether it has.
    pub(super) async fn commit_order(&self, number: Takeover) -> Result<bool, StartError> {
        let _writing = self.inner.takeover.writing.lock().await;
        let prepared = self.inner.takeover.state.lock().clone();
        let Some((order, _)) = prepared.filter(|(order, _)| order.takeover == number) else {
            return Ok(false);
        };
        self.save_order(Some((order, true))).await?;
        self.fence(Contradiction::TakingOver);
        Ok(true)
    }

    async fn save_order(&self, state: Option<(Topology, bool)>) -> Result<(), StartError> {
        let saved = state.as_ref().map(|(topology, is_committed)| Saved {
            topology: codec::encode_topology(topology),
            is_committed: *is_committed,
        });
        self.write_file(FILE, saved.unwrap_or_default().encode_to_vec()).await?;
        *self.inner.takeover.state.lock() = state;
        Ok(())
    }
}

fn decode(encoded: Bytes) -> Result<Topology, StoreError> {
    codec::decode_topology(encoded)
        .map_err(|error| StoreError::Internal(format!("failed to decode a topology: {error}")))
}
