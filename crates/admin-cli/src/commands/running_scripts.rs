//! The scripts that go on filtering, forwarding or replying after a command has said that nothing does.

use std::collections::BTreeSet;

use mailstore::ports::{AccountSelector, Administration};
use mailstore::support::{InventoryItem, InventoryKind};

/// The active script of an account and those of IMAPSIEVE; `None` if they cannot be listed, as for some roles.
pub(super) struct RunningScripts(Option<Vec<InventoryItem>>);

impl RunningScripts {
    pub(super) async fn of(account: &AccountSelector, service: &dyn Administration) -> Self {
        let runs = |item: &InventoryItem| {
            matches!(item.kind(), InventoryKind::ActiveScript | InventoryKind::ImapsieveScript)
        };
        Self(
            service
                .account_inventory(account)
                .await
                .ok()
                .map(|found| found.items.into_iter().filter(runs).collect()),
        )
    }

    pub(super) fn is_of_imapsieve(&self, name: &str) -> Option<bool> {
        Some(
            self.0
                .as_ref()?
                .iter()
                .any(|item| item.kind() == InventoryKind::ImapsieveScript && item.name == name),
        )
    }

    pub(super) fn note_on_filtering(&self) -> String {
        self.note("still run on stored mail, by IMAPSIEVE", |item| {
            item.kind() == InventoryKind::ImapsieveScript
        })
    }

    pub(super) fn note_on_forwarding(&self) -> String {
        self.note("can still pass mail on", |item| item.has_unknown_targets || !item.targets.is_empty())
    }

    pub(super) fn note_on_replies(&self) -> String {
        self.note("can still send vacation replies", |item| item.replies)
    }

    /// Returns a sentence to append, or nothing.
    fn note(&self, activity: &str, applies: impl Fn(&&InventoryItem) -> bool) -> String {
        let Some(scripts) = &self.0 else {
            return format!(" It was not checked whether Sieve scripts {activity}.");
        };
        let names: BTreeSet<_> = scripts.iter().filter(applies).map(|item| item.name.as_str()).collect();
        if names.is_empty() {
            return String::new();
        }
        format!(
            " These Sieve scripts {activity}: {}. See `facteur account inventory`.",
            names.into_iter().collect::<Vec<_>>().join(", ")
        )
    }
}
