//! Completes an inventory with what only scripts, identities and other accounts tell.

use std::collections::BTreeMap;

use mailstore::members::MemberEntry;
use mailstore::ports::NodeTenants;
use mailstore::support::{Inventory, InventoryItem, InventoryKind};
use mailstore::{AccountId, StoreError};
use serde_json::Value;

use crate::node::Node;

impl Node {
    pub(super) async fn with_targets(
        &self,
        account: AccountId,
        mut inventory: Inventory,
    ) -> Result<Inventory, StoreError> {
        let mut known = BTreeMap::new();
        for mut item in std::mem::take(&mut inventory.items) {
            match item.kind() {
                kind @ (InventoryKind::ActiveScript
                | InventoryKind::ImapsieveScript
                | InventoryKind::OtherScript) => {
                    // Following the includes of every script would take quadratic time.
                    let follows_own = kind != InventoryKind::OtherScript;
                    let targets = match known.remove(&item.name) {
                        Some(targets) => targets,
                        None => {
                            self.delivery.inbound.script_targets(account, &item.name, follows_own).await?
                        }
                    };
                    known.insert(item.name.clone(), targets.clone());
                    item.targets = targets.targets;
                    item.has_unknown_targets = targets.has_unknown_targets;
                    item.replies = targets.replies;
                    inventory.items.push(item);
                }
                InventoryKind::Identity => inventory.items.extend(identities(&item.detail)),
                _ => inventory.items.push(item),
            }
        }
        Ok(inventory)
    }

    /// Lists the members. The stored inventory lacks them, because it is what securing disables.
    pub(super) async fn member_items(&self, account: AccountId) -> Result<Vec<InventoryItem>, StoreError> {
        let members = NodeTenants::member_entries(self, account).await?.into_iter();
        let item = |member: MemberEntry| InventoryItem {
            targets: vec![member.address.to_string()],
            detail: member.state.as_str().to_owned(),
            ..InventoryKind::Member.into()
        };
        Ok(members.map(item).collect())
    }
}

/// Lists the identities in JMAP's annotation that set anything. JMAP ignores one that is not valid.
fn identities(annotation: &str) -> Vec<InventoryItem> {
    let stored: BTreeMap<String, Value> = serde_json::from_str(annotation).unwrap_or_default();
    let describe = |identity: &Value| {
        let [email, name, text, html] = ["email", "name", "textSignature", "htmlSignature"]
            .map(|field| identity[field].as_str().unwrap_or_default());
        let addresses =
            ["replyTo", "bcc"].into_iter().filter_map(|field| identity[field].as_array()).flatten();
        let item = InventoryItem {
            name: format!("{name} <{email}>").trim().to_owned(),
            targets: addresses.filter_map(|to| to["email"].as_str().map(str::to_owned)).collect(),
            detail: [text, html].join("\n").trim().to_owned(),
            ..InventoryKind::Identity.into()
        };
        (identity["mayDelete"] == true
            || !(name.is_empty() && item.targets.is_empty() && item.detail.is_empty()))
        .then_some(item)
    };
    stored.values().filter_map(describe).collect()
}
