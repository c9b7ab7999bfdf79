// The further addresses of an account.

import { completed, domainOf, inDomain } from "./addresses.js";
import { call, checkUnused } from "./api.js";
import { button, rowButton } from "./dialogs.js";
import { field } from "./fields.js";
import { ask, askToDelete } from "./forms.js";
import { t } from "./language.js";
import { may } from "./roles.js";
import { accountPath, pathOf } from "./route.js";
import { ACTION, card, table } from "./ui.js";

/** @import { Account } from "./types.js" */

/** @param {string} domain @param {{id: string, address: string}} [holder] Asked for if left out. */
export function addAlias(domain, holder) {
  ask({
    title: t`Add an alias to ${holder?.address ?? domain}`,
    fields: [
      field(t`Alias`, "alias", {}, t`Such as sales@${domain}, or *@${domain} for all unknown addresses.`),
      !holder && field(t`Account or team address`, "target"),
    ],
    verb: t`Add`,
    action: async ({ alias, target }, isRepeat) => {
      const address = inDomain(alias, domain);
      if (!isRepeat) await checkUnused(address);
      await call("PUT", pathOf("accounts", holder?.id ?? completed(target, domain), "aliases", address));
    },
    done: t`Added the alias.`,
  });
}

/** @param {{id: string, address: string}} holder @param {string} alias */
export function removeAliasButton(holder, alias) {
  const text = t`Its mail no longer reaches ${holder.address}.`;
  const remove = () =>
    askToDelete(t`Remove the alias ${alias}?`, t`Remove`, text, accountPath(holder, "aliases", alias), t`Removed ${alias}.`);
  return may("provision") && rowButton(t`Remove`, alias, remove);
}

/** @param {Account} account */
export function aliasesCard(account) {
  const list = table(account.aliases, t`The account has no other address.`, (alias) => ({
    [t`Alias`]: alias,
    [ACTION]: removeAliasButton(account, alias),
  }));
  return card(t`Aliases`, may("provision") && button(t`Add alias`, () => addAlias(domainOf(account.address), account)), list);
}
