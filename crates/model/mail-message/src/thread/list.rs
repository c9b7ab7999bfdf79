//! Flattens threads into a list (RFC 5256 §3, steps 4 and 6).

use super::{Member, Message, NONE};

/// Lists all threads. `above` holds the parents of the messages, then of the missing ones. `order` sorts siblings, and
/// threads by their first message.
pub(super) fn members(above: &[u32], order: &[u32]) -> Vec<Member> {
    let messages = order.len();
    let parent = |message: u32| match above[message as usize] {
        // A missing message may have been merged into another.
        parent if parent != NONE && parent as usize >= messages && above[parent as usize] != NONE => {
            above[parent as usize]
        }
        parent => parent,
    };
    let mut family = ChildLists { first_child: vec![NONE; above.len()], next: vec![NONE; above.len()] };
    for message in order.iter().rev() {
        let parent = parent(*message);
        if parent != NONE {
            let first = std::mem::replace(&mut family.first_child[parent as usize], *message);
            family.next[*message as usize] = first;
        }
    }
    let mut members = Vec::with_capacity(messages);
    let mut is_listed = vec![false; above.len()];
    for message in order {
        let top = match parent(*message) {
            NONE => *message,
            parent if parent as usize >= messages => parent,
            _ => continue,
        };
        if !std::mem::replace(&mut is_listed[top as usize], true) {
            family.list(top, messages, &mut members);
        }
    }
    members
}

struct ChildLists {
    first_child: Vec<u32>,
    /// The next sibling.
    next: Vec<u32>,
}

impl ChildLists {
    /// Appends a thread in pre-order.
    fn list(&self, top: u32, messages: usize, members: &mut Vec<Member>) {
        let mut open = vec![(top, 0)];
        while let Some((node, depth)) = open.pop() {
            members.push(Member { message: ((node as usize) < messages).then_some(node), depth });
            let next = self.next[node as usize];
            let answer = self.first_child[node as usize];
            if next != NONE {
                open.push((next, depth));
            }
            if answer != NONE {
                open.push((answer, depth + 1));
            }
        }
    }
}

/// Sorts threads by their latest arrival (draft-ietf-morg-inthread §4).
pub(super) fn by_latest_arrival(members: &[Member], messages: &[Message]) -> Vec<Member> {
    let mut threads: Vec<(i64, &[Member])> = members
        .chunk_by(|_, next| next.depth > 0)
        .map(|thread| {
            let arrivals = thread.iter().filter_map(|member| member.message);
            let arrivals = arrivals.map(|message| messages[message as usize].arrival);
            (arrivals.max().unwrap_or(i64::MIN), thread)
        })
        .collect();
    threads.sort_by_key(|(arrival, _)| *arrival);
    threads.into_iter().flat_map(|(_, thread)| thread).copied().collect()
}
