//! What a storage node tells the planners of leaders, replicas and splits.

use std::time::Duration;

use mailstore::GroupId;
use proto_convert::messages;

use crate::generated::node as proto;
use crate::wire::{Seconds, Wire};

/// A node's part of the planners' input.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct LayoutReport {
    /// The size of all the node's bodies before compression.
    pub body_bytes: u64,
    /// The size of the node's bodies in the blob segments.
    pub live_bytes: u64,
    /// The space that the node's replicas could take.
    pub capacity_bytes: u64,
    /// For each group, the estimated size of the bodies whose slots have left, and that no sweep has removed yet.
    pub departed: Vec<(GroupId, u64)>,
    /// The groups whose replica is catching up or lacks bodies.
    pub behind: Vec<GroupId>,
    /// The mail in the groups that the node leads, if the cluster splits groups.
    pub usage: Vec<UsageReport>,
    /// Whether the node has a backup destination, and its backups do not work.
    pub has_failing_backups: bool,
    /// The node's `cluster.rebalance`.
    pub rebalances: bool,
    /// The node's `cluster.group_bytes_max`.
    pub group_bytes_max: u64,
    /// The new groups of the splits that the node has not seen advance for a long time.
    pub stalled_splits: Vec<GroupId>,
    /// For how long the node has seen the layout paused.
    pub paused: Duration,
}

/// A leader's measurement of its group.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct UsageReport {
    /// The group.
    pub group: GroupId,
    /// The number of slots that the group held.
    pub slot_count: u32,
    /// The slots that have mail.
    pub slots: Vec<SlotUsage>,
    /// Whether there is a backup, and it has no run with all these slots yet.
    pub awaits_backup: bool,
    /// By how much the group's bodies have grown since its present slot move began.
    pub grown_bytes: u64,
    /// An account of each stuck slot that has one.
    pub stuck_accounts: Vec<StuckAccount>,
}

/// An account whose slot has failed to move.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StuckAccount {
    /// The slot's number.
    pub slot: u32,
    /// The account's address, or its ID if it is removed or unreadable.
    pub account: String,
}

/// The mail in one slot.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SlotUsage {
    /// The slot's number.
    pub slot: u32,
    /// The quota usage of the slot's accounts.
    pub bytes: u64,
}

messages! {
    LayoutReport => LayoutReport {
        body_bytes, live_bytes, capacity_bytes, departed, behind, usage, has_failing_backups, rebalances, group_bytes_max,
        stalled_splits, paused => paused_seconds as Seconds,
    };
    UsageReport => UsageReport { group, slot_count, slots, awaits_backup, grown_bytes, stuck_accounts };
    StuckAccount => StuckAccount { slot, account };
    SlotUsage => SlotUsage { slot, bytes };
}
