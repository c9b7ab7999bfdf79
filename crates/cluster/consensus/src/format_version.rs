//! Selects the formats in which a node writes log entries and snapshots during a rolling upgrade.
//!
//! A release reads everything that earlier releases wrote. It writes a format that an earlier release cannot read, or
//! would misread, only once the cluster's feature level guarantees that every node supports it. Rows need no such care:
//! they derive from entries alone, so a new row or field appears only with an entry that no earlier release has
//! applied.

use std::sync::Arc;

use bytes::Bytes;
use mailstore::{DecodeError, Entry, codec};
use tokio::sync::watch;
use topology::FeatureLevel;

/// The formats that a release reads, and those that it writes at each feature level.
pub trait FormatVersion: Send + Sync + 'static {
    /// Returns the highest feature level that this release supports.
    fn level_max(&self) -> FeatureLevel;

    /// Encodes an entry so that every release that supports `level` can read it.
    fn encode_entry(&self, entry: &Entry, level: FeatureLevel) -> Bytes;

    /// Decodes an entry in any format that this release supports.
    ///
    /// # Errors
    /// Fails if the entry is malformed or comes from a later release. The replica then stops.
    fn decode_entry(&self, entry: Bytes) -> Result<Entry, DecodeError>;

    /// Returns the snapshot version written at `level`. It grows with the level; all versions up to that of the highest
    /// level can be read.
    fn snapshot_version(&self, level: FeatureLevel) -> u32;
}

/// The formats of this release.
#[derive(Clone, Copy, Debug, Default)]
pub struct CurrentFormatVersion;

impl FormatVersion for CurrentFormatVersion {
    fn level_max(&self) -> FeatureLevel {
        FeatureLevel::NEWEST
    }

    fn encode_entry(&self, entry: &Entry, _level: FeatureLevel) -> Bytes {
        codec::encode_entry(entry)
    }

    fn decode_entry(&self, entry: Bytes) -> Result<Entry, DecodeError> {
        codec::decode_entry(entry)
    }

    fn snapshot_version(&self, _level: FeatureLevel) -> u32 {
        1
    }
}

/// The formats that a node currently reads and writes. Cheap to clone; all clones share the feature level.
#[derive(Clone)]
pub struct Formats {
    version: Arc<dyn FormatVersion>,
    level: watch::Sender<FeatureLevel>,
}

impl Formats {
    /// Returns the formats of a release. Until a level is known, only formats that every release supports are written.
    #[must_use]
    pub fn new(version: Arc<dyn FormatVersion>) -> Self {
        Self { version, level: watch::Sender::default() }
    }

    /// Returns the highest feature level that this node supports.
    #[must_use]
    pub fn level_max(&self) -> FeatureLevel {
        self.version.level_max()
    }

    /// Records the cluster's feature level, which never decreases. The caller must persist it on this node first, so
    /// that an earlier release started here by mistake detects it immediately.
    pub fn raise(&self, level: FeatureLevel) {
        self.level.send_modify(|known| *known = level.max(*known));
    }

    /// Returns the feature level that every node is known to support.
    #[must_use]
    pub fn level(&self) -> FeatureLevel {
        *self.level.borrow()
    }

    /// Completes once the feature level is at least `level`. Cancel-safe.
    pub async fn reach(&self, level: FeatureLevel) {
        let is_reached = self.level.subscribe().wait_for(|known| *known >= level).await.is_ok();
        debug_assert!(is_reached, "`self` keeps the channel open");
    }

    pub(crate) fn encode_entry(&self, entry: &Entry) -> Bytes {
        self.version.encode_entry(entry, self.level())
    }

    pub(crate) fn decode_entry(&self, entry: Bytes) -> Result<Entry, DecodeError> {
        self.version.decode_entry(entry)
    }

    /// Returns the snapshot version currently written.
    pub(crate) fn snapshot_version(&self) -> u32 {
        self.version.snapshot_version(self.level())
    }

    /// Returns the highest snapshot version that can be read.
    pub(crate) fn snapshot_version_max(&self) -> u32 {
        self.version.snapshot_version(self.level_max())
    }
}

impl Default for Formats {
    fn default() -> Self {
        Self::new(Arc::new(CurrentFormatVersion))
    }
}
