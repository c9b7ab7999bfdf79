// Finds an account or team by any of its addresses.

function searchForm() {
  const label = "Address, alias or domain";
  const text = input({
    type: "search",
    name: "text",
    required: true,
    inputmode: "email",
    placeholder: label,
    "aria-label": label,
  });
  return onSubmit(element("form", { role: "search" }, text, element("button", {}, "Find")), () => {
    // Tickets often have the form "Anna <anna@example.org>".
    const wanted = (text.value.match(/<([^<>]+@[^<>]+)>\s*$/)?.[1] ?? text.value).trim();
    text.value = "";
    go(searchPath(wanted));
  });
}

/** To a customer's staff, a name such as anne.martin is a person in their domains. @param {string} wanted */
function searchPath(wanted) {
  const domains = current.login?.domains ?? [];
  if (wanted.includes("@") || (domains.length && !domains.includes(wanted.toLowerCase()))) return pathOf("find", wanted);
  return pathOf(wanted.includes(".") ? "domains" : "accounts", wanted);
}

/** Looks for a local part in each of the caller's domains. @param {string} name @returns {Promise<Content>} */
async function namesakesScreen(name) {
  const found = await Promise.all((current.login?.domains ?? []).map((domain) => lookUp(`${name}@${domain}`)));
  const addresses = [...new Set(found.flatMap((held) => held?.address ?? []))];
  if (addresses.length === 1) return searchScreen(addresses[0]);
  if (!addresses.length) {
    // It may be an account's ID, or another spelling of a domain.
    const path = pathOf(name.includes(".") ? "domains" : "accounts", name);
    const other = await get(path).catch((error) => ([403, 404, 422].includes(error.status) ? null : Promise.reject(error)));
    if (other) return name.includes(".") ? domainScreen(name) : accountScreen(name);
  }
  const list = table(addresses, "Nobody in your domains has this name. Check the spelling.", (address) => ({
    Address: link(pathOf("find", address), address),
  }));
  return [breadcrumbs(), heading(name), list];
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

/** Only suggests an account: a typing error must not open that of the catch-all. @param {string} address */
async function unknownAddressScreen(address) {
  const base = address.replace(/\+.*@/, "@");
  const near = (base !== address && (await lookUp(base))) || (await lookUp(`*@${domainOf(address)}`));
  return [
    breadcrumbs(),
    heading(address),
    notice("warning", "Nobody has this address. Check the spelling, or look through its domain."),
    near?.holder && paragraph(`Mail for ${near.address} goes to `, link(holderPath(near.holder), near.holder.address), "."),
  ];
}

/** @param {string} address */
async function searchScreen(address) {
  const hash = location.hash;
  const held = await lookUp(address);
  if (!held) return unknownAddressScreen(address);
  const { holder } = held;
  if (!holder) throw new Error(`${address} is an alias of an account outside your domains. Ask the site's staff.`);
  if (holder.removed) {
    return [
      breadcrumbs(domainOf(holder.address)),
      titleBar(holder.address, badge("problem", "Removed"), !holder.team && restoreAccountButton(holder)),
      !holder.team && hint("The domain's administrator can restore this account until its retention period ends."),
    ];
  }
  // The ID stays with the account if it is renamed. Replacing the entry keeps Back working.
  if (location.hash === hash) history.replaceState(null, "", `#${holderPath(holder)}`);
  return holder.team ? teamScreen(holder.id) : accountScreen(holder.id);
}
