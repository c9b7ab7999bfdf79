// The ordered lists of a domain's accounts, and the export of any list.

import { ACCOUNT_STATES, accountState, sharedBadge } from "./account.js";
import { bareAddress } from "./addresses.js";
import { get, getPage, PARTIAL } from "./api.js";
import { button } from "./dialogs.js";
import { box, element } from "./dom.js";
import { choice, filterField, filterForm } from "./fields.js";
import { day, formatAge, formatCount, formatSize } from "./format.js";
import { counted, LOCALE, t } from "./language.js";
import { addAccount } from "./lifecycle.js";
import { addSharedAccount } from "./members.js";
import { hint, notice, partialNotice } from "./notices.js";
import { mayAddTo } from "./roles.js";
import { accountPath, pathOf, route, withQuery } from "./route.js";
import { card, gauge, link, pager, table, tile } from "./ui.js";

/** @import { Query } from "./route.js" */
/** @import { Account, Domain, Page, Summary } from "./types.js" */

const ORDERS = {
  address: t`All, from A to Z`,
  fullest: t`Fullest`,
  dormant: t`Dormant for 90 days`,
  suspended: t`Suspended accounts`,
};
/** A larger domain has its totals and ranked lists from the daily scan, and those end after `RANKED_MAX` accounts. */
const SMALL_DOMAIN_MAX = 100;
const RANKED_MAX = 1000;
const EXPORT_PAGE_ITEMS = "1000";

/** A spreadsheet runs a cell that begins like a formula, even in quotes. @param {string | number | null} value */
function csvCell(value) {
  if (typeof value !== "string") return String(value ?? "");
  const text = /^\s*[=+\-@\uff1d\uff0b\uff0d\uff20]|^[\t\r\n]/.test(value) ? `'${value}` : value;
  return `"${text.replaceAll('"', '""')}"`;
}

/**
 * Returns a button that saves all pages of a list. After a failure it saves nothing, since a part would look like the whole.
 * @template T @param {string} name @param {string} path @param {Query} query
 * @param {(item: T) => Record<string, string | number | null>} cellsOf
 */
export function exportButton(name, path, query, cellsOf) {
  return button(t`Export CSV`, async () => {
    // Where the comma is the decimal mark, spreadsheets expect semicolons.
    const separator = (0.5).toLocaleString(LOCALE).includes(",") ? ";" : ",";
    const lineOf = (/** @type {(string | number | null)[]} */ cells) => `${cells.map(csvCell).join(separator)}\r\n`;
    /** @type {string[]} */
    const lines = [];
    let after = null;
    do {
      /** @type {Page<T>} */
      const page = await get(path, { ...query, after, limit: EXPORT_PAGE_ITEMS });
      const rows = page.items.map(cellsOf);
      if (rows.length && !lines.length) lines.push(lineOf(Object.keys(rows[0])));
      lines.push(...rows.map((row) => lineOf(Object.values(row))));
      after = page.next;
    } while (after);
    // Without the byte order mark, Excel reads the file in the system's legacy encoding.
    const href = URL.createObjectURL(new Blob(["\ufeff", lines.join("")], { type: "text/csv" }));
    element("a", { href, download: `${name}.csv` }).click();
    URL.revokeObjectURL(href);
  });
}

/** Returns `null` while the server is still making a list. @template T @param {Promise<T>} request */
export function unlessPending(request) {
  return request.catch((error) => (error.code === "not_ready" ? null : Promise.reject(error)));
}

/** @param {string} domain @returns {Promise<Summary?>} */
function getSummary(domain) {
  return unlessPending(get(pathOf("domains", domain, "summary")));
}

/** @param {Summary?} summary @param {number} accounts */
function summaryAge(summary, accounts) {
  if (!summary) return hint(t`This domain has not been scanned yet. That takes about ten minutes.`);
  const seconds = Math.max(0, Date.now() - Date.parse(summary.time)) / 1000;
  return accounts > SMALL_DOMAIN_MAX && hint(t`From the daily scan, ${formatAge(seconds)}. Later changes are missing.`);
}

/** Returns whether a ranked list leaves accounts out. @param {Summary} summary @param {string} order */
function isCutShort(summary, order) {
  return ({ dormant: summary.dormant, suspended: summary.suspended }[order] ?? summary.accounts) > RANKED_MAX;
}

/** @param {Account} account */
export function accountCells(account) {
  return {
    [t`Address`]: link(accountPath(account), account.address),
    [t`State`]: [accountState(account), account.shared && " ", sharedBadge(account)],
    [t`Storage`]: gauge(account.usage.storage_bytes, account.quota.storage_bytes, formatSize),
    [t`Last login`]: day(account.last_login),
  };
}

/** @param {Account} account */
function accountRecord({ address, state, usage, quota, last_login, created }) {
  return {
    [t`Address`]: address,
    [t`State`]: ACCOUNT_STATES[state],
    [t`Bytes used`]: usage.storage_bytes,
    [t`Quota in bytes`]: quota.storage_bytes,
    [t`Messages`]: usage.messages,
    [t`Last login`]: last_login?.slice(0, 10) ?? null,
    [t`Created`]: created.slice(0, 10),
  };
}

/** Returns the order that the location selects. A beginning is always looked up among all accounts. */
function selectedOrder() {
  const { order, prefix } = route().query;
  const beginning = bareAddress(prefix ?? "").replace(/@.*/, "");
  return !beginning && Object.hasOwn(ORDERS, order) ? { order } : { order: "address", prefix: beginning };
}

/** @param {Domain} domain */
export async function accountsTab(domain) {
  const { name, accounts } = domain;
  const isFull = accounts >= (domain.accounts_max ?? Infinity);
  const mayAdd = mayAddTo(domain) && !isFull;
  const path = pathOf("domains", name, "accounts");
  const selected = selectedOrder();
  const isRanked = selected.order !== "address";
  const isWhole = !isRanked && !selected.prefix;
  /** @type {Page<Account>?} */
  const ordered = await unlessPending(getPage(path, { ...selected, ...PARTIAL }));
  // Until a job has sorted the accounts, they can still be listed by ID.
  /** @type {Page<Account>?} */
  const page = ordered ?? (isWhole ? await getPage(path) : null);
  const filter = filterForm(filterField(t`Address begins with`, "prefix"), choice(t`Show`, "order", ORDERS, selected.order));
  const summary = isRanked ? await getSummary(name) : null;
  const isCut = summary !== null && isCutShort(summary, selected.order);
  const file = [name, selected.order, isCut && `first-${RANKED_MAX}`, summary?.time.slice(0, 10)].filter(Boolean).join("-");
  const ifEmpty = isRanked && accounts > SMALL_DOMAIN_MAX ? t`The last scan found no such account.` : t`No account matches.`;
  const actions = [
    Boolean(page?.items.length) && exportButton(file, path, ordered ? selected : {}, accountRecord),
    mayAdd && button(t`Add shared account`, () => addSharedAccount(name)),
    mayAdd && button(t`Add account`, () => addAccount(name), "primary"),
  ];
  return card(
    t`Accounts`,
    actions,
    isFull && hint(t`The domain has as many accounts as it may have.`),
    accounts > 0 && filter,
    !ordered && !isRanked && notice("", t`The accounts are still being sorted. To find one, enter its whole address above.`),
    isRanked && summaryAge(summary, accounts),
    isCut && hint(t`The list ends after 1,000 accounts.`),
    selected.order === "dormant" &&
      hint(t`Only the owner's logins count. An account may still forward mail, share folders or be read by a master user.`),
    partialNotice(page),
    page && [table(page.items, page.partial ? "" : isWhole ? t`There are no accounts yet.` : ifEmpty, accountCells), pager(page)],
  );
}

/** @param {Domain} domain */
export async function summaryTiles({ name, accounts }) {
  const summary = await getSummary(name);
  const ranked = (/** @type {number} */ count, /** @type {string} */ order) =>
    link(withQuery(pathOf("domains", name, "accounts"), { order }), formatCount(count));
  const tiles =
    summary &&
    box(
      "tiles",
      tile(t`Stored mail`, formatSize(summary.storage_bytes), t`in ${counted(summary.messages, t`message|messages`)}`),
      tile(t`Nearly full`, ranked(summary.nearly_full, "fullest"), t`at 90 % of a quota`),
      tile(t`Dormant`, ranked(summary.dormant, "dormant"), t`no login for 90 days`),
      tile(t`Suspended accounts`, ranked(summary.suspended, "suspended"), null),
    );
  return box("stack", tiles, summaryAge(summary, accounts));
}

/** Sorts a list that the server gives in no order, if it fits on one page. @template T @param {Page<T>} page @param {(item: T) => string} nameOf */
export function sortedIfWhole(page, nameOf) {
  const isWhole = !page.next && !route().query.after;
  return isWhole ? page.items.toSorted((one, other) => nameOf(one).localeCompare(nameOf(other), LOCALE)) : page.items;
}
