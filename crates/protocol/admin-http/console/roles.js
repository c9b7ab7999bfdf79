// Who is logged in, and what they are offered.

import { t } from "./language.js";

/** @import { Account, Domain } from "./types.js" */

/** @typedef {{ticket: string, name: string, role: string, domains: string[]}} Login */

/**
 * The login, or why there is none, and the number of automatic refreshes that are running.
 * @type {{login: Login?, failure: unknown, refreshes: number}}
 */
export const current = { login: null, failure: null, refreshes: 0 };

/** The roles that meet each `Need`. This only hides actions; the server decides. */
const ROLES = {
  support: ["help-desk", "domain-admin", "site-admin"],
  provision: ["domain-admin", "site-admin"],
  site: ["site-admin"],
};

/** @param {keyof typeof ROLES} need */
export function may(need) {
  return ROLES[need].includes(current.login?.role ?? "");
}

export function isOwner() {
  return current.login?.role === "owner";
}

export function isSiteStaff() {
  return !isOwner() && current.login?.domains.length === 0;
}

/** @param {keyof typeof ROLES} need */
export function mayOrOwns(need) {
  return isOwner() || may(need);
}

/** A password that the help desk has set reveals no sender or subject. @param {Account} account */
export function seesHeaders(account) {
  return may("site") || (isOwner() && !account.temporary_password);
}

/** @param {Login?} login @returns {asserts login is Login} */
export function checkCurrent(login) {
  if (!login || login.ticket !== current.login?.ticket) throw new Error(t`You are logged out. Log in again.`);
}

/** Says why the owner cannot set up lasting access yet. @param {Account} account */
export function temporaryPasswordObstacle(account) {
  return isOwner() && account.temporary_password && t`First change the password that your help desk has set.`;
}

/** An alias domain has no addresses of its own, and a suspended one takes no new ones. @param {Domain} domain */
export function mayAddTo({ alias_of, suspended }) {
  return may("provision") && !alias_of && !suspended;
}
