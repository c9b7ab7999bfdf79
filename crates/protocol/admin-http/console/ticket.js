// Keeps the login through a reload and in all tabs.

import { closeDialogs } from "./dialogs.js";
import { byId, fill } from "./dom.js";
import { send } from "./http.js";
import { current } from "./roles.js";
import { render, wantsOwnAccount } from "./route.js";
import { forgetTicket, requireAuthentication, storedTicket, storeTicket } from "./stored_ticket.js";

/** @import { StoredTicket } from "./stored_ticket.js" */
/** @import { Account, Token } from "./types.js" */

/** Asks whose ticket it is. @param {StoredTicket} stored */
export async function holderOf({ ticket, isOwner }) {
  /** @type {Account | Token} */
  const caller = await send({ authorization: `Ticket ${ticket}` }, "GET", isOwner ? "/v1/me" : "/v1/whoami");
  return "role" in caller ? caller : { name: caller.address, role: "owner", domains: [] };
}

/** Makes a ticket the login. @param {StoredTicket} stored */
async function useTicket(stored) {
  const { name, role, domains } = await holderOf(stored);
  current.login = { ticket: stored.ticket, name, role, domains };
  current.failure = null;
}

/** @param {string} authorization @param {boolean} isOwner @returns {Promise<StoredTicket>} */
export async function newTicket(authorization, isOwner) {
  const { ticket } = await send({ authorization }, "POST", isOwner ? "/v1/me/ticket" : "/v1/ticket");
  return { ticket, isOwner };
}

/**
 * Exchanges credentials for a ticket, and forgets them.
 * @param {string} authorization @param {Partial<StoredTicket>} means How to confirm the login later.
 */
export async function logIn(authorization, { isOwner = wantsOwnAccount(), ...means }) {
  const stored = { ...means, ...(await newTicket(authorization, isOwner)) };
  await useTicket(stored);
  storeTicket(stored);
}

/** Continues the login of another tab, or of this one before a reload. An outage does not end it. */
export async function resumeLogin() {
  const stored = storedTicket();
  if (!stored || current.login) return;
  await useTicket(stored).catch((error) => {
    if (![401, 403].includes(error.status)) throw error;
    forgetTicket(stored.ticket);
    current.failure = error;
  });
  // Another tab has logged out meanwhile.
  if (storedTicket()?.ticket !== stored.ticket) current.login = null;
}

/** Logs all tabs out. @param {unknown} [failure] Why the server has refused the ticket. */
export function logOut(failure) {
  if (!failure) requireAuthentication();
  if (current.login) forgetTicket(current.login.ticket);
  current.failure = failure;
  dropLogin();
}

/** Removes all that the login has shown. */
export function dropLogin() {
  current.login = null;
  closeDialogs();
  fill(byId("announcement"));
  fill(byId("side-effect"));
  fill(byId("screen"));
  render();
}
