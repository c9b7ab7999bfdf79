// Builds elements. Strings become text nodes, so that no name can become markup.

/** @typedef {Node | string | false | null | undefined} Part */
/** @typedef {Part | Part[]} Content */
/** @typedef {Record<string, string | boolean | null | undefined>} Attributes */

/** Drops the parts whose condition did not hold. @param {Content[]} content */
export function present(content) {
  return content.flat().flatMap((part) => part || []);
}

/**
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag} tag @param {Attributes} attributes @param {Content[]} content
 */
export function element(tag, attributes = {}, ...content) {
  const created = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) {
    if (value === true) created.setAttribute(name, "");
    if (typeof value === "string") created.setAttribute(name, value);
  }
  created.append(...present(content));
  return created;
}

/** @param {string} classes @param {Content[]} content */
export function box(classes, ...content) {
  return element("div", { class: classes }, ...content);
}

/** @param {Element} parent @param {Content[]} content */
export function fill(parent, ...content) {
  parent.replaceChildren(...present(content));
}

/** Returns an element of page.html. @param {"banner" | "waiting" | "side-effect" | "screen" | "announcement" | "site" | "languages"} id */
export function byId(id) {
  return /** @type {HTMLElement} */ (document.getElementById(id));
}

/** Gives an element new content, but keeps the nodes that are equal, with their focus and selection. @param {Element} parent @param {Node[]} nodes */
export function patch(parent, nodes) {
  const old = Array.from(parent.childNodes);
  if (old.length !== nodes.length) return parent.replaceChildren(...nodes);
  for (const [index, node] of nodes.entries()) {
    const kept = old[index];
    if (!kept.cloneNode().isEqualNode(node.cloneNode())) kept.replaceWith(node);
    else if (kept instanceof Element) patch(kept, Array.from(node.childNodes));
  }
}
