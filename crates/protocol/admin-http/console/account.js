// The screen of an account, for staff.

const ACCOUNT_STATES = { active: t`Active`, suspended: t`Suspended`, removed: t`Removed` };

/** @param {Account} account */
function accountState({ state }) {
  return badge(state === "active" ? "ok" : "problem", ACCOUNT_STATES[state]);
}

/** The usual causes of a ticket. @param {Account} account */
function accountWarnings(account) {
  const { state, suspended_by_domain, temporary_password, usage, quota } = account;
  const share = Math.max(usage.storage_bytes / (quota.storage_bytes ?? Infinity), usage.messages / (quota.messages ?? Infinity));
  const suspension = suspended_by_domain
    ? t`Its domain is suspended, which only the site can change.`
    : t`An administrator can resume it under Settings.`;
  const temporary = isOwner()
    ? t`Your help desk has set this password. Change it now; until then you cannot add app passwords or a forward.`
    : t`The password is temporary: the owner has not changed it yet.`;
  return [
    state === "suspended" && notice("problem", sentences(t`Nobody can log in to this account.`, suspension)),
    share >= 0.9 &&
      notice(
        share >= 1 ? "problem" : "warning",
        share >= 1 ? t`The account is full, so new mail is not delivered.` : t`The account is nearly full.`,
        " ",
        mayOrOwns("support") && link(accountPath(account, "folders"), t`See what takes the space`),
      ),
    temporary_password && notice("warning", temporary),
  ];
}

/** @param {Account} account */
async function summaryCard(account) {
  const { usage, quota } = account;
  const edit = () =>
    editQuota(t`Quota of ${account.address}`, quota, t`Leave a field empty for no limit.`, (change) =>
      call("PATCH", accountPath(account, "quota"), change),
    );
  return card(
    t`Account`,
    may("provision") && button(t`Edit quota`, edit),
    facts({
      [t`Storage`]: gauge(usage.storage_bytes, quota.storage_bytes, formatSize),
      [t`Messages`]: gauge(usage.messages, quota.messages, formatCount),
      [t`Aliases`]: account.aliases.join(", "),
      [t`Forwarded to`]: await forwardTargets(account),
      [t`Last login`]: day(account.last_login),
      [t`Logins from`]: account.networks.join(", ") || t`Any network`,
      [t`Password`]: passwordElsewhere(account),
      [t`Created`]: day(account.created),
    }),
  );
}

/** @param {Account} account */
async function overviewTab(account) {
  const summary = box("columns", await summaryCard(account), protocolsCard(account));
  return loaded(summary, exitsCard(account), may("support") && loginsCard(account));
}

/** @param {Account} account */
async function foldersTab(account) {
  /** @type {Page<Mailbox>} */
  const { items } = await get(accountPath(account, "mailboxes"));
  items.sort((one, other) => other.storage_bytes - one.storage_bytes);
  const list = table(items, t`There are no folders.`, ({ name, storage_bytes, messages, marked_deleted }) => ({
    [t`Folder`]: name,
    [t`Size`]: formatSize(storage_bytes),
    [t`Messages`]: formatCount(messages),
    [t`Marked as deleted`]: marked_deleted > 0 && formatCount(marked_deleted),
  }));
  const total = box("", gauge(account.usage.storage_bytes, account.quota.storage_bytes, formatSize));
  const hasHidden = items.some((mailbox) => mailbox.marked_deleted);
  return [
    clutterCard(account, items),
    card(
      t`Folders`,
      total,
      list,
      hasHidden && hint(t`Many programs hide mail that is marked as deleted, but it counts against the quota.`),
    ),
  ];
}

/** @param {Account} account */
function accountActions(account) {
  return (
    may("support") && [
      !passwordElsewhere(account) && button(t`Reset password`, () => resetPassword(account)),
      button(t`Secure account`, () => secureAccount(account), "problem"),
    ]
  );
}

/** @param {string} id */
async function accountScreen(id) {
  /** @type {Account} */
  const account = await get(accountPath({ id }));
  account.inventory = await inventoryOf(account);
  const tabs = await tabbed(accountPath(account), account, {
    overview: [t`Overview`, overviewTab],
    folders: may("support") && [t`Folders`, foldersTab],
    history: may("support") && [t`History`, historyTab],
    "deleted-mail": [t`Deleted mail`, deletedTab],
    access: [t`Access`, accessTab],
    settings: [t`Settings`, settingsTab],
  });
  return [
    breadcrumbs(domainOf(account.address)),
    titleBar(account.address, accountState(account), accountActions(account)),
    ...accountWarnings(account),
    ...tabs,
  ];
}
