// Finds an account or team by any of its addresses, accounts by a part of theirs, and domains by their beginning.

/** A search without a domain looks into this many of the largest, and shows this many accounts of each. */
const SEARCHED_DOMAINS_MAX = 30;
const FOUND_MAX = 20;

function searchForm() {
  const label = t`Name, address or domain`;
  const text = input({
    type: "search",
    name: "text",
    required: true,
    placeholder: label,
    "aria-label": label,
  });
  return onSubmit(element("form", { role: "search" }, text, element("button", {}, terse("search", t`Find`))), () => {
    // Requests often have the form "Anna <anna@example.org>".
    const wanted = (text.value.match(/<([^<>]+@[^<>]+)>\s*$/)?.[1] ?? text.value).trim().replace(/^@|@$/g, "");
    text.value = "";
    go(pathOf("find", wanted));
  });
}

/** Replaces the search in the browser's history, so that Back does not repeat it. @param {string} hash @param {string} path */
function arriveAt(hash, path) {
  if (location.hash === hash) history.replaceState(null, "", `#${path}`);
}

/** Returns `null` unless the caller may see something under this name. @param {string} path */
function getVisible(path) {
  return get(path).catch((error) => ([403, 404, 422].includes(error.status) ? null : Promise.reject(error)));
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
  const words = name
    .normalize("NFD")
    .replace(/\p{M}/gu, "")
    .split(/[\s,]+/, 8)
    .filter(Boolean);
  const page = words.length ? await accountsContaining(domain, words.join(" ")) : null;
  if (page && !page.next && words.join(" ") === name) return { accounts: page.items, note: null, partial: page.partial };
  // The beginning also finds an address with accents.
  const beginning = await accountsBeginning(domain, name.replace(/\s+/g, "."));
  const others = (page?.items ?? []).filter(({ id }) => !beginning.accounts.some((known) => known.id === id));
  const cut = page?.next && hint(t`More addresses may match in ${domain}. Type more of the name.`);
  return {
    accounts: [...beginning.accounts, ...others],
    note: beginning.note || cut,
    partial: beginning.partial || page?.partial,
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
  const [domains, held, lists] = await Promise.all([
    domainsBeginning(name),
    Promise.all((isOneWord ? names : []).map((one) => getUnlessSlow(pathOf("addresses", `${name}@${one}`)))),
    Promise.all(names.map((one) => accountsLike(one, name))),
  ]);
  const accounts = lists.flatMap((list) => list.accounts).sort((one, other) => one.address.localeCompare(other.address, LOCALE));
  /** @type {string[]} */
  const exact = held.flatMap((one) => one?.address ?? []);
  const isPartial = partial || [domain, account, ...held].includes(undefined) || lists.some((list) => list.partial);
  if (isAll && !isPartial && exact.length === 1 && accounts.every(({ address }) => address === exact[0]))
    return addressScreen(exact[0]);
  const others = exact.filter((address) => !accounts.some((listed) => listed.address === address));
  const isEmpty = !isPartial && !accounts.length && !others.length && !domains.length && lists.every(({ note }) => !note);
  const results = [
    partialNotice({ partial: isPartial }),
    table(accounts, "", accountCells),
    ...lists.map(({ note }) => note),
    table(others, "", (address) => ({ [t`Alias, team or removed account`]: link(pathOf("find", address), address) })),
    table(domains, "", (one) => ({ [t`Domain`]: link(pathOf("domains", one), one) })),
    isEmpty && hint(t`No address has this. Check the spelling. An alias or team needs its whole name.`),
    !isAll && coverage(names, name.replace(/\s+/g, ".")),
  ];
  return [breadcrumbs(), heading(text), element("section", {}, results)];
}

/** The help desk's first screen. */
function searchScreen() {
  return [
    heading(t`Find a customer`),
    element("section", { class: "narrow" }, searchForm(), hint(t`Such as Anne Martin, anne@example.org or example.org.`)),
  ];
}

/** @param {Holder} holder */
function holderPath({ id, address, team, removed }) {
  return removed ? pathOf("find", address) : pathOf(team ? "teams" : "accounts", id);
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
  const { accounts, note } = await accountsBeginning(domainOf(address), address.replace(/@.*/, ""));
  return [
    breadcrumbs(),
    heading(address),
    notice("warning", t`Nobody has this address. Check the spelling, or look through its domain.`),
    near?.holder && paragraph(rich`Mail for ${near.address} goes to ${link(holderPath(near.holder), near.holder.address)}.`),
    accounts.length > 0 && card(t`Addresses that begin like this`, null, table(accounts, "", accountCells), note),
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
