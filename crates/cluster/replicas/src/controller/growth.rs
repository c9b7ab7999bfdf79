//! Whether the cluster balances and splits by itself: the node's settings, or else the defaults for its topology.

use topology::{FeatureLevel, Topology};

const GROUP_BYTES_MAX_DEFAULT: u64 = 500 << 30;

/// The settings for growth; `None` where the operator has left the default.
#[derive(Clone, Copy, Default, Debug)]
pub(crate) struct Growth {
    pub(crate) rebalances: Option<bool>,
    pub(crate) group_bytes_max: Option<u64>,
}

impl Growth {
    pub(crate) fn rebalances(self, topology: &Topology) -> bool {
        self.rebalances.unwrap_or(has_defaults(topology))
    }

    /// Returns zero if splits are off. A single node gains nothing by them.
    pub(crate) fn group_bytes_max(self, topology: &Topology) -> u64 {
        let splits_by_default = has_defaults(topology) && topology.nodes.len() > 1;
        self.group_bytes_max.unwrap_or(if splits_by_default { GROUP_BYTES_MAX_DEFAULT } else { 0 })
    }
}

/// Below that level, a node of the last release may become the controller, and would not go on with the work.
fn has_defaults(topology: &Topology) -> bool {
    topology.feature_level >= FeatureLevel::GROWTH_BY_DEFAULT
}

#[cfg(test)]
mod tests {
    use topology::{ClusterId, SlotMap};

    use super::*;
    use crate::{FixedLayout, NodeAddress, TOPOLOGY};

    fn topology(nodes: usize, feature_level: FeatureLevel) -> Topology {
        let nodes = (1..=nodes)
            .map(|id| NodeAddress { name: format!("node-{id}"), address: format!("node-{id}:7700") });
        let layout =
            FixedLayout { nodes: nodes.collect(), replicas: [(TOPOLOGY, vec!["node-1".to_owned()])].into() };
        let placement = layout.placement("node-1").expect("a listed node");
        Topology { feature_level, ..placement.initial_topology(ClusterId([1; 16]), SlotMap::even(1), 1) }
    }

    #[test]
    fn defaults_begin_with_the_level_and_settings_override_them() {
        let unset = Growth::default();
        let on = Growth { rebalances: Some(true), group_bytes_max: Some(7) };
        let off = Growth { rebalances: Some(false), group_bytes_max: Some(0) };
        for (growth, nodes, level, expected) in [
            (unset, 3, FeatureLevel::FLOOR, (false, 0)),
            (unset, 3, FeatureLevel::GROWTH_BY_DEFAULT, (true, 500 << 30)),
            (unset, 1, FeatureLevel::GROWTH_BY_DEFAULT, (true, 0)),
            (on, 3, FeatureLevel::FLOOR, (true, 7)),
            (off, 3, FeatureLevel::GROWTH_BY_DEFAULT, (false, 0)),
        ] {
            let topology = topology(nodes, level);
            let found = (growth.rebalances(&topology), growth.group_bytes_max(&topology));
            assert_eq!(found, expected, "{growth:?}, {nodes} nodes, {level:?}");
        }
    }
}
