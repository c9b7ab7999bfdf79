//! Gives up leadership while any disk of this node is nearly full.
//!
//! A node whose disk has reached its reserve rejects new mail for every account that it leads. So it transfers
//! leadership as long as another node has free space. It only accepts leadership again when clearly more is free; this
//! hysteresis prevents flapping at the limit. If no node has free space, leadership stays where it is.

use std::sync::atomic::Ordering;
use std::time::Duration;

use disk::{DiskPath, Space};
use futures::future::{BoxFuture, join_all};
use mailstore::GroupId;

use super::Replicas;
use super::report::within;

/// Interval between free-space checks.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Bodies are taken to need at least this share of their size in the tables.
const BODY_BYTES_PER_TABLE_BYTE: u64 = 32;

/// Returns whether the disk counts as low on space, given the previous result.
fn is_low_on_space(free_bytes: u64, reserve_bytes: u64, lacked: bool) -> bool {
    let margin = if lacked {
        reserve_bytes / 4
    } else {
        // A small margin, so that leadership moves before mail is rejected.
        reserve_bytes / 16
    };
    free_bytes < reserve_bytes.saturating_add(margin)
}

impl Replicas {
    /// Returns whether the disk has reached its reserve, as last seen by [`watch_disk_space`](Self::watch_disk_space).
    #[must_use]
    pub fn disk_at_reserve(&self) -> bool {
        self.inner.step_down.disk_at_reserve.load(Ordering::Relaxed)
    }

    /// Returns how many bytes of bodies still fit above the reserves. The tables grow with them, and may be on another file system.
    pub(crate) fn spare_bytes(&self) -> u64 {
        if self.disk_at_reserve() {
            return 0;
        }
        let content = &self.inner.content;
        let room = if content.reserves().are_several()
            && let Ok(tables) = DiskPath::new("tables")
            && let Ok(space) = content.reserves().space(&*self.inner.disk, &tables)
        {
            space.spare_bytes().saturating_mul(BODY_BYTES_PER_TABLE_BYTE)
        } else {
            u64::MAX
        };
        content.spare_bytes().min(room)
    }

    /// Declines leadership while free space is below a reserve, where new mail is rejected. Never returns;
    /// cancel-safe.
    pub fn watch_disk_space(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            loop {
                self.check_disk_space().await;
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        })
    }

    /// Returns the directory whose file system has reached its reserve, if the data directory spans several.
    #[must_use]
    pub fn full_directory(&self) -> Option<DiskPath> {
        let is_named = self.disk_at_reserve() && self.inner.content.reserves().are_several();
        is_named.then(|| self.tightest_space().0)
    }

    fn tightest_space(&self) -> (DiskPath, Space) {
        let reserves = self.inner.content.reserves();
        reserves.tightest(&*self.inner.disk).unwrap_or_else(|_| {
            // A disk whose free space cannot be read is treated as full.
            let root = DiskPath::root();
            let reserve_bytes = reserves.of(&root);
            (root, Space { free_bytes: 0, reserve_bytes })
        })
    }

    /// Describes the low-space condition, or returns `None` while there is enough free space.
    #[must_use]
    pub fn low_space_warning(&self) -> Option<String> {
        let placement = self.placement();
        let name = placement.name(placement.this).unwrap_or_default();
        let others = match placement.nodes.len() {
            1 => "new mail is rejected",
            _ => "it accepts no new mail, and other nodes lead while they have free space",
        };
        self.disk_at_reserve().then(|| format!("the disk of {name} has reached its reserve: {others}"))
    }

    /// See [`Replication::has_full_followers`](crate::Replication::has_full_followers).
    pub(super) async fn ask_whether_full(&self, id: GroupId) -> bool {
        // A full node declines leadership, so a healthy cluster sends no request.
        let declining = self.inner.groups.declining_nodes();
        if declining.is_empty() {
            return false;
        }
        let Ok(group) = self.group(id) else { return false };
        let status = group.status();
        let voters = status.voters.iter().filter_map(|voter| status.members.get(voter));
        let suspects: Vec<_> = voters.copied().filter(|node| declining.contains(node)).collect();
        let blocks_quorum = |count: usize| count > 0 && count * 2 >= status.voters.len();
        if !blocks_quorum(suspects.len()) {
            return false;
        }
        let views = suspects
            .into_iter()
            .map(|node| async move { within(self.control_of(node)?.group_status(id)).await.ok() });
        let views = join_all(views).await.into_iter().flatten();
        blocks_quorum(views.filter(|view| view.refuses_bodies).count())
    }

    async fn check_disk_space(&self) {
        let (directory, Space { free_bytes, reserve_bytes }) = self.tightest_space();
        let lacked = self.disk_at_reserve();
        let lacks = is_low_on_space(free_bytes, reserve_bytes, lacked);
        if lacks != lacked {
            self.inner.step_down.disk_at_reserve.store(lacks, Ordering::Relaxed);
            self.publish_step_down();
            if lacks {
                tracing::warn!(
                    %directory,
                    free_bytes,
                    reserve_bytes,
                    "the disk has reached its reserve; transferring leadership to nodes with free space"
                );
            } else {
                tracing::info!(free_bytes, "the disk has free space again; accepting leadership");
            }
        }
        if lacks {
            self.inner.groups.transfer_leadership().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hysteresis_prevents_flapping_at_reserve() {
        let mut lacks = false;
        let mut seen = Vec::new();
        for free in [2100, 1701, 1699, 1701, 1999, 1600, 2000, 1701] {
            lacks = is_low_on_space(free, 1600, lacks);
            seen.push(lacks);
        }
        assert_eq!(seen, [false, false, true, true, true, true, false, false]);
        assert!(!is_low_on_space(0, 0, false), "no reserve");
    }
}
