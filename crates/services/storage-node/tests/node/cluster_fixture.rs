//! Fixture for changes of the cluster: nodes that run their controllers, one mail group on the first three, and an
//! account.

use std::sync::Arc;
use std::time::Duration;

use mailstore::{GroupId, StoreError};
use replicas::{Replicas, Replication};
use rpc::Submission;
use simulation::{World, WorldOptions, unfinished};
use topology::{Command, Topology, codec};

use crate::slots_fixture::{name, until};
use crate::support::{DEMO, PASSWORD, inbox, mail, mailbox_id, no_flags, uid};

pub(crate) const GROUP: GroupId = GroupId(1);

pub(crate) struct ClusterFixture {
    pub(crate) world: World,
    /// The acknowledged messages, from UID 1.
    pub(crate) written: Vec<Vec<u8>>,
}

impl ClusterFixture {
    pub(crate) async fn new(seed: u64, machines: usize) -> Self {
        let mut world = World::new(&WorldOptions {
            machines,
            groups: 1,
            has_topology: true,
            ..WorldOptions::single(seed)
        });
        world.boot_all().await.expect("the nodes boot");
        world.add_account(DEMO, PASSWORD).await.expect("an account");
        let written = Vec::new();
        let mut fixture = Self { world, written };
        fixture.write("first", 3).await;
        until("the groups are initialized", async || {
            let topology = fixture.world.topology()?;
            let mut groups = topology.groups.values();
            groups.all(|group| group.founder.is_none()).then_some(())
        })
        .await;
        fixture.at_rest().await;
        fixture
    }

    pub(crate) fn replicas(&self, node: u64) -> Replicas {
        let running = self.world.running(&name(node)).expect("the node is running");
        running.replicas.clone()
    }

    pub(crate) fn running(&self) -> impl Iterator<Item = &Replicas> {
        let names = self.world.names().iter();
        names.filter_map(|name| Some(&self.world.running(name)?.replicas))
    }

    pub(crate) fn topology(&self) -> Arc<Topology> {
        self.world.topology().expect("the cluster is founded")
    }

    pub(crate) async fn leader(&self) -> Replicas {
        until("the group has a leader", async || {
            for replicas in self.running() {
                if replicas.read_barrier(GROUP).await.is_ok() {
                    return Some(replicas.clone());
                }
            }
            None
        })
        .await
    }

    /// Submits a command as any client of the cluster does, and returns the reason if it is refused.
    pub(crate) async fn submit(&self, command: &Command, force: bool) -> Result<(), String> {
        let command = codec::encode_command(command);
        let (administrator, submission) = (self.world.administrator(), Submission { command, force });
        until("the topology answers", async || match administrator.forward(&submission).await {
            Ok(reply) => Some(reply.map(drop).map_err(|rejection| rejection.to_string())),
            Err(StoreError::Limit(refusal)) => Some(Err(refusal.to_string())),
            Err(_) => None,
        })
        .await
    }

    /// Commits a command without any check, as the controller of an earlier version could.
    pub(crate) async fn impose(&self, command: &Command) {
        until("the topology accepts a command", async || {
            for replicas in self.running() {
                if let Ok(reply) = replicas.change_topology(command).await {
                    return Some(reply.expect("the command is valid"));
                }
            }
            None
        })
        .await;
    }

    /// Waits until all changes have ended, and Raft and the topology agree.
    pub(crate) async fn at_rest(&self) {
        let mut left = None;
        for _ in 0..600 {
            tokio::time::sleep(Duration::from_secs(1)).await;
            left = unfinished(&self.world, &self.topology()).await;
            if left.is_none() {
                break;
            }
        }
        assert_eq!(left, None);
    }

    pub(crate) async fn write(&mut self, subject: &str, count: usize) {
        let session = async || self.world.session(DEMO, PASSWORD).await.ok();
        let mut session = until("a login succeeds", session).await;
        for number in 0..count {
            let data = mail(&format!("{subject} {number}"), &"text ".repeat(200));
            let appended = session.append(&inbox(), &data, no_flags()).await;
            appended.expect("appended");
            self.written.push(data);
        }
    }

    pub(crate) async fn assert_nothing_lost(&self) {
        let session = async || self.world.session(DEMO, PASSWORD).await.ok();
        let session = until("a login succeeds", session).await;
        let mailbox = mailbox_id(&session, "INBOX").await;
        for (data, number) in self.written.iter().zip(1..) {
            let found = session.content(mailbox, uid(number)).await;
            assert_eq!(found.expect("read").as_ref(), Some(data), "UID {number}");
        }
    }
}
