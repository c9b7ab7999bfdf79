//! Assigns messages to pages.
//!
//! The page depends on how many of a message's neighbours are left, or are wanted. Writers need not agree on it, because readers look at
//! every level.

use std::collections::BTreeMap;

use mailstore::AccountId;
use replicas::{PAGE_FANOUT, PAGE_LEVELS, PAGE_MESSAGES, PageId};

use super::{FEW_MESSAGES, Listed};

/// Pages, each with the positions of its messages.
pub(super) type Placement = BTreeMap<PageId, Vec<usize>>;

/// Groups the messages at some positions by the pages of one level.
pub(super) fn at_level(
    account: AccountId,
    messages: &[Listed],
    positions: impl IntoIterator<Item = usize>,
    level: u8,
) -> Placement {
    let mut pages = Placement::new();
    for position in positions {
        let page = messages[position].page(account, level);
        pages.entry(page).or_default().push(position);
    }
    pages
}

/// Gives each message the narrowest page that is not sparse.
pub(super) fn place(account: AccountId, messages: &[Listed]) -> Placement {
    let mut placed = Placement::new();
    let mut unplaced: Vec<_> = (0..messages.len()).collect();
    for level in 0..PAGE_LEVELS {
        for (page, mut positions) in at_level(account, messages, std::mem::take(&mut unplaced), level) {
            debug_assert!(positions.len() <= PAGE_MESSAGES, "invariant: sparse pages fit in the next");
            if level + 1 < PAGE_LEVELS && is_sparse(messages, &positions) {
                unplaced.append(&mut positions);
            } else {
                placed.insert(page, positions);
            }
        }
    }
    placed
}

/// Returns whether messages should share a wider page. Those with few gaps between them stay, like the newest of a mailbox.
fn is_sparse(messages: &[Listed], positions: &[usize]) -> bool {
    let uids = positions.iter().map(|position| messages[*position].uid.get());
    let span = uids.clone().max().unwrap_or(0) - uids.min().unwrap_or(0);
    positions.len() < FEW_MESSAGES || positions.len() * PAGE_FANOUT <= PAGE_MESSAGES.min(span as usize)
}

#[cfg(test)]
mod tests {
    use mailstore::{BlobId, MailboxId, Uid};

    use super::*;

    /// Returns the number of messages in each page, for a thousand messages whose UIDs are this far apart.
    fn page_sizes(gap: u32) -> Vec<usize> {
        let message = |number: u32| Listed {
            mailbox: MailboxId(1),
            uid: Uid::new(1 + number * gap).unwrap(),
            blob: BlobId([0; 32]),
        };
        let messages: Vec<_> = (0..1_000).map(message).collect();
        let pages = place(AccountId([1; 16]), &messages);
        pages.values().map(Vec::len).collect()
    }

    #[test]
    fn thousand_messages_need_at_most_16_pages_however_few_are_kept() {
        assert_eq!(page_sizes(1), [256, 256, 256, 232]);
        for gap in 1..=200 {
            let sizes = page_sizes(gap);
            assert_eq!(sizes.iter().sum::<usize>(), 1_000, "every {gap}th");
            assert!(sizes.iter().all(|size| *size <= PAGE_MESSAGES), "every {gap}th");
            assert!(sizes.len() <= 16, "every {gap}th: {sizes:?}");
        }
    }
}
