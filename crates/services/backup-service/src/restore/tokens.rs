//! Names the API tokens of a lost cluster. They cannot return: the backup has no log of the topology, so a token that was revoked
//! after the last run would work again.

use std::collections::BTreeSet;

use mailstore::StoreError;
use mailstore::plural::counted;

use super::Restorer;
use super::target::Target;

/// Names that the note lists.
const NAMES_MAX: usize = 1_000;

impl Restorer {
    /// Adds a note on those of the saved tokens that this cluster has no namesake of.
    pub(super) fn note_missing_tokens(
        &self,
        mut saved: BTreeSet<String>,
        report: &mut Target,
    ) -> Result<(), StoreError> {
        if let Some(topology) = self.service.backups.agent()?.replicas.topology_cache().get() {
            for token in topology.api_tokens.values() {
                saved.remove(&token.name);
            }
        }
        if self.is_own || saved.is_empty() {
            return Ok(());
        }
        let more = (saved.len() > NAMES_MAX).then_some("...");
        let names: Vec<_> = saved.iter().take(NAMES_MAX).map(String::as_str).chain(more).collect();
        report.note(&format!(
            "{} not restored, because backups hold only their names: {}; create them again with `facteur token add`",
            counted(saved.len(), "API token"),
            names.join(", ")
        ));
        Ok(())
    }
}
