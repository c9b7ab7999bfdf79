// The icons: strokes on a grid of 24 by 24, in the colour of the text beside them.

import { element } from "./dom.js";

const ICONS = {
  alert: "M12 3.5 2.5 20h19zM12 10v4.5M12 17.2v.1",
  archive: "M3 5h18v4H3zM5 9v10h14V9M10 13h4",
  clock: "M12 3a9 9 0 1 0 0 18 9 9 0 0 0 0-18M12 7v5l3.5 2",
  cluster: "M9 3h6v5H9zM2.5 16h6v5h-6zM15.5 16h6v5h-6zM12 8v4M5.5 16v-4h13v4",
  device: "M7 2.5h10v19H7zM11 18h2",
  exit: "M10 4H4v16h6M10 12h11M17 8l4 4-4 4",
  forward: "M3 19c0-6 4-9 10-9h8M16 5l5 5-5 5",
  globe: "M12 3a9 9 0 1 0 0 18 9 9 0 0 0 0-18M3 12h18M12 3c-5 5-5 13 0 18M12 3c5 5 5 13 0 18",
  help: "M12 3a9 9 0 1 0 0 18 9 9 0 0 0 0-18M9.5 9.5c0-3 5-3 5 0 0 2-2.5 2-2.5 4M12 16.7v.1",
  key: "M7.5 11.5a4.5 4.5 0 1 0 0 9 4.5 4.5 0 0 0 0-9M11 12.5 20 3.5M16.5 7l3 3M14 9.5l2 2",
  mail: "M3 5.5h18v13H3zM3 7l9 6.5L21 7",
  node: "M3 4h18v7H3zM3 13h18v7H3zM7 7.5h.1M7 16.5h.1",
  people: "M9 4a3.5 3.5 0 1 0 0 7 3.5 3.5 0 0 0 0-7M2.5 20c0-7.5 13-7.5 13 0M16 4.5c3.5 1 3.5 5 0 6M18 15c2 .7 3.5 2.5 3.5 5",
  pie: "M10 5.5a8 8 0 1 0 8.5 8.5H10zM14 2.5V10h7.5A7.5 7.5 0 0 0 14 2.5",
  refresh: "M20 12a8 8 0 1 1-3-6.2L20 8.5M20 3.5v5h-5",
  remove: "M12 18.5H3v-13h18V12M3 7l9 6.5L21 7M16 16l5 5M21 16l-5 5",
  search: "M10.5 4a6.5 6.5 0 1 0 0 13 6.5 6.5 0 0 0 0-13M15.5 15.5l5 5",
  send: "M21 3 3 10.5l7.5 3 3 7.5zM10.5 13.5 15 9",
  shield: "M12 3 4.5 6v6c0 4.5 3 7.5 7.5 9 4.5-1.5 7.5-4.5 7.5-9V6zM12 8v4.5M12 15.7v.1",
  sun: "M7 16a5 5 0 0 1 10 0M2.5 16h19M8 20h8M12 4v3M4.5 8l2 2M19.5 8l-2 2",
  undo: "M8 4 3 9l5 5M3 9h12a5.5 5.5 0 0 1 0 11H9",
};

/** @typedef {keyof typeof ICONS} Icon */

/** Screen readers skip it, so it needs a text beside it. @param {Icon} name */
export function icon(name) {
  const [picture, path] = ["svg", "path"].map((tag) => document.createElementNS("http://www.w3.org/2000/svg", tag));
  path.setAttribute("d", ICONS[name]);
  picture.setAttribute("viewBox", "0 0 24 24");
  picture.setAttribute("aria-hidden", "true");
  picture.append(path);
  return picture;
}

/** A label that a narrow screen reduces to its icon. @param {Icon} name @param {string} text */
export function terse(name, text) {
  return element("span", { class: "terse", title: text }, icon(name), element("span", {}, text));
}
