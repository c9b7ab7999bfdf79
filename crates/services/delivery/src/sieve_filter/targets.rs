//! What a user's script can send, for the account's inventory and for a site without a smarthost.

use std::collections::BTreeSet;
use std::sync::Arc;

use mailstore::StoreError;
use mailstore::script::ScriptName;
use mailstore::support::{InventoryItem, clipped};
use mailstore_engine::read;
use sieve::{Location, Script};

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
        let mut targets = BTreeSet::new();
        let mut replies = false;
        for script in self.with_includes(owner, name, follows_own).await? {
            let found = script.as_ref().map_or_else(|| vec![None], |script| script.targets());
            targets.extend(found.into_iter().map(|target| target.as_deref().map(clipped)));
            replies |= script.is_some_and(|script| script.replies());
        }
        let has_unknown_targets = targets.remove(&None) || targets.len() > TARGETS_MAX;
        Ok(InventoryItem {
            targets: targets.into_iter().flatten().take(TARGETS_MAX).collect(),
            has_unknown_targets,
            replies,
            ..InventoryItem::default()
        })
    }

    /// Returns whether a script, or one that it includes, can send mail.
    pub(crate) async fn sends(&self, owner: Owner<'_>, name: &str) -> Result<bool, StoreError> {
        Ok(self.with_includes(owner, name, true).await?.iter().flatten().any(|script| script.sends()))
    }

    /// Returns a script and all that it includes; `None` for one that is invalid, or that the site lacks.
    async fn with_includes(
        &self,
        owner: Owner<'_>,
        name: &str,
        follows_own: bool,
    ) -> Result<Vec<Option<Arc<Script>>>, StoreError> {
        let mut open = vec![(Location::Personal, name.to_owned())];
        let mut seen = BTreeSet::new();
        let mut scripts = Vec::new();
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
            let includes = script.iter().flat_map(|script| script.includes());
            open.extend(
                includes.filter(|(location, _)| follows_own || *location != Location::Personal).cloned(),
            );
            scripts.push(script);
        }
        Ok(scripts)
    }
}
