//! A domain's accounts in the order of their addresses: a B+ tree whose nodes are rows.
//!
//! The tables' own order cannot serve, because encryption at rest hides text in keys, and with it their order. Nodes are not merged; one is
//! deleted when it is empty, so there are never more leaves than entries.

use mailstore::account_lists::NamedAccount;
use mailstore::codec::{Wire, proto};
use mailstore::error::{DecodeError, TableError};

use super::key;
use super::row::{read, write};
use crate::rows::{ReadRows, Rows};

/// A node with more entries is split. A change rewrites one leaf, of about 2 kB.
const NODE_ENTRIES_MAX: usize = 64;

/// The head of the index. Its row exists only while the index has entries.
#[derive(Clone, Copy, Default)]
pub(crate) struct AddressIndex {
    root: u64,
    last_node: u64,
    pub(crate) entries: u64,
}

/// A leaf has no children. Otherwise each entry but the first is the lower bound of the child at its position.
#[derive(Default)]
struct Node {
    entries: Vec<NamedAccount>,
    children: Vec<u64>,
}

impl AddressIndex {
    pub(crate) fn load(rows: &dyn ReadRows) -> Result<Self, TableError> {
        let Some(bytes) = rows.get(key::ADDRESS_INDEX)? else {
            return Ok(Self::default());
        };
        let row: proto::AddressIndexRow = read(&bytes)?;
        Ok(Self { root: row.root, last_node: row.last_node, entries: row.entries })
    }

    /// Returns up to `limit` entries that follow `after`.
    pub(crate) fn entries_after(
        self,
        rows: &dyn ReadRows,
        after: &NamedAccount,
        limit: usize,
    ) -> Result<Vec<NamedAccount>, TableError> {
        let mut found = Vec::new();
        let mut unvisited: Vec<_> = (self.entries > 0).then_some(self.root).into_iter().collect();
        while found.len() < limit
            && let Some(number) = unvisited.pop()
        {
            let node = Node::load(rows, number)?;
            if node.children.is_empty() {
                found.extend(node.entries.into_iter().filter(|entry| entry > after));
            } else {
                unvisited.extend(node.children.iter().skip(node.child_for(after)).rev());
            }
        }
        found.truncate(limit);
        Ok(found)
    }

    /// Adds an entry, unless it is there.
    pub(crate) fn insert(rows: &mut dyn Rows, entry: NamedAccount) -> Result<(), TableError> {
        let mut index = Self::load(rows)?;
        if index.entries == 0 {
            index.root = index.add_node(rows, &Node::default());
        }
        if let Some((bound, sibling)) = index.insert_below(rows, index.root, entry)? {
            let root = Node { entries: vec![bound.clone(), bound], children: vec![index.root, sibling] };
            index.root = index.add_node(rows, &root);
        }
        index.store(rows);
        Ok(())
    }

    /// Removes an entry, if it is there.
    pub(crate) fn remove(rows: &mut dyn Rows, entry: &NamedAccount) -> Result<(), TableError> {
        let mut index = Self::load(rows)?;
        if index.entries > 0 {
            let is_empty = index.remove_below(rows, index.root, entry)?;
            debug_assert_eq!(is_empty, index.entries == 0);
            index.store(rows);
        }
        Ok(())
    }

    /// Returns the lower bound and the number of a new sibling, if the node had to be split.
    fn insert_below(
        &mut self,
        rows: &mut dyn Rows,
        number: u64,
        entry: NamedAccount,
    ) -> Result<Option<(NamedAccount, u64)>, TableError> {
        let mut node = Node::load(rows, number)?;
        let position = node.child_for(&entry);
        if let Some(&child) = node.children.get(position) {
            let Some((bound, sibling)) = self.insert_below(rows, child, entry)? else {
                return Ok(None);
            };
            node.entries.insert(position + 1, bound);
            node.children.insert(position + 1, sibling);
        } else if let Err(position) = node.entries.binary_search(&entry) {
            node.entries.insert(position, entry);
            self.entries += 1;
        }
        let split = node
            .split()
            .and_then(|upper| Some((upper.entries.first()?.clone(), self.add_node(rows, &upper))));
        node.store(rows, number);
        Ok(split)
    }

    /// Returns whether the node has become empty, and is deleted.
    fn remove_below(
        &mut self,
        rows: &mut dyn Rows,
        number: u64,
        entry: &NamedAccount,
    ) -> Result<bool, TableError> {
        let mut node = Node::load(rows, number)?;
        let position = node.child_for(entry);
        if let Some(&child) = node.children.get(position) {
            if !self.remove_below(rows, child, entry)? {
                return Ok(false);
            }
            node.entries.remove(position);
            node.children.remove(position);
        } else if let Ok(position) = node.entries.binary_search(entry) {
            node.entries.remove(position);
            self.entries -= 1;
        }
        if node.entries.is_empty() {
            rows.delete(key::address_node(number));
        } else {
            node.store(rows, number);
        }
        Ok(node.entries.is_empty())
    }

    fn add_node(&mut self, rows: &mut dyn Rows, node: &Node) -> u64 {
        self.last_node += 1;
        node.store(rows, self.last_node);
        self.last_node
    }

    fn store(self, rows: &mut dyn Rows) {
        if self.entries == 0 {
            return rows.delete(key::ADDRESS_INDEX.to_vec());
        }
        let row =
            proto::AddressIndexRow { root: self.root, last_node: self.last_node, entries: self.entries };
        rows.put(key::ADDRESS_INDEX.to_vec(), write(&row));
    }
}

impl Node {
    fn load(rows: &dyn ReadRows, number: u64) -> Result<Self, TableError> {
        let bytes = rows.get(&key::address_node(number))?;
        let row: proto::AddressNodeRow = read(&bytes.ok_or(DecodeError::Missing("address node"))?)?;
        Ok(Self { entries: Wire::from_wire(row.entries)?, children: row.children })
    }

    fn store(&self, rows: &mut dyn Rows, number: u64) {
        let row = proto::AddressNodeRow { entries: self.entries.to_wire(), children: self.children.clone() };
        rows.put(key::address_node(number), write(&row));
    }

    /// Returns the position of the child whose range has an entry.
    fn child_for(&self, entry: &NamedAccount) -> usize {
        let bounds = self.entries.get(1..).unwrap_or_default();
        bounds.partition_point(|bound| bound <= entry)
    }

    /// Takes the upper half from a node that is too large.
    fn split(&mut self) -> Option<Self> {
        (self.entries.len() > NODE_ENTRIES_MAX).then(|| Self {
            entries: self.entries.split_off(self.entries.len() / 2),
            children: self.children.split_off(self.children.len() / 2),
        })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use mailstore::AccountId;

    use super::*;
    use crate::rows::MemoryRows;

    fn entry(number: u32) -> NamedAccount {
        NamedAccount {
            name: format!("user{}", number / 2),
            account: AccountId(u128::from(number).to_be_bytes()),
        }
    }

    fn check(rows: &MemoryRows, model: &BTreeSet<NamedAccount>, after: &NamedAccount) {
        let index = AddressIndex::load(rows).expect("intact rows");
        let expected = Vec::from_iter(model.iter().filter(|entry| *entry > after).take(150).cloned());
        assert_eq!(index.entries_after(rows, after, 150).expect("intact rows"), expected);
        assert_eq!(index.entries, model.len() as u64);
    }

    /// The tree grows to three levels, and shrinks to nothing.
    #[test]
    fn index_is_an_ordered_set_and_leaves_no_rows() {
        const COUNT: u32 = 4_001;
        let mut rows = MemoryRows::new();
        let mut model = BTreeSet::new();
        for (stride, count, is_added) in
            [(1_237, COUNT + 50, true), (1, 1_500, false), (7, 500, true), (311, COUNT, false)]
        {
            for step in 0..count {
                let changed = entry(step * stride % COUNT);
                if is_added {
                    AddressIndex::insert(&mut rows, changed.clone()).expect("intact rows");
                    model.insert(changed.clone());
                } else {
                    AddressIndex::remove(&mut rows, &changed).expect("intact rows");
                    model.remove(&changed);
                }
                if step % 97 == 0 {
                    check(&rows, &model, &changed);
                }
            }
        }
        let everything = key::everything();
        let scanned = rows.scan(&everything.start, &everything.end, &mut |key, _| panic!("{key:?} is left"));
        scanned.expect("intact rows");
    }
}
