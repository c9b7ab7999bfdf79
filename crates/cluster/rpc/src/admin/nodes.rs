//! Protobuf conversions for nodes, groups, full-text indexes and sessions.

use mailstore::GroupId;
use mailstore::error::DecodeError;
use mailstore::ports::{GroupStatus, LeaderStatus, NodeStatus, SessionInfo, TextIndexStatus};
use mailstore::time::Timestamp;
use proto_convert::messages;

use crate::generated::admin as proto;
use crate::wire::Wire;

messages! {
    SessionInfo => Session { session => id, account, address, protocol, peer, proxy, since, backend => home, master };
    TextIndexStatus => TextIndex {
        node, group, is_enabled => kept, is_complete => whole, messages, waiting, bytes, written, damaged,
    };
}

impl Wire<proto::Node> for NodeStatus {
    fn to_wire(&self) -> proto::Node {
        let groups = self.groups.iter().map(|group| encode_group(&self.node, group));
        proto::Node {
            groups: groups.collect(),
            name: self.node.clone(),
            version: self.version.clone(),
            started: self.started.0,
            blob_bytes: self.blob_bytes,
            disk_free_bytes: self.disk_free_bytes,
            sessions: self.sessions,
        }
    }

    fn from_wire(wire: proto::Node) -> Result<Self, DecodeError> {
        let groups = wire.groups.into_iter().map(|group| decode_group(&wire.name, group));
        Ok(Self {
            groups: groups.collect(),
            node: wire.name,
            version: wire.version,
            started: Timestamp(wire.started),
            blob_bytes: wire.blob_bytes,
            disk_free_bytes: wire.disk_free_bytes,
            sessions: wire.sessions,
        })
    }
}

/// Encodes a group's status. A local leader is reported by name like any other, so that clients need no special case.
fn encode_group(node: &str, group: &GroupStatus) -> proto::Group {
    let leader = match &group.leader {
        LeaderStatus::Local => Some(node.to_owned()),
        LeaderStatus::Remote(leader) => Some(leader.clone()),
        LeaderStatus::Unknown => None,
    };
    proto::Group {
        id: group.group.0,
        leader,
        term: group.term,
        last_log_index: group.last_log_index,
        applied_index: group.applied_index,
        snapshot_index: group.snapshot_index,
        voters: group.voters.clone(),
    }
}

fn decode_group(node: &str, message: proto::Group) -> GroupStatus {
    let leader = match message.leader {
        Some(leader) if leader == node => LeaderStatus::Local,
        Some(leader) => LeaderStatus::Remote(leader),
        None => LeaderStatus::Unknown,
    };
    GroupStatus {
        group: GroupId(message.id),
        leader,
        term: message.term,
        last_log_index: message.last_log_index,
        applied_index: message.applied_index,
        snapshot_index: message.snapshot_index,
        voters: message.voters,
    }
}
