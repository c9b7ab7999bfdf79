// Finds an account or team by any of its addresses, accounts by a part of theirs, and domains by their beginning.

import { accountScreen } from "./account.js";
import { addressesExcept, bareAddress, domainOf, searchKey, searchWords, untypeset } from "./addresses.js";
import { get, getOptional, getVisible, PARTIAL, patiently } from "./api.js";
import { element, present } from "./dom.js";
import { domainScreen } from "./domain.js";
import { input, onSubmit } from "./fields.js";
import { terse } from "./icons.js";
import { LOCALE, rich, t } from "./language.js";
import { purgeAccountButton, restoreAccountButton } from "./lifecycle.js";
import { accountCells, unlessPending } from "./lists.js";
import { badge, hint, notice, PATIENCE_MS, paragraph, partialNotice } from "./notices.js";
import { current, isSiteStaff } from "./roles.js";
import { accountPath, go, holderPath, pathOf, withQuery } from "./route.js";
import { teamScreen } from "./teams.js";
import { breadcrumbs, card, heading, link, table, titleBar } from "./ui.js";

/** @import { Content } from "./dom.js" */
/** @import { Query } from "./route.js" */
/** @import { Account, Domain, HeldAddress, Page } from "./types.js" */

/** A search without a domain looks into this many of the largest, and shows this many accounts of each. */
const SEARCHED_DOMAINS_MAX = 30;
const FOUND_MAX = 20;
const REMOVED_SEARCHED_MAX = "1000";

export function searchForm() {
  const label = t`Name, address or domain`;
  const text = input({
    type: "search",
    name: "text",
    required: true,
    placeholder: label,
    "aria-label": label,
  });
  return onSubmit(element("form", { role: "search" }, text, element("button", {}, terse("search", t`Find`))), () => {
    const wanted = text.value.trim();
    text.value = "";
    go(pathOf("find", wanted));
  });
}

/** Replaces the search in the browser's history, so that Back does not repeat it. @param {string} hash @param {string} path */
function arriveAt(hash, path) {
  if (location.hash === hash) history.replaceState(null, "", `#${path}`);
}

/** Like `getVisible`, for one of many lookups: gives `undefined` instead of waiting for an unavailable group. @param {string} path */
function getUnlessSlow(path) {
  const late = new Promise((resolve) => setTimeout(resolve, 2 * PATIENCE_MS));
  return Promise.race([
    getVisible(path).catch((error) => (error.code === "unavailable" ? undefined : Promise.reject(error))),
    late,
  ]);
}

/** Returns `null` while the domain has no sorted list. @param {string} domain @param {Query} filter @returns {Promise<Page<Account>?>} */
function matchingAccounts(domain, filter) {
  const query = { order: "address", ...filter, limit: String(FOUND_MAX), ...PARTIAL };
  return unlessPending(patiently(() => get(pathOf("domains", domain, "accounts"), query))).catch((error) => {
    // The matches in other domains are still worth showing.
    if (error.code === "unavailable") return { items: [], next: null, partial: true };
    return error.status === 404 ? { items: [], next: null } : Promise.reject(error);
  });
}

/** Lists the accounts of a domain that begin with a text. @param {string} domain @param {string} prefix */
async function accountsBeginning(domain, prefix) {
  const page = await matchingAccounts(domain, { prefix });
  const more = page?.next && paragraph(link(withQuery(pathOf("domains", domain, "accounts"), { prefix }), t`More in ${domain}`));
  const note = page ? more : hint(t`In ${domain}, only whole addresses can be found for now.`);
  return { accounts: page?.items ?? [], note, partial: page?.partial };
}

/** A page covers only some addresses of a large domain, so it reads on. @param {string} domain @param {string} contains */
async function accountsContaining(domain, contains) {
  const { hash } = location;
  const found = await matchingAccounts(domain, { contains });
  while (found?.next && found.items.length < FOUND_MAX && location.hash === hash) {
    const page = await matchingAccounts(domain, { contains, after: found.next });
    found.items.push(...(page?.items ?? []));
    found.next = page?.next ?? null;
    found.partial ||= !page || page.partial;
  }
  return found;
}

/** Lists the accounts of a domain that have the words of a name, such as anne.martin for "Anne Martin". @param {string} domain @param {string} name */
async function accountsLike(domain, name) {
  const words = searchWords(name);
  const page = words.length ? await accountsContaining(domain, words.join(" ")) : null;
  if (page && !page.next) return { accounts: page.items, note: null, partial: page.partial };
  // The best matches may be beyond the end of that list.
  const beginning = await accountsBeginning(domain, name.replace(/\s+/g, "."));
  const others = (page?.items ?? []).filter(({ id }) => !beginning.accounts.some((known) => known.id === id));
  const cut = page?.next && hint(t`More addresses may match in ${domain}. Type more of the name.`);
  return {
    accounts: [...beginning.accounts, ...others],
    note: beginning.note || cut,
    partial: beginning.partial || page?.partial,
  };
}

/** Lists the removed accounts of a domain that have the words of a name. No index has them. @param {string} domain @param {string} name */
async function removedLike(domain, name) {
  const path = pathOf("domains", domain, "removed-accounts");
  /** @type {Page<Account> | null | undefined} */
  const page = await patiently(() => getUnlessSlow(withQuery(path, { limit: REMOVED_SEARCHED_MAX })));
  const words = searchWords(name);
  const matches = (/** @type {string} */ local) => words.length > 0 && words.every((word) => local.includes(word));
  return {
    addresses: (page?.items ?? []).map(({ address }) => address).filter((address) => matches(searchKey(address.split("@")[0]))),
    note: page?.next && paragraph(link(path, t`Not all removed accounts of ${domain} were searched.`)),
    partial: page === undefined,
  };
}

/** Returns the domains in which to look for a name, and whether those are all. */
async function searchedDomains() {
  /** @type {Page<Domain>} */
  const { items, next, partial } = await get("/domains", { largest: "true", limit: String(SEARCHED_DOMAINS_MAX), ...PARTIAL });
  return { names: items.map(({ name }) => name), isAll: !next, partial };
}

/** @param {string[]} names @param {string} name */
function coverage(names, name) {
  const advice = t`Only the ${names.length} largest domains were searched. For another, add it, as in ${`${name}@example.org`}.`;
  return element("details", {}, element("summary", { class: "hint" }, advice), hint(names.toSorted().join(", ")));
}

/** @param {string} prefix @returns {Promise<string[]>} */
async function domainsBeginning(prefix) {
  /** @type {Page<Domain>} */
  const { items } = await get("/domains", { after: prefix, limit: String(FOUND_MAX), ...PARTIAL });
  return items.map(({ name }) => name).filter((name) => name.startsWith(prefix));
}

/** Looks for a domain, an account's ID, a part of an address, or the beginning of a domain. @param {string} text @returns {Promise<Content>} */
async function nameScreen(text) {
  const hash = location.hash;
  const name = text.toLowerCase();
  const own = current.login?.domains ?? [];
  const isOneWord = !/\s/.test(name);
  // To a customer's staff, anne.martin is a person. Asking for such a domain would be logged as a denial.
  const mayBeDomain = isSiteStaff() || own.includes(name) || /[^ -~]/.test(name);
  /** @type {Domain | null | undefined} */
  const domain = mayBeDomain && name.includes(".") ? await getUnlessSlow(pathOf("domains", name)) : null;
  if (domain) {
    arriveAt(hash, pathOf("domains", domain.name));
    return domainScreen(domain.name);
  }
  /** @type {Account | null | undefined} */
  const account = isSiteStaff() || /^[0-9a-f]{32}$/.test(name) ? await getUnlessSlow(pathOf("accounts", name)) : null;
  if (account) {
    arriveAt(hash, accountPath(account));
    return accountScreen(account.id);
  }
  const { names, isAll, partial } = await searchedDomains();
  const [domains, held, lists, removed] = await Promise.all([
    domainsBeginning(name),
    Promise.all((isOneWord ? names : []).map((one) => getUnlessSlow(pathOf("addresses", `${name}@${one}`)))),
    Promise.all(names.map((one) => accountsLike(one, name))),
    Promise.all(names.map((one) => removedLike(one, name))),
  ]);
  const accounts = lists.flatMap((list) => list.accounts).sort((one, other) => one.address.localeCompare(other.address, LOCALE));
  /** @type {string[]} */
  const exact = held.flatMap((one) => one?.address ?? []);
  const unlisted = addressesExcept(
    Array.from(new Set([...exact, ...removed.flatMap((list) => list.addresses)])),
    accounts.map(({ address }) => address),
  );
  const notes = present([...lists, ...removed].map(({ note }) => note));
  const isPartial =
    partial || [domain, account, ...held].includes(undefined) || [...lists, ...removed].some((list) => list.partial);
  if (isAll && !isPartial && exact.length === 1 && accounts.length + unlisted.length === 1) return addressScreen(exact[0]);
  const isEmpty = !isPartial && !accounts.length && !unlisted.length && !domains.length && !notes.length;
  const results = [
    partialNotice({ partial: isPartial }),
    table(accounts, "", accountCells),
    ...notes,
    table(unlisted, "", (address) => ({ [t`Alias, team or removed account`]: link(pathOf("find", address), address) })),
    table(domains, "", (one) => ({ [t`Domain`]: link(pathOf("domains", one), one) })),
    isEmpty && hint(t`No address has this. Check the spelling. An alias or team needs its whole name.`),
    !isAll && coverage(names, name.replace(/\s+/g, ".")),
  ];
  return [breadcrumbs(), heading(text), element("section", {}, results)];
}

/** The help desk's first screen. */
export function searchScreen() {
  return [
    heading(t`Find a customer`),
    element("section", { class: "narrow" }, searchForm(), hint(t`Such as Anne Martin, anne@example.org or example.org.`)),
  ];
}

/** Also looks in the domain of which the address's domain is an alias. @param {string} address @returns {Promise<HeldAddress?>} */
async function lookUp(address) {
  const held = await getOptional(pathOf("addresses", address));
  if (held) return held;
  /** @type {Domain?} */
  const domain = await getOptional(pathOf("domains", domainOf(address)));
  return domain?.alias_of ? getOptional(pathOf("addresses", address.replace(/[^@]*$/, domain.alias_of))) : null;
}

/** Only suggests accounts: a typing error must not open that of the catch-all. @param {string} address */
async function unknownAddressScreen(address) {
  const base = address.replace(/\+.*@/, "@");
  const near = (base !== address && (await lookUp(base))) || (await lookUp(`*@${domainOf(address)}`));
  const [domain, local] = [domainOf(address), address.replace(/@.*/, "")];
  const beginning = await accountsBeginning(domain, local);
  const { accounts, note, partial } = beginning.accounts.length ? beginning : await accountsLike(domain, local);
  return [
    breadcrumbs(),
    heading(address),
    notice("warning", t`Nobody has this address. Check the spelling, or look through its domain.`),
    near?.holder && paragraph(rich`Mail for ${near.address} goes to ${link(holderPath(near.holder), near.holder.address)}.`),
    partialNotice({ partial: partial || beginning.partial }),
    accounts.length > 0 && card(t`Similar addresses`, null, table(accounts, "", accountCells), note),
  ];
}

/** An address and its account are in different groups. If the former does not answer, its domain's list may. @param {string} address */
async function lookUpSomehow(address) {
  const direct = lookUp(address);
  const late = new Promise((resolve) => setTimeout(resolve, PATIENCE_MS));
  const early = await Promise.race([direct, late]);
  if (early !== undefined) return direct;
  const listed = accountsBeginning(domainOf(address), address.replace(/@.*/, "")).then(({ accounts }) => {
    const account = accounts.find((one) => one.address === address.toLowerCase());
    return account ? { address, holder: { id: account.id, address: account.address, team: false, removed: false } } : direct;
  });
  return Promise.race([direct, listed.catch(() => direct)]);
}

/** @param {string} address */
async function addressScreen(address) {
  const hash = location.hash;
  const held = await lookUpSomehow(address);
  if (!held) return unknownAddressScreen(address);
  const { holder } = held;
  if (!holder) throw new Error(t`${address} is an alias of an account outside your domains. Ask the site's staff.`);
  if (holder.removed) {
    return [
      breadcrumbs(domainOf(holder.address)),
      titleBar(
        holder.address,
        badge("problem", t`Removed`),
        !holder.team && [restoreAccountButton(holder), purgeAccountButton(holder)],
      ),
      !holder.team && hint(t`The domain's administrator can restore this account until its retention period ends.`),
    ];
  }
  // The ID stays with the account if it is renamed.
  arriveAt(hash, holderPath(holder));
  return holder.team ? teamScreen(holder.id) : accountScreen(holder.id);
}

/** @param {string} text What was typed into the search field, or follows #/find/ in a link. */
export function foundScreen(text) {
  const wanted = /@|^mailto:/i.test(text) ? bareAddress(text).replace(/^@|@$/g, "") : untypeset(text).trim();
  return wanted.includes("@") ? addressScreen(wanted) : nameScreen(wanted);
}
