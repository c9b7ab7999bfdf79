//! The leaders of a cluster's groups, as `facteur group list` shows them.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::{Server, wait};

/// The leader of every group at one moment.
#[derive(PartialEq, Eq, Debug)]
pub struct Leaders(BTreeMap<u64, Leader>);

#[derive(PartialEq, Eq, Debug)]
struct Leader {
    node: String,
    term: u64,
}

impl Leaders {
    /// Waits until every group has a leader.
    ///
    /// # Panics
    /// On timeout.
    #[must_use]
    pub fn read(node: &Server) -> Self {
        Self::when(node, "a leader in every group", |_| true)
    }

    /// Waits until every group has a leader, and a condition holds.
    ///
    /// # Panics
    /// On timeout.
    pub fn when(node: &Server, what: &str, holds: impl Fn(&Self) -> bool) -> Self {
        let parse = |group: &Value| {
            let node = group["leader"].as_str()?.to_owned();
            let term = group["term"].as_u64()?;
            Some((group["group"].as_u64()?, Leader { node, term }))
        };
        wait::until(what, || {
            let groups = node.admin_json(&["group", "list"]);
            let leaders = Self(groups.as_array()?.iter().map(parse).collect::<Option<_>>()?);
            holds(&leaders).then_some(leaders)
        })
    }

    /// Returns the name of the node that leads a group.
    #[must_use]
    pub fn of(&self, group: u64) -> &str {
        &self.0[&group].node
    }

    /// Returns the groups that a node leads.
    #[must_use]
    pub fn led_by(&self, node: &str) -> BTreeSet<u64> {
        self.0.keys().copied().filter(|group| self.of(*group) == node).collect()
    }

    /// Returns the groups whose leader has moved, and how often. It counts Raft terms, so it misses no move that was undone, and
    /// includes failed elections.
    #[must_use]
    pub fn moves_since(&self, earlier: &Self) -> BTreeMap<u64, u64> {
        let moves = earlier.0.iter().map(|(group, then)| (*group, self.0[group].term - then.term));
        moves.filter(|(_, count)| *count > 0).collect()
    }
}
