// The filter scripts that do the job of a forward or an out-of-office reply.

import { get } from "./api.js";
import { sentences } from "./format.js";
import { t } from "./language.js";
import { hint, notice } from "./notices.js";
import { mayOrOwns } from "./roles.js";
import { accountPath } from "./route.js";

/** @import { Account, Inventory, InventoryItem } from "./types.js" */

/**
 * Names the running filter scripts that do the job of a card too, and says `ifNone` only if there are none.
 * @param {InventoryItem[]?} scripts `null` if the role may not see them.
 * @param {(script: InventoryItem) => string | false} effectOf @param {string} [ifNone]
 */
export function scriptNotices(scripts, effectOf, ifNone) {
  if (!scripts)
    return hint(
      sentences(Boolean(ifNone) && t`Nothing is set here.`, t`A filter script can do this too; your role cannot see those.`),
    );
  const notices = scripts
    .filter(effectOf)
    .map((script) => notice("warning", sentences(effectOf(script), t`Change it in webmail or a mail program.`)));
  return notices.length ? notices : ifNone && hint(ifNone);
}

/** @param {InventoryItem} script */
export function forwardingEffect({ name, targets, unknown_targets }) {
  const all = unknown_targets ? [...targets, t`addresses that cannot be shown`] : targets;
  return all.length > 0 && t`The filter script ${name} can forward mail to ${all.join(", ")}.`;
}

/** @param {InventoryItem} script */
export function replyingEffect({ name, replies }) {
  return replies && t`The filter script ${name} can send automatic replies.`;
}

/** @param {Account} account */
export async function runningScripts(account) {
  if (!mayOrOwns("support")) return null;
  /** @type {Inventory} */
  const { items } = await get(accountPath(account, "inventory"));
  return items.filter(({ kind }) => ["active_script", "imapsieve_script"].includes(kind));
}
