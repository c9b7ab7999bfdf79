// Calls the REST API with the ticket of the login.

import { confirmLogin } from "./confirmation.js";
import { send } from "./http.js";
import { t } from "./language.js";
import { checkCurrent, current } from "./roles.js";
import { pathOf, route, withQuery } from "./route.js";
import { latestTicket } from "./stored_ticket.js";
import { logOut } from "./ticket.js";

/** @import { Query } from "./route.js" */
/** @import { Page } from "./types.js" */

const PAGE_ITEMS = "50";
const THROTTLED_PAUSE_MS = 1000;
/** Screens show what is available. Exports must be whole. */
export const PARTIAL = { partial: "true" };

/**
 * Sends a request as the person who is logged in.
 * @param {string} method @param {string} path @param {object} [body] @param {Record<string, string>} [headers]
 */
export async function call(method, path, body, headers) {
  const login = current.login;
  checkCurrent(login);
  const attempt = (/** @type {string} */ authorization) => send({ ...headers, authorization }, method, `/v1${path}`, body);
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
export function patiently(request) {
  return request().catch(async (error) => {
    if (error.code !== "throttled") throw error;
    await new Promise((resolve) => setTimeout(resolve, THROTTLED_PAUSE_MS));
    return patiently(request);
  });
}

/** @param {string} path @param {Query} query */
export function get(path, query = {}) {
  return call("GET", withQuery(path, query));
}

/** Returns the page of a list that the location selects. @param {string} path @param {Query} query */
export function getPage(path, query = {}) {
  return get(path, { ...query, after: route().query.after, limit: PAGE_ITEMS });
}

/** Returns the items of all pages of a list. @param {string} path */
export async function allItems(path) {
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

/** Returns `null` for 404. @param {string} path */
export function getOptional(path) {
  return get(path).catch((error) => (error.status === 404 ? null : Promise.reject(error)));
}

/** The server accepts an address that its holder has already, which adds nothing. @param {string} address */
export async function checkUnused(address) {
  if (await getOptional(pathOf("addresses", address))) throw new Error(t`${address} exists already.`);
}

/** Returns `null` unless the caller may see something under this name. @param {string} path */
export function getVisible(path) {
  return get(path).catch((error) => ([403, 404, 422].includes(error.status) ? null : Promise.reject(error)));
}
