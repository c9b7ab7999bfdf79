//! The static topology: storage nodes and initial group placement as the settings list them.

use std::collections::BTreeMap;

use host::exit::{Exit, Failure, OrExit};
use replicas::{FixedLayout, NodeAddress, Placement, TOPOLOGY};
use router::Layout;
use settings::{Role, Settings};

/// The configured storage nodes and the groups that each holds initially.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StaticTopology {
    /// The name of the local storage node.
    pub this: Option<String>,
    /// The address of each node; empty for a standalone process.
    pub addresses: BTreeMap<String, String>,
    /// Maps groups to nodes.
    pub layout: Layout,
    /// Every node, sorted.
    pub nodes: Vec<String>,
    /// Seed addresses for discovering the cluster.
    pub seeds: Vec<String>,
}

/// Returns the name of the storage node with this id.
pub fn node_name(id: u64) -> String {
    format!("node-{id}")
}

impl StaticTopology {
    /// Reads the nodes from the settings.
    ///
    /// # Errors
    ///
    /// Fails if a node is listed twice.
    pub fn of(settings: &Settings) -> Result<Self, Failure> {
        let cluster = &settings.cluster;
        let stores = settings.server.roles.contains(&Role::Storage);
        let this = stores.then(|| node_name(cluster.node_id));
        let listed = cluster.nodes.iter().map(|node| (node_name(node.id), node.address.clone()));
        let addresses: BTreeMap<_, _> = listed.collect();
        let mut nodes: Vec<String> = addresses.keys().cloned().collect();
        if nodes.is_empty() {
            nodes.extend(this.clone());
        }
        let layout = if nodes.is_empty() {
            // A process that has only seeds learns the layout from them.
            Ok(Layout::unknown())
        } else {
            Layout::initial(&nodes, settings.storage.groups, voters(settings))
        };
        Ok(Self {
            this,
            addresses,
            layout: layout.or_exit(Exit::Config, "settings: `cluster.nodes`")?,
            nodes,
            seeds: cluster.seeds.clone(),
        })
    }

    /// Returns whether processes communicate over the network, and so must share a CA.
    pub fn is_networked(&self) -> bool {
        !self.addresses.is_empty() || !self.seeds.is_empty()
    }

    /// Returns whether the node has seeds to join through but no nodes to bootstrap with.
    pub fn has_only_seeds(&self) -> bool {
        self.addresses.is_empty() && !self.seeds.is_empty()
    }

    /// Returns the initial placement of all replicas, including the topology group's. Returns `None` for a process
    /// without storage or one that joins a cluster.
    ///
    /// # Errors
    ///
    /// Fails if the node list is inconsistent.
    pub fn placement(&self) -> Result<Option<Placement>, Failure> {
        let listed = self.this.as_ref().filter(|this| self.nodes.contains(this));
        let Some(this) = listed else {
            return Ok(None);
        };
        let groups = self.layout.slots().groups().into_iter();
        let node = |name: &String| NodeAddress {
            name: name.clone(),
            address: self.addresses.get(name).cloned().unwrap_or_default(),
        };
        let first = self.layout.slots().groups().into_iter().next();
        let directory = first.map(|group| (TOPOLOGY, self.layout.replicas(group).to_vec()));
        let mail = groups.map(|group| (group, self.layout.replicas(group).to_vec()));
        let fixed = FixedLayout {
            nodes: self.nodes.iter().map(node).collect(),
            replicas: directory.into_iter().chain(mail).collect(),
        };
        let placement = fixed.placement(this);
        placement.map(Some).or_exit(Exit::Config, "settings: `cluster.nodes`")
    }
}

/// Returns the target number of voters per group, given enough nodes.
pub fn voters(settings: &Settings) -> usize {
    usize::try_from(settings.cluster.voters).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use consensus::NodeId;
    use testkit::settings_of;

    use super::*;

    #[test]
    fn standalone_process_holds_every_group() {
        let topology = StaticTopology::of(&Settings::default()).expect("valid");
        assert_eq!(topology.this.as_deref(), Some("node-1"));
        assert!(!topology.is_networked());
        let placement = topology.placement().expect("valid").expect("a storage node");
        assert_eq!(placement.this, NodeId(1));
        assert_eq!(placement.here().count(), 17, "16 groups and the topology group");
        assert!(placement.groups.values().all(|group| group.replicas.len() == 1));
    }

    #[test]
    fn three_nodes_give_each_group_three_voters() {
        let topology = StaticTopology::of(&settings_of(&[
            ("cluster.nodes", "1=a:7700,2=b:7700,3=c:7700"),
            ("cluster.node_id", "2"),
            ("listen.rpc", "127.0.0.1:7700"),
        ]))
        .expect("valid");
        assert_eq!(topology.addresses["node-3"], "c:7700");
        let placement = topology.placement().expect("valid").expect("a storage node");
        assert_eq!(placement.this, NodeId(2));
        assert!(placement.groups.values().all(|group| group.replicas.len() == 3));
    }

    #[test]
    fn proxy_knows_the_nodes_without_being_one() {
        let topology =
            StaticTopology::of(&settings_of(&[("server.roles", "proxy"), ("cluster.nodes", "1=a:7700")]))
                .expect("valid");
        let placement = topology.placement().expect("valid");
        assert_eq!((topology.this.as_ref(), placement), (None, None));
        assert_eq!(topology.nodes, ["node-1"]);
        assert!(topology.is_networked());
    }
}
