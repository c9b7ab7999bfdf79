// Keeps the login through a reload and in all tabs. The browser stores only the server's ticket, which expires.

/** @typedef {{ticket: string, replacement?: string, isOwner: boolean, isSignOn?: boolean, user?: string}} StoredTicket */

const TICKET_KEY = `facteur.ticket ${BASE_URL}`;

/** @returns {StoredTicket?} */
function storedTicket() {
  try {
    return JSON.parse(localStorage.getItem(TICKET_KEY) ?? "null");
  } catch {
    return null;
  }
}

/** @param {StoredTicket?} stored */
function storeTicket(stored) {
  try {
    if (stored) localStorage.setItem(TICKET_KEY, JSON.stringify(stored));
    else localStorage.removeItem(TICKET_KEY);
  } catch {
    // The browser blocks storage, so the login lasts as long as this page.
  }
}

/** Returns the ticket that records the last action in any tab. The first one identifies the login. @param {string} ticket */
function latestTicket(ticket) {
  const stored = storedTicket();
  return (stored?.ticket === ticket && stored.replacement) || ticket;
}

/** Stores it unless the login has changed since the request. @param {string | undefined} sent @param {string} replacement */
function keepReplacement(sent, replacement) {
  const stored = storedTicket();
  if (stored && sent === `Ticket ${latestTicket(stored.ticket)}`) storeTicket({ ...stored, replacement });
}

/** Asks whose ticket it is. @param {StoredTicket} stored */
async function holderOf({ ticket, isOwner }) {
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
async function newTicket(authorization, isOwner) {
  const { ticket } = await send({ authorization }, "POST", isOwner ? "/v1/me/ticket" : "/v1/ticket");
  return { ticket, isOwner };
}

/**
 * Exchanges credentials for a ticket, and forgets them.
 * @param {string} authorization @param {Partial<StoredTicket>} means How to confirm the login later.
 */
async function logIn(authorization, { isOwner = wantsOwnAccount(), ...means }) {
  const stored = { ...means, ...(await newTicket(authorization, isOwner)) };
  await useTicket(stored);
  storeTicket(stored);
}

/** Continues the login of another tab, or of this one before a reload. An outage does not end it. */
async function resumeLogin() {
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

/** Another tab may have stored a newer one. @param {string} ticket */
function forgetTicket(ticket) {
  if (storedTicket()?.ticket === ticket) storeTicket(null);
}

/** Logs all tabs out. @param {unknown} [failure] Why the server has refused the ticket. */
function logOut(failure) {
  if (!failure) requireAuthentication();
  if (current.login) forgetTicket(current.login.ticket);
  current.failure = failure;
  dropLogin();
}

/** Removes all that the login has shown. */
function dropLogin() {
  current.login = null;
  closeDialogs();
  fill(byId("announcement"));
  fill(byId("screen"));
  render();
}

function followOtherTabs() {
  const follow = () => storedTicket()?.ticket !== current.login?.ticket && (confirmation.adopt ?? dropLogin)();
  window.addEventListener("storage", ({ key }) => [null, TICKET_KEY].includes(key) && follow());
  // A page in the back/forward cache gets no events.
  window.addEventListener("pageshow", ({ persisted }) => persisted && follow());
}
