//! The cluster topology: storage nodes, groups, replica placement and slot ownership.
//!
//! [`Topology`] is the state, [`apply()`] is the only code that changes it, [`plan()`] computes the changes that give
//! every group its voters on live nodes, and [`codec`] is the storage and wire encoding. Group 0 replicates the
//! topology, and every process caches a copy.
//!
//! Not here: Raft, clocks, networking and the execution of plans. Start reading at `model.rs`, then `apply.rs`.
#![deny(missing_docs)]

mod api_tokens;
mod apply;
mod backup_state;
mod bucket_claim;
mod catch_up;
pub mod codec;
mod command;
mod enrolment;
mod feature_level;
mod hold;
mod layout;
mod leader_plan;
mod leaders;
mod liveness;
mod model;
mod moves;
mod plan;
mod reconciliation;
mod redundancy;
mod room;
mod shares;
mod sites;
mod slot_plan;
mod slots;
mod space;
mod split_plan;
mod split_setbacks;
mod splits;
mod standby_plan;
mod standbys;
mod takeover;
#[cfg(test)]
mod testing;

pub use api_tokens::{API_TOKENS_MAX, AdminRole, ApiToken, ApiTokenHash};
pub use apply::apply;
pub use backup_state::{BackupState, BackupStep, Fork, ForkPoint, Forks, PredecessorCluster};
pub use bucket_claim::{BucketClaim, ClaimToken, OffloadPhase, RecallStep};
pub use catch_up::{Awaited, CatchUpJob, CatchUpStep};
pub use command::{Admission, Announcement, Command, CommandApplied, Properties, Rejection};
pub use enrolment::{Enrolment, EnrolmentStep, Invitation};
pub use feature_level::FeatureLevel;
pub use hold::Hold;
pub use layout::{LayoutState, LayoutStep};
pub use leader_plan::{LeaderChange, plan_leaders};
pub use liveness::NodeLiveness;
pub use model::{
    Change, ChangeReason, ClusterId, DiskId, Epoch, GROUPS_MAX, Group, MembershipStatus, Node, NodeState,
    Topology, VOTERS_MAX,
};
pub use moves::{MOVES_MAX, MoveOutcome, SlotMove};
pub use plan::{PlanLimits, PlannedChange, plan, plan_ahead};
pub use reconciliation::{Duplicate, Reconciliation, ReconciliationStep};
pub use room::nodes_to_compact;
pub use shares::{Share, Shares};
pub use sites::{DEFAULT_SITE, SiteChange, Sites};
pub use slot_plan::{SlotBatch, SlotChoice, SlotMoveRequest, plan_slots};
pub use slots::{SlotMap, SlotRange};
pub use space::{DiskSpace, DiskUsage, SpaceBudget};
pub use split_plan::{GroupUsage, SplitPlanner};
pub use split_setbacks::Setback;
pub use splits::{NewSplit, Split};
pub use standby_plan::plan_standbys;
pub use standbys::StandbyChange;
pub use takeover::TakeoverPlan;
