//! The settings that must match on all storage nodes. Peers see digests, and administrators only names.

use bytes::Bytes;
use mailstore::ids::NodeId;
use proto_convert::messages;

use crate::generated::node as proto;
use crate::wire::{Wire, wrappers};

/// One setting of a storage node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SettingDigest {
    /// The setting's key.
    pub name: String,
    /// A hash of the setting's value.
    pub digest: Bytes,
}

/// The settings in which a node differs from another.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SettingsMismatch {
    /// The node whose settings were the reference: the oldest that responded.
    pub reference: NodeId,
    /// The keys of the settings.
    pub names: Vec<String>,
}

messages! {
    SettingDigest => SettingDigest { name, digest };
    SettingsMismatch => SettingsMismatch { reference, names };
}

wrappers! {
    SharedSettingsResponse { settings: Vec<proto::SettingDigest> };
}
