// What shows on an account's first screen that it is stolen: where its mail goes, and who has logged in.

/** More items than the history keeps of logins or of failures. */
const LOGIN_ITEMS = "100";

/** Returns `null` if the role may not see the inventory, and an error in its place. @param {Account} account @returns {Promise<Inventory | Error | null>} */
async function inventoryOf(account) {
  return mayOrOwns("support") ? get(accountPath(account, "inventory")).catch((error) => error) : null;
}

/** @param {Account} account */
function knownInventory({ inventory }) {
  return inventory instanceof Error ? null : inventory;
}

/** Returns whether an item passes mail on, or lets somebody read it. The forward has its own line. @param {InventoryItem} item */
function letsMailOut({ kind, targets, unknown_targets }) {
  if (["active_script", "imapsieve_script", "identity"].includes(kind)) return targets.length > 0 || unknown_targets;
  return ["app_password", "grant", "urlauth_key", "queued_mail", "member"].includes(kind);
}

/** @param {Account} account */
function exitsCard({ inventory }) {
  if (!inventory) return null;
  const title = t`Other ways in which mail leaves`;
  if (inventory instanceof Error) return card(title, null, errorNotice(inventory));
  const items = inventory.items.filter(letsMailOut);
  return items.length > 0 && card(title, null, inventoryList({ ...inventory, items }));
}

/** Says that scheduled mail outlives a new password. @param {Account} account */
function scheduledNotice(account) {
  const count = knownInventory(account)?.scheduled_messages ?? 0;
  const messages = counted(count, t`message|messages`);
  return (
    count > 0 && notice("warning", t`Still scheduled: ${messages}. A new password does not stop that; securing the account does.`)
  );
}

/** A device keeps its network while its address changes. @param {Actor} actor */
function deviceOf({ name, protocol, address, program, app_password }) {
  return JSON.stringify([name, protocol, address?.split(/[.:]/, 2), program, app_password]);
}

/** Merges items into the latest one. @param {HistoryItem[]} items */
function merged(items) {
  const [latest] = [...items].sort((one, other) => other.until.localeCompare(one.until));
  const [time] = items.map((item) => item.time).sort();
  return { ...latest, time, count: items.reduce((sum, { count }) => sum + count, 0) };
}

/** @param {HistoryItem[]} logins */
function byDevice(logins) {
  /** @type {Map<string, HistoryItem[]>} */
  const devices = new Map();
  for (const login of logins) devices.set(deviceOf(login.actor), [...(devices.get(deviceOf(login.actor)) ?? []), login]);
  return Array.from(devices.values(), merged).sort((one, other) => other.until.localeCompare(one.until));
}

/** The latest failure does not speak for the others. @param {HistoryItem} row @param {HistoryItem[]} failures */
function failuresCells(row, failures) {
  const differ = (/** @type {"actor" | "detail"} */ field) =>
    new Set(failures.map((item) => JSON.stringify(item[field]))).size > 1;
  const cells = historyCells(differ("detail") ? { ...row, detail: null } : row);
  return differ("actor") ? { ...cells, [t`By`]: t`Several clients` } : cells;
}

/** Failures share one row, so that no number of them hides a login. @param {Account} account */
async function loginsCard(account) {
  /** @type {HistoryPage[]} */
  const [logins, failures] = await Promise.all(
    ["login", "login_failed"].map((kind) => get(accountPath(account, "history"), { kind, limit: LOGIN_ITEMS })),
  );
  const rows = [...byDevice(logins.items), ...(failures.items.length ? [merged(failures.items)] : [])];
  return card(
    t`Recent logins`,
    link(withQuery(accountPath(account, "history"), { show: "logins" }), t`All logins`),
    table(rows, t`No login is recorded.`, (row) =>
      row.kind === "login" ? historyCells(row) : failuresCells(row, failures.items),
    ),
    isOwner() && hint(t`Failed logins by strangers are common. If a successful one was not yours, secure your account.`),
  );
}
