// Paragraphs, badges and notices.

import { byId, element, fill, present } from "./dom.js";
import { t } from "./language.js";

/** @import { Content } from "./dom.js" */

/** @typedef {"" | "ok" | "warning" | "problem"} Mood */

const ANNOUNCEMENT_MS = 8000;
const SIDE_EFFECT_MS = 60_000;

/** @param {Content[]} content */
export function paragraph(...content) {
  return element("p", {}, ...content);
}

/** @param {Content[]} content */
export function hint(...content) {
  return element("p", { class: "hint" }, ...content);
}

/** A second, quieter line. @param {Content[]} content */
export function aside(...content) {
  return present(content).length > 0 && element("small", {}, ...content);
}

/** @param {Mood} mood @param {string} text */
export function badge(mood, text) {
  return element("span", { class: `badge ${mood}` }, text);
}

/** @param {Mood} mood @param {Content[]} content */
export function notice(mood, ...content) {
  return element("p", { class: `notice ${mood}` }, ...content);
}

/** @param {unknown} error */
export function errorNotice(error) {
  return element("p", { class: "notice problem", role: "alert" }, error instanceof Error ? error.message : String(error));
}

/** @param {string} text */
export function announce(text) {
  const shown = notice("ok", text);
  fill(byId("announcement"), shown);
  setTimeout(() => shown.remove(), ANNOUNCEMENT_MS);
}

/** Has a place of its own, because the change that caused it is announced too. @param {string} domain */
export function noteHostedDomain(domain) {
  const shown = notice("warning", t`${domain} is now a hosted domain: all its mail is delivered here.`);
  fill(byId("side-effect"), shown);
  setTimeout(() => shown.remove(), SIDE_EFFECT_MS);
}

/** Marks a list that was requested with `partial`. @param {{partial?: boolean}?} page */
export function partialNotice(page) {
  return Boolean(page?.partial) && notice("warning", t`This list is incomplete, because a part of the cluster is unavailable.`);
}

/** After this time without a response, the page says that it is waiting. */
export const PATIENCE_MS = 2000;

export function waitingNotice() {
  return element("p", { class: "notice warning", role: "status" }, t`Still waiting for the server. This can take half a minute.`);
}
