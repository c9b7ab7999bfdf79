// The screen of an account, for staff and for its owner.

/** @param {Account} account */
function accountState({ state }) {
  return badge(state === "active" ? "ok" : "problem", capitalised(state));
}

/** The usual causes of a ticket. @param {Account} account */
function accountWarnings({ state, suspended_by_domain, temporary_password, usage, quota }) {
  const share = Math.max(usage.storage_bytes / (quota.storage_bytes ?? Infinity), usage.messages / (quota.messages ?? Infinity));
  const suspension = suspended_by_domain
    ? "Its domain is suspended, which only the site can change."
    : "An administrator can resume it under Settings.";
  const temporary = isOwner()
    ? "Your help desk has set this password. Change it now; until then you cannot add app passwords or a forward."
    : "The password is temporary: the owner has not changed it yet.";
  return [
    state === "suspended" && notice("problem", `Nobody can log in to this account. ${suspension}`),
    share >= 0.9 &&
      notice(
        share >= 1 ? "problem" : "warning",
        `The account is ${share >= 1 ? "full" : "nearly full"}. See Folders for what takes the space.`,
      ),
    temporary_password && notice("warning", temporary),
  ];
}

/** @param {Account} account */
function summaryCard(account) {
  const { usage, quota } = account;
  const edit = () =>
    editQuota(`Quota of ${account.address}`, quota, "Leave a field empty for no limit.", (change) =>
      call("PATCH", accountPath(account, "quota"), change),
    );
  return card(
    "Account",
    may("provision") && button("Edit quota", edit),
    facts({
      Storage: gauge(usage.storage_bytes, quota.storage_bytes, formatSize),
      Messages: gauge(usage.messages, quota.messages, formatCount),
      Aliases: account.aliases.join(", "),
      "Last login": day(account.last_login),
      "Logins from": account.networks.join(", ") || "Any network",
      Password: account.from_source && "Held by the site's directory; change it there",
      Created: day(account.created),
    }),
  );
}

/** @param {Account} account */
function overviewTab(account) {
  return loaded(box("columns", summaryCard(account), protocolsCard(account)), mayOrOwns("support") && loginsCard(account));
}

/** @param {Account} account */
async function foldersTab(account) {
  /** @type {Page<Mailbox>} */
  const { items } = await get(accountPath(account, "mailboxes"));
  items.sort((one, other) => other.storage_bytes - one.storage_bytes);
  const list = table(items, "There are no folders.", ({ name, storage_bytes, messages, marked_deleted }) => ({
    Folder: name,
    Size: formatSize(storage_bytes),
    Messages: formatCount(messages),
    "Marked as deleted": marked_deleted > 0 && formatCount(marked_deleted),
  }));
  const total = box("", gauge(account.usage.storage_bytes, account.quota.storage_bytes, formatSize));
  const hasHidden = items.some((mailbox) => mailbox.marked_deleted);
  return [
    may("support") && clutterCard(account),
    card(
      "Folders",
      total,
      list,
      hasHidden && hint("Many programs hide mail that is marked as deleted, but it counts against the quota."),
    ),
  ];
}

/** @param {Account} account */
function accountActions(account) {
  if (isOwner()) return !account.from_source && button("Change password", () => changeOwnPassword(account), "primary");
  return (
    may("support") && [
      !account.from_source && button("Reset password", () => resetPassword(account)),
      button("Secure account", () => secureAccount(account), "problem"),
    ]
  );
}

/** @param {string} id */
async function accountScreen(id) {
  /** @type {Account} */
  const account = await get(accountPath({ id }));
  const tabs = await tabbed(accountPath(account), account, {
    Overview: overviewTab,
    Folders: mayOrOwns("support") && foldersTab,
    History: mayOrOwns("support") && historyTab,
    "Deleted mail": deletedTab,
    Access: accessTab,
    Settings: settingsTab,
  });
  return [
    !isOwner() && breadcrumbs(domainOf(account.address)),
    titleBar(account.address, accountState(account), accountActions(account)),
    ...accountWarnings(account),
    ...tabs,
  ];
}
