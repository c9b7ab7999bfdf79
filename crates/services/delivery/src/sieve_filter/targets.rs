//! The targets of a user's script, for the account's inventory.

use std::collections::BTreeSet;

use mailstore::StoreError;
use mailstore::script::ScriptName;
use mailstore::support::{InventoryItem, clipped};
use mailstore_engine::read;
use sieve::Location;

use super::SieveFilter;
use crate::incoming::Owner;

const TARGETS_MAX: usize = 50;

impl SieveFilter {
    /// Returns the literal targets of a script and of what it includes, whether there may be others, and whether it replies.
    /// Personal includes count only with `follows_own`.
    pub(crate) async fn targets(
        &self,
        owner: Owner<'_>,
        name: &str,
        follows_own: bool,
    ) -> Result<InventoryItem, StoreError> {
        let mut open = vec![(Location::Personal, name.to_owned())];
        let mut seen = BTreeSet::new();
        let mut targets = BTreeSet::new();
        let mut replies = false;
        while let Some((location, name)) = open.pop() {
            let is_personal = location == Location::Personal;
            if !seen.insert((is_personal, name.clone())) {
                continue;
            }
            let Some(name) = ScriptName::parse(&name) else { continue };
            let script = if is_personal {
                match owner.query(move |rows| Ok(read::script(rows, &name)?)).await? {
                    Some(content) => self.compile(owner.store, content).await?.ok(),
                    None => continue,
                }
            } else {
                self.site.current().included(name.as_str())
            };
            let found = script.as_ref().map_or_else(|| vec![None], |script| script.targets());
            targets.extend(found.into_iter().map(|target| target.as_deref().map(clipped)));
            replies |= script.as_ref().is_some_and(|script| script.replies());
            let includes = script.iter().flat_map(|script| script.includes());
            open.extend(
                includes.filter(|(location, _)| follows_own || *location != Location::Personal).cloned(),
            );
        }
        let has_unknown_targets = targets.remove(&None) || targets.len() > TARGETS_MAX;
        Ok(InventoryItem {
            targets: targets.into_iter().flatten().take(TARGETS_MAX).collect(),
            has_unknown_targets,
            replies,
            ..InventoryItem::default()
        })
    }
}
