//! Tracks each group's leader, and orders the nodes to try.

use std::cmp::Reverse;
use std::time::Duration;

use mailstore::{GroupId, StoreError};

use super::Router;
use crate::retry::is_no_response;

impl Router {
    /// Returns the group's nodes, the likeliest leader last. A call to a node that has vanished takes seconds to fail, so one
    /// that has been silent in any group is asked only after the others, or on their hint.
    pub(crate) fn candidates(&self, group: GroupId) -> Vec<String> {
        let routes = self.routes();
        let mut names: Vec<String> = routes.layout.replicas(group).iter().rev().cloned().collect();
        let leaders = self.inner.leaders.lock();
        if let Some(leader) = leaders.get(&group).filter(|leader| names.contains(leader)) {
            names.retain(|name| name != leader);
            names.push(leader.clone());
        }
        let silent = self.inner.silent.read();
        names.sort_by_key(|name| !silent.contains(name));
        names
    }

    /// Returns the group's nodes for reads that any replica can serve, nearest last. Remote nodes at a similar
    /// distance are rotated randomly to spread the load.
    pub(crate) fn nearest_last(&self, group: GroupId) -> Vec<String> {
        let mut names = self.candidates(group);
        let near = &self.inner.near;
        let mut far: Vec<_> = names.extract_if(.., |name| !near.contains(name)).collect();
        if !far.is_empty() {
            let mut chance = [0];
            (self.inner.random)(&mut chance);
            let rotation = usize::from(chance[0]) % far.len();
            far.rotate_left(rotation);
            sort_by_distance(&mut far, |name| self.inner.links.distance(name));
        }
        names.sort_by_key(|name| Reverse(near.iter().position(|near| near == name)));
        far.append(&mut names);
        far
    }

    /// Tries the hinted leader next, unless the hint names the node that sent it.
    pub(crate) fn follow(
        &self,
        group: GroupId,
        asked: &str,
        hint: Option<String>,
        candidates: &mut Vec<String>,
    ) {
        self.forget(group, asked);
        if let Some(leader) = hint.filter(|leader| leader != asked && candidates.contains(leader)) {
            candidates.retain(|name| *name != leader);
            candidates.push(leader);
        }
    }

    /// Notes whether a node has responded to a call.
    pub(crate) fn note_response(&self, name: &str, error: Option<&StoreError>) {
        if error.is_some_and(is_no_response) {
            self.inner.silent.write().insert(name.to_owned());
        } else if self.inner.silent.read().contains(name) {
            self.inner.silent.write().remove(name);
        }
    }

    pub(crate) fn remember(&self, group: GroupId, name: String) {
        self.inner.leaders.lock().insert(group, name);
    }

    pub(crate) fn forget(&self, group: GroupId, name: &str) {
        let mut leaders = self.inner.leaders.lock();
        if leaders.get(&group).is_some_and(|leader| leader == name) {
            leaders.remove(&group);
        }
    }
}

/// Puts the nearest nodes last. Those within twice the shortest round trip keep their order, and those without one come first.
fn sort_by_distance(names: &mut [String], distance: impl Fn(&str) -> Option<Duration>) {
    let shortest = names.iter().filter_map(|name| distance(name)).min();
    let similar = 2 * shortest.unwrap_or_default();
    names.sort_by_cached_key(|name| Reverse(distance(name).map_or(Duration::MAX, |own| own.max(similar))));
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The candidates are taken from the end, and replicas at a similar distance keep their order.
    #[test]
    fn nearest_replica_is_asked_first_and_neighbours_share_the_load() {
        for (micros, sorted) in [
            (["150", "900", "40000"], ["40000", "900", "150"]),
            (["150", "200", "down"], ["down", "150", "200"]),
            (["200", "150", "900"], ["900", "200", "150"]),
        ] {
            let mut names = micros.map(str::to_owned);
            sort_by_distance(&mut names, |name| name.parse().ok().map(Duration::from_micros));
            assert_eq!(names, sorted);
        }
    }
}
