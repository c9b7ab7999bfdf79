// What outlives the password of an account.

import { get } from "./api.js";
import { box } from "./dom.js";
import { folderName, formatCount, joined, withProtocolNames } from "./format.js";
import { counted, serverDetail, t } from "./language.js";
import { aside, errorNotice, hint, notice } from "./notices.js";
import { isOwner, mayOrOwns } from "./roles.js";
import { accountPath } from "./route.js";
import { card, table } from "./ui.js";

/** @import { Account, Inventory, InventoryItem } from "./types.js" */

/** @type {Record<string, string>} */
const INVENTORY_LABELS = {
  app_password: t`App password`,
  forward: t`Forward`,
  vacation: t`Out-of-office reply`,
  active_script: t`Filter script`,
  imapsieve_script: t`Folder script`,
  other_script: t`Other script`,
  imapsieve_events: t`Pending script runs`,
  grant: t`Shared folder`,
  urlauth_key: t`Message links`,
  identity: t`Sender identity`,
  queued_mail: t`Queued mail`,
  member: t`Member`,
  membership: t`Member of`,
};

/** Leaves the user's own words as they are. @param {InventoryItem} item */
function inventoryDetail({ kind, detail }) {
  if (kind === "app_password") return withProtocolNames(detail);
  return ["forward", "queued_mail", "member", "membership"].includes(kind) ? serverDetail(detail) : detail;
}

/** @param {Inventory} inventory */
export function inventoryList({ items, omitted }) {
  const list = table(items, t`There are no app passwords, forwards, filters or shared folders.`, (item) => ({
    [t`Kind`]: box("unbroken", INVENTORY_LABELS[item.kind] ?? item.kind),
    [t`Details`]: [
      joined(
        item.name,
        folderName(item.mailbox),
        item.count !== null && formatCount(item.count),
        item.kind === "membership"
          ? item.targets[0]
          : item.targets.length > 0 && t`to ${item.targets.map(serverDetail).join(", ")}`,
      ),
      aside(joined(inventoryDetail(item), item.unknown_targets && t`It may also send to addresses that are not shown.`)),
    ],
  }));
  return [list, omitted > 0 && hint(t`And ${formatCount(omitted)} more.`)];
}

/** Returns `null` if the role may not see the inventory, and an error in its place. @param {Account} account @returns {Promise<Inventory | Error | null>} */
export async function inventoryOf(account) {
  return mayOrOwns("support") ? get(accountPath(account, "inventory")).catch((error) => error) : null;
}

/** @param {Account} account */
export function knownInventory({ inventory }) {
  return inventory instanceof Error ? null : inventory;
}

/** Returns whether an item passes mail on, or lets somebody read it. @param {InventoryItem} item */
function letsMailOut({ kind, targets, unknown_targets }) {
  if (["active_script", "imapsieve_script", "identity"].includes(kind)) return targets.length > 0 || unknown_targets;
  return ["forward", "app_password", "grant", "urlauth_key", "queued_mail", "member"].includes(kind);
}

/** @param {Account} account */
export function exitsCard({ inventory }) {
  if (!inventory) return null;
  const title = isOwner() ? t`Who else gets your mail` : t`Who else gets this mail`;
  if (inventory instanceof Error) return card(title, null, errorNotice(inventory));
  const items = inventory.items.filter(letsMailOut);
  return items.length > 0 && card(title, null, inventoryList({ ...inventory, items }));
}

/** Says that scheduled mail outlives a new password. @param {Account} account */
export function scheduledNotice(account) {
  const count = knownInventory(account)?.scheduled_messages ?? 0;
  const messages = counted(count, t`message|messages`);
  return (
    count > 0 && notice("warning", t`Still scheduled: ${messages}. A new password does not stop that; securing the account does.`)
  );
}
