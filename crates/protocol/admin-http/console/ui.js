// The pieces from which screens are made.

/** @typedef {"" | "ok" | "warning" | "problem"} Mood */

const ANNOUNCEMENT_MS = 8000;
/** The column of a table that has its buttons. */
const ACTION = t`Action`;

/** @param {Content[]} content */
function paragraph(...content) {
  return element("p", {}, ...content);
}

/** @param {Content[]} content */
function hint(...content) {
  return element("p", { class: "hint" }, ...content);
}

/** A second, quieter line. @param {Content[]} content */
function aside(...content) {
  return present(content).length > 0 && element("small", {}, ...content);
}

/** @param {Mood} mood @param {string} text */
function badge(mood, text) {
  return element("span", { class: `badge ${mood}` }, text);
}

/** @param {Mood} mood @param {Content[]} content */
function notice(mood, ...content) {
  return element("p", { class: `notice ${mood}` }, ...content);
}

/** @param {unknown} error */
function errorNotice(error) {
  return element("p", { class: "notice problem", role: "alert" }, error instanceof Error ? error.message : String(error));
}

/** @param {string} text */
function announce(text) {
  const shown = notice("ok", text);
  fill(byId("announcement"), shown);
  setTimeout(() => shown.remove(), ANNOUNCEMENT_MS);
}

/** @param {string} path @param {Content} text */
function link(path, text) {
  return element("a", { href: `#${path}` }, text);
}

/** @param {Content} text */
function helpLink(text) {
  return SITE.helpUrl && element("a", { href: SITE.helpUrl, target: "_blank", rel: "noreferrer" }, text);
}

/** Runs one action of a button at a time. `disabled` would drop the focus. @param {Element} control @param {() => unknown} action */
async function whileBusy(control, action) {
  if (control.ariaDisabled) return;
  control.ariaDisabled = "true";
  try {
    await action();
  } finally {
    control.ariaDisabled = null;
  }
}

/** @param {Content} label @param {() => unknown} action @param {Mood | "primary"} look */
function button(label, action, look = "") {
  const control = element("button", { type: "button", class: look }, label);
  control.addEventListener("click", () => whileBusy(control, action).catch(showError));
  return control;
}

/** A button in a table, whose object only screen readers need. @param {string} verb @param {string} object @param {() => unknown} action */
function rowButton(verb, object, action) {
  return button([verb, element("span", { class: "unseen" }, ` ${object}`)], action);
}

/** @param {string} text */
function heading(text) {
  return element("h1", { tabindex: "-1" }, text);
}

/** @param {string} title @param {Content} state @param {Content[]} actions */
function titleBar(title, state, ...actions) {
  return box(
    "row spread",
    box("row", heading(title), state),
    box("row", ...actions, button(terse("refresh", t`Refresh`), render)),
  );
}

/** @param {string} domain */
function breadcrumbs(domain = "") {
  return element(
    "nav",
    { "aria-label": t`Breadcrumbs` },
    link("/domains", t`Domains`),
    domain && [" / ", link(pathOf("domains", domain), domain)],
  );
}

/** @param {string} title @param {Content} actions @param {Content[]} content */
function card(title, actions, ...content) {
  return element(
    "section",
    { "aria-label": title },
    box("row spread", element("h2", {}, title), box("row", actions)),
    ...content,
  );
}

/** Shows a failure in place of its own card, and keeps the others. @param {(Promise<Part> | Part)[]} cards */
function loaded(...cards) {
  return Promise.all(cards.map((one) => Promise.resolve(one).catch(errorNotice)));
}

/** Leaves out the terms without a value. @param {Record<string, Content>} values */
function facts(values) {
  const given = Object.entries(values).filter(([, value]) => value);
  return element("dl", {}, ...given.map(([term, value]) => [element("dt", {}, term), element("dd", {}, value)]));
}

/**
 * Leaves out empty columns. On a phone, a wide table becomes a list.
 * @template T @param {T[]} items @param {string} ifEmpty @param {(item: T) => Record<string, Content>} cellsOf
 */
function table(items, ifEmpty, cellsOf) {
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
  return column === ACTION ? element("td", {}, box("row", content)) : element("td", { "data-label": column }, box("", content));
}

/** The cursor is in the location, so Back leads to the previous page. @param {Page<unknown>} page */
function pager({ next }) {
  const { path, query } = route();
  const first = query.after && link(withQuery(path, { ...query, after: null }), t`First page`);
  return box("row spread", first, next && link(withQuery(path, { ...query, after: next }), t`Next page`));
}

/** @param {number} used @param {number?} limit @param {(amount: number) => string} format */
function gauge(used, limit, format) {
  if (limit === null) return format(used);
  return [t`${format(used)} of ${format(limit)}`, bar(used, limit)];
}

/** @param {number} used @param {number} limit */
function bar(used, limit) {
  const mood = used >= limit ? "problem" : used >= limit * 0.9 && "warning";
  return element("progress", { class: mood, value: String(used), max: String(limit), "aria-hidden": "true" });
}

/** One large figure. @param {string} label @param {Content} value @param {Content} note @param {Icon} [symbol] */
function tile(label, value, note, symbol) {
  return box("", aside(symbol && icon(symbol), label), element("strong", {}, value), aside(note));
}

/** @param {string} path @param {Icon} symbol @param {string} title @param {string} summary */
function taskLink(path, symbol, title, summary) {
  return link(path, [icon(symbol), box("", element("strong", {}, title), aside(summary))]);
}

/** @param {{path: string, label: string}[]} tabs @param {string} chosen Its path. */
function tabBar(tabs, chosen) {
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
async function tabbed(base, subject, views) {
  const tabs = Object.entries(views).flatMap(([name, tab]) =>
    tab ? { label: tab[0], view: tab[1], path: `${base}/${name}` } : [],
  );
  const chosen = tabs.find(({ path }) => path === `${base}/${route().tab}`) ?? tabs[0];
  return present([tabBar(tabs, chosen.path), await chosen.view(subject).catch(errorNotice)]);
}
