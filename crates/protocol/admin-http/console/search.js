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
    if (wanted.includes("@")) go(pathOf("find", wanted));
    else go(pathOf(wanted.includes(".") ? "domains" : "accounts", wanted));
  });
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
