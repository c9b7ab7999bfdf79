// The list of domains, and the screen of one. Opening it reads one page of accounts, whatever its size.

/** @param {Domain} domain */
function domainState({ suspended, alias_of, hosted }) {
  if (suspended) return badge("problem", "Suspended");
  if (alias_of) return `Alias of ${alias_of}`;
  return hosted ? badge("ok", "Active") : badge("warning", "Not hosted here");
}

function addDomain() {
  ask({
    title: "Add a domain",
    fields: field("Domain", "name", {}, "Such as example.org. Its MX record must name your mail servers."),
    verb: "Add",
    action: async ({ name }) => {
      /** @type {Domain} */
      const domain = await call("POST", "/domains", { name: name.trim() });
      setLocation(pathOf("domains", domain.name));
    },
    done: "Added the domain.",
  });
}

/** @param {Domain} domain */
function domainActions({ name, suspended }) {
  const verb = suspended ? "Resume" : "Suspend";
  const change = () =>
    ask({
      title: `${verb} ${name}?`,
      text: suspended
        ? "Accounts that were suspended one by one stay suspended."
        : "Nobody in it can log in until you resume it. Its mail is kept.",
      verb,
      isDestructive: !suspended,
      action: () => call("PATCH", pathOf("domains", name), { suspended: !suspended }),
      done: `${name} is ${suspended ? "active" : "suspended"}.`,
    });
  return [button("Issue token", () => issueToken(name)), button(`${verb} domain`, change, suspended ? "" : "problem")];
}

async function domainsScreen() {
  /** @type {Page<Domain>} */
  const page = await getPage("/domains");
  const list = table(page.items, "There are no domains yet.", (domain) => ({
    Domain: link(pathOf("domains", domain.name), domain.name),
    State: domainState(domain),
    Accounts: gauge(domain.accounts, domain.accounts_max, formatCount),
  }));
  return [
    titleBar("Domains", null, may("site") && [button("Add domain", addDomain, "primary"), button("Tokens", () => go("/tokens"))]),
    hint("To open an account, enter any of its addresses above."),
    element("section", {}, list, pager(page)),
  ];
}

/** @param {Domain} domain */
async function accountsTab({ name, accounts }) {
  /** @type {Page<Account>} */
  const page = await getPage(pathOf("domains", name, "accounts"));
  const isWhole = !page.next && !route().query.after;
  // The API lists by ID. Sorting one of several pages would suggest that an account is missing.
  if (isWhole) page.items.sort((one, other) => one.address.localeCompare(other.address));
  const list = table(page.items, "There are no accounts yet.", (account) => ({
    Address: link(accountPath(account), account.address),
    State: accountState(account),
    Storage: gauge(account.usage.storage_bytes, account.quota.storage_bytes, formatSize),
    "Last login": day(account.last_login),
  }));
  const order =
    !isWhole && hint(`${counted(accounts, "account")}, in no particular order. To find one, enter its address above.`);
  return card("Accounts", may("provision") && button("Add account", () => addAccount(name), "primary"), order, list, pager(page));
}

/** @param {Domain} domain */
async function aliasesTab({ name }) {
  /** @type {Page<HeldAddress>} */
  const page = await getPage(pathOf("domains", name, "aliases"));
  const list = table(page.items, "None. An alias is a further address of an account.", ({ address, holder }) => ({
    Alias: [address, aside("to ", holder ? link(holderPath(holder), holder.address) : "an account outside your domains")],
    Action: holder && removeAliasButton(holder, address),
  }));
  return card("Aliases", may("provision") && button("Add alias", () => addAlias(name), "primary"), list, pager(page));
}

/** @param {Domain} domain */
async function removedAccountsTab({ name }) {
  /** @type {Page<Account>} */
  const page = await getPage(pathOf("domains", name, "removed-accounts"));
  const list = table(page.items, "There is no removed account to restore.", (account) => ({
    Address: account.address,
    Storage: formatSize(account.usage.storage_bytes),
    "Kept until": account.purge_after && moment(account.purge_after),
    Action: restoreAccountButton(account),
  }));
  return card("Removed accounts", null, list, pager(page));
}

/** The sum reads every account, so a large domain gets it only on request. @param {Domain} domain */
async function storedMail({ name, accounts }) {
  const result = element("div", { "aria-live": "polite" });
  const addUp = async () => {
    /** @type {Usage} */
    const usage = await get(pathOf("domains", name, "usage"));
    fill(result, `${formatSize(usage.storage_bytes)} in ${counted(usage.messages, "message")}`);
  };
  if (accounts <= Number(PAGE_ITEMS)) await addUp();
  else fill(result, button("Add up", addUp));
  return result;
}

/** @param {Domain} domain */
async function usageTab(domain) {
  const quota = domain.default_quota;
  const edit = () =>
    editQuota(`Quota of new accounts in ${domain.name}`, quota, "Leave a field empty for the site's default.", (change) =>
      call("PATCH", pathOf("domains", domain.name), { default_quota: change }),
    );
  const usage = facts({
    Accounts: gauge(domain.accounts, domain.accounts_max, formatCount),
    "Team addresses": formatCount(domain.teams),
    "Sum of quotas": gauge(domain.assigned_bytes, domain.assigned_bytes_max, formatSize),
    "Stored mail": await storedMail(domain),
  });
  const defaults = facts({
    Storage: quota.storage_bytes === null ? "The site's default" : formatSize(quota.storage_bytes),
    Messages: quota.messages === null ? "The site's default" : formatCount(quota.messages),
  });
  return box(
    "columns",
    card("Usage", null, usage),
    card("Quota of new accounts", may("provision") && button("Edit quota", edit), defaults),
  );
}

/** @param {string} name */
async function domainScreen(name) {
  /** @type {Domain} */
  const domain = await get(pathOf("domains", name));
  const tabs = await tabbed(pathOf("domains", domain.name), domain, {
    Accounts: accountsTab,
    Aliases: aliasesTab,
    "Team addresses": teamsTab,
    Usage: usageTab,
    "Removed accounts": removedAccountsTab,
    "Remove mail": may("provision") && removalTab,
  });
  return [
    breadcrumbs(),
    titleBar(domain.name, domainState(domain), may("site") && !domain.alias_of && domainActions(domain)),
    ...tabs,
  ];
}
