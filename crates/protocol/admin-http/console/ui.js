// The pieces from which screens are made.

import { button } from "./dialogs.js";
import { box, element, present } from "./dom.js";
import { icon, terse } from "./icons.js";
import { readable } from "./idna.js";
import { t } from "./language.js";
import { aside, errorNotice, hint } from "./notices.js";
import { pathOf, render, route, withQuery } from "./route.js";
import { SITE } from "./site.js";

/** @import { Content, Part } from "./dom.js" */
/** @import { Icon } from "./icons.js" */

/** The column of a table that has its buttons. */
export const ACTION = t`Action`;

/** @param {Content} content */
function withReadableDomains(content) {
  return present([content]).map((part) => (typeof part === "string" ? readable(part) : part));
}

/** @param {string} path @param {Content} text */
export function link(path, text) {
  return element("a", { href: `#${path}` }, withReadableDomains(text));
}

/** @param {Content} text */
export function helpLink(text) {
  return SITE.helpUrl && element("a", { href: SITE.helpUrl, target: "_blank", rel: "noreferrer" }, text);
}

/** @param {string} text */
export function heading(text) {
  return element("h1", { tabindex: "-1" }, readable(text));
}

/** @param {string} title @param {Content} state @param {Content[]} actions */
export function titleBar(title, state, ...actions) {
  return box(
    "row spread",
    box("row", heading(title), state),
    box("row", ...actions, button(terse("refresh", t`Refresh`), render)),
  );
}

/** @param {string} domain */
export function breadcrumbs(domain = "") {
  return element(
    "nav",
    { "aria-label": t`Breadcrumbs` },
    link("/domains", t`Domains`),
    domain && [" / ", link(pathOf("domains", domain), domain)],
  );
}

/** @param {string} title @param {Content} actions @param {Content[]} content */
export function card(title, actions, ...content) {
  return element(
    "section",
    { "aria-label": title },
    box("row spread", element("h2", {}, title), box("row", actions)),
    ...content,
  );
}

/** Shows a failure in place of its own card, and keeps the others. @param {(Promise<Part> | Part)[]} cards */
export function loaded(...cards) {
  return Promise.all(cards.map((one) => Promise.resolve(one).catch(errorNotice)));
}

/** Leaves out the terms without a value. @param {Record<string, Content>} values */
export function facts(values) {
  const given = Object.entries(values).filter(([, value]) => value);
  return element(
    "dl",
    {},
    ...given.map(([term, value]) => [element("dt", {}, term), element("dd", {}, withReadableDomains(value))]),
  );
}

/**
 * Leaves out empty columns. On a phone, a wide table becomes a list.
 * @template T @param {T[]} items @param {string} ifEmpty @param {(item: T) => Record<string, Content>} cellsOf
 */
export function table(items, ifEmpty, cellsOf) {
  if (!items.length) return ifEmpty && hint(ifEmpty);
  const rows = items.map(cellsOf);
  const columns = Object.keys(rows[0]).filter((name) => rows.some((row) => present([row[name]]).length));
  const head = columns.map((name) => element("th", { scope: "col" }, box(name === ACTION ? "unseen" : "", name)));
  const body = rows.map((row) =>
    element(
      "tr",
      {},
      columns.map((name) => cell(name, row[name])),
    ),
  );
  const isWide = columns.filter((name) => name !== ACTION).length > 2;
  return element("table", { class: isWide && "wide" }, element("thead", {}, element("tr", {}, head)), element("tbody", {}, body));
}

/** @param {string} column @param {Content} content */
function cell(column, content) {
  if (!present([content]).length) return element("td");
  if (column === ACTION) return element("td", {}, box("row", content));
  return element("td", { "data-label": column }, box("", withReadableDomains(content)));
}

/** The cursor is in the location, so Back leads to the previous page. @param {{next: string?}} page */
export function pager({ next }) {
  const { path, query } = route();
  const first = query.after && link(withQuery(path, { ...query, after: null }), t`First page`);
  return box("row spread", first, next && link(withQuery(path, { ...query, after: next }), t`Next page`));
}

/** @param {number} used @param {number?} limit @param {(amount: number) => string} format */
export function gauge(used, limit, format) {
  if (limit === null) return format(used);
  return [t`${format(used)} of ${format(limit)}`, bar(used, limit)];
}

/** @param {number} used @param {number} limit */
export function bar(used, limit) {
  const mood = used >= limit ? "problem" : used >= limit * 0.9 && "warning";
  return element("progress", { class: mood, value: String(used), max: String(limit), "aria-hidden": "true" });
}

/** One large figure. @param {string} label @param {Content} value @param {Content} note @param {Icon} [symbol] */
export function tile(label, value, note, symbol) {
  return box("", aside(symbol && icon(symbol), label), element("strong", {}, value), aside(note));
}

/** @param {string} path @param {Icon} symbol @param {string} title @param {string} summary */
export function taskLink(path, symbol, title, summary) {
  return link(path, [icon(symbol), box("", element("strong", {}, title), aside(summary))]);
}

/** @param {{path: string, label: string}[]} tabs @param {string} chosen Its path. */
export function tabBar(tabs, chosen) {
  const links = tabs.map(({ path, label }) =>
    element("a", { href: `#${path}`, "aria-current": path === chosen && "page" }, label),
  );
  return element("nav", { class: "tabs", "aria-label": t`Sections` }, links);
}

/**
 * Shows the tab that the location names, or the first.
 * @template T @param {string} base @param {T} subject
 * @param {Record<string, false | [string, (subject: T) => Promise<Content>]>} views Labels and views, by their names in the location.
 */
export async function tabbed(base, subject, views) {
  const tabs = Object.entries(views).flatMap(([name, tab]) =>
    tab ? { label: tab[0], view: tab[1], path: `${base}/${name}` } : [],
  );
  const chosen = tabs.find(({ path }) => path === `${base}/${route().tab}`) ?? tabs[0];
  return present([tabBar(tabs, chosen.path), await chosen.view(subject).catch(errorNotice)]);
}
