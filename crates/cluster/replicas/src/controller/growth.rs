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
