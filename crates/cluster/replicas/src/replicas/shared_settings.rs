//! Compares the settings that must match on all storage nodes.
//!
//! A difference never stops a node, because every rolling change of a setting passes through one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;
use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use mailstore::ids::NodeId;
use parking_lot::Mutex;
use rpc::{SettingDigest, SettingsMismatch};

use super::Replicas;
use super::report::within;

const COMPARE_INTERVAL: Duration = Duration::from_secs(5);

type DigestSource = Box<dyn Fn() -> Vec<SettingDigest> + Send + Sync>;

/// This node's settings, and the result of their last comparison.
#[derive(Default)]
pub(super) struct SharedSettings {
    source: OnceLock<DigestSource>,
    /// The keys that differ, for each peer that has replicas and responded.
    differences: Mutex<BTreeMap<NodeId, Vec<String>>>,
}

impl SharedSettings {
    pub(super) fn own(&self) -> Vec<SettingDigest> {
        self.source.get().map(|source| source()).unwrap_or_default()
    }
}

impl Replicas {
    /// Sets the source of the settings that peers compare with theirs. Later calls have no effect.
    pub fn describe_settings(&self, digests: impl Fn() -> Vec<SettingDigest> + Send + Sync + 'static) {
        let _ = self.inner.settings.source.set(Box::new(digests));
    }

    /// Compares settings with the peers periodically, and logs each new difference. Never returns; cancel-safe.
    pub fn watch_settings(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            loop {
                self.compare_settings().await;
                tokio::time::sleep(COMPARE_INTERVAL).await;
            }
        })
    }

    /// Returns one of `keys` for which a peer with replicas has another value.
    pub async fn differing_setting(&self, keys: &[&str]) -> Option<String> {
        let is_unknown = self.inner.settings.differences.lock().is_empty();
        if is_unknown {
            // A node that has just started may lead before its next periodic comparison.
            self.compare_settings().await;
        }
        let differences = self.inner.settings.differences.lock();
        let mut names = differences.values().flatten();
        names.find(|name| keys.contains(&name.as_str())).cloned()
    }

    /// Compares these nodes with the oldest of them, and returns those that differ.
    pub(super) async fn settings_mismatches(&self, nodes: Vec<NodeId>) -> BTreeMap<NodeId, SettingsMismatch> {
        let mut settings = self.settings_of(nodes).await;
        settings.retain(|_, digests| !digests.is_empty());
        let Some((reference, expected)) = settings.pop_first() else {
            return BTreeMap::new();
        };
        let mismatches = settings.into_iter().filter_map(|(node, found)| {
            let names = differing(&expected, &found);
            (!names.is_empty()).then_some((node, SettingsMismatch { reference, names }))
        });
        mismatches.collect()
    }

    /// Returns those of these nodes that respond, and have the settings of the oldest that does.
    pub(crate) async fn nodes_with_same_settings(&self, nodes: Vec<NodeId>) -> BTreeSet<NodeId> {
        let settings = self.settings_of(nodes).await;
        let expected = settings.values().next().map_or(&[][..], Vec::as_slice);
        settings
            .iter()
            .filter(|(_, found)| differing(expected, found).is_empty())
            .map(|(node, _)| *node)
            .collect()
    }

    async fn compare_settings(&self) {
        let placement = self.placement();
        let mut peers = self.other_nodes();
        // A node without replicas serves no account, so its settings must not affect the others.
        peers.retain(|node, _| placement.groups.values().any(|group| group.on(*node).is_some()));
        let nodes: Vec<NodeId> = peers.into_keys().collect();
        let ours = self.inner.settings.own();
        let mut found = BTreeMap::new();
        for (node, theirs) in self.settings_of(nodes).await {
            found.insert(node, differing(&ours, &theirs));
        }
        let before = std::mem::replace(&mut *self.inner.settings.differences.lock(), found.clone());
        for (node, names) in found {
            if !names.is_empty() && before.get(&node) != Some(&names) {
                tracing::warn!(
                    node = placement.name(node),
                    settings = names.join(", "),
                    "settings differ from another storage node's; results depend on which node leads a group"
                );
            }
        }
    }

    /// Returns the settings of the nodes that respond.
    async fn settings_of(&self, nodes: Vec<NodeId>) -> BTreeMap<NodeId, Vec<SettingDigest>> {
        let requests = nodes.into_iter().map(|node| async move {
            let control = self.control_of(node)?;
            Some((node, within(control.shared_settings()).await.ok()?))
        });
        join_all(requests).await.into_iter().flatten().collect()
    }
}

/// Returns the keys that both nodes have, with different values.
fn differing(ours: &[SettingDigest], theirs: &[SettingDigest]) -> Vec<String> {
    let differs = |our: &&SettingDigest| {
        theirs.iter().any(|their| their.name == our.name && their.digest != our.digest)
    };
    ours.iter().filter(differs).map(|our| our.name.clone()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn setting_that_only_one_version_has_is_no_difference() {
        let digest = |(name, digest): (&str, &'static str)| SettingDigest {
            name: name.to_owned(),
            digest: digest.into(),
        };
        let ours = [("same", "1"), ("changed", "1"), ("old", "1")].map(digest);
        let theirs = [("new", "2"), ("changed", "2"), ("same", "1")].map(digest);
        assert_eq!(differing(&ours, &theirs), ["changed"]);
        assert!(differing(&ours, &[]).is_empty());
    }
}
