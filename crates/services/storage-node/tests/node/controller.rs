//! Slot moves recorded in the topology: they survive controller failover and are transparent to clients.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use consensus::NodeId;
use mailstore::slots::SlotSet;
use mailstore::{AccountId, GroupId};
use parking_lot::Mutex;
use replicas::{Controller, ControllerOptions, FixedLayout, NodeAddress, Replication, TOPOLOGY};
use rpc::GroupControl;
use simulation::{History, NodeLog, RunningNode, Session, World, WorldOptions};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use topology::{ChangeReason, ClusterId, Command, CommandApplied, Rejection, Topology};

use crate::slots_fixture::until;
use crate::support::{DEMO, PASSWORD, address, inbox, mail, no_flags, uids_in};

/// A cluster with two mail groups and the topology group, and each node's background tasks.
struct Cluster {
    world: World,
    work: BTreeMap<String, JoinSet<()>>,
}

impl Cluster {
    async fn new(seed: u64) -> Self {
        let groups = [TOPOLOGY, GroupId(1), GroupId(2)];
        Self::placed(seed, 3, groups.map(|group| (group, [1, 2, 3]))).await
    }

    /// Returns a cluster of `machines` nodes with each group's replicas on the given nodes.
    async fn placed(seed: u64, machines: usize, groups: [(GroupId, [usize; 3]); 3]) -> Self {
        let mut world = World::new(&WorldOptions { machines, groups: 2, ..WorldOptions::single(seed) });
        let names = world.names().to_vec();
        let node = |name: &String| NodeAddress { name: name.clone(), address: String::new() };
        let replicas = groups.map(|(group, nodes)| (group, nodes.map(|node| names[node - 1].clone())));
        let fixed = FixedLayout {
            nodes: names.iter().map(node).collect(),
            replicas: replicas.map(|(group, nodes)| (group, nodes.to_vec())).into(),
        };
        for name in &names {
            world.machine_mut(name).initial_placement = Some(fixed.placement(name).expect("it is listed"));
        }
        world.boot_all().await.expect("the nodes boot");
        let work = names.into_iter().map(|name| {
            let running = world.running(&name).expect("the node is running");
            let work = spawn_tasks(running);
            (name, work)
        });
        let work = work.collect();
        Self { world, work }
    }

    fn running(&self) -> impl Iterator<Item = (&String, &RunningNode)> {
        let names = self.work.keys();
        names.filter_map(|name| Some((name, self.world.running(name)?)))
    }

    /// Submits a command to the leader of the topology group.
    async fn submit(&self, command: &Command) -> Result<CommandApplied, Rejection> {
        until("the topology accepts a command", async || {
            for (_, running) in self.running() {
                match running.replicas.change_topology(command).await {
                    Ok(Err(Rejection::NotFounded)) | Err(_) => {}
                    Ok(published) => return Some(published),
                }
            }
            None
        })
        .await
    }

    /// Waits until no slot moves are in progress.
    async fn settled(&self) -> Topology {
        until("no slot moves are in progress", async || {
            for (_, running) in self.running() {
                if let Ok(Some(directory)) = running.replicas.read_topology().await {
                    return Some(directory).filter(|directory| directory.moves.is_empty());
                }
            }
            None
        })
        .await
    }

    /// Cuts power to the leader of the topology group.
    async fn lose_controller(&mut self) {
        let leader = until("the topology group has a leader", async || {
            let mut running = self.running();
            let found = running.find(|(_, running)| running.replicas.leads_topology());
            found.map(|(name, _)| name.clone())
        });
        let leader = leader.await;
        self.lose(&leader).await;
    }

    /// Cuts power to a node.
    async fn lose(&mut self, name: &str) {
        self.work.remove(name);
        self.world.cut_power(name).await;
    }

    /// Returns the nodes that vote in a group according to its leader, or none without a leader.
    async fn voters(&self, group: GroupId) -> Vec<u64> {
        for (_, running) in self.running() {
            if let Ok(view) = running.replicas.group_status(group).await
                && view.leads
            {
                let voters = view.members.iter().filter(|member| member.votes);
                return voters.map(|member| member.node).collect();
            }
        }
        Vec::new()
    }
}

/// Spawns the tasks that follow the topology and run the controller while the node leads it.
fn spawn_tasks(running: &RunningNode) -> JoinSet<()> {
    let (replicas, node) = (running.replicas.clone(), running.node.clone());
    let slots = topology::SlotMap::even(2);
    let founding = replicas.placement().initial_topology(ClusterId([1; 16]), slots, 3);
    let options = ControllerOptions {
        group_bytes_max: Some(0),
        interval: Duration::from_millis(200),
        node_gone_after: Duration::MAX,
        changes_per_node_max: 1,
        rebalances: Some(false),
        initial_topology: Some(Box::new(founding)),
    };
    let mut work = JoinSet::new();
    work.spawn(Controller::new(replicas.clone(), options).run(CancellationToken::new()));
    let mut known = replicas.topology_cache().follow();
    work.spawn(async move { replicas.follow_topology(CancellationToken::new()).await });
    work.spawn(async move {
        while known.changed().await.is_ok() {
            let newest = known.borrow_and_update().clone();
            newest.into_iter().for_each(|newest| node.adopt_slots(newest.slots.clone()));
        }
    });
    work
}

/// Appends messages, checks that the UIDs are consecutive, and returns the message count.
async fn write(session: &mut Session, count: usize) -> usize {
    for number in 0..count {
        let content = mail(&format!("m{number}"), "text");
        let appended = session.append(&inbox(), &content, no_flags()).await;
        appended.expect("the message is appended");
    }
    let uids = uids_in(session, "INBOX").await;
    let counted: Vec<u32> = (1..).take(uids.len()).collect();
    assert_eq!(uids, counted);
    uids.len()
}

fn slots_of(account: AccountId) -> SlotSet {
    [account.slot()].into_iter().collect()
}

#[tokio::test(start_paused = true)]
async fn session_survives_slot_move_and_controller_failover() {
    let mut abandoned = 0;
    for delay in [1, 20, 60, 120] {
        let mut cluster = Cluster::new(delay).await;
        let account = cluster.world.add_account(DEMO, PASSWORD).await.expect("an account");
        let mut session = cluster.world.session(DEMO, PASSWORD).await.expect("a login");
        write(&mut session, 3).await;
        let to = GroupId(2 - u32::from(account.slot().0 % 2));
        let begin = Command::BeginSlotMove { slots: slots_of(account), to };
        cluster.submit(&begin).await.expect("started");
        tokio::time::sleep(Duration::from_millis(delay)).await;
        cluster.lose_controller().await;
        assert_eq!(write(&mut session, 3).await, 6);
        // A move that timed out during the leader election is abandoned. The retry succeeds.
        while cluster.settled().await.slots.group_of(account.slot()) != to {
            abandoned += 1;
            cluster.submit(&begin).await.expect("begun again");
        }
        assert_eq!(write(&mut session, 3).await, 9);
        let mut later = cluster.world.session(DEMO, PASSWORD).await.expect("a login");
        assert_eq!(write(&mut later, 1).await, 10);
    }
    assert!(abandoned < 4, "no move survived its controller");
}

#[tokio::test(start_paused = true)]
async fn cancelled_move_leaves_account_in_place() {
    let cluster = Cluster::new(9).await;
    let account = cluster.world.add_account(DEMO, PASSWORD).await.expect("an account");
    let mut session = cluster.world.session(DEMO, PASSWORD).await.expect("a login");
    write(&mut session, 3).await;
    // An address record moves like an account.
    let slot = address(DEMO).slot();
    let initial_group = |slot: mailstore::Slot| GroupId(1 + u32::from(slot.0 % 2));
    let begin = Command::BeginSlotMove {
        slots: [slot].into_iter().collect(),
        to: GroupId(3 - initial_group(slot).0),
    };
    let begun = cluster.submit(&begin).await.expect("started");
    let cancel = Command::AbandonSlotMove(mailstore::slots::MoveId(begun.epoch.0));
    cluster.submit(&cancel).await.expect("cancelled before it started");
    let directory = cluster.settled().await;
    assert_eq!(directory.slots.group_of(slot), initial_group(slot));
    assert_eq!(directory.slots.group_of(account.slot()), initial_group(account.slot()));
    let mut later = cluster.world.session(DEMO, PASSWORD).await.expect("a login");
    assert_eq!(write(&mut later, 1).await, 4);
}

#[tokio::test(start_paused = true)]
async fn group_survives_losing_a_dead_voters_replacement_during_its_promotion() {
    for delay in [0, 2, 10] {
        let group = GroupId(1);
        let groups = [(TOPOLOGY, [1, 2, 4]), (group, [1, 2, 3]), (GroupId(2), [1, 2, 4])];
        let mut cluster = Cluster::placed(delay, 4, groups).await;
        let founded = until("the group is bootstrapped", async || {
            cluster.settled().await.groups.remove(&group).filter(|group| group.founder.is_none())
        });
        let begin = Command::BeginChange {
            group,
            add_on: Some(NodeId(4)),
            remove: founded.await.on(NodeId(3)),
            reason: ChangeReason::Repair,
        };
        cluster.lose("node-3").await;
        cluster.submit(&begin).await.expect("started");
        // No task of this fixture creates the replicas that the topology assigns.
        let topology = cluster.settled().await;
        for (_, RunningNode { replicas, .. }) in cluster.running() {
            let placement = replicas::Placement::of(&topology, replicas.placement().this);
            replicas.adopt(placement).await.expect("adopted");
        }
        // `until` would poll too rarely to see the steps of the change.
        let promoted = async {
            while !cluster.voters(group).await.contains(&4) {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(60), promoted).await.expect("promoted");
        tokio::time::sleep(Duration::from_millis(delay)).await;
        cluster.lose("node-4").await;
        until("the two survivors finish the change", async || {
            cluster.settled().await.groups[&group].change.is_none().then_some(())
        })
        .await;
        assert_eq!(cluster.voters(group).await, [1, 2, 4]);
    }
}

/// Returns the seconds for which the controller's job has been failing, and its last error.
fn replica_changes(cluster: &Cluster) -> (u64, Option<String>) {
    let mut running = cluster.running().map(|(_, running)| &running.replicas);
    let controller = running.find(|replicas| replicas.leads_topology());
    let mut jobs = controller.expect("a controller").jobs().statuses().into_iter();
    let job = jobs.find(|job| job.name == jobs::JobName::ReplicaChanges).expect("the job");
    (job.failing_for.as_secs(), job.error.map(|error| error.to_string()))
}

#[tokio::test(start_paused = true)]
async fn change_that_keeps_failing_is_reported_and_its_reason_logged_once() {
    let history = Arc::new(Mutex::new(History::new()));
    let _logging = tracing::subscriber::set_default(NodeLog(Arc::clone(&history)));
    let group = GroupId(1);
    let groups = [(TOPOLOGY, [1, 4, 5]), (group, [1, 2, 3]), (GroupId(2), [1, 4, 5])];
    let mut cluster = Cluster::placed(3, 5, groups).await;
    let founded = until("the group is bootstrapped", async || {
        let founded = cluster.settled().await.groups.remove(&group);
        founded.filter(|group| group.founder.is_none())
    });
    let begin = Command::BeginChange {
        group,
        add_on: None,
        remove: founded.await.on(NodeId(3)),
        reason: ChangeReason::Order,
    };
    cluster.lose("node-2").await;
    cluster.lose("node-3").await;
    tokio::time::sleep(Duration::from_secs(30)).await;
    assert_eq!(replica_changes(&cluster), (0, None));

    cluster.submit(&begin).await.expect("started");
    tokio::time::sleep(Duration::from_secs(90)).await;
    let (seconds, error) = replica_changes(&cluster);
    assert!(seconds >= 80, "{seconds}");
    assert_eq!(error.as_deref(), Some("group 1: storage is not available: the group has no leader"));

    cluster.world.boot("node-2").await.expect("the node boots");
    let work = spawn_tasks(cluster.world.running("node-2").expect("the node is running"));
    cluster.work.insert("node-2".to_owned(), work);
    // The next change waits for a replica that no task of this fixture creates, which is no failure of the controller.
    until("the change ends", async || {
        let change = cluster.settled().await.groups.remove(&group)?.change?;
        (change.reason != ChangeReason::Order).then_some(())
    })
    .await;
    tokio::time::sleep(Duration::from_secs(10)).await;
    assert_eq!(replica_changes(&cluster), (0, None));
    let (lines, _) = std::mem::replace(&mut *history.lock(), History::new()).into_parts();
    let count = |text: &str| lines.iter().filter(|line| line.contains(text)).count();
    let waits = "a replica change waits group=1 reason=\"storage is not available: the group has no leader";
    assert_eq!([count(waits), count("replica change ended group=1")], [1, 1], "{lines:#?}");
}

/// One group cannot add a replica because it has lost quorum, which its leader does not know yet.
#[tokio::test(start_paused = true)]
async fn group_without_quorum_does_not_block_other_membership_changes() {
    let (stuck, free) = (GroupId(1), GroupId(2));
    let groups = [(TOPOLOGY, [1, 4, 5]), (stuck, [1, 2, 3]), (free, [1, 4, 5])];
    let cluster = Cluster::placed(3, 5, groups).await;
    until("all groups are bootstrapped", async || {
        let directory = cluster.settled().await;
        let mut groups = directory.groups.values();
        groups.all(|group| group.founder.is_none()).then_some(())
    })
    .await;
    let first = cluster.world.running("node-1").expect("the node is running").replicas.clone();
    let placement = first.placement();
    until("the first node leads", async || {
        let to = placement.groups[&stuck].on(NodeId(1)).expect("a replica");
        for (_, running) in cluster.running() {
            running.replicas.transfer_leader(stuck, to.0).await.ok();
        }
        first.read_barrier(stuck).await.ok()
    })
    .await;
    for (lost, other) in [(2, 1), (2, 4), (2, 5), (3, 1), (3, 4), (3, 5)] {
        let (lost, other) = (format!("node-{lost}"), format!("node-{other}"));
        cluster.world.network.cut(&lost, &other);
        cluster.world.network.cut(&other, &lost);
    }
    let leaving = placement.groups[&free].on(NodeId(5)).expect("a replica");
    for (group, add_on, remove) in [(stuck, Some(NodeId(4)), None), (free, None, Some(leaving))] {
        let change = Command::BeginChange { group, add_on, remove, reason: ChangeReason::Balance };
        cluster.submit(&change).await.expect("started");
    }
    let changed = async {
        while cluster.settled().await.groups[&free].replicas.contains_key(&leaving) {
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    };
    let changed = tokio::time::timeout(Duration::from_secs(120), changed).await;
    changed.expect("the change is not blocked by the other group");
    assert!(cluster.settled().await.groups[&stuck].change.is_some());
}

#[tokio::test(start_paused = true)]
async fn repair_avoids_the_node_that_the_group_does_not_fit() {
    for (full, free) in [(4, 5), (5, 4)] {
        let mut world = World::new(&WorldOptions {
            machines: 5,
            groups: 1,
            has_topology: true,
            ..WorldOptions::single(5)
        });
        world.boot_all().await.expect("the nodes boot");
        // Such a world runs the controllers itself.
        let work = world.names().iter().map(|name| (name.clone(), JoinSet::new())).collect();
        let cluster = Cluster { world, work };
        let account = cluster.world.add_account(DEMO, PASSWORD).await.expect("an account");
        let mut session = cluster.world.session(DEMO, PASSWORD).await.expect("a login");
        let content = mail("large", &"some text\r\n".repeat(90_000));
        session.append(&inbox(), &content, no_flags()).await.expect("appended");
        let machine = cluster.world.machine(&format!("node-{full}"));
        machine.disk.set_capacity_bytes(machine.options.blobs.reserve_bytes + 900_000);
        // The controller's last probe expires.
        tokio::time::sleep(Duration::from_secs(3)).await;
        let leave = Command::SetNodeState(NodeId(3), topology::NodeState::Leaving);
        cluster.submit(&leave).await.expect("accepted");
        let end = until("the node is empty", async || {
            Some(cluster.settled().await).filter(|topology| topology.replicas_on(NodeId(3)).count() == 0)
        })
        .await;
        let group = &end.groups[&end.slots.group_of(account.slot())];
        assert_eq!(Vec::from_iter(group.replicas.values().map(|node| node.0)), [1, 2, free]);
    }
}
