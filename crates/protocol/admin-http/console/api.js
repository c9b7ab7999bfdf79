// Calls the REST API with the ticket of the login.

/** @typedef {{ticket: string, name: string, role: string, domains: string[]}} Login */
/** @typedef {Record<string, string | null | undefined>} Query */
/** @typedef {{issuer: string, clientId: string, hasSecret: boolean, authorizationEndpoint: string?, tokenEndpoint: string?}} Provider */

/**
 * @type {{selfService: boolean, isDemo: boolean, name: string, logo: string?, helpUrl: string?, provider: Provider?,
 *   servers: {protocol: string, host: string, port: number, starttls: boolean}[]}}
 */
const SITE = JSON.parse(byId("site").textContent);
/** A reverse proxy may publish `/console` and `/v1` under a common prefix. */
const BASE_URL = location.origin + location.pathname.replace(/(\/console)?\/?$/, "");
const PAGE_ITEMS = "50";
const THROTTLED_PAUSE_MS = 1000;
/** Screens show what is available. Exports must be whole. */
const PARTIAL = { partial: "true" };
/**
 * The login, or why there is none, and the number of automatic refreshes that are running.
 * @type {{login: Login?, failure: unknown, refreshes: number}}
 */
const current = { login: null, failure: null, refreshes: 0 };

/** The roles that meet each `Need`. This only hides actions; the server decides. */
const ROLES = {
  support: ["help-desk", "domain-admin", "site-admin"],
  provision: ["domain-admin", "site-admin"],
  site: ["site-admin"],
};

/** What to do about an error, by its code. @type {Record<string, string>} */
const REMEDIES = {
  account_removed: t`Search for its address to restore it.`,
  address_taken: t`Choose another address, or search for this one to see who has it.`,
  app_password_exists: t`Choose another name, or revoke the old one first.`,
  expired_token: t`Ask your administrator for a new token.`,
  forbidden: t`Ask your administrator if you need this.`,
  invalid: t`Check what you entered.`,
  invalid_token: t`Ask your administrator if this happens again.`,
  limit_reached: t`Remove what is no longer needed, or ask your administrator to raise the limit.`,
  login_ended: t`It has expired, or the password or token has changed. Log in again.`,
  no_address: t`Tell your administrator.`,
  no_such_account: t`Search for its whole address.`,
  no_such_domain: t`Check the spelling. To find an account, enter its whole address.`,
  not_offered: t`Ask your administrator if you need this.`,
  temporary_password: t`Change the password first.`,
  throttled: t`Wait a minute, and try again.`,
  unavailable: t`Try again in a moment, and tell your administrator if it lasts.`,
  weak_password: t`Try several unrelated words.`,
  wrong_password: t`Check what you typed, or ask your help desk for a new password.`,
};

/** Replaces the messages that name a JSON field, which people do not see, by reason. @type {Record<string, (values: string[]) => string>} */
const FIELD_ERRORS = {
  invalid_account: () => t`that is neither an address nor an account id`,
  invalid_address: () => t`that is not an address such as anna@example.org`,
  invalid_character: ([found]) => t`that is not an address such as anna@example.org; it contains ${found}`,
  invalid_domain: () => t`that is not a domain name such as example.org`,
  invalid_entry: () => t`that is not an address such as anna@example.org`,
  invalid_time: () => t`that is not a valid time`,
  limit_too_large: () => t`that is too large; send 0 for no limit`,
  time_in_past: () => t`that is in the past`,
};

/** An error response (RFC 9457). */
class Problem extends Error {
  /** @param {number} status @param {{code?: string, reason?: string, values?: string[], detail?: string}} body */
  constructor(status, { code = "unavailable", reason = code, values = [], detail }) {
    const text = detail
      ? (FIELD_ERRORS[reason]?.(values) ?? errorText(detail, reason, values))
      : t`the server answered ${status}`;
    // Groups and nodes mean nothing to a user.
    const cause =
      code === "unavailable" && (isOwner() || (!current.login && wantsOwnAccount()))
        ? t`Your account cannot be reached right now`
        : (text ?? t`the server has refused this (${detail})`);
    super(`${capitalised(cause).replace(/\.$/, "")}. ${REMEDIES[code] ?? ""}`.trim());
    /** The position of the faulty value in a list. */
    this.entry = reason === "invalid_entry" ? Number(values[0]) : null;
    this.status = status;
    this.code = code;
  }
}

/** @param {keyof typeof ROLES} need */
function may(need) {
  return ROLES[need].includes(current.login?.role ?? "");
}

function isOwner() {
  return current.login?.role === "owner";
}

function isSiteStaff() {
  return !isOwner() && current.login?.domains.length === 0;
}

/** @param {keyof typeof ROLES} need */
function mayOrOwns(need) {
  return isOwner() || may(need);
}

/** @param {string[]} segments */
function pathOf(...segments) {
  return segments.map((segment) => `/${encodeURIComponent(segment)}`).join("");
}

/** An account has the same path in the API and in the console's links. @param {{id: string}} account @param {string[]} rest */
function accountPath(account, ...rest) {
  return isOwner() ? pathOf("me", ...rest) : pathOf("accounts", account.id, ...rest);
}

/** Appends the parameters that have a value. @param {string} path @param {Query} query */
function withQuery(path, query) {
  const given = Object.entries(query).flatMap(([name, value]) => (value ? [[name, value]] : []));
  return given.length ? `${path}?${new URLSearchParams(given)}` : path;
}

/** @param {string} user @param {string} password */
function basic(user, password) {
  return `Basic ${base64(new TextEncoder().encode(`${user}:${password}`))}`;
}

/** @param {Record<string, string>} headers @param {string} method @param {string} path @param {object} [body] */
async function send(headers, method, path, body) {
  const isAction = current.refreshes === 0;
  const response = await fetch(BASE_URL + path, {
    method,
    headers: body ? { ...headers, "content-type": "application/json" } : headers,
    body: JSON.stringify(body),
    // Otherwise a 401 opens the browser's own password dialog.
    credentials: "omit",
  }).catch(() => {
    const outcome = method !== "GET" && !path.endsWith("/ticket") && t`The change may have been made.`;
    throw new Error(sentences(t`The server did not respond.`, outcome, t`Check your connection, and try again.`));
  });
  const replacement = response.headers.get("facteur-ticket");
  if (replacement && isAction) keepReplacement(headers.authorization, replacement);
  if (response.ok) return response.status === 204 ? null : response.json();
  // A reverse proxy's errors are not JSON.
  throw new Problem(response.status, await response.json().catch(() => ({})));
}

/** @param {Login?} login @returns {asserts login is Login} */
function checkCurrent(login) {
  if (!login || login.ticket !== current.login?.ticket) throw new Error(t`You are logged out. Log in again.`);
}

/** Sends a request as the person who is logged in. @param {string} method @param {string} path @param {object} [body] */
async function call(method, path, body) {
  const login = current.login;
  checkCurrent(login);
  const attempt = (/** @type {string} */ authorization) => send({ authorization }, method, `/v1${path}`, body);
  const result = await attempt(`Ticket ${latestTicket(login.ticket)}`)
    .catch((error) => (error.code === "login_too_old" ? confirmLogin(login).then(attempt) : Promise.reject(error)))
    .catch((error) => {
      if (error.code === "login_ended" && login.ticket === current.login?.ticket) logOut(error);
      throw error;
    });
  checkCurrent(login);
  return result;
}

/** Repeats one of many requests if it exceeds the rate limit. @template T @param {() => Promise<T>} request @returns {Promise<T>} */
function patiently(request) {
  return request().catch(async (error) => {
    if (error.code !== "throttled") throw error;
    await new Promise((resolve) => setTimeout(resolve, THROTTLED_PAUSE_MS));
    return patiently(request);
  });
}

/** @param {string} path @param {Query} query */
function get(path, query = {}) {
  return call("GET", withQuery(path, query));
}

/** Returns the page of a list that the location selects. @param {string} path @param {Query} query */
function getPage(path, query = {}) {
  return get(path, { ...query, after: route().query.after, limit: PAGE_ITEMS });
}

/** Returns the items of all pages of a list. @param {string} path */
async function allItems(path) {
  const items = [];
  let after = null;
  do {
    /** @type {Page<any>} */
    const page = await get(path, { after, limit: "1000" });
    items.push(...page.items);
    after = page.next;
  } while (after);
  return items;
}

/** Marks a list that was requested with `partial`. @param {{partial?: boolean}?} page */
function partialNotice(page) {
  return Boolean(page?.partial) && notice("warning", t`This list is incomplete, because a part of the cluster is unavailable.`);
}

/** Returns `null` for 404. @param {string} path */
function getOptional(path) {
  return get(path).catch((error) => (error.status === 404 ? null : Promise.reject(error)));
}
