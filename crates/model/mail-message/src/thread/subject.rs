//! Threads by base subject (RFC 5256 §3).

use super::{Message, NONE, ThreadHash, numbered};

/// Returns each message's parent under ORDEREDSUBJECT: the first message in `order` with its subject.
pub(super) fn subject_parents(messages: &[Message], order: &[u32]) -> Vec<u32> {
    let (subjects, count) = numbered(messages.iter().map(|message| message.subject));
    let mut first = vec![NONE; count];
    let mut above = vec![NONE; messages.len()];
    for message in order {
        let first = &mut first[subjects[*message as usize] as usize];
        match *first {
            NONE => *first = *message,
            first => above[*message as usize] = first,
        }
    }
    above
}

/// A thread before merging by subject.
#[derive(Clone, Copy)]
struct Thread {
    /// The root.
    top: u32,
    is_missing: bool,
    /// Whether the root is a reply; false for a missing root.
    is_reply: bool,
    subject: Option<ThreadHash>,
}

/// Merges threads with the same subject (step 5). `above` holds the parents of the messages, then of the missing ones,
/// and may grow. A missing node with a parent has been merged into that parent.
pub(super) fn join(above: &mut Vec<u32>, messages: &[Message], order: &[u32]) {
    let mut threads = threads(above, messages, order);
    let (subjects, count) = numbered(threads.iter().map(|thread| thread.subject));
    let mut table = vec![NONE; count];
    for (thread, at) in threads.iter().zip(0..) {
        let known = &mut table[subjects[at as usize] as usize];
        let gives_way =
            |known: &Thread| !known.is_missing && (thread.is_missing || (known.is_reply && !thread.is_reply));
        if *known == NONE || gives_way(&threads[*known as usize]) {
            *known = at;
        }
    }
    for (at, subject) in subjects.into_iter().enumerate() {
        let thread = threads[at];
        let known = &mut table[subject as usize];
        let other = threads[*known as usize];
        let is_joined = above[thread.top as usize] != NONE;
        if thread.subject.is_none() || thread.top == other.top || is_joined {
            continue;
        }
        if other.is_missing || (thread.is_reply && !other.is_reply) {
            above[thread.top as usize] = other.top;
            continue;
        }
        // Neither is a reply to the other: make both children of a new dummy root.
        let missing = u32::try_from(above.len()).unwrap_or(NONE);
        above.push(NONE);
        above[thread.top as usize] = missing;
        above[other.top as usize] = missing;
        *known = u32::try_from(threads.len()).unwrap_or(NONE);
        threads.push(Thread { top: missing, is_missing: true, is_reply: false, subject: thread.subject });
    }
}

/// Returns the threads ordered by the sent date of their root, or of its first child if it is missing (step 4).
fn threads(above: &[u32], messages: &[Message], order: &[u32]) -> Vec<Thread> {
    let mut is_known = vec![false; above.len()];
    let mut threads = Vec::new();
    for message in order {
        let top = match above[*message as usize] {
            NONE => *message,
            parent if parent as usize >= messages.len() => parent,
            _ => continue,
        };
        if !std::mem::replace(&mut is_known[top as usize], true) {
            let first = &messages[*message as usize];
            let is_missing = top != *message;
            threads.push(Thread {
                top,
                is_missing,
                is_reply: first.is_reply && !is_missing,
                subject: first.subject,
            });
        }
    }
    threads
}
