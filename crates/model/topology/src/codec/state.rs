//! The encoding of a topology: its nodes, groups, slots, layout, API tokens and claim to a bucket.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use mailstore::GroupId;
use mailstore::ids::{NodeId, ReplicaId};
use mailstore::slots::MoveId;
use proto_convert::{enums, formats, messages, scalars};

use super::proto::slot_move::Fate;
use super::sites::SiteName;
use super::{DecodeError, UnlessDefault, Wire, proto};
use crate::api_tokens::{AdminRole, ApiToken, ApiTokenHash};
use crate::bucket_claim::{BucketClaim, OffloadPhase};
use crate::layout::LayoutState;
use crate::model::{Change, ChangeReason, DiskId, Epoch, Group, Node, NodeState, Topology};
use crate::moves::{MoveOutcome, SlotMove};
use crate::slots::{SlotMap, SlotRange};
use crate::split_setbacks::Setback;
use crate::splits::Split;

messages! {
    Topology => Directory {
        cluster, epoch, feature_level, voters, next_node, next_replica, nodes, groups, slots, balancing, moves, lacks_scram,
        founding_level, has_domain_index, has_domain_links, use_watch => use_watched_since, takeover, is_rolled_back,
        layout as UnlessDefault, backup as UnlessDefault, api_tokens as ByHash, bucket_claim as UnlessDefault,
        sites as UnlessDefault, blocked_nodes => kept_out, enrolment as UnlessDefault,
    };
    (NodeId, Node) [(id, Node { name, address, zone, site, state, disk, feature_level_max, version })]
        => Node { id, name, address, zone, site as SiteName, state, disk as EmptyIfNone, feature_level_max, version };
    (GroupId, Group) [(id, Group { replicas, standbys, filling, incoming, founder, change })]
        => Group { id, replicas, standbys, filling, incoming, founder, change };
    (ReplicaId, NodeId) [(id, node)] => Replica { id, node };
    SlotRange => SlotRange { first, last, group };
    (MoveId, SlotMove) [(id, SlotMove { slots, from, to, outcome })] => SlotMove { id, slots, from, to, outcome => fate };
    LayoutState => LayoutState { leaders, pinned, is_paused, setbacks, stuck => stuck_slots, retired => retired_groups, splits };
    (GroupId, ReplicaId) [(group, replica)] => RecordedLeader { group, replica };
    (GroupId, Setback) [(to, Setback { suspects, tries })] => Setback { to, suspects, tries };
    (GroupId, Split) [(to, Split { from, slots })] => Split { from, to, slots };
    ApiToken => ApiToken { name, hash, role, domains, created, expires };
}

enums! {
    NodeState => NodeState, "node state" { Active, Cordoned, Drained, Leaving, Lost };
    ChangeReason => ChangeReason, "reason" { Grow, Repair, Leave, Balance, Order, Shrink, Switchover };
    AdminRole => AdminRole, "role" { SiteAdmin, DomainAdmin, HelpDesk, ReadOnly };
}

scalars! {
    SlotMap => Vec<proto::SlotRange>, |slots| slots.ranges().iter().map(Wire::to_wire).collect(),
        |wire| Self::from_ranges(&Vec::<SlotRange>::from_wire(wire)?).ok_or(DecodeError::Invalid("slots"));
}

formats! {
    /// A disk that may be unknown, in a field that is not optional.
    EmptyIfNone: Option<DiskId> => Bytes, |disk| disk.as_ref().map(Wire::to_wire).unwrap_or_default(),
        |wire| if wire.is_empty() { Ok(None) } else { DiskId::from_wire(wire).map(Some) };
    /// API tokens, each of which contains its key.
    ByHash: Arc<BTreeMap<ApiTokenHash, ApiToken>> => Vec<proto::ApiToken>, |tokens| tokens.values().map(Wire::to_wire).collect(),
        |wire| Ok(Arc::new(Vec::<ApiToken>::from_wire(wire)?.into_iter().map(|token| (token.hash, token)).collect()));
}

/// A switchover is stored as an operator's order with a flag.
impl Wire<proto::Change> for Change {
    fn to_wire(&self) -> proto::Change {
        let is_switchover = self.reason == ChangeReason::Switchover;
        let reason = if is_switchover { ChangeReason::Order } else { self.reason };
        proto::Change {
            add: self.add.to_wire(),
            remove: self.remove.to_wire(),
            reason: reason.to_wire(),
            is_switchover,
            abandoned: self.abandoned,
        }
    }

    fn from_wire(wire: proto::Change) -> Result<Self, DecodeError> {
        Ok(Self {
            reason: if wire.is_switchover { ChangeReason::Switchover } else { Wire::from_wire(wire.reason)? },
            add: wire.add.map(ReplicaId),
            remove: wire.remove.map(ReplicaId),
            abandoned: wire.abandoned,
        })
    }
}

impl Wire<Option<Fate>> for MoveOutcome {
    fn to_wire(&self) -> Option<Fate> {
        match self {
            Self::Open => None,
            Self::Done(epoch) => Some(Fate::DoneAtEpoch(epoch.0)),
            Self::Aborted => Some(Fate::GivenUp(true)),
        }
    }

    fn from_wire(wire: Option<Fate>) -> Result<Self, DecodeError> {
        Ok(match wire {
            None => Self::Open,
            Some(Fate::DoneAtEpoch(epoch)) => Self::Done(Epoch(epoch)),
            Some(Fate::GivenUp(_)) => Self::Aborted,
        })
    }
}

impl Wire<proto::BucketClaim> for BucketClaim {
    fn to_wire(&self) -> proto::BucketClaim {
        proto::BucketClaim {
            found: self.found.to_wire(),
            issued: self.issued.to_wire(),
            recalling_since: match self.phase {
                OffloadPhase::Recalling(since) => Some(since.0),
                OffloadPhase::Offloading | OffloadPhase::Recalled => None,
            },
            recalled: self.phase == OffloadPhase::Recalled,
        }
    }

    fn from_wire(wire: proto::BucketClaim) -> Result<Self, DecodeError> {
        Ok(Self {
            found: Wire::from_wire(wire.found)?,
            issued: Wire::from_wire(wire.issued)?,
            phase: match (wire.recalled, wire.recalling_since) {
                (true, _) => OffloadPhase::Recalled,
                (false, Some(since)) => OffloadPhase::Recalling(Epoch(since)),
                (false, None) => OffloadPhase::Offloading,
            },
        })
    }
}
