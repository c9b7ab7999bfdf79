//! Storage and wire encoding of the topology, its commands and their replies.
//!
//! The encoding is protobuf, so that older and newer versions interoperate. An unknown variant or a missing field is an
//! error, never a default.

mod api_tokens;
mod backup_state;
mod bucket_claim;
mod layout;
mod sites;

use std::collections::BTreeMap;

use bytes::Bytes;
use mailstore::domain::DomainName;
use mailstore::ids::{NodeId, ReplicaId, Takeover};
use mailstore::slots::{MoveId, SlotSet};
use mailstore::time::Timestamp;
use mailstore::{GroupId, Slot};
use prost::Message as _;

use crate::api_tokens::{AdminRole, ApiTokenHash};
use crate::command::{Announcement, Command, CommandApplied, Rejection};
use crate::feature_level::FeatureLevel;
use crate::model::{Change, ChangeReason, ClusterId, DiskId, Epoch, Group, Node, NodeState, Topology};
use crate::moves::{MoveOutcome, SlotMove};
use crate::slots::{SlotMap, SlotRange};

/// The generated types.
mod proto {
    #![allow(clippy::all, missing_docs, reason = "generated from proto/facteur/directory/v1")]
    include!("../generated/facteur.directory.v1.rs");
}

/// Why decoding failed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum DecodeError {
    /// Not a valid protobuf message.
    #[error("malformed: {0}")]
    Malformed(#[from] prost::DecodeError),
    /// A field is missing, has an unknown variant or is out of range.
    #[error("missing or invalid field {0}")]
    Field(&'static str),
}

/// Encodes a topology.
#[must_use]
pub fn encode_topology(topology: &Topology) -> Bytes {
    proto::Directory::from(topology).encode_to_vec().into()
}

/// Decodes a topology.
///
/// # Errors
/// When the bytes are not a valid topology.
pub fn decode_topology(bytes: Bytes) -> Result<Topology, DecodeError> {
    proto::Directory::decode(bytes)?.try_into()
}

/// Encodes a command.
#[must_use]
pub fn encode_command(command: &Command) -> Bytes {
    proto::Command::from(command).encode_to_vec().into()
}

/// Decodes a command.
///
/// # Errors
/// When the bytes are not a command that this version supports.
pub fn decode_command(bytes: Bytes) -> Result<Command, DecodeError> {
    proto::Command::decode(bytes)?.try_into()
}

/// Encodes the reply to a command.
#[must_use]
pub fn encode_reply(reply: &Result<CommandApplied, Rejection>) -> Bytes {
    use proto::reply::Kind;
    let kind = match reply {
        Ok(CommandApplied { epoch, node: None }) => Kind::Done(epoch.0),
        Ok(CommandApplied { epoch, node: Some(node) }) => {
            Kind::Announced(proto::NodeNumber { node: node.0, epoch: epoch.0 })
        }
        Err(rejection) => Kind::Rejected(proto::Rejection::from(*rejection).into()),
    };
    proto::Reply { kind: Some(kind) }.encode_to_vec().into()
}

/// Decodes the reply to a command.
///
/// # Errors
/// When the bytes are not a reply that this version supports.
pub fn decode_reply(bytes: Bytes) -> Result<Result<CommandApplied, Rejection>, DecodeError> {
    use proto::reply::Kind;
    match proto::Reply::decode(bytes)?.kind.ok_or(DecodeError::Field("reply"))? {
        Kind::Done(epoch) => Ok(Ok(CommandApplied { epoch: Epoch(epoch), node: None })),
        Kind::Announced(announced) => {
            Ok(Ok(CommandApplied { epoch: Epoch(announced.epoch), node: Some(NodeId(announced.node)) }))
        }
        Kind::Rejected(rejection) => {
            let known = proto::Rejection::try_from(rejection).map_err(|_| DecodeError::Field("rejection"))?;
            Ok(Err(known.try_into()?))
        }
    }
}

impl From<&Topology> for proto::Directory {
    fn from(topology: &Topology) -> Self {
        Self {
            cluster: Bytes::copy_from_slice(&topology.cluster.0),
            epoch: topology.epoch.0,
            feature_level: topology.feature_level.0,
            voters: topology.voters,
            next_node: topology.next_node.0,
            next_replica: topology.next_replica.0,
            nodes: topology.nodes.iter().map(|(id, value)| node(*id, value)).collect(),
            groups: topology.groups.iter().map(|(id, value)| group(*id, value)).collect(),
            slots: topology.slots.ranges().iter().map(slot_range).collect(),
            balancing: topology.balancing,
            moves: topology.moves.iter().map(|(id, value)| slot_move(*id, value)).collect(),
            lacks_scram: topology.lacks_scram,
            founding_level: topology.founding_level.0,
            has_domain_index: topology.has_domain_index,
            has_domain_links: topology.has_domain_links,
            use_watched_since: topology.use_watch.map(|since| since.0),
            takeover: topology.takeover.0,
            is_rolled_back: topology.is_rolled_back,
            layout: layout::write(&topology.layout),
            backup: backup_state::write(&topology.backup),
            api_tokens: topology.api_tokens.values().map(Into::into).collect(),
            bucket_claim: bucket_claim::write(&topology.bucket_claim),
            sites: sites::write(&topology.sites),
            kept_out: topology.blocked_nodes.iter().cloned().collect(),
        }
    }
}

fn node(id: NodeId, node: &Node) -> proto::Node {
    proto::Node {
        id: id.0,
        name: node.name.clone(),
        address: node.address.clone(),
        zone: node.zone.clone(),
        site: sites::write_name(&node.site),
        state: proto::NodeState::from(node.state).into(),
        disk: node.disk.map(|disk| Bytes::copy_from_slice(&disk.0)).unwrap_or_default(),
        feature_level_max: node.feature_level_max.0,
        version: node.version.clone(),
    }
}

fn group(id: GroupId, group: &Group) -> proto::Group {
    let write = |replicas: &BTreeMap<ReplicaId, NodeId>| {
        let replicas = replicas.iter().map(|(replica, node)| proto::Replica { id: replica.0, node: node.0 });
        replicas.collect()
    };
    proto::Group {
        id: id.0,
        replicas: write(&group.replicas),
        standbys: write(&group.standbys),
        filling: group.filling.iter().map(|replica| replica.0).collect(),
        incoming: group.incoming.iter().map(|replica| replica.0).collect(),
        founder: group.founder.map(|founder| founder.0),
        change: group.change.map(|change| proto::Change {
            add: change.add.map(|replica| replica.0),
            remove: change.remove.map(|replica| replica.0),
            // A proxy of an earlier version must go on following the topology.
            reason: match change.reason {
                ChangeReason::Switchover => proto::ChangeReason::Order.into(),
                reason => proto::ChangeReason::from(reason).into(),
            },
            is_switchover: change.reason == ChangeReason::Switchover,
            abandoned: change.abandoned,
        }),
    }
}

fn slot_move(id: MoveId, moved: &SlotMove) -> proto::SlotMove {
    use proto::slot_move::Fate;
    proto::SlotMove {
        id: id.0,
        slots: numbers(&moved.slots),
        from: moved.from.0,
        to: moved.to.0,
        fate: match moved.outcome {
            MoveOutcome::Open => None,
            MoveOutcome::Done(epoch) => Some(Fate::DoneAtEpoch(epoch.0)),
            MoveOutcome::Aborted => Some(Fate::GivenUp(true)),
        },
    }
}

fn numbers(slots: &SlotSet) -> Vec<u32> {
    slots.iter().map(|slot| slot.0.into()).collect()
}

fn slot_range(range: &SlotRange) -> proto::SlotRange {
    proto::SlotRange { first: range.first.0.into(), last: range.last.0.into(), group: range.group.0 }
}

impl TryFrom<proto::Directory> for Topology {
    type Error = DecodeError;

    fn try_from(wire: proto::Directory) -> Result<Self, DecodeError> {
        let ranges = wire.slots.into_iter().map(SlotRange::try_from);
        let ranges = ranges.collect::<Result<Vec<_>, _>>()?;
        Ok(Self {
            cluster: ClusterId(fixed(&wire.cluster, "cluster")?),
            epoch: Epoch(wire.epoch),
            feature_level: FeatureLevel(wire.feature_level),
            voters: wire.voters,
            next_node: NodeId(wire.next_node),
            next_replica: ReplicaId(wire.next_replica),
            nodes: wire.nodes.into_iter().map(read_node).collect::<Result<_, _>>()?,
            groups: wire.groups.into_iter().map(read_group).collect::<Result<_, _>>()?,
            slots: SlotMap::from_ranges(&ranges).ok_or(DecodeError::Field("slots"))?,
            balancing: wire.balancing,
            moves: wire.moves.into_iter().map(read_move).collect::<Result<_, _>>()?,
            lacks_scram: wire.lacks_scram,
            founding_level: FeatureLevel(wire.founding_level),
            has_domain_index: wire.has_domain_index,
            has_domain_links: wire.has_domain_links,
            use_watch: wire.use_watched_since.map(Timestamp),
            takeover: Takeover(wire.takeover),
            is_rolled_back: wire.is_rolled_back,
            layout: layout::read(&wire.layout.unwrap_or_default())?,
            backup: backup_state::read(&wire.backup.unwrap_or_default())?,
            api_tokens: api_tokens::read_all(wire.api_tokens)?,
            bucket_claim: bucket_claim::read(wire.bucket_claim.unwrap_or_default())?,
            sites: wire.sites.map(TryInto::try_into).transpose()?.unwrap_or_default(),
            blocked_nodes: wire.kept_out.into_iter().collect(),
        })
    }
}

fn read_node(wire: proto::Node) -> Result<(NodeId, Node), DecodeError> {
    let node = Node {
        state: wire.state().try_into()?,
        name: wire.name,
        address: wire.address,
        zone: wire.zone,
        site: sites::read_name(wire.site),
        disk: if wire.disk.is_empty() { None } else { Some(DiskId(fixed(&wire.disk, "disk")?)) },
        feature_level_max: FeatureLevel(wire.feature_level_max),
        version: wire.version,
    };
    Ok((NodeId(wire.id), node))
}

fn read_group(wire: proto::Group) -> Result<(GroupId, Group), DecodeError> {
    let read = |replicas: &[proto::Replica]| {
        let replicas = replicas.iter();
        replicas.map(|replica| (ReplicaId(replica.id), NodeId(replica.node))).collect()
    };
    let group = Group {
        replicas: read(&wire.replicas),
        standbys: read(&wire.standbys),
        filling: wire.filling.into_iter().map(ReplicaId).collect(),
        incoming: wire.incoming.into_iter().map(ReplicaId).collect(),
        founder: wire.founder.map(ReplicaId),
        change: wire.change.map(Change::try_from).transpose()?,
    };
    Ok((GroupId(wire.id), group))
}

fn read_move(wire: proto::SlotMove) -> Result<(MoveId, SlotMove), DecodeError> {
    use proto::slot_move::Fate;
    let moved = SlotMove {
        slots: slots(&wire.slots)?,
        from: GroupId(wire.from),
        to: GroupId(wire.to),
        outcome: match wire.fate {
            None => MoveOutcome::Open,
            Some(Fate::DoneAtEpoch(epoch)) => MoveOutcome::Done(Epoch(epoch)),
            Some(Fate::GivenUp(_)) => MoveOutcome::Aborted,
        },
    };
    Ok((MoveId(wire.id), moved))
}

fn slots(numbers: &[u32]) -> Result<SlotSet, DecodeError> {
    let read = numbers.iter().map(|number| u16::try_from(*number).map(Slot));
    let read = read.collect::<Result<SlotSet, _>>().ok();
    let all = read.filter(|slots| slots.len() == numbers.len());
    all.ok_or(DecodeError::Field("slots"))
}

impl TryFrom<proto::Change> for Change {
    type Error = DecodeError;

    fn try_from(wire: proto::Change) -> Result<Self, DecodeError> {
        Ok(Self {
            reason: if wire.is_switchover { ChangeReason::Switchover } else { wire.reason().try_into()? },
            add: wire.add.map(ReplicaId),
            remove: wire.remove.map(ReplicaId),
            abandoned: wire.abandoned,
        })
    }
}

impl TryFrom<proto::SlotRange> for SlotRange {
    type Error = DecodeError;

    fn try_from(wire: proto::SlotRange) -> Result<Self, DecodeError> {
        let slot = |slot: u32| u16::try_from(slot).map(Slot).map_err(|_| DecodeError::Field("slot"));
        Ok(Self { first: slot(wire.first)?, last: slot(wire.last)?, group: GroupId(wire.group) })
    }
}

fn fixed(bytes: &[u8], field: &'static str) -> Result<[u8; 16], DecodeError> {
    bytes.try_into().map_err(|_| DecodeError::Field(field))
}

impl From<&Command> for proto::Command {
    fn from(command: &Command) -> Self {
        use proto::command::Kind;
        let kind = match command {
            Command::Bootstrap(topology) => Kind::Found((&**topology).into()),
            Command::Announce(announcement) => Kind::Announce(announcement.into()),
            Command::SetNodeState(node, state) => Kind::SetNodeState(proto::SetNodeState {
                node: node.0,
                state: proto::NodeState::from(*state).into(),
            }),
            Command::ForgetNode(node) => Kind::ForgetNode(node.0),
            Command::BeginChange { group, add_on, remove, reason } => Kind::BeginChange(proto::BeginChange {
                group: group.0,
                add_on: add_on.map(|node| node.0),
                remove: remove.map(|replica| replica.0),
                reason: proto::ChangeReason::from(*reason).into(),
            }),
            Command::FinishChange(group) => Kind::FinishChange(group.0),
            Command::AbandonChange(group) => Kind::AbandonChange(group.0),
            Command::CreateGroup { group, on } => {
                Kind::FoundGroup(proto::FoundGroup { group: group.0, on: on.0 })
            }
            Command::MarkGroupInitialized(group) => Kind::SettleGroup(group.0),
            Command::SetBalancing(balancing) => Kind::SetBalancing(*balancing),
            Command::SetVoters(voters) => Kind::SetVoters(*voters),
            Command::BeginSlotMove { slots, to } => {
                Kind::BeginSlotMove(proto::BeginSlotMove { slots: numbers(slots), to: to.0 })
            }
            Command::FinishSlotMove(moving) => Kind::FinishSlotMove(moving.0),
            Command::AbandonSlotMove(moving) => Kind::AbandonSlotMove(moving.0),
            Command::CloseSlotMove(moving) => Kind::CloseSlotMove(moving.0),
            Command::RaiseFeatureLevel(level) => Kind::RaiseFeatureLevel(level.0),
            Command::Begin => Kind::Begin(true),
            Command::ForceSingleNode(last) => Kind::OutliveOthers(last.0),
            Command::MarkDomainsIndexed => Kind::MarkDomainsIndexed(true),
            Command::TakeOver(number) => Kind::TakeOver(number.0),
            Command::MarkRolledBack => Kind::MarkRolledBack(true),
            Command::Layout(step) => Kind::Layout(layout::write_step(step)),
            Command::Backup(step) => Kind::Backup(backup_state::write_step(step)),
            Command::ChangeSites(change) => Kind::ChangeSites(change.into()),
            Command::Reconcile(group, step) => Kind::Reconcile(sites::reconciliation_step(*group, step)),
            Command::ChangeStandbys(group, change) => {
                Kind::ChangeStandbys(sites::standby_change(*group, *change))
            }
            Command::MarkDomainsLinked => Kind::MarkDomainsLinked(true),
            Command::WatchUse(since) => Kind::WatchUse(since.0),
            Command::IssueApiToken(issuer, token) => Kind::IssueApiToken(proto::IssuedToken {
                issuer: issuer.0.to_vec().into(),
                token: Some(token.into()),
            }),
            Command::SetLacksScram(lacks_scram) => Kind::SetLacksScram(*lacks_scram),
            Command::AddApiToken(token) => Kind::AddApiToken(token.into()),
            Command::RenewBucketClaim { found, new } => {
                Kind::RenewBucketClaim(bucket_claim::tokens(*found, &[*new]))
            }
            Command::Recall(step) => Kind::Recall(bucket_claim::write_step(*step)),
            Command::ReplaceDisk(node) => Kind::ReplaceDisk(node.0),
            Command::RevokeDomain(name) => Kind::RevokeDomain(name.to_string()),
            Command::RevokeApiToken(name) => Kind::RevokeApiToken(name.clone()),
            Command::AdmitNode(name) => Kind::LetIn(name.clone()),
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<proto::Command> for Command {
    type Error = DecodeError;

    fn try_from(wire: proto::Command) -> Result<Self, DecodeError> {
        use proto::command::Kind;
        Ok(match wire.kind.ok_or(DecodeError::Field("command"))? {
            Kind::Found(topology) => Self::Bootstrap(Box::new(topology.try_into()?)),
            Kind::Announce(announcement) => Self::Announce(announcement.try_into()?),
            Kind::SetNodeState(set) => Self::SetNodeState(NodeId(set.node), set.state().try_into()?),
            Kind::ForgetNode(node) => Self::ForgetNode(NodeId(node)),
            Kind::BeginChange(begin) => Self::BeginChange {
                group: GroupId(begin.group),
                add_on: begin.add_on.map(NodeId),
                remove: begin.remove.map(ReplicaId),
                reason: begin.reason().try_into()?,
            },
            Kind::FinishChange(group) => Self::FinishChange(GroupId(group)),
            Kind::AbandonChange(group) => Self::AbandonChange(GroupId(group)),
            Kind::FoundGroup(found) => {
                Self::CreateGroup { group: GroupId(found.group), on: NodeId(found.on) }
            }
            Kind::SettleGroup(group) => Self::MarkGroupInitialized(GroupId(group)),
            Kind::SetBalancing(balancing) => Self::SetBalancing(balancing),
            Kind::SetVoters(voters) => Self::SetVoters(voters),
            Kind::BeginSlotMove(begin) => {
                Self::BeginSlotMove { slots: slots(&begin.slots)?, to: GroupId(begin.to) }
            }
            Kind::FinishSlotMove(moving) => Self::FinishSlotMove(MoveId(moving)),
            Kind::AbandonSlotMove(moving) => Self::AbandonSlotMove(MoveId(moving)),
            Kind::CloseSlotMove(moving) => Self::CloseSlotMove(MoveId(moving)),
            Kind::MarkDomainsIndexed(_) => Self::MarkDomainsIndexed,
            Kind::TakeOver(number) => Self::TakeOver(Takeover(number)),
            Kind::MarkRolledBack(_) => Self::MarkRolledBack,
            Kind::Layout(step) => Self::Layout(layout::read_step(step)?),
            Kind::Backup(step) => Self::Backup(backup_state::read_step(step)?),
            Kind::ChangeSites(change) => change.try_into()?,
            Kind::Reconcile(step) => step.try_into()?,
            Kind::ChangeStandbys(change) => change.try_into()?,
            Kind::MarkDomainsLinked(_) => Self::MarkDomainsLinked,
            Kind::WatchUse(since) => Self::WatchUse(Timestamp(since)),
            Kind::IssueApiToken(issued) => Self::IssueApiToken(
                ApiTokenHash(issued.issuer[..].try_into().map_err(|_| DecodeError::Field("issuer"))?),
                issued.token.ok_or(DecodeError::Field("token"))?.try_into()?,
            ),
            Kind::SetLacksScram(lacks_scram) => Self::SetLacksScram(lacks_scram),
            Kind::RaiseFeatureLevel(level) => Self::RaiseFeatureLevel(FeatureLevel(level)),
            Kind::Begin(_) => Self::Begin,
            Kind::OutliveOthers(last) => Self::ForceSingleNode(NodeId(last)),
            Kind::AddApiToken(token) => Self::AddApiToken(token.try_into()?),
            Kind::RevokeDomain(name) => {
                Self::RevokeDomain(DomainName::parse(&name).ok_or(DecodeError::Field("domain"))?)
            }
            Kind::Recall(step) => Self::Recall(bucket_claim::read_step(step)?),
            Kind::ReplaceDisk(node) => Self::ReplaceDisk(NodeId(node)),
            Kind::RenewBucketClaim(renewal) => bucket_claim::read_renewal(renewal)?,
            Kind::RevokeApiToken(name) => Self::RevokeApiToken(name),
            Kind::LetIn(name) => Self::AdmitNode(name),
        })
    }
}

impl From<&Announcement> for proto::Announcement {
    fn from(announcement: &Announcement) -> Self {
        Self {
            name: announcement.name.clone(),
            address: announcement.address.clone(),
            zone: announcement.zone.clone(),
            site: announcement.site.clone(),
            disk: Bytes::copy_from_slice(&announcement.disk.0),
            feature_level_max: announcement.feature_level_max.0,
            version: announcement.version.clone(),
            returning: announcement.returning.map(|node| node.0),
        }
    }
}

impl TryFrom<proto::Announcement> for Announcement {
    type Error = DecodeError;

    fn try_from(wire: proto::Announcement) -> Result<Self, DecodeError> {
        Ok(Self {
            disk: DiskId(fixed(&wire.disk, "disk")?),
            name: wire.name,
            address: wire.address,
            zone: wire.zone,
            site: wire.site,
            feature_level_max: FeatureLevel(wire.feature_level_max),
            version: wire.version,
            returning: wire.returning.map(NodeId),
        })
    }
}

/// Converts between an enum and its protobuf twin, whose zero value is invalid.
macro_rules! same_members {
    ($ours:ident, $field:literal, $($member:ident),+) => {
        impl From<$ours> for proto::$ours {
            fn from(ours: $ours) -> Self {
                match ours {
                    $($ours::$member => Self::$member,)+
                }
            }
        }

        impl TryFrom<proto::$ours> for $ours {
            type Error = DecodeError;

            fn try_from(wire: proto::$ours) -> Result<Self, DecodeError> {
                match wire {
                    proto::$ours::Unspecified => Err(DecodeError::Field($field)),
                    $(proto::$ours::$member => Ok(Self::$member),)+
                }
            }
        }
    };
}

same_members!(NodeState, "state", Active, Cordoned, Drained, Leaving, Lost);
same_members!(ChangeReason, "reason", Grow, Repair, Leave, Balance, Order, Shrink, Switchover);
same_members!(
    Rejection,
    "rejection",
    NotFounded,
    Founded,
    Invalid,
    NoSuchNode,
    OtherDisk,
    NodeState,
    NodeInUse,
    NoSuchGroup,
    NoSuchReplica,
    Busy,
    Occupied,
    LastReplica,
    NoChange,
    FeatureLevel,
    KeptOut,
    NoSuchMove,
    MoveDecided,
    TokenExists,
    NoSuchToken,
    TooManyTokens,
    BeyondIssuer,
    TooManyIssued,
    OtherSite,
    NoSuchSite,
    SiteExists,
    RemoteNode
);
same_members!(AdminRole, "role", SiteAdmin, DomainAdmin, HelpDesk, ReadOnly);
