// What shows on an account's first screen that it is stolen: who has logged in, and what they have set.

import { domainOf } from "./addresses.js";
import { get } from "./api.js";
import { DAY_MS, formatCount, moment, sumOf } from "./format.js";
import { historyCells } from "./history.js";
import { knownInventory } from "./inventory.js";
import { rich, t } from "./language.js";
import { badge, hint } from "./notices.js";
import { isOwner } from "./roles.js";
import { accountPath, withQuery } from "./route.js";
import { card, link, table } from "./ui.js";

/** @import { Part } from "./dom.js" */
/** @import { Account, Actor, Forward, HistoryItem, HistoryPage } from "./types.js" */

/** More items than the history keeps of logins or of failures. */
const LOGIN_ITEMS = "100";
/** Fewer failed logins are typing errors. */
const GUESSES_MIN = 10;
/** For how long a sign of theft is reported, unless the account is secured. */
const SIGN_MS = 30 * DAY_MS;

/** @typedef {{logins: HistoryItem[], failures: HistoryItem[], changes: HistoryItem[]}} Activity Each list is newest first. */
/** @typedef {{address: string?, text: Part[]}} Sign What looks like a theft, and the client that it points to. */

/** @param {Actor} actor */
function networkOf({ address }) {
  return address?.split(/[.:]/, 2).join();
}

/** A device keeps its network while its address changes. @param {Actor} actor */
function deviceOf(actor) {
  return JSON.stringify([actor.name, actor.protocol, networkOf(actor), actor.program, actor.app_password]);
}

/** Merges items into the latest one. @param {HistoryItem[]} items */
function merged(items) {
  const [latest] = [...items].sort((one, other) => other.until.localeCompare(one.until));
  const [time] = items.map((item) => item.time).sort();
  return { ...latest, time, count: sumOf(items, ({ count }) => count) };
}

/** @param {HistoryItem[]} logins */
function byDevice(logins) {
  const devices = Map.groupBy(logins, ({ actor }) => deviceOf(actor));
  return Array.from(devices.values(), merged).sort((one, other) => other.until.localeCompare(one.until));
}

/** The latest failure does not speak for the others. @param {HistoryItem} row @param {HistoryItem[]} failures */
function failuresCells(row, failures) {
  const differ = (/** @type {"actor" | "detail"} */ field) =>
    new Set(failures.map((item) => JSON.stringify(item[field]))).size > 1;
  const cells = historyCells(differ("detail") ? { ...row, detail: null } : row);
  return differ("actor") ? { ...cells, [t`By`]: t`Several clients` } : cells;
}

/** @param {Account} account @returns {Promise<Activity>} */
export async function activityOf(account) {
  /** @type {HistoryPage[]} */
  const [logins, failures, changes] = await Promise.all(
    ["login", "login_failed", "account,password,secured,forward,sending_limit"].map((kind) =>
      get(accountPath(account, "history"), { kind, limit: LOGIN_ITEMS }),
    ),
  );
  return { logins: logins.items, failures: failures.items, changes: changes.items };
}

/** @param {Account} account @param {HistoryItem} item */
function isUnsettled(account, { time }) {
  const secured = knownInventory(account)?.secured;
  return Date.parse(time) > Date.now() - SIGN_MS && (!secured || time > secured);
}

/** Finds a client that failed many times, and then got in. @param {Account} account @param {Activity} activity @returns {Sign[]} */
function guessedPasswords(account, { logins, failures, changes }) {
  return Array.from(Map.groupBy(failures, ({ actor }) => actor.address ?? "")).flatMap(([address, attempts]) => {
    const own = logins.filter(({ actor }) => actor.address === address);
    if (!own.length) return [];
    const entered = merged(own);
    // An item has only its first and last time, so one that goes on after the login does not show how many failures came before.
    const earlier = attempts.filter(({ until }) => until <= entered.time);
    if (!earlier.length) return [];
    const failed = merged(earlier);
    // An owner's device fails too: from a known address, until a forgotten password is reset, or until it is given a new one.
    const since = Date.parse(failed.time) - DAY_MS;
    const isReset = changes.some(
      ({ kind, time, until }) => ["password", "secured"].includes(kind) && Date.parse(until) >= since && time <= entered.time,
    );
    if (failed.count < GUESSES_MIN || isReset || !isUnsettled(account, entered)) return [];
    const text = rich`${address} failed to log in ${formatCount(failed.count)} times, and got in on ${moment(entered.time)}.`;
    return { address, text };
  });
}

/**
 * Finds a forward to another domain that a suspect has set, or a client of a network that was new to an account in regular use.
 * @param {Account} account @param {Activity} activity @param {Forward} forward @param {Sign[]} known @returns {Sign[]}
 */
function strangeForwards(account, { logins, changes }, forward, known) {
  const outside = forward.targets.filter((target) => domainOf(target) !== domainOf(account.address));
  return outside.flatMap((target) => {
    const change = changes.find(({ kind, detail }) => kind === "forward" && detail?.split(/,? /).includes(target));
    if (change?.actor.party !== "owner" || !isUnsettled(account, change)) return [];
    const { address } = change.actor;
    if (known.some((sign) => sign.address === address)) return { address, text: rich`It has set a forward to ${target}.` };
    const earlier = logins.filter(({ time }) => Date.parse(time) < Date.parse(change.time) - DAY_MS);
    if (!earlier.length || earlier.some(({ actor }) => networkOf(actor) === networkOf(change.actor))) return [];
    const text = rich`On ${moment(change.until)}, ${address} set a forward to ${target}. No earlier day has a login from its network.`;
    return { address, text };
  });
}

/**
 * Without a sign, the account may still be stolen. None points to the device at which the owner reads it.
 * @param {Account} account @param {Activity} activity @param {Forward} forward @param {string?} ownAddress
 */
export function signsOfTheft(account, activity, forward, ownAddress) {
  const guessed = guessedPasswords(account, activity);
  const signs = [...guessed, ...strangeForwards(account, activity, forward, guessed)];
  return signs.filter(({ address }) => ownAddress === null || address !== ownAddress);
}

/** Failures share one row, so that no number of them hides a login. @param {Account} account @param {Activity} activity @param {Sign[]} signs */
export function loginsCard(account, { logins, failures }, signs = []) {
  const rows = [...byDevice(logins), ...(failures.length ? [merged(failures)] : [])];
  const loginCells = (/** @type {HistoryItem} */ row) =>
    signs.some(({ address }) => address === row.actor.address)
      ? { ...historyCells(row), [t`Event`]: badge("problem", t`Suspicious login`) }
      : historyCells(row);
  return card(
    t`Recent logins`,
    link(withQuery(accountPath(account, "history"), { show: "logins" }), t`All logins`),
    table(rows, t`No login is recorded.`, (row) => (row.kind === "login" ? loginCells(row) : failuresCells(row, failures))),
    isOwner() && hint(t`Failed logins by strangers are common. If a successful one was not yours, secure your account.`),
  );
}
