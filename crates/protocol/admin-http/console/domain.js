// The list of domains, and the screen of one. Opening it reads one page of accounts, whatever its size.

import { bareDomain } from "./addresses.js";
import { addAlias, removeAliasButton } from "./aliases.js";
import { call, get, getOptional, getPage, PARTIAL } from "./api.js";
import { removalTab } from "./campaigns.js";
import { button } from "./dialogs.js";
import { box, element } from "./dom.js";
import { field, optionalField } from "./fields.js";
import { formatCount, formatSize, GIB, moment } from "./format.js";
import { ask, deleteOnce } from "./forms.js";
import { rich, t } from "./language.js";
import { purgeAccountButton, restoreAccountButton } from "./lifecycle.js";
import { accountsTab, exportButton, sortedIfWhole, summaryTiles } from "./lists.js";
import { aside, badge, partialNotice } from "./notices.js";
import { editQuota } from "./quota.js";
import { may, mayAddTo } from "./roles.js";
import { holderPath, pathOf, render, setLocation } from "./route.js";
import { teamsTab } from "./teams.js";
import { issueToken } from "./tokens.js";
import { ACTION, breadcrumbs, card, facts, gauge, link, loaded, pager, tabbed, table, titleBar } from "./ui.js";

/** @import { Account, Domain, HeldAddress, Page } from "./types.js" */

/** @param {Domain} domain */
function domainState({ suspended, unfinished, alias_of, hosted }) {
  if (unfinished) return badge("warning", suspended ? t`Partly suspended` : t`Change unfinished`);
  if (suspended) return badge("problem", t`Suspended`);
  if (alias_of) return badge("", t`Alias of ${alias_of}`);
  return hosted ? badge("ok", t`Active`) : badge("warning", t`Not hosted here`);
}

function addDomain() {
  ask({
    title: t`Add a domain`,
    fields: [
      field(t`Domain`, "name", {}, t`Such as example.org. Its MX record must name your mail servers.`),
      optionalField(
        t`Quota of new accounts in GiB`,
        "storage",
        { type: "number", min: "0.001", step: "any" },
        t`Leave it empty for the site's default.`,
      ),
      optionalField(t`Account limit`, "accounts", { type: "number", min: "1" }, t`Leave it empty for no limit.`),
    ],
    verb: t`Add`,
    action: async ({ name: typed, storage, accounts }, isRepeat) => {
      const name = bareDomain(typed);
      if (!isRepeat && (await getOptional(pathOf("domains", name)))) throw new Error(t`${name} exists already.`);
      /** @type {Domain} */
      const domain = await call("POST", "/domains", {
        name,
        default_quota: storage ? { storage_bytes: Math.round(Number(storage) * GIB) } : undefined,
        accounts_max: accounts ? Number(accounts) : undefined,
      });
      setLocation(pathOf("domains", domain.name));
    },
    done: t`Added the domain.`,
  });
}

/** @param {string} name */
function removeDomain(name) {
  ask({
    title: t`Remove ${name}?`,
    text: t`Its mail is no longer accepted here, its tokens end, and its removed accounts cannot be restored into it.`,
    verb: t`Remove`,
    isDestructive: true,
    action: async (_, isRepeat) => {
      await deleteOnce(pathOf("domains", name), isRepeat);
      setLocation("/domains");
    },
    done: t`Removed ${name}.`,
  });
}

/** Says that an outage has kept a change from some accounts. @param {Domain} domain */
function unfinishedNotice({ name, suspended, unfinished }) {
  if (!unfinished) return null;
  const finish = async () => {
    await call("PATCH", pathOf("domains", name), { suspended: (await get(pathOf("domains", name))).suspended });
    await render();
  };
  const text = suspended
    ? t`The suspension has not reached all accounts, so some can still log in.`
    : t`The last change has not reached all accounts, so some may still be locked out.`;
  return box("notice warning row spread", text, may("site") && button(t`Finish it`, finish, "primary"));
}

/** @param {Domain} domain */
function domainActions({ name, suspended, alias_of, accounts, teams }) {
  const verb = suspended ? t`Resume` : t`Suspend`;
  const change = () =>
    ask({
      title: suspended ? t`Resume ${name}?` : t`Suspend ${name}?`,
      text: suspended
        ? t`Accounts that were suspended one by one stay suspended.`
        : t`Nobody in it can log in until you resume it. Its mail is kept.`,
      verb,
      isDestructive: !suspended,
      action: () => call("PATCH", pathOf("domains", name), { suspended: !suspended }),
      done: suspended ? t`Resumed ${name}.` : t`Suspended ${name}.`,
    });
  return [
    !alias_of && button(t`Issue token`, () => issueToken(name)),
    !alias_of && button(suspended ? t`Resume domain` : t`Suspend domain`, change, suspended ? "" : "problem"),
    accounts + teams === 0 && button(t`Remove domain`, () => removeDomain(name), "problem"),
  ];
}

/** @param {Domain} domain */
function domainRecord(domain) {
  return {
    [t`Domain`]: domain.name,
    [t`State`]: domainState(domain).textContent,
    [t`Accounts`]: domain.accounts,
    [t`Sum of quotas`]: domain.assigned_bytes,
  };
}

/** @param {HeldAddress} alias */
function aliasRecord({ address, holder }) {
  return { [t`Alias`]: address, [t`Account`]: holder?.address ?? null };
}

export async function domainsScreen() {
  /** @type {Page<Domain>} */
  const page = await getPage("/domains", PARTIAL);
  const list = table(page.items, page.partial ? "" : t`There are no domains yet.`, (domain) => ({
    [t`Domain`]: link(pathOf("domains", domain.name), domain.name),
    [t`State`]: domainState(domain),
    [t`Accounts`]: gauge(domain.accounts, domain.accounts_max, formatCount),
  }));
  return [
    titleBar(
      t`Domains`,
      null,
      page.items.length > 0 && exportButton("domains", "/domains", {}, domainRecord),
      may("site") && button(t`Add domain`, addDomain, "primary"),
    ),
    partialNotice(page),
    element("section", {}, list, pager(page)),
  ];
}

/** @param {Domain} domain */
async function aliasesTab(domain) {
  const { name } = domain;
  /** @type {Page<HeldAddress>} */
  const page = await getPage(pathOf("domains", name, "aliases"));
  const list = table(
    sortedIfWhole(page, ({ address }) => address),
    t`None. An alias is a further address of an account.`,
    ({ address, holder }) => ({
      [t`Alias`]: [
        address,
        aside(holder ? rich`to ${link(holderPath(holder), holder.address)}` : t`to an account outside your domains`),
      ],
      [ACTION]: holder && removeAliasButton(holder, address),
    }),
  );
  const actions = [
    page.items.length > 0 && exportButton(`${name}-aliases`, pathOf("domains", name, "aliases"), {}, aliasRecord),
    mayAddTo(domain) && button(t`Add alias`, () => addAlias(name), "primary"),
  ];
  return card(t`Aliases`, actions, list, pager(page));
}

/** @param {Domain} domain */
async function removedAccountsTab({ name }) {
  /** @type {Page<Account>} */
  const page = await getPage(pathOf("domains", name, "removed-accounts"));
  const list = table(
    sortedIfWhole(page, ({ address }) => address),
    t`There is no removed account to restore.`,
    (account) => ({
      [t`Address`]: account.address,
      [t`Storage`]: formatSize(account.usage.storage_bytes),
      [t`Kept until`]: account.purge_after && moment(account.purge_after),
      [ACTION]: [restoreAccountButton(account), purgeAccountButton(account)],
    }),
  );
  return card(t`Removed accounts`, null, list, pager(page));
}

/** @param {Domain} domain */
async function usageTab(domain) {
  const quota = domain.default_quota;
  const edit = () =>
    editQuota(t`Quota of new accounts in ${domain.name}`, quota, t`Leave a field empty for the site's default.`, {
      read: async () => (await get(pathOf("domains", domain.name))).default_quota,
      save: (change) => call("PATCH", pathOf("domains", domain.name), { default_quota: change }),
    });
  const usage = facts({
    [t`Accounts`]: gauge(domain.accounts, domain.accounts_max, formatCount),
    [t`Team addresses`]: formatCount(domain.teams),
    [t`Sum of quotas`]: gauge(domain.assigned_bytes, domain.assigned_bytes_max, formatSize),
  });
  const defaults = facts({
    [t`Storage`]: quota.storage_bytes === null ? t`The site's default` : formatSize(quota.storage_bytes),
    [t`Messages`]: quota.messages === null ? t`The site's default` : formatCount(quota.messages),
  });
  const cards = [
    card(t`Usage`, null, usage),
    card(t`Quota of new accounts`, may("provision") && button(t`Edit quota`, edit), defaults),
  ];
  return loaded(summaryTiles(domain), box("columns", cards));
}

/** @param {string} name */
export async function domainScreen(name) {
  /** @type {Domain} */
  const domain = await get(pathOf("domains", name));
  const tabs = await tabbed(pathOf("domains", domain.name), domain, {
    accounts: [t`Accounts`, accountsTab],
    aliases: [t`Aliases`, aliasesTab],
    "team-addresses": [t`Team addresses`, teamsTab],
    usage: [t`Usage`, usageTab],
    "removed-accounts": [t`Removed accounts`, removedAccountsTab],
    "remove-mail": may("provision") && [t`Remove mail`, removalTab],
  });
  return [
    breadcrumbs(),
    titleBar(domain.name, domainState(domain), may("site") && domainActions(domain)),
    unfinishedNotice(domain),
    ...tabs,
  ];
}
