//! Moving replicas between nodes while the group accepts writes.

mod batches;
mod content;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use blobstore::{BlobStore, BlobStoreOptions};
use bytes::Bytes;
use consensus::{NodeId, ReplicaId};
use disk::{Disk, DiskPath};
use mailstore::time::Timestamp;
use mailstore::{BlobId, GroupId, StoreError};
use replicas::{Content, GroupReplicas, Placement, PlacementEpoch, ReferencedBlobs, Replicas, Replication};
use rpc::GroupControl;
use sim_disk::SimDisk;
use simulation::{Session, World, WorldOptions};
use tokio_util::sync::CancellationToken;
use wal::{Log, Wal, WalOptions};

use crate::support::{DEMO, PASSWORD, inbox, mail, mailbox_id, no_flags};

/// Maximum number of polling attempts, and the interval between them.
const TRIES: u32 = 400;
const PAUSE: Duration = Duration::from_millis(50);

/// Four nodes, one group with replicas on the first three, and the messages written to it.
struct Fixture {
    world: World,
    group: GroupId,
    written: BTreeMap<u32, Vec<u8>>,
}

/// The members of a placement, by node number.
type Members = BTreeMap<u64, ReplicaId>;

impl Fixture {
    async fn new() -> (Self, Session) {
        let mut world = World::new(&WorldOptions { machines: 4, groups: 1, ..WorldOptions::single(7) });
        world.boot_all().await.expect("the nodes boot");
        world.add_account(DEMO, PASSWORD).await.expect("an account");
        let session = world.session(DEMO, PASSWORD).await.expect("a login");
        let group = running(&world, 1).groups()[0];
        let written = BTreeMap::new();
        (Self { world, group, written }, session)
    }

    /// Returns the group's initial members.
    fn first_members(&self) -> Members {
        let first = |node| (node, ReplicaId((u64::from(self.group.0) << 32) | node));
        [1, 2, 3].map(first).into()
    }

    fn replicas(&self, node: u64) -> Replicas {
        running(&self.world, node)
    }

    /// Returns the placement for a node when the group has these members.
    fn placement(&self, epoch: u64, this: u64, members: &Members) -> Placement {
        let published = self.world.running("node-3").expect("the node is running").replicas.placement();
        let replicas = members.iter().map(|(node, replica)| (*replica, NodeId(*node)));
        let group = GroupReplicas { replicas: replicas.collect(), founder: None };
        Placement {
            epoch: PlacementEpoch(epoch),
            this: NodeId(this),
            nodes: published.nodes.clone(),
            groups: [(self.group, group)].into(),
        }
    }

    /// Sends every node a placement with these members.
    async fn set_placement(&self, epoch: u64, members: &Members) {
        for node in 1..=4 {
            let placement = self.placement(epoch, node, members);
            self.replicas(node).adopt(placement).await.expect("adopted");
        }
    }

    /// Waits for the group to have a leader, and returns it.
    async fn leader(&self) -> Replicas {
        until("a node leads", async || {
            for node in 1..=4 {
                let Some(running) = self.world.running(&name(node)) else {
                    continue;
                };
                if running.replicas.read_barrier(self.group).await.is_ok() {
                    return Some(running.replicas.clone());
                }
            }
            None
        })
        .await
    }

    /// Requests a voter change from the leader until it succeeds.
    async fn change_voters(&self, members: &Members) {
        let voters: Vec<u64> = members.values().map(|replica| replica.0).collect();
        until("the voters are changed", async || {
            let leader = self.leader().await;
            leader.change_voters(self.group, voters.clone(), None).await.ok()
        })
        .await;
    }

    async fn add_learner(&self, node: u64, replica: ReplicaId) {
        until("the learner is added", async || {
            let leader = self.leader().await;
            leader.add_learner(self.group, replica.0, node, None).await.ok()
        })
        .await;
    }

    /// Transfers leadership to one of the initial nodes, where clients that know only the initial placement look for
    /// it.
    async fn lead_from_initial_node(&self) {
        until("the leader hands over", async || {
            let leader = self.leader().await;
            if leader.placement().this == NodeId(4) {
                let to = self.first_members()[&2];
                leader.transfer_leader(self.group, to.0).await.ok();
                return None;
            }
            Some(())
        })
        .await;
    }

    /// Waits until a member holds everything that is committed now, and its content.
    async fn complete(&self, node: u64) {
        let leader = self.leader().await;
        let view = leader.group_status(self.group).await.expect("a leader");
        let upto = view.committed_index.expect("something is committed");
        until("a member is complete", async || {
            let progress = self.replicas(node).replica_progress(self.group, upto).await;
            progress.ok().filter(|progress| progress.is_complete(upto))
        })
        .await;
    }

    /// Performs one of the `STEPS` steps that move the group's first replica to the fourth node.
    async fn step(&self, step: u32) {
        let mut with_new = self.first_members();
        with_new.insert(4, ReplicaId(NEW));
        let mut moved = with_new.clone();
        moved.remove(&1);
        match step {
            0 => self.set_placement(1, &with_new).await,
            1 => self.add_learner(4, ReplicaId(NEW)).await,
            2 => self.change_voters(&moved).await,
            3 => {
                for node in moved.keys() {
                    self.complete(*node).await;
                }
            }
            _ => {
                self.set_placement(2, &moved).await;
                self.erase_departed(1).await;
            }
        }
    }

    async fn erase_departed(&self, node: u64) {
        until("the departed replica is erased", async || {
            let kept = self.replicas(node).erase_departed().await.expect("the disk works");
            (kept == 0).then_some(())
        })
        .await;
    }

    /// Checks that a node has the content of all messages, byte for byte.
    fn assert_content(&self, node: u64) {
        let running = self.world.running(&name(node)).expect("the node is running");
        for data in self.written.values() {
            let blob = BlobId::of(data);
            let found = running.content.read(self.group, blob, 0, u32::MAX);
            assert_eq!(found.expect("it is there"), data[..], "node {node}");
        }
    }

    /// Checks that clients find all messages.
    async fn assert_nothing_lost(&self) {
        self.lead_from_initial_node().await;
        let session = self.world.session(DEMO, PASSWORD).await.expect("a login");
        let mailbox = mailbox_id(&session, "INBOX").await;
        for (uid, data) in &self.written {
            let found = session.content(mailbox, crate::support::uid(*uid)).await;
            assert_eq!(found.expect("read").as_ref(), Some(data), "UID {uid}");
        }
    }

    /// Moves the group while writing to it. Returns what was written.
    async fn write_while_moving(&self, session: &mut Session) -> BTreeMap<u32, Vec<u8>> {
        let moving = async {
            for step in 0..STEPS {
                self.step(step).await;
                tokio::time::sleep(PAUSE).await;
            }
        };
        let mut moving = std::pin::pin!(moving);
        let mut written = BTreeMap::new();
        loop {
            let write = write_one(session, self.written.len() + written.len());
            tokio::select! {
                biased;
                () = &mut moving => return written,
                (uid, data) = write => drop(written.insert(uid, data)),
            }
        }
    }

    async fn write(&mut self, session: &mut Session, count: usize) {
        for _ in 0..count {
            let (uid, data) = write_one(session, self.written.len()).await;
            self.written.insert(uid, data);
        }
    }
}

/// The ID of the new replica.
const NEW: u64 = 1 << 60;
const STEPS: u32 = 5;

/// Polls until `attempt` returns a value.
async fn until<T>(what: &str, mut attempt: impl AsyncFnMut() -> Option<T>) -> T {
    let mut tries = 0;
    loop {
        if let Some(found) = attempt().await {
            return found;
        }
        tries += 1;
        assert!(tries < TRIES, "{what}: timed out");
        tokio::time::sleep(PAUSE).await;
    }
}

fn name(node: u64) -> String {
    format!("node-{node}")
}

fn running(world: &World, node: u64) -> Replicas {
    world.running(&name(node)).expect("the node is running").replicas.clone()
}

async fn write_one(session: &mut Session, number: usize) -> (u32, Vec<u8>) {
    let data = mail(&format!("m{number}"), &"text ".repeat(200));
    let appended = session.append(&inbox(), &data, no_flags()).await;
    let uids = appended.expect("appended").uids;
    (uids.iter().next().expect("one message").get(), data)
}

/// Returns what remains on a stopped node's disk: snapshot files, and the number of groups in the WAL and in the blob
/// store.
fn left_on(disk: &SimDisk) -> (Vec<String>, usize, usize) {
    disk.restart();
    let path = |text: &str| DiskPath::new(text).expect("a path");
    let first = ReplicaId((1 << 32) | 1);
    let snapshots = disk.list(&path(&format!("snapshots/replica-{first}"))).unwrap_or_default();
    let shared: Arc<dyn Disk> = Arc::new(disk.clone());
    let wal = Wal::open(Arc::clone(&shared), path("wal"), WalOptions::default()).expect("opens");
    let blobs = blobstore::Engine::open(shared, path("blobs"), BlobStoreOptions::default());
    let blobs = BlobStore::inline(blobs.expect("opens").0);
    (snapshots, Log::inline(wal).groups().len(), blobs.groups().len())
}

#[tokio::test(start_paused = true)]
async fn a_group_is_moved_under_writes_and_nothing_is_lost() {
    let (mut fixture, mut session) = Fixture::new().await;
    fixture.write(&mut session, 30).await;
    let more = fixture.write_while_moving(&mut session).await;
    assert!(more.len() > 10, "{} writes during the move", more.len());
    fixture.written.extend(more);
    fixture.assert_nothing_lost().await;
    for node in [2, 3, 4] {
        fixture.complete(node).await;
        fixture.assert_content(node);
    }
    let view = fixture.leader().await.group_status(fixture.group).await.expect("a leader");
    let nodes: Vec<u64> = view.members.iter().map(|member| member.node).collect();
    assert_eq!((nodes, view.changing), (vec![2, 3, 4], false));
    assert!(fixture.replicas(1).groups().is_empty());
    // An upload may have been in flight when the replica was removed.
    let left = fixture.world.running("node-1").expect("the node is running").node.clone();
    left.reconcile_content().await;
    fixture.world.stop("node-1").await.expect("stops");
    assert_eq!(left_on(&fixture.world.machine("node-1").disk), (Vec::new(), 0, 0));
}

#[tokio::test(start_paused = true)]
async fn interrupted_move_is_repeated_after_node_restarts() {
    for crashed_after in 0..STEPS {
        let (mut fixture, mut session) = Fixture::new().await;
        fixture.write(&mut session, 5).await;
        for step in 0..=crashed_after {
            fixture.step(step).await;
        }
        for node in 1..=4 {
            fixture.world.cut_power(&name(node)).await;
            fixture.world.boot(&name(node)).await.expect("the node restarts");
        }
        for step in 0..STEPS {
            fixture.step(step).await;
        }
        fixture.lead_from_initial_node().await;
        let mut session = fixture.world.session(DEMO, PASSWORD).await.expect("a login");
        fixture.write(&mut session, 3).await;
        fixture.assert_nothing_lost().await;
        fixture.complete(4).await;
        fixture.assert_content(4);
        fixture.world.stop("node-1").await.expect("stops");
        let left = left_on(&fixture.world.machine("node-1").disk);
        assert_eq!(left, (Vec::new(), 0, 0), "interrupted after step {crashed_after}");
    }
}

#[tokio::test(start_paused = true)]
async fn group_survives_leader_crash_during_voter_change() {
    let mut interrupted = 0;
    for delay in (1..30).step_by(2) {
        let (mut fixture, mut session) = Fixture::new().await;
        fixture.write(&mut session, 3).await;
        fixture.step(0).await;
        fixture.step(1).await;
        // The change first waits until the voters have applied the last commit, and all delays would fall into that wait.
        for node in 2..=4 {
            fixture.complete(node).await;
        }
        let leader = fixture.leader().await.placement().this.0;
        let change = fixture.step(2);
        // The delay determines at which step the change is interrupted.
        let changed = tokio::time::timeout(Duration::from_millis(delay), change).await;
        interrupted += u32::from(changed.is_err());
        fixture.world.cut_power(&name(leader)).await;
        fixture.world.boot(&name(leader)).await.expect("the node restarts");
        for step in 0..STEPS {
            fixture.step(step).await;
        }
        fixture.assert_nothing_lost().await;
        fixture.assert_content(4);
    }
    assert!((3..15).contains(&interrupted), "{interrupted} changes were interrupted");
}

#[tokio::test(start_paused = true)]
async fn interrupted_removal_is_completed_on_restart() {
    let mut completed = false;
    for steps in (0..).step_by(2) {
        let (mut fixture, mut session) = Fixture::new().await;
        fixture.write(&mut session, 5).await;
        for step in 0..STEPS - 1 {
            fixture.step(step).await;
        }
        let mut moved = fixture.first_members();
        moved.remove(&1);
        moved.insert(4, ReplicaId(NEW));
        fixture.world.machine("node-1").disk.cut_power_after(steps);
        let published = fixture.placement(2, 1, &moved);
        let adopted = fixture.replicas(1).adopt(published.clone()).await;
        let erased = until("the removal ends", async || {
            Some(fixture.replicas(1).erase_departed().await).filter(|kept| !matches!(kept, Ok(1)))
        });
        let erased = erased.await;
        fixture.world.cut_power("node-1").await;
        fixture.world.boot("node-1").await.expect("the node restarts");
        fixture.replicas(1).adopt(published).await.expect("adopted again");
        fixture.erase_departed(1).await;
        assert!(fixture.replicas(1).groups().is_empty());
        fixture.world.stop("node-1").await.expect("stops");
        let left = left_on(&fixture.world.machine("node-1").disk);
        assert_eq!(left, (Vec::new(), 0, 0), "interrupted after {steps} steps");
        if adopted.is_ok() && erased.is_ok() {
            completed = true;
            break;
        }
    }
    assert!(completed);
}

#[tokio::test(start_paused = true)]
async fn node_rejoins_as_new_replica() {
    let (mut fixture, mut session) = Fixture::new().await;
    fixture.write(&mut session, 10).await;
    let mut members = fixture.first_members();
    members.insert(2, ReplicaId(NEW));
    fixture.set_placement(1, &members).await;
    // A node has one replica of a group at a time.
    let mut others = members.clone();
    others.remove(&2);
    fixture.change_voters(&others).await;
    fixture.erase_departed(2).await;
    fixture.add_learner(2, ReplicaId(NEW)).await;
    fixture.change_voters(&members).await;
    fixture.write(&mut session, 3).await;
    fixture.complete(2).await;
    fixture.assert_nothing_lost().await;
    fixture.assert_content(2);
    let view = fixture.replicas(2).group_status(fixture.group).await.expect("a replica");
    assert_eq!(view.replica, NEW);
    // It counts towards the quorum: the group survives the loss of another voter.
    fixture.world.cut_power("node-3").await;
    fixture.write(&mut session, 1).await;
}

#[tokio::test(start_paused = true)]
async fn stale_placement_is_rejected_after_restart() {
    let (mut fixture, mut session) = Fixture::new().await;
    fixture.write(&mut session, 1).await;
    for step in 0..STEPS {
        fixture.step(step).await;
    }
    fixture.world.cut_power("node-1").await;
    fixture.world.boot("node-1").await.expect("it starts");
    assert!(fixture.replicas(1).groups().is_empty(), "the removed replica does not return");
    let older = fixture.placement(1, 1, &fixture.first_members());
    assert!(!fixture.replicas(1).adopt(older).await.expect("compared"));
    assert!(fixture.replicas(1).groups().is_empty());
}
