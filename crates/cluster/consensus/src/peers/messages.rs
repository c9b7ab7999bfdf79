//! Wire encoding of pings between nodes. Fields are only ever added.

use mailstore::GroupId;
use prost::Message;
use xxhash_rust::xxh3::xxh3_64;

use crate::ReplicaId;
use crate::quiescence::QuiescePoint;

/// A liveness ping, with the groups that the sender leads and has quiesced or offers to quiesce.
#[derive(Clone, PartialEq, Message)]
pub(super) struct WirePing {
    #[prost(uint64, tag = "1")]
    pub(super) node: u64,
    /// Digest of the list. The list itself is omitted if the receiver has already agreed to it.
    #[prost(fixed64, tag = "2")]
    pub(super) digest: u64,
    #[prost(bool, tag = "3")]
    pub(super) lists: bool,
    #[prost(message, repeated, tag = "4")]
    pub(super) quiesced: Vec<WireQuiesced>,
    /// Whether the sender declines leadership.
    #[prost(bool, tag = "5")]
    pub(super) declines: bool,
    /// Whether the sender's disk is slow or hung.
    #[prost(bool, tag = "6")]
    pub(super) is_disk_slow: bool,
}

/// The response to a ping.
#[derive(Clone, PartialEq, Eq, Message)]
pub(super) struct WirePong {
    /// Whether exactly the listed groups are quiesced under the pinging node.
    #[prost(bool, tag = "1")]
    pub(super) agrees: bool,
    /// The listed groups that cannot be quiesced.
    #[prost(uint32, repeated, tag = "2")]
    pub(super) refused: Vec<u32>,
    /// Whether the responder declines leadership.
    #[prost(bool, tag = "3")]
    pub(super) declines: bool,
    /// Whether the responder's disk is slow or hung.
    #[prost(bool, tag = "4")]
    pub(super) is_disk_slow: bool,
}

/// A group and the state that its members share.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub(super) struct WireQuiesced {
    #[prost(uint32, tag = "1")]
    pub(super) group: u32,
    #[prost(uint64, tag = "2")]
    pub(super) term: u64,
    #[prost(uint64, tag = "3")]
    pub(super) leader: u64,
    #[prost(uint64, tag = "4")]
    pub(super) last_index: u64,
}

impl WireQuiesced {
    pub(super) fn new(group: GroupId, quiesce_point: QuiescePoint) -> Self {
        Self {
            group: group.0,
            term: quiesce_point.term,
            leader: quiesce_point.leader.0,
            last_index: quiesce_point.last_index,
        }
    }

    pub(super) fn quiesce_point(&self) -> QuiescePoint {
        QuiescePoint { term: self.term, leader: ReplicaId(self.leader), last_index: self.last_index }
    }
}

/// Returns the digest of a list that is sorted by group.
pub(super) fn digest(quiesced: &[WireQuiesced]) -> u64 {
    let numbers = quiesced
        .iter()
        .flat_map(|one| [u64::from(one.group), one.term, one.leader, one.last_index].map(u64::to_le_bytes));
    xxh3_64(numbers.collect::<Vec<_>>().as_flattened())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digest_covers_every_field() {
        let one = WireQuiesced { group: 1, term: 2, leader: 3, last_index: 4 };
        let lists = [
            vec![],
            vec![one],
            vec![one, one],
            vec![WireQuiesced { group: 2, ..one }],
            vec![WireQuiesced { term: 3, ..one }],
            vec![WireQuiesced { leader: 4, ..one }],
            vec![WireQuiesced { last_index: 5, ..one }],
        ];
        let digests: std::collections::BTreeSet<_> = lists.iter().map(|list| digest(list)).collect();
        assert_eq!(digests.len(), lists.len());
    }

    /// Two releases must compute the same digest during a rolling upgrade.
    #[test]
    fn digest_is_stable() {
        let one = WireQuiesced { group: 1, term: 2, leader: 3, last_index: 4 };
        assert_eq!(
            digest(&[one]),
            xxh3_64(&{
                let mut bytes = [0; 32];
                for (at, byte) in [(0, 1), (8, 2), (16, 3), (24, 4)] {
                    bytes[at] = byte;
                }
                bytes
            })
        );
    }
}
