//! Node markers: empty files by which nodes recognize the destination that they write to.
//!
//! A node writes `clusters/ID/nodes/NODE-WRITER-PLACE-RANDOM` each time it opens the destination. If it no longer finds that file, the
//! destination was unmounted, emptied or replaced. If it does not find the file of a peer, the two do not share a destination.
//! A marker of the same node from another *place*, which is a data directory during one boot, may be that of a running copy.
//! Markers hold no backup data.

use std::collections::BTreeSet;

use bytes::Bytes;
use futures::TryStreamExt;
use mailstore::ids::NodeId;
use object_store::ObjectStoreExt;
use object_store::path::Path;
use packs::file::new_id;

use super::{CLUSTERS, Repository, unreachable};
use crate::error::{Error, Result};

/// The directory of a cluster's node markers.
pub(super) const NODES: &str = "nodes";

#[derive(Clone, Debug)]
pub(super) struct NodeMarker {
    path: Path,
    pub(super) node: NodeId,
    /// Whether each access checks the marker. An unmounted share looks like an empty directory and accepts writes; a bucket
    /// has no such state.
    guards_access: bool,
}

impl Repository {
    /// Writes a new marker for a node, and deletes its earlier ones.
    pub(super) async fn with_node_marker(
        self,
        node: NodeId,
        place: &str,
        guards_access: bool,
    ) -> Result<Self> {
        let prefix = format!("{}-", node.0);
        let earlier = self.node_markers().await?;
        let writer = self.writer.unwrap_or_default();
        let path =
            self.nodes_path(&format!("{prefix}{writer}-{place}-{:032x}", u128::from_be_bytes(new_id())));
        self.put(&path, Bytes::new()).await?;
        for name in earlier.iter().filter(|name| name.starts_with(&prefix)) {
            // Backups work without the permission to delete.
            if let Err(error) = self.files.delete(&self.nodes_path(name)).await {
                let error = unreachable(name, error);
                tracing::debug!(%error, "failed to delete an old node marker");
                break;
            }
        }
        let node_marker = Some(NodeMarker { path, node, guards_access });
        Ok(Self { node_marker, ..self })
    }

    /// Returns the name of this node's marker; `None` for a handle that was opened for reading.
    #[must_use]
    pub fn node_marker(&self) -> Option<&str> {
        self.node_marker.as_ref()?.path.filename()
    }

    /// Returns the names of all node markers of the cluster.
    pub async fn node_markers(&self) -> Result<BTreeSet<String>> {
        // Listed, not looked up by name: NFS clients cache that a name does not exist.
        let path = self.nodes_path("");
        let names = self.files.list(Some(&path));
        let names = names.map_ok(|file| file.location.filename().unwrap_or_default().to_owned());
        names.try_collect().await.map_err(|source| unreachable(path, source))
    }

    /// Checks that a directory still holds this node's marker.
    ///
    /// # Errors
    /// [`Error::Detached`] if the node's marker is missing.
    pub async fn check_mounted(&self) -> Result<()> {
        let Some(marker) = self.node_marker.as_ref().filter(|marker| marker.guards_access) else {
            return Ok(());
        };
        match self.files.head(&marker.path).await {
            Ok(_) => Ok(()),
            Err(object_store::Error::NotFound { .. }) => Err(Error::Detached),
            Err(source) => Err(unreachable(&marker.path, source)),
        }
    }

    /// Keeps a file on an unmounted share from being treated as lost.
    pub(super) async fn explain_missing<T>(&self, read: Result<T>) -> Result<T> {
        if matches!(read, Err(Error::Missing { .. })) {
            self.check_mounted().await?;
        }
        read
    }

    fn nodes_path(&self, name: &str) -> Path {
        Path::from(format!("{CLUSTERS}/{}/{NODES}/{name}", self.cluster))
    }
}
