// The location, which names the screen: #/KIND/NAME/TAB?QUERY, or #/me/TASK?QUERY.

import { isOwner } from "./roles.js";
import { SITE } from "./site.js";

/** @import { Holder } from "./types.js" */

/** @typedef {Record<string, string | null | undefined>} Query */

/** The screens import this module, so `main.js` supplies the function that shows them. */
let renderer = async () => {};

/** @param {() => Promise<void>} show */
export function setRenderer(show) {
  renderer = show;
}

/** Loads and shows the screen that the location names. */
export function render() {
  return renderer();
}

export function route() {
  const [path, search] = location.hash.slice(1).split("?");
  const [, kind = "", name = "", tab = ""] = path.split("/");
  return { path, kind, name, tab, query: Object.fromEntries(new URLSearchParams(search)) };
}

/** Chooses what the next `render` shows. @param {string} path */
export function setLocation(path) {
  if (location.hash !== `#${path}`) history.pushState(null, "", `#${path}`);
}

/** @param {string} path */
export function go(path) {
  setLocation(path);
  render();
}

/** The location chooses the form, so that a link still leads to its screen after the login. */
export function wantsOwnAccount() {
  return SITE.selfService && ["", "me"].includes(route().kind);
}

/** @param {string[]} segments */
export function pathOf(...segments) {
  return segments.map((segment) => `/${encodeURIComponent(segment)}`).join("");
}

/** An account has the same path in the API and in the console's links. @param {{id: string}} account @param {string[]} rest */
export function accountPath(account, ...rest) {
  return isOwner() ? pathOf("me", ...rest) : pathOf("accounts", account.id, ...rest);
}

/** Appends the parameters that have a value. @param {string} path @param {Query} query */
export function withQuery(path, query) {
  const given = Object.entries(query).flatMap(([name, value]) => (value ? [[name, value]] : []));
  return given.length ? `${path}?${new URLSearchParams(given)}` : path;
}

/** @param {Holder} holder */
export function holderPath({ id, address, team, removed }) {
  return removed ? pathOf("find", address) : pathOf(team ? "teams" : "accounts", id);
}
