// Counts and removes mail in an account, a domain or the whole site, and lists recent removals to undo.

import { call, get, patiently } from "./api.js";
import { button, rowButton, tell } from "./dialogs.js";
import { element, fill } from "./dom.js";
import { field, input } from "./fields.js";
import { capitalised, DAY_MS, formatCount, formatSize, moment, randomCode, sumOf } from "./format.js";
import { ask } from "./forms.js";
import { counted, t } from "./language.js";
import { aside, badge, hint, notice } from "./notices.js";
import { causeOf } from "./problems.js";
import { current, isOwner } from "./roles.js";
import { accountPath, withQuery } from "./route.js";
import { BASE_URL } from "./site.js";
import { ACTION, card, table } from "./ui.js";

/** @import { Account, HistoryPage, Sender, Totals } from "./types.js" */

/** @typedef {{name: string, path: string}} Scope An account, a domain, or the whole site. */
/** @typedef {{id: string, time: string, messages: number?, scope: Scope, by?: string}} RecentRemoval Without a number, it was interrupted. */
/** @typedef {{after: string?, totals: Totals}} CountedPage */
/** @typedef {Totals & {pages: CountedPage[]}} Count The sum of all pages, and each by itself. */
/** @typedef {CountedPage & {selection: object, expected: number}} RemovalPart One request of a removal, bounded by its own count. */

const FAILURES_SHOWN_MAX = 20;
/** As in the server's pages. */
const SENDERS_MAX = 500;
const SITE_PAGE_ACCOUNTS = "500";
const REMOVALS_KEY = `facteur.removals ${BASE_URL}`;
const REMOVALS_KEPT_MAX = 20;
const REMOVALS_KEPT_MS = 30 * DAY_MS;
export const SITE_SCOPE = { name: t`all domains`, path: "/site" };

/** @param {Account} account @returns {Scope} */
export function accountScope(account) {
  return { name: account.address, path: accountPath(account) };
}

/** @param {Scope} scope */
function isOneAccount({ path }) {
  return /^\/(accounts|me)\b/.test(path);
}

/** @param {Totals} sum @param {Totals} page */
function addPage(sum, page) {
  const amounts = /** @type {const} */ (["searched", "accounts", "messages", "gone", "withheld", "storage_bytes"]);
  for (const amount of amounts) sum[amount] += page[amount];
  sum.before ??= page.before;
  sum.failures.push(...page.failures);
  // A sender that one page has left out may lack some of its messages, so the sum must leave it out too.
  const last = [sum, page].flatMap(({ senders }) => (senders.length >= SENDERS_MAX ? senders.slice(-1) : []));
  const all = [...sum.senders, ...page.senders].filter((one) => last.every((end) => byAddress(one, end) <= 0));
  sum.senders = Array.from(Map.groupBy(all, ({ address }) => address).values(), mergedSender).sort(byAddress);
  sum.senders.splice(SENDERS_MAX);
}

/** Orders by code point, as the server does. @param {Sender} one @param {Sender} other */
function byAddress(one, other) {
  const [first, second] = [one, other].map(({ address }) => new TextEncoder().encode(address));
  const at = first.findIndex((byte, index) => byte !== second[index]);
  return at < 0 ? first.length - second.length : first[at] - (second[at] ?? -1);
}

/** @param {Sender[]} parts @returns {Sender} */
function mergedSender(parts) {
  const subjects = Map.groupBy(
    parts.flatMap((part) => part.subjects),
    (subject) => subject.replace(/\p{N}/gu, ""),
  );
  return {
    address: parts[0].address,
    messages: sumOf(parts, ({ messages }) => messages),
    withheld: sumOf(parts, ({ withheld }) => withheld),
    subjects: Array.from(subjects.values(), ([first]) => first).slice(0, 5),
  };
}

/** @param {Scope} scope @param {"remove" | "undo"} verb @param {string?} after @param {object} body @returns {Promise<Totals>} */
export function requestPage({ path }, verb, after, body) {
  const limit = path === SITE_SCOPE.path ? SITE_PAGE_ACCOUNTS : null;
  return patiently(() => call("POST", withQuery(`${path}/mail/${verb}`, { after, limit }), body));
}

/** @param {Element | undefined} progress @param {Totals} sum */
function showProgress(progress, { searched }) {
  if (progress) fill(progress, t`Searched ${counted(searched, t`account|accounts`)} so far. Keep this page open.`);
}

/**
 * Sends a request for each page of accounts, and adds up the results.
 * @param {Scope} scope @param {"remove" | "undo"} verb @param {(sum: Totals?) => object} bodyAfter @param {Element} [progress]
 * @returns {Promise<Count>}
 */
async function walk(scope, verb, bodyAfter, progress) {
  const first = await requestPage(scope, verb, null, bodyAfter(null));
  /** @type {Count} */
  const sum = { ...structuredClone(first), pages: [{ after: null, totals: first }] };
  while (sum.next) {
    showProgress(progress, sum);
    const page = await requestPage(scope, verb, sum.next, bodyAfter(sum));
    sum.pages.push({ after: sum.next, totals: page });
    addPage(sum, page);
    sum.next = page.next;
  }
  if (progress) fill(progress);
  return sum;
}

/** All pages end at the server's time of the first. @param {Scope} scope @param {object} selection @param {Element} [progress] */
export function countMail(scope, selection, progress) {
  return walk(scope, "remove", (sum) => ({ ...selection, before: sum?.before, evict: isOneAccount(scope) }), progress);
}

/**
 * Fails if an account that the count has skipped is back, since no row may have its mail. An account that is still skipped does not
 * block the others: some causes, such as a migration, last for weeks.
 * @param {Scope} scope @param {RemovalPart} part
 */
async function checkStillSkipped(scope, { after, totals, selection }) {
  if (!totals.failures.length) return;
  const { failures } = await requestPage(scope, "remove", after, selection);
  const skipped = new Set(failures.map(({ account }) => account));
  if (failures.length < totals.failures.length || totals.failures.some(({ account }) => !skipped.has(account)))
    throw new Error(t`An account that the count has skipped is available again.`);
}

/** @param {Scope} scope @param {RemovalPart[]} parts At least one. @param {Element} [progress] */
export async function removeMail(scope, parts, progress) {
  const removal = {
    id: `removal-${randomCode(2)}`,
    time: new Date().toISOString(),
    messages: null,
    scope,
    by: current.login?.name,
  };
  // The page may be closed halfway.
  keepRemoval(removal.id, removal);
  const removePart = async (/** @type {RemovalPart} */ part) => {
    await checkStillSkipped(scope, part);
    return requestPage(scope, "remove", part.after, { ...part.selection, id: removal.id, expect: part.expected });
  };
  const removed = await removePart(parts[0]);
  for (const part of parts.slice(1)) {
    showProgress(progress, removed);
    const page = await removePart(part).catch((error) => {
      if (!removed.messages) throw error;
      // The server's "nothing was removed" is true only of the last part.
      throw new Error(
        t`The removal stopped after ${counted(removed.messages, t`message|messages`)}. For the rest: ${error.message}`,
      );
    });
    addPage(removed, page);
  }
  if (progress) fill(progress);
  keepRemoval(
    removal.id,
    removed.messages || removed.withheld || removed.failures.length ? { ...removal, messages: removed.messages } : null,
  );
  return removed;
}

/** Asks for consent to what no undo brings back. @param {Totals} found */
export function evictionConsent({ evicted_bytes, evicted_messages }) {
  const evicted = evicted_bytes
    ? formatSize(evicted_bytes)
    : evicted_messages > 0 && counted(evicted_messages, t`message|messages`);
  const consent = input({ type: "checkbox", required: true });
  // In a form, Enter would remove the mail.
  consent.addEventListener("keydown", (event) => event.key === "Enter" && event.preventDefault());
  const content = evicted && [
    notice("warning", t`Deleted mail has no room for this. At least ${evicted} of the oldest can then no longer be restored.`),
    element("label", { class: "row" }, consent, t`Delete that permanently`),
  ];
  return {
    content: content || [],
    isGiven: () => consent.checked,
    isMissing: () => Boolean(evicted) && !consent.reportValidity(),
  };
}

export function progressLine() {
  return element("p", { role: "status" });
}

/** @param {Totals} totals */
export function failureList({ failures }) {
  if (!failures.length) return [];
  return [
    notice("warning", t`Some accounts were skipped. Repeat this when the cause is gone.`),
    table(failures.slice(0, FAILURES_SHOWN_MAX), "", ({ account, reason, code, values }) => ({
      [t`Account`]: account ?? t`Several accounts`,
      [t`Cause`]: capitalised(causeOf({ code: "skipped", reason: code ?? undefined, values, detail: reason })),
    })),
    failures.length > FAILURES_SHOWN_MAX && hint(t`And ${formatCount(failures.length - FAILURES_SHOWN_MAX)} more.`),
  ];
}

/** Returns what staff have removed in this browser, newest first. It has no sender or subject. @returns {RecentRemoval[]} */
function keptRemovals() {
  try {
    /** @type {RecentRemoval[]} */
    const kept = JSON.parse(localStorage.getItem(REMOVALS_KEY) ?? "[]");
    return kept.filter(({ time }) => Date.parse(time) > Date.now() - REMOVALS_KEPT_MS);
  } catch {
    return [];
  }
}

/** Replaces or forgets a removal. @param {string} id @param {RecentRemoval?} removal */
function keepRemoval(id, removal) {
  if (isOwner()) return;
  const kept = [...(removal ? [removal] : []), ...keptRemovals().filter((other) => other.id !== id)];
  try {
    localStorage.setItem(REMOVALS_KEY, JSON.stringify(kept.slice(0, REMOVALS_KEPT_MAX)));
  } catch {
    // The browser blocks storage. The history of each affected account still has the removal.
  }
}

/** Returns the removals in an account's history that have not been undone. @param {Scope} scope @returns {Promise<RecentRemoval[]>} */
async function recordedRemovals(scope) {
  const since = new Date(Date.now() - REMOVALS_KEPT_MS).toISOString();
  /** @type {HistoryPage} */
  const { items } = await get(`${scope.path}/history`, { kind: "removed,restored", since });
  return Array.from(Map.groupBy(items, ({ detail }) => detail ?? "")).flatMap(([id, events]) => {
    const undo = events.findIndex(({ kind }) => kind === "restored");
    const removed = undo < 0 ? events : events.slice(0, undo);
    return id && removed.length ? { id, time: removed[0].until, messages: sumOf(removed, ({ count }) => count), scope } : [];
  });
}

/** The server knows an account's removals, and only the browser those of a domain or the site. @param {Scope} scope */
export async function recentRemovalsCard(scope) {
  const isHere = (/** @type {RecentRemoval} */ one) => scope === SITE_SCOPE || one.scope.path === scope.path;
  const kept = keptRemovals().filter((one) => one.by === current.login?.name && isHere(one));
  const removals = isOneAccount(scope) ? await recordedRemovals(scope).catch(() => kept) : kept;
  const list = table(removals.slice(0, REMOVALS_KEPT_MAX), t`None is known here.`, (removal) => ({
    [t`When`]: [moment(removal.time), aside(removal.id)],
    [t`Removed from`]: scope === SITE_SCOPE && removal.scope.name,
    [t`Messages`]: removal.messages === null ? badge("warning", t`Not finished`) : formatCount(removal.messages),
    [ACTION]: rowButton(t`Undo`, removal.id, () => undoRemoval(removal.scope, removal.id)),
  }));
  return card(
    t`Recent removals`,
    button(t`Undo by ID`, () => undoRemoval(scope)),
    list,
    !isOneAccount(scope) && hint(t`These are yours, from this browser. An account's Folders tab lists all that have touched it.`),
  );
}

/** @param {Scope} scope @param {string} [knownId] */
function undoRemoval(scope, knownId) {
  const progress = progressLine();
  ask({
    title: t`Undo a removal in ${scope.name}`,
    text: t`The messages return to their folders.`,
    fields: [!knownId && field(t`Removal ID`, "id", {}, t`The history of an affected account shows it.`), progress],
    verb: t`Undo`,
    action: async (values) => {
      const id = knownId ?? values.id.trim();
      const forget = () => keptRemovals().some((one) => one.id === id && one.scope.path === scope.path) && keepRemoval(id, null);
      const undone = await walk(scope, "undo", () => ({ id }), progress).catch((error) => {
        if (error.code === "no_such_removal") forget();
        throw error;
      });
      if (!undone.failures.length) forget();
      if (!undone.messages && !undone.gone && !undone.withheld && !undone.failures.length)
        throw new Error(t`There is nothing to undo. Check the ID.`);
      const gone =
        undone.gone > 0 && notice("warning", t`Expired or restored already: ${counted(undone.gone, t`message|messages`)}.`);
      tell(t`Restored ${counted(undone.messages, t`message|messages`)} to ${scope.name}`, gone, failureList(undone));
    },
  });
}
