//! The group status reported by storage nodes.

use std::collections::BTreeMap;

use serde_json::Value;

/// The default number of voters of a group.
const VOTERS: usize = 3;

/// One node's status of one group.
#[derive(Clone, Debug)]
struct View {
    leader: Option<String>,
    term: u64,
    applied: u64,
}

/// The status from all responding nodes, by group.
#[derive(Clone, Debug)]
pub struct ClusterStatus {
    groups: BTreeMap<u64, Vec<View>>,
}

impl ClusterStatus {
    /// Parses the output of `facteur status --output json`.
    pub fn read(text: &str) -> Option<Self> {
        let nodes: Value = serde_json::from_str(text).ok()?;
        let mut groups: BTreeMap<u64, Vec<View>> = BTreeMap::new();
        for node in nodes.as_array()? {
            for group in node.get("groups")?.as_array()? {
                let number = |name: &str| group.get(name).and_then(Value::as_u64);
                let leader = group.get("leader").and_then(Value::as_str);
                groups.entry(number("group")?).or_default().push(View {
                    leader: leader.map(str::to_owned),
                    term: number("term")?,
                    applied: number("applied_index")?,
                });
            }
        }
        Some(Self { groups })
    }

    /// Returns whether the replicas on `nodes` nodes agree on the leader, term and applied index of each group.
    pub fn is_converged(&self, nodes: usize) -> bool {
        let level = |views: &Vec<View>| {
            let Some(first) = views.first() else { return false };
            let alike = |view: &View| {
                (&view.leader, view.term, view.applied) == (&first.leader, first.term, first.applied)
            };
            views.len() >= nodes.min(VOTERS) && first.leader.is_some() && views.iter().all(alike)
        };
        !self.groups.is_empty() && self.groups.values().all(level)
    }

    /// Returns the zero-based index of the only group's leader, according to the nodes with the highest term.
    pub fn only_leader(&self) -> Option<usize> {
        assert!(self.groups.len() <= 1, "expected a single group");
        let views = self.groups.values().next()?;
        let last = views.iter().max_by_key(|view| (view.term, view.leader.is_some()))?;
        let number = last.leader.as_deref()?.strip_prefix("node-")?;
        number.parse::<usize>().ok()?.checked_sub(1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seen(leaders: [&str; 2]) -> Option<ClusterStatus> {
        let node = |leader: &str, term: u64| {
            format!(
                r#"{{"node":"n","groups":[{{"group":1,"leader":{leader},"term":{term},"applied_index":9}}]}}"#
            )
        };
        let [first, second] = leaders;
        ClusterStatus::read(&format!("[{},{}]", node(first, 4), node(second, 5)))
    }

    #[test]
    fn highest_term_determines_leader() {
        let seen = seen(["\"node-1\"", "\"node-3\""]).expect("read");
        assert_eq!(seen.only_leader(), Some(2));
        assert!(!seen.is_converged(2), "they follow different leaders");
    }

    #[test]
    fn leaderless_group_has_no_leader() {
        let seen = seen(["\"node-1\"", "null"]).expect("read");
        assert_eq!(seen.only_leader(), None);
        assert!(ClusterStatus::read("nothing").is_none());
    }
}
