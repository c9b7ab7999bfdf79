// The forward of an account, and the targets that it shares with a team address.

import { addressesExcept, checkedTargets, parseAddresses } from "./addresses.js";
import { call, get } from "./api.js";
import { button } from "./dialogs.js";
import { box } from "./dom.js";
import { checkbox, textArea } from "./fields.js";
import { ask, askToDelete, conflictCheck } from "./forms.js";
import { readable } from "./idna.js";
import { t } from "./language.js";
import { badge, hint } from "./notices.js";
import { isOwner, mayOrOwns, temporaryPasswordObstacle } from "./roles.js";
import { accountPath } from "./route.js";
import { forwardingEffect, scriptNotices } from "./scripts.js";
import { SITE } from "./site.js";
import { card, facts } from "./ui.js";

/** @import { Account, Forward, InventoryItem, Targets } from "./types.js" */

/** @param {Targets} list */
export function allTargets({ targets, inactive = [] }) {
  return [...targets, ...inactive];
}

/** @param {Targets} list @param {string} address */
export function targetState({ pending, inactive }, address) {
  if (inactive?.includes(address)) return badge("warning", t`Gets no mail`);
  return pending?.includes(address) && badge("warning", t`Does not exist yet`);
}

/** A thief's forward must show on the account's first screen. @param {Forward} forward */
export function forwardTargets(forward) {
  const targets = allTargets(forward).map((address) => box("row", readable(address), targetState(forward, address)));
  return targets.length > 0 && targets;
}

/** Says why no forward can be set. @param {Account} account */
export function forwardObstacle(account) {
  if (!SITE.allowsForwards) return t`This site allows no forwards.`;
  if (isOwner() && !account.protocols.submission) return t`Sending is switched off for this account.`;
  return temporaryPasswordObstacle(account);
}

/** Binds a skipped target to the present holder of its address. @param {Account} account @param {string} address */
export function renewForward(account, address) {
  ask({
    title: t`Forward to whoever has ${address} now?`,
    text: t`Check that this is the right person. They get all new mail of ${account.address}.`,
    verb: t`Forward to them`,
    action: () => call("PATCH", accountPath(account, "forward"), { remove: [address], add: [address] }),
    done: t`Saved the forward.`,
  });
}

/** @param {Account} account @param {Forward} forward */
export function editForward(account, forward) {
  const path = accountPath(account, "forward");
  const shown = allTargets(forward);
  const storedTargets = conflictCheck(shown, async () => allTargets(await get(path)));
  ask({
    title: t`Forward the mail of ${account.address}`,
    fields: [
      textArea(t`Forward to`, "targets", readable(shown.join("\n")), t`One address on each line, at most 10.`),
      checkbox(t`Keep a copy in this account`, "keep", forward.keep_copy || !shown.length),
    ],
    verb: t`Save`,
    action: async ({ targets, keep }, isRepeat) => {
      const wanted = parseAddresses(targets);
      const stored = await storedTargets(isRepeat);
      // Sending a skipped target again would give the mail to the next holder of its address.
      const add = checkedTargets(addressesExcept(wanted, stored));
      await call("PATCH", path, { add, remove: addressesExcept(stored, wanted), keep_copy: Boolean(keep) }).catch((error) => {
        const faulty = add[error.entry];
        throw faulty ? new Error(t`"${faulty}" is not an address such as anna@example.org.`) : error;
      });
    },
    done: t`Saved the forward.`,
  });
}

/** @param {Account} account @param {InventoryItem[]?} scripts */
export async function forwardCard(account, scripts) {
  const path = accountPath(account, "forward");
  /** @type {Forward} */
  const forward = await get(path);
  const targets = allTargets(forward);
  const obstacle = forwardObstacle(account);
  const edit =
    mayOrOwns("provision") &&
    !obstacle &&
    button(targets.length ? t`Edit forward` : t`Set forward`, () => editForward(account, forward));
  if (!targets.length)
    return card(t`Forwarding`, edit, scriptNotices(scripts, forwardingEffect, t`No forward is set.`), obstacle && hint(obstacle));
  const text = t`New mail no longer goes to ${targets.join(", ")}.`;
  const remove = () => askToDelete(t`Remove the forward of ${account.address}?`, t`Remove`, text, path, t`Removed the forward.`);
  return card(
    t`Forwarding`,
    [edit, mayOrOwns("support") && button(t`Remove forward`, remove, "problem")],
    facts({
      [t`To`]: forwardTargets(forward),
      [t`Local copy`]: forward.keep_copy ? t`Kept in this account` : badge("warning", t`None is kept`),
    }),
    Boolean(forward.pending?.length || forward.inactive?.length) &&
      hint(
        t`A marked address gets no mail, even if somebody is given it later. Check its spelling. To forward to its new holder, remove it, save, and add it again.`,
      ),
    scriptNotices(scripts, forwardingEffect),
  );
}
