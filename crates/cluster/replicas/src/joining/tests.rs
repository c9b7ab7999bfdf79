use router::{TopologyCache, TopologyNode};

use super::*;
use crate::replicas::{FixedLayout, NodeAddress};

/// A peer with a fixed description.
#[derive(Clone)]
struct Other(NodeDescription);

#[async_trait::async_trait]
impl TopologyNode for Other {
    async fn describe(&self) -> Result<NodeDescription, StoreError> {
        Ok(self.0.clone())
    }

    async fn submit(&self, _: Submission) -> Result<Bytes, StoreError> {
        Ok(codec::encode_reply(&Err(Rejection::OtherDisk)))
    }

    async fn watch(&self, _epoch: u64) -> Result<BoxStream<Result<Bytes, StoreError>>, StoreError> {
        Ok(futures::stream::pending().boxed())
    }
}

struct Others(Vec<Other>);

#[async_trait::async_trait]
impl TopologyNodes for Others {
    async fn seeds(&self) -> Vec<Arc<dyn TopologyNode>> {
        let nodes = self.0.iter().cloned();
        nodes.map(|node| Arc::new(node) as Arc<dyn TopologyNode>).collect()
    }

    fn node(&self, _name: &str, _address: &str) -> Option<Arc<dyn TopologyNode>> {
        None
    }
}

/// Returns the initial placement of `node-1` and two others.
fn three() -> Placement {
    let nodes = (1..=3).map(|number| NodeAddress { name: format!("node-{number}"), address: String::new() });
    let layout = FixedLayout { nodes: nodes.collect(), replicas: std::collections::BTreeMap::new() };
    layout.placement("node-1").expect("one of the three")
}

fn blank(name: &str) -> Other {
    Other(NodeDescription { name: name.to_owned(), blank: true, ..NodeDescription::default() })
}

/// Returns what a node decides within a minute.
async fn decided(
    listed: Option<Placement>,
    has_only_seeds: bool,
    bootstrap_requested: bool,
    others: &[Other],
) -> Option<JoinDecision> {
    let nodes = Arc::new(Others(others.to_vec()));
    let access = TopologyAccess::new(Arc::<Others>::clone(&nodes), TopologyCache::default());
    let joining = JoiningNode::new("node-1", listed, has_only_seeds, &access, &*nodes);
    joining.bootstrap_requested.store(bootstrap_requested, Ordering::Relaxed);
    let minute = Duration::from_secs(60);
    tokio::time::timeout(minute, joining.discover_cluster()).await.ok()
}

#[tokio::test(start_paused = true)]
async fn bootstrap_needs_empty_majority_or_operator() {
    let begins = Some(JoinDecision::Bootstrap(Box::new(three())));
    let check = async |others: &[Other], expected: &Option<JoinDecision>| {
        assert_eq!(decided(Some(three()), false, false, others).await, *expected);
    };
    check(&[], &None).await;
    check(&[blank("node-1")], &None).await;
    check(&[blank("node-2"), blank("node-2")], &begins).await;
    let mut alone = blank("node-2");
    alone.0.members = vec!["node-2".to_owned()];
    check(&[alone], &None).await;
    // With only seeds, only an operator can decide.
    let others = [blank("node-2"), blank("node-3")];
    assert_eq!(decided(Some(three()), true, false, &others).await, None);
    assert_eq!(decided(Some(three()), true, true, &[]).await, begins);
    assert_eq!(decided(None, false, false, &others).await, None);
}

#[tokio::test(start_paused = true)]
async fn node_that_may_have_lost_its_volume_bootstraps_only_with_all_others() {
    for (replaces, has_seen) in [(true, false), (false, true)] {
        for (other, bootstraps) in [("node-4", false), ("node-3", true)] {
            let nodes = Arc::new(Others(vec![blank("node-2"), blank(other)]));
            let access = TopologyAccess::new(Arc::<Others>::clone(&nodes), TopologyCache::default());
            let joining = JoiningNode::new("node-1", Some(three()), false, &access, &*nodes)
                .replacing_lost_disk(replaces)
                .with_signs(has_seen, || false);
            let decided = tokio::time::timeout(Duration::from_secs(60), joining.discover_cluster()).await;
            assert_eq!(decided.is_ok(), bootstraps);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn existing_cluster_is_joined() {
    let cluster = three().initial_topology(topology::ClusterId([1; 16]), topology::SlotMap::even(1), 3);
    let mut member = blank("node-2");
    member.0.blank = false;
    member.0.directory = Some(codec::encode_topology(&cluster));
    let others = [member, blank("node-3")];
    for has_only_seeds in [false, true] {
        let decided = decided(Some(three()), has_only_seeds, true, &others).await;
        assert_eq!(decided, Some(JoinDecision::Join));
    }
}

#[tokio::test(start_paused = true)]
async fn blocked_node_does_not_bootstrap() {
    let mut member = blank("node-2");
    member.0.blank = false;
    member.0.excluded_at = Some(7);
    let others = [member, blank("node-3")];
    for has_only_seeds in [false, true] {
        let decided = decided(Some(three()), has_only_seeds, true, &others).await;
        assert_eq!(decided, None);
    }
}

#[tokio::test(start_paused = true)]
async fn wiped_node_reports_why_it_cannot_join() {
    let nodes = Arc::new(Others(vec![blank("node-2")]));
    let access = TopologyAccess::new(Arc::<Others>::clone(&nodes), TopologyCache::default());
    let reason = parking_lot::Mutex::new(String::new());
    let report = |new: &str| new.clone_into(&mut reason.lock());
    let joining = JoiningNode::new("node-1", Some(three()), false, &access, &*nodes).reporting_to(&report);
    let announcement = Announcement {
        name: "node-1".into(),
        address: String::new(),
        zone: String::new(),
        site: None,
        disk: topology::DiskId([2; 16]),
        feature_level_max: topology::FeatureLevel::NEWEST,
        version: String::new(),
        returning: None,
    };
    let joined = tokio::time::timeout(Duration::from_secs(1), joining.join(&announcement)).await;
    assert!(joined.is_err());
    let reason = reason.lock().clone();
    assert!(reason.contains("`facteur node replace ") && !reason.contains("NAME"), "{reason}");
}

#[test]
fn bootstrap_counts_only_peers_that_list_this_node() {
    let check = |members: &[&str], expected| {
        let other = NodeDescription {
            members: members.iter().map(ToString::to_string).collect(),
            ..NodeDescription::default()
        };
        assert_eq!(bootstraps_with(&other, "node-3"), expected, "{members:?}");
    };
    check(&[], true);
    check(&["node-1", "node-2", "node-3"], true);
    check(&["node-1"], false);
}

#[tokio::test(start_paused = true)]
async fn a_majority_waits_longer_than_all_nodes() {
    for (others, delay) in [(vec![blank("node-2")], 5), (vec![blank("node-2"), blank("node-3")], 1)] {
        let began = tokio::time::Instant::now();
        assert!(decided(Some(three()), false, false, &others).await.is_some());
        assert_eq!(began.elapsed().as_secs(), delay);
    }
}

#[tokio::test(start_paused = true)]
async fn empty_nodes_wait_for_the_operator_if_one_has_heard_of_a_cluster() {
    let mut witness = blank("node-2");
    witness.0.has_heard_of_cluster = true;
    for others in [vec![witness.clone()], vec![witness, blank("node-3")]] {
        for is_requested in [false, true] {
            assert_eq!(decided(Some(three()), false, is_requested, &others).await.is_some(), is_requested);
        }
    }
}
