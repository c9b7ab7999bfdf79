//! The THREAD response.

use crate::encode::number;
use crate::response::end_line;
use std::num::NonZeroU32;

/// One message in the flat list from which a THREAD response is built. The list holds the threads in sequence, each in
/// pre-order: every message follows its parent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ThreadMember {
    /// The message's number; `None` for a missing parent, which occurs only as the root of a thread.
    pub number: Option<NonZeroU32>,
    /// The number of the message's ancestors in the thread.
    pub depth: u32,
}

/// Appends `* THREAD`, in time and memory linear in the number of messages, however deeply they are nested.
///
/// `thread-data = "THREAD" [SP 1*thread-list]`, `thread-list = "(" (thread-members / thread-nested)
/// ")"`, `thread-members = nz-number *(SP nz-number) [SP thread-nested]`, `thread-nested = 2*thread-list` (RFC 5256 §5)
pub fn thread(out: &mut Vec<u8>, members: &[ThreadMember]) {
    out.extend_from_slice(b"* THREAD");
    if !members.is_empty() {
        out.push(b' ');
    }
    let has_siblings = have_siblings(members);
    // The depth of the first message of each open list.
    let mut open: Vec<u32> = Vec::new();
    for (member, has_siblings) in members.iter().zip(has_siblings) {
        while open.last().is_some_and(|depth| *depth >= member.depth) {
            out.push(b')');
            open.pop();
        }
        let follows_number = out.last().is_some_and(u8::is_ascii_digit);
        if follows_number {
            out.push(b' ');
        }
        if member.depth == 0 || has_siblings {
            out.push(b'(');
            open.push(member.depth);
        }
        if let Some(found) = member.number {
            number(out, u64::from(found.get()));
        }
    }
    out.extend(open.iter().map(|_| b')'));
    end_line(out);
}

/// Returns for each message whether it has siblings.
fn have_siblings(members: &[ThreadMember]) -> Vec<bool> {
    let mut have_siblings = vec![false; members.len()];
    // The path from the root to the previous message, indexed by depth.
    let mut path: Vec<usize> = Vec::new();
    for (index, member) in members.iter().enumerate() {
        let depth = usize::try_from(member.depth).unwrap_or(usize::MAX);
        if let (Some(sibling), true) = (path.get(depth), depth > 0) {
            for one in [*sibling, index] {
                if let Some(has_siblings) = have_siblings.get_mut(one) {
                    *has_siblings = true;
                }
            }
        }
        path.truncate(depth);
        path.push(index);
    }
    have_siblings
}
