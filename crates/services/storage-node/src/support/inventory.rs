//! Completes an inventory with what only scripts, identities and other accounts tell.

use std::collections::BTreeMap;

use mailstore::members::MemberEntry;
use mailstore::name::MailboxName;
use mailstore::ports::NodeTenants;
use mailstore::rights::{Grant, Rights};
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

    /// Gives the grantees their present addresses. `grants` are all entries of the account, in the inventory's order.
    pub(super) async fn show_grantees(
        &self,
        account: AccountId,
        inventory: &mut Inventory,
        grants: Vec<(MailboxName, Grant)>,
    ) -> Result<(), StoreError> {
        let mut grants: Vec<_> = grants.into_iter().map(|(_, grant)| grant).collect();
        grants.retain(|grant| grant.rights != Rights::NONE);
        self.store.show_grantees(account, account, &mut grants).await?;
        let items = inventory.items.iter_mut().filter(|item| item.kind() == InventoryKind::Grant);
        for (item, grant) in items.zip(grants) {
            if let Some(address) = grant.to.address() {
                item.targets = vec![address.to_string()];
            }
        }
        Ok(())
    }

    /// Lists the members and the memberships. The stored inventory lacks them, because it is what securing disables.
    pub(super) async fn member_items(&self, account: AccountId) -> Result<Vec<InventoryItem>, StoreError> {
        let members = NodeTenants::member_entries(self, account).await?.into_iter();
        let memberships = self.store.memberships(account).await?.into_iter();
        let item = |kind: InventoryKind, entry: MemberEntry| InventoryItem {
            targets: vec![entry.address.to_string()],
            detail: entry.state.as_str().to_owned(),
            ..kind.into()
        };
        let members = members.map(|entry| item(InventoryKind::Member, entry));
        Ok(members.chain(memberships.map(|entry| item(InventoryKind::Membership, entry))).collect())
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
