//! Exchanges backup state between nodes, piggybacked on replica status responses.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use rpc::BackupHealth;

use super::Replicas;

const PEER_TIMEOUT: Duration = Duration::from_secs(2);

impl Replicas {
    /// Sets what this node reports about its backups.
    pub fn publish_backup_health(&self, health: BackupHealth) {
        *self.inner.backup_health.lock() = Some(health);
    }

    /// Returns what the other nodes report about their backups, by node name. Omits nodes that are unreachable, have no
    /// replica, or run a version that does not report.
    pub async fn backup_health_of_peers(&self) -> BTreeMap<String, BackupHealth> {
        let placement = &self.placement();
        let requests = self.other_nodes().into_iter().map(|(node, name)| async move {
            let control = self.peer(node)?.control;
            let hosted = placement.groups.iter().filter(|(_, group)| group.on(node).is_some());
            let hosted: Vec<_> = hosted.map(|(id, _)| *id).collect();
            let request = async {
                for group in hosted {
                    // A replica that was just placed may not run yet.
                    match control.group_status(group).await {
                        Err(mailstore::StoreError::NotLeader { .. }) => {}
                        view => return view.ok()?.backup,
                    }
                }
                None
            };
            let health = tokio::time::timeout(PEER_TIMEOUT, request).await.ok()??;
            Some((name, health))
        });
        join_all(requests).await.into_iter().flatten().collect()
    }
}
