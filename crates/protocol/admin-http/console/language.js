// Translates into the browser's language. Each file in languages/ maps English texts, and the reasons of errors, to one language.

import { byId } from "./dom.js";
import { readable } from "./idna.js";

/** @import { Part } from "./dom.js" */

/** @typedef {{page: Record<string, string>, server: Record<string, string>, errors: Record<string, string>}} Language */

/** @type {Record<string, Language>} */
const LANGUAGES = { en: { page: {}, server: {}, errors: {} }, ...JSON.parse(byId("languages").textContent) };
export const LOCALE = navigator.languages.find((tag) => Object.hasOwn(LANGUAGES, languageOf(tag))) ?? "en";
export const LANGUAGE = LANGUAGES[languageOf(LOCALE)];
const PLURALS = new Intl.PluralRules(LOCALE);
/** The texts of the history and the inventory as patterns, the most specific first. */
const SERVER_TEXTS = Object.entries(LANGUAGE.server)
  .sort(([one], [other]) => other.length - one.length)
  .map(([english, translated]) => {
    const pattern = english.replace(/[.*+?^$()|[\]\\]/g, "\\$&").replace(/\{(\d)\}/g, "(?<value$1>.*?)");
    return { pattern: new RegExp(`^${pattern}$`, "s"), translated };
  });

/** @param {string} tag */
function languageOf(tag) {
  return tag.split("-")[0].toLowerCase();
}

/**
 * Translates a template whose values may be elements. In a language's file, they are {0}, {1} and so on.
 * @param {TemplateStringsArray} parts @param {Part[]} values @returns {Part[]}
 */
export function rich(parts, ...values) {
  const english = parts.reduce((text, part, index) => `${text}{${index - 1}}${part}`);
  const pieces = (LANGUAGE.page[english] ?? english).split(/\{(\d)\}/);
  return pieces.map((piece, index) => (index % 2 ? values[Number(piece)] : piece));
}

/** Translates a text. @param {TemplateStringsArray} parts @param {(string | number | null | undefined)[]} values */
export function t(parts, ...values) {
  return rich(parts, ...values.map((value) => readable(String(value)))).join("");
}

/**
 * Chooses among the forms of a translated noun, such as "message|messages". A language lists one for each of its plural categories, in
 * the order zero, one, two, few, many, other; the last stands for the rest.
 * @param {number} count @param {string} forms
 */
export function counted(count, forms) {
  const own = PLURALS.resolvedOptions().pluralCategories;
  const categories = /** @type {const} */ (["zero", "one", "two", "few", "many", "other"]).filter((name) => own.includes(name));
  const nouns = forms.split("|");
  return `${count.toLocaleString(LOCALE)} ${nouns[categories.indexOf(PLURALS.select(count))] ?? nouns.at(-1)}`;
}

/**
 * Translates an error by its reason. Returns `null` if the language lacks that reason, or the server has not sent a value that it needs.
 * @param {string} english @param {string?} reason @param {string[]} values
 */
export function errorText(english, reason, values) {
  if (LANGUAGE === LANGUAGES.en) return english;
  const pieces = LANGUAGE.errors[reason ?? ""]
    ?.split(/\{(\d)\}/)
    .map((piece, index) => (index % 2 ? values[Number(piece)] : piece));
  return pieces?.every((piece) => piece !== undefined) ? pieces.join("") : null;
}

/** Translates a phrase of the history or the inventory; `null` if the language lacks it. @param {string} text */
function serverText(text) {
  const known = SERVER_TEXTS.find(({ pattern }) => pattern.test(text));
  const values = known?.pattern.exec(text)?.groups ?? {};
  return known?.translated.replace(/\{(\d)\}/g, (_, index) => values[`value${index}`]) ?? null;
}

/** Translates the detail of a history item or of the inventory, which may be a list. Names stay as they are. @param {string?} text */
export function serverDetail(text) {
  if (!text) return null;
  const phrases = Object.hasOwn(LANGUAGE.server, text) ? [text] : text.split(", ");
  return phrases.map((phrase) => serverText(phrase) ?? phrase).join(", ");
}
