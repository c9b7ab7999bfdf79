// Passwords and app passwords, and securing a stolen account.

import { call, get } from "./api.js";
import { button, copyable, rowButton, tell } from "./dialogs.js";
import { checkbox, field } from "./fields.js";
import { day, PROTOCOLS, protocolName, randomCode } from "./format.js";
import { ask, askToDelete, deleteOnce, unlessMade } from "./forms.js";
import { inventoryList, knownInventory, scheduledNotice } from "./inventory.js";
import { t } from "./language.js";
import { hint, notice, paragraph } from "./notices.js";
import { mayOrOwns, temporaryPasswordObstacle } from "./roles.js";
import { accountPath } from "./route.js";
import { ACTION, card, table } from "./ui.js";

/** @import { Account, AppPassword, Inventory, Page } from "./types.js" */

/** Says where the password is, unless it is here. @param {Account} account */
export function passwordElsewhere(account) {
  const inventory = knownInventory(account);
  if (account.shared) return t`None; its members log in as themselves`;
  if (account.from_source) return t`Held by the site's directory; change it there`;
  if (inventory?.external_password) return t`Held by the old server; change it there`;
  return Boolean(inventory?.no_password) && t`None; the user logs in by other means, such as single sign-on`;
}

/** Returns what to do before securing an account that gets no new password here. @param {Inventory} inventory */
export function securingElsewhere({ external_password, no_password }) {
  if (external_password)
    return notice("warning", t`Another system holds the password. Change it there first, or the intruder can log in again.`);
  return (
    no_password &&
    notice(
      "warning",
      t`This account has no password here. Change the one at the identity provider first, or the intruder can log in again.`,
    )
  );
}

export function suggestedPassword() {
  return field(t`New password`, "password", { value: randomCode(4) }, t`This one is random. You can type another.`);
}

/** @param {string} password */
export function handOver(password) {
  return [paragraph(t`Give this password to the owner, and ask them to change it. It is not shown again.`), copyable(password)];
}

/** @param {Account} account */
export function resetPassword(account) {
  ask({
    title: t`Reset the password of ${account.address}?`,
    text: t`The old password stops working, and sessions end. App passwords, forwards and filters stay: if the account was stolen, secure it instead.`,
    fields: [scheduledNotice(account), suggestedPassword()],
    verb: t`Reset password`,
    isDestructive: true,
    action: async ({ password }, isRepeat) => {
      const request = call("PUT", accountPath(account, "password"), { password });
      await unlessMade(isRepeat, ({ reason }) => reason === "same_password", request);
      tell(t`${account.address} has a new password`, handOver(password));
    },
  });
}

/** @param {Inventory} disabled */
export function disabledList(disabled) {
  if (!disabled.items.length) return [];
  return [
    paragraph(t`These were disabled. The history names them too, so that the owner can put back what was theirs.`),
    ...inventoryList(disabled),
  ];
}

/** @param {Account} account */
export async function secureAccount(account) {
  /** @type {Inventory} */
  const inventory = await get(accountPath(account, "inventory"));
  ask({
    title: t`Secure ${account.address}?`,
    text: t`This ends all sessions, and disables whatever an intruder could have left behind. It deletes no mail and no filter script.`,
    fields: [securingElsewhere(inventory) || suggestedPassword(), ...inventoryList(inventory)],
    verb: t`Secure account`,
    isDestructive: true,
    action: async ({ password }) => {
      /** @type {Inventory} */
      const disabled = await call("POST", accountPath(account, "secure"), { password });
      tell(t`${account.address} is secured`, password && handOver(password), disabledList(disabled));
    },
  });
}

/** @param {Account} account @param {AppPassword[]} existing */
function addAppPassword(account, existing) {
  const choices = Object.entries(PROTOCOLS).map(([name, label]) => checkbox(label, name, ["imap", "submission"].includes(name)));
  ask({
    title: t`Add an app password for ${account.address}`,
    fields: [field(t`Name`, "name", {}, t`The device or program that will use it.`), ...choices],
    verb: t`Add`,
    action: async (values, isRepeat) => {
      const protocols = Object.keys(PROTOCOLS).filter((name) => values[name]);
      if (!protocols.length) throw new Error(t`Tick at least one protocol.`);
      const name = values.name.trim();
      // The first attempt may have made one whose password nobody has seen.
      if (isRepeat && !existing.some((one) => one.name === name))
        await deleteOnce(accountPath(account, "app-passwords", name), true);
      const { password } = await call("POST", accountPath(account, "app-passwords"), { name, protocols });
      tell(
        t`App password for ${name}`,
        paragraph(t`Enter it in the mail program now. It is not shown again.`),
        copyable(password),
      );
    },
  });
}

/** @param {Account} account @param {string} name */
function revokeAppPassword(account, name) {
  const text = t`The program that uses it can no longer log in to ${account.address}.`;
  askToDelete(
    t`Revoke the app password ${name}?`,
    t`Revoke`,
    text,
    accountPath(account, "app-passwords", name),
    t`Revoked ${name}.`,
  );
}

/** @param {Account} account */
export async function appPasswordsCard(account) {
  /** @type {Page<AppPassword>} */
  const { items } = await get(accountPath(account, "app-passwords"));
  const list = table(
    items,
    t`None. An app password lets one device log in, and can be revoked alone.`,
    ({ name, protocols, created, used }) => ({
      [t`Name`]: name,
      [t`For`]: protocols.map(protocolName).join(", "),
      [t`Created`]: day(created),
      [t`Last use`]: day(used),
      [ACTION]: mayOrOwns("support") && rowButton(t`Revoke`, name, () => revokeAppPassword(account, name)),
    }),
  );
  const obstacle = temporaryPasswordObstacle(account);
  const add = mayOrOwns("provision") && !obstacle && button(t`Add app password`, () => addAppPassword(account, items));
  return card(t`App passwords`, add, list, obstacle && hint(obstacle));
}
