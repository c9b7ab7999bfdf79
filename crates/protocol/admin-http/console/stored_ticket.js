// What the browser stores of a login: only the server's ticket, which expires.

import { BASE_URL, SITE } from "./site.js";

/** @typedef {{ticket: string, replacement?: string, isOwner: boolean, isSignOn?: boolean, user?: string}} StoredTicket */

export const TICKET_KEY = `facteur.ticket ${BASE_URL}`;

/** A key in `localStorage`, so that a logout holds for new tabs too. */
export const MUST_AUTHENTICATE = "facteur.must-authenticate";

/** @returns {StoredTicket?} */
export function storedTicket() {
  try {
    return JSON.parse(localStorage.getItem(TICKET_KEY) ?? "null");
  } catch {
    return null;
  }
}

/** @param {StoredTicket?} stored */
export function storeTicket(stored) {
  try {
    if (stored) localStorage.setItem(TICKET_KEY, JSON.stringify(stored));
    else localStorage.removeItem(TICKET_KEY);
  } catch {
    // The browser blocks storage, so the login lasts as long as this page.
  }
}

/** Returns the ticket that records the last action in any tab. The first one identifies the login. @param {string} ticket */
export function latestTicket(ticket) {
  const stored = storedTicket();
  return (stored?.ticket === ticket && stored.replacement) || ticket;
}

/** Stores it unless the login has changed since the request. @param {string | undefined} sent @param {string} replacement */
export function keepReplacement(sent, replacement) {
  const stored = storedTicket();
  if (stored && sent === `Ticket ${latestTicket(stored.ticket)}`) storeTicket({ ...stored, replacement });
}

/** Another tab may have stored a newer one. @param {string} ticket */
export function forgetTicket(ticket) {
  if (storedTicket()?.ticket === ticket) storeTicket(null);
}

/** Makes the provider ask for credentials next time, although it has a session. */
export function requireAuthentication() {
  if (SITE.provider) localStorage.setItem(MUST_AUTHENTICATE, "true");
}
