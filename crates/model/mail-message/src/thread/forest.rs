//! A link/cut forest (Sleator and Tarjan) that finds roots in amortised logarithmic time.
//!
//! Linking must not create a cycle, and senders control the references: walking up the parents would cost the thread's
//! depth for each message. Each preferred path is therefore kept as a splay tree ordered by depth. Path reversal is not
//! implemented.

use super::NONE;

/// A forest over a fixed number of nodes.
#[derive(Debug)]
pub(super) struct Forest {
    nodes: Vec<Node>,
}

#[derive(Debug, Clone, Copy)]
struct Node {
    /// The parent in the splay tree; for a splay root, the path parent.
    up: u32,
    /// Nodes of the same path that are closer to the root.
    left: u32,
    /// Nodes of the same path that are farther from the root.
    right: u32,
}

impl Forest {
    /// Returns a forest of single nodes.
    pub(super) fn new(count: usize) -> Self {
        let alone = Node { up: NONE, left: NONE, right: NONE };
        Self { nodes: vec![alone; count] }
    }

    /// Makes the root of one tree a child of a node in another.
    pub(super) fn link(&mut self, root: u32, parent: u32) {
        self.expose(root);
        // Otherwise the parent's ancestors would grow without being rebalanced.
        self.expose(parent);
        self.node_mut(root).up = parent;
    }

    /// Detaches a node and its subtree from its parent.
    pub(super) fn cut(&mut self, node: u32) {
        self.expose(node);
        let above = std::mem::replace(&mut self.node_mut(node).left, NONE);
        if above != NONE {
            self.node_mut(above).up = NONE;
        }
    }

    /// Returns the root of the tree that a node is in.
    pub(super) fn root(&mut self, node: u32) -> u32 {
        self.expose(node);
        let mut root = node;
        while self.node(root).left != NONE {
            root = self.node(root).left;
        }
        self.splay(root);
        root
    }

    /// Makes the path from the root to a node one splay tree, rooted at that node.
    fn expose(&mut self, node: u32) {
        self.splay(node);
        self.node_mut(node).right = NONE;
        while self.node(node).up != NONE {
            let next = self.node(node).up;
            self.splay(next);
            self.node_mut(next).right = node;
            self.splay(node);
        }
    }

    /// Splays a node to the root of its splay tree.
    fn splay(&mut self, node: u32) {
        while !self.is_top(node) {
            let above = self.node(node).up;
            if !self.is_top(above) {
                let top = self.node(above).up;
                let same_side = (self.node(top).left == above) == (self.node(above).left == node);
                self.rotate(if same_side { above } else { node });
            }
            self.rotate(node);
        }
    }

    /// Rotates a node above its parent.
    fn rotate(&mut self, node: u32) {
        let above = self.node(node).up;
        let top = self.node(above).up;
        if !self.is_top(above) {
            let top = self.node_mut(top);
            if top.left == above {
                top.left = node;
            } else {
                top.right = node;
            }
        }
        let between = if self.node(above).left == node {
            let between = std::mem::replace(&mut self.node_mut(node).right, above);
            self.node_mut(above).left = between;
            between
        } else {
            let between = std::mem::replace(&mut self.node_mut(node).left, above);
            self.node_mut(above).right = between;
            between
        };
        if between != NONE {
            self.node_mut(between).up = above;
        }
        self.node_mut(above).up = node;
        self.node_mut(node).up = top;
    }

    fn is_top(&self, node: u32) -> bool {
        let above = self.node(node).up;
        above == NONE || (self.node(above).left != node && self.node(above).right != node)
    }

    fn node(&self, node: u32) -> &Node {
        &self.nodes[node as usize]
    }

    fn node_mut(&mut self, node: u32) -> &mut Node {
        &mut self.nodes[node as usize]
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        /// Compares with walking up parent pointers.
        #[test]
        fn roots_match_a_naive_forest(steps in proptest::collection::vec((0_u32..12, 0_u32..12), 0..80)) {
            let mut parents = [NONE; 12];
            let mut forest = Forest::new(parents.len());
            let root = |parents: &[u32; 12], mut node: u32| {
                while parents[node as usize] != NONE {
                    node = parents[node as usize];
                }
                node
            };
            for (node, other) in steps {
                prop_assert_eq!(forest.root(other), root(&parents, other));
                let parent = &mut parents[node as usize];
                if *parent != NONE {
                    *parent = NONE;
                    forest.cut(node);
                } else if root(&parents, other) != node {
                    parents[node as usize] = other;
                    forest.link(node, other);
                }
            }
            for node in 0..12 {
                prop_assert_eq!(forest.root(node), root(&parents, node));
            }
        }
    }
}
