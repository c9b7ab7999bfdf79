//! From references to trees (RFC 5256 §3, step 1).

use std::collections::HashMap;
use std::hash::{BuildHasherDefault, Hasher};

use super::forest::Forest;
use super::{Message, NONE, ThreadHash};

/// Returns each node's parent, or `NONE`: first the messages, then the referenced but missing ones.
pub(super) fn parents(messages: &[Message], references: &[ThreadHash]) -> Vec<u32> {
    let (references, nodes) = resolve(messages, references);
    let mut tree =
        Tree { parents: vec![NONE; nodes], is_parent: vec![false; nodes], forest: Forest::new(nodes) };
    let mut rest = references.as_slice();
    for (message, node) in messages.iter().zip(0..) {
        let (ancestors, behind) = rest.split_at(message.references as usize);
        rest = behind;
        // Step 1.A: existing links are not changed, since References may have been truncated.
        for (parent, child) in ancestors.iter().zip(ancestors.iter().skip(1)) {
            if tree.parents[*child as usize] == NONE {
                tree.link(*parent, *child);
            }
        }
        // Step 1.B: a message's own references determine its parent, even if they are empty.
        let parent = ancestors.last().copied().unwrap_or(NONE);
        if tree.parents[node as usize] != parent {
            tree.cut(node);
            if parent != NONE {
                tree.link(parent, node);
            }
        }
    }
    tree.parents
}

/// Resolves references to node indexes and returns the node count. Missing messages are numbered after all others.
///
/// A duplicate identifier resolves to the first message that has it (RFC 5256 §3, step 1.A).
fn resolve(messages: &[Message], references: &[ThreadHash]) -> (Vec<u32>, usize) {
    let hashes = BuildHasherDefault::<OwnHash>::default();
    let mut meant = HashMap::with_capacity_and_hasher(messages.len(), hashes);
    for (message, number) in messages.iter().zip(0..) {
        if let Some(id) = message.id {
            meant.entry(id).or_insert(number);
        }
    }
    let mut nodes = messages.len();
    let resolved = references.iter().map(|name| {
        *meant.entry(*name).or_insert_with(|| {
            nodes += 1;
            u32::try_from(nodes - 1).unwrap_or(NONE)
        })
    });
    let resolved = resolved.collect();
    (resolved, nodes)
}

/// Takes a [`ThreadHash`] as its own hash.
#[derive(Default)]
struct OwnHash(u64);

impl Hasher for OwnHash {
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, name: &[u8]) {
        self.0 = name.first_chunk().map_or(0, |name| u64::from_ne_bytes(*name));
    }
}

struct Tree {
    parents: Vec<u32>,
    /// Whether a node has ever had a child. Most are linked before that, and need no cycle check.
    is_parent: Vec<bool>,
    forest: Forest,
}

impl Tree {
    /// Links a root node to a parent, unless that would create a cycle.
    fn link(&mut self, parent: u32, child: u32) {
        let is_loop =
            parent == child || (self.is_parent[child as usize] && self.forest.root(parent) == child);
        if !is_loop {
            self.parents[child as usize] = parent;
            self.is_parent[parent as usize] = true;
            self.forest.link(child, parent);
        }
    }

    fn cut(&mut self, child: u32) {
        if std::mem::replace(&mut self.parents[child as usize], NONE) != NONE {
            self.forest.cut(child);
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// A literal implementation of RFC 5256, as the reference model.
    fn plain(messages: &[(Option<u64>, Vec<u64>)]) -> Vec<Option<usize>> {
        let mut names: Vec<Option<u64>> = Vec::new();
        for (id, _) in messages {
            names.push(id.filter(|id| !names.contains(&Some(*id))));
        }
        let mut parents = vec![None; names.len()];
        let below = |parents: &[Option<usize>], mut node: usize, ancestor: usize| loop {
            if node == ancestor {
                break true;
            }
            match parents[node] {
                Some(parent) => node = parent,
                None => break false,
            }
        };
        for (message, (_, references)) in messages.iter().enumerate() {
            let mut nodes = Vec::new();
            for reference in references {
                let known = names.iter().position(|name| *name == Some(*reference));
                nodes.push(known.unwrap_or_else(|| {
                    names.push(Some(*reference));
                    parents.push(None);
                    names.len() - 1
                }));
            }
            for pair in nodes.windows(2) {
                if parents[pair[1]].is_none() && !below(&parents, pair[0], pair[1]) {
                    parents[pair[1]] = Some(pair[0]);
                }
            }
            parents[message] = None;
            if let Some(parent) = nodes.last()
                && !below(&parents, *parent, message)
            {
                parents[message] = Some(*parent);
            }
        }
        parents
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(2000))]

        #[test]
        fn links_match_reference_model(
            messages in proptest::collection::vec(
                (proptest::option::weighted(0.9, 0_u64..12), proptest::collection::vec(0_u64..15, 0..5)),
                0..12,
            ),
        ) {
            let made = messages.iter().map(|(id, references)| Message {
                id: id.map(ThreadHash),
                references: u32::try_from(references.len()).expect("few"),
                subject: None,
                is_reply: false,
                sent: 0,
                arrival: 0,
            });
            let made: Vec<Message> = made.collect();
            let references: Vec<ThreadHash> = messages.iter().flat_map(|(_, ids)| ids).map(|id| ThreadHash(*id)).collect();
            let found = parents(&made, &references);
            let found: Vec<Option<usize>> =
                found.into_iter().map(|parent| (parent != NONE).then_some(parent as usize)).collect();
            prop_assert_eq!(found, plain(&messages));
        }
    }
}
