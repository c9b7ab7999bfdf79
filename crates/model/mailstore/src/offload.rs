//! Packs: old bodies of one account, stored as one object outside the cluster.
//!
//! A pack's row is the only record of its object. The row is pending before the upload, live once the object has been read back, and
//! retired when nothing needs the object any more. States only advance, so a stale row never permits a wrong deletion.

use std::fmt;

use crate::ids::BlobId;
use crate::time::Timestamp;

/// Maximum number of bodies in a pack.
pub const PACK_BODIES_MAX: usize = 4096;

/// Identifies a pack within its account: a number that only grows, then random bytes. A restored account counts from 1 again.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PackId(pub [u8; 16]);

impl PackId {
    /// Combines a number with random bytes.
    #[must_use]
    pub fn new(number: u32, random: [u8; 12]) -> Self {
        let mut id = [0; 16];
        id[..4].copy_from_slice(&number.to_be_bytes());
        id[4..].copy_from_slice(&random);
        Self(id)
    }

    /// Returns the number.
    #[must_use]
    pub fn number(self) -> u32 {
        let [a, b, c, d, ..] = self.0;
        u32::from_be_bytes([a, b, c, d])
    }
}

impl fmt::Display for PackId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{:032x}", u128::from_be_bytes(self.0))
    }
}

impl fmt::Debug for PackId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "PackId({self})")
    }
}

/// The random key that encrypts one pack.
#[derive(Clone, PartialEq, Eq)]
pub struct PackKey(pub [u8; 32]);

impl fmt::Debug for PackKey {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("PackKey(..)")
    }
}

/// The first half of a blob ID, which is unique within an account.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct BodyName(pub [u8; 16]);

impl BodyName {
    /// Replaces the name of a body that has [left its pack](PackCommand::Return). Its frame stays in the object, as dead space.
    pub const RETURNED: Self = Self([0; 16]);

    /// Returns the name of a blob.
    #[must_use]
    pub fn of(blob: BlobId) -> Self {
        Self(std::array::from_fn(|index| blob.0[index]))
    }
}

/// A body in a pack.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PackedBody {
    /// Which body it is.
    pub name: BodyName,
    /// The body's size in the object.
    pub frame_bytes: u32,
    /// The size of the body's summary.
    pub summary_bytes: u32,
}

/// What a pack holds.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PackContents {
    /// The key of the object.
    pub key: PackKey,
    /// The blob with the summaries of all bodies, one after another. It stays on the nodes, so that listing needs no object.
    pub summaries: BlobId,
    /// The bodies, in the order of the object.
    pub bodies: Vec<PackedBody>,
}

impl PackContents {
    /// Returns the stored size of all bodies.
    #[must_use]
    pub fn frame_bytes(&self) -> u64 {
        self.bodies.iter().map(|body| u64::from(body.frame_bytes)).sum()
    }
}

/// The state of a pack.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum PackState {
    /// The pack's object may be being written.
    Pending,
    /// The pack's object has been verified, and the nodes need not keep its bodies.
    Live(PackContents),
    /// The pack's object, if any, may be deleted. The key is erased.
    Retired,
}

/// The row of a pack.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Pack {
    /// Which pack it is.
    pub id: PackId,
    /// The pack's state.
    pub state: PackState,
    /// When the pack reached that state.
    pub since: Timestamp,
    /// Whether the pack's object was found damaged, and could not be repaired.
    pub is_damaged: bool,
}

/// What an account records about all its packs.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct PackCounters {
    /// The highest number of a pack so far.
    pub newest: u32,
    /// Grows whenever the live packs change, which validates copies of them.
    pub version: u64,
    /// Whether the account has been purged, and remains only until its objects are deleted.
    pub is_purged: bool,
}

/// Changes the packs of an account. Repeating a command has no effect.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum PackCommand {
    /// Adds a pending pack, whose number must be the highest so far. Precedes the upload.
    Begin(PackId),
    /// Makes a pending pack live. Follows the read-back.
    Commit(Box<PackCommit>),
    /// Retires a pending pack.
    Abandon(PackId),
    /// Removes the row of a retired pack. Follows the deletion of its object.
    Forget(PackId),
    /// Takes bodies out of all live packs, because they are on a quorum of the nodes again. They stay there until a new pack has them.
    Return(Vec<BlobId>),
    /// Records whether a live pack is damaged.
    Report {
        /// The pack.
        id: PackId,
        /// The result of the pack's last verification.
        is_damaged: bool,
    },
}

/// See [`PackCommand::Commit`]. It is rejected if a body that the account references would be neither in a live pack nor on the nodes.
/// Unless it is a rewrite, it is also rejected while a transfer is queued, whose receiver relies on the bodies that the nodes have.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PackCommit {
    /// The pending pack.
    pub id: PackId,
    /// What the pack holds. Without bodies it needs no object, and is retired at once.
    pub contents: PackContents,
    /// Live packs to retire.
    pub replaces: Vec<PackId>,
    /// Bodies of those packs that are on a quorum of the nodes again.
    pub returned: Vec<BlobId>,
    /// Whether the pack's bodies come from live packs. They then leave those that stay live for other bodies.
    pub is_rewrite: bool,
}
