// Creates, renames, suspends, removes and restores accounts.

import { bareAddress, comparable, completed, domainOf, inDomain } from "./addresses.js";
import { call } from "./api.js";
import { button, copyable, rowButton, tell } from "./dialogs.js";
import { field } from "./fields.js";
import { ask, idempotencyKeys, unlessMade } from "./forms.js";
import { counted, t } from "./language.js";
import { paragraph } from "./notices.js";
import { handOver, suggestedPassword } from "./passwords.js";
import { may } from "./roles.js";
import { accountPath, pathOf, route, setLocation } from "./route.js";
import { card } from "./ui.js";

/** @import { Account } from "./types.js" */

/** @param {string} domain */
export function addAccount(domain) {
  const keyOf = idempotencyKeys();
  ask({
    title: t`Add an account to ${domain}`,
    fields: [field(t`Address`, "address", {}, t`Such as anna, or anna@${domain}.`), suggestedPassword()],
    verb: t`Add`,
    action: async ({ address, password }) => {
      const body = { address: inDomain(address, domain), password };
      /** @type {Account} */
      const account = await call("POST", "/accounts", body, keyOf(body));
      setLocation(accountPath(account));
      tell(t`Added ${account.address}`, handOver(password));
    },
  });
}

/** @param {Account} account */
function renameAccount(account) {
  ask({
    title: t`Rename ${account.address}?`,
    text: t`The owner must log in with the new address. The old one gets no more mail, unless you add it as an alias.`,
    fields: field(t`New address`, "address", { value: account.address }),
    verb: t`Rename`,
    isDestructive: true,
    action: async (values) => {
      const address = completed(values.address, domainOf(account.address));
      await call("POST", accountPath(account, "rename"), { address });
      // A link may have named the account by its old address.
      setLocation(accountPath(account, route().tab));
    },
    done: t`Renamed the account.`,
  });
}

/** @param {Account} account */
function suspendAccount(account) {
  ask({
    title: t`Suspend ${account.address}?`,
    text: t`Its sessions end, and nobody can log in until you resume it. Its mail is kept.`,
    verb: t`Suspend`,
    isDestructive: true,
    action: () => call("POST", accountPath(account, "suspend")),
    done: t`Suspended ${account.address}.`,
  });
}

/** @param {Account} account */
function resumeAccount(account) {
  ask({
    title: t`Resume ${account.address}?`,
    text: t`If it was stolen, secure it first.`,
    verb: t`Resume`,
    action: () => call("POST", accountPath(account, "resume")),
    done: t`Resumed ${account.address}.`,
  });
}

/** @param {Account} account */
function removeAccount(account) {
  const domain = domainOf(account.address);
  ask({
    title: t`Remove ${account.address}?`,
    text: t`It has ${counted(account.usage.messages, t`message|messages`)}. You can restore it during the site's retention period; then it is deleted permanently. A team address without another member then refuses mail.`,
    verb: t`Remove`,
    isDestructive: true,
    action: async () => {
      await call("DELETE", accountPath(account));
      setLocation(domain ? pathOf("domains", domain, "removed-accounts") : "/domains");
    },
    done: t`Removed ${account.address}.`,
  });
}

/** @param {{id: string, address: string}} account */
export function restoreAccountButton(account) {
  const restore = () =>
    ask({
      title: t`Restore ${account.address}?`,
      text: t`It returns with its mail, aliases and password.`,
      verb: t`Restore`,
      action: () => call("POST", accountPath(account, "restore")),
      done: t`Restored ${account.address}.`,
    });
  return may("provision") && rowButton(t`Restore`, account.address, restore);
}

/** @param {{id: string, address: string}} account */
export function purgeAccountButton(account) {
  const { address } = account;
  const purge = () =>
    ask({
      title: t`Erase ${address} permanently?`,
      text: t`Its mail cannot be restored here afterwards. Backups keep it until they expire.`,
      fields: field(t`Type its address to confirm`, "address"),
      verb: t`Erase`,
      isDestructive: true,
      action: async (typed, isRepeat) => {
        if (comparable(bareAddress(typed.address)) !== comparable(address)) throw new Error(t`That is not ${address}.`);
        await unlessMade(isRepeat, ({ status }) => status === 404, call("POST", accountPath(account, "purge")));
        setLocation(domainOf(address) ? pathOf("domains", domainOf(address), "removed-accounts") : "/domains");
      },
      done: t`Erased ${address}.`,
    });
  return may("site") && rowButton(t`Erase`, address, purge);
}

/** The console shows no body, so an export is a command. @param {Account} account */
function showExport({ id, address }) {
  const quoted = `'${address.replaceAll("'", "'\\''")}'`;
  tell(
    t`Export ${address}`,
    paragraph(t`The site's operator runs this command on a storage node. It writes the mail to a directory.`),
    copyable(`facteur export --to maildir:export-${id} -- ${quoted}`),
  );
}

/** @param {Account} account */
export function lifecycleCard(account) {
  return card(t`Manage the account`, [
    button(t`Export`, () => showExport(account)),
    button(t`Rename`, () => renameAccount(account)),
    account.state === "active" && button(t`Suspend`, () => suspendAccount(account), "problem"),
    account.state === "suspended" && !account.suspended_by_domain && button(t`Resume`, () => resumeAccount(account)),
    button(t`Remove account`, () => removeAccount(account), "problem"),
  ]);
}
