// Converts between the API's values and what people read and type.

import { searchKey } from "./addresses.js";
import { element } from "./dom.js";
import { LOCALE, t } from "./language.js";
import { isOwner } from "./roles.js";

export const GIB = 2 ** 30;
export const DAY_MS = 86_400_000;
const TIME_FORMAT = new Intl.DateTimeFormat(LOCALE, { dateStyle: "medium", timeStyle: "short" });
/** @type {Record<string, string>} */
export const PROTOCOLS = { imap: "IMAP", pop3: "POP3", managesieve: t`Editing filters`, submission: t`Sending` };
/** The standard folders, as mail programs call them. */
const FOLDER_NAMES = new Map([
  ["INBOX", t`Inbox`],
  ["Archive", t`Archive`],
  ["Drafts", t`Drafts`],
  ["Junk", t`Junk`],
  ["Sent", t`Sent messages`],
  ["Trash", t`Trash`],
]);

/** A user's own folder may have the name under which a standard one is shown. @param {string} top */
function topFolderName(top) {
  const isTaken = Array.from(FOLDER_NAMES.values()).includes(top);
  return FOLDER_NAMES.get(top) ?? (isTaken ? t`${top} (own folder)` : top);
}

/** @param {string?} name */
export function folderName(name) {
  return name?.replace(/^[^/]+/, topFolderName) ?? null;
}

/** Reverses `folderName`, whatever the case and accents. @param {string} typed @param {string[]} names Of the existing folders. */
export function storedFolderName(typed, names) {
  const candidates = [...names, ...FOLDER_NAMES.keys(), ...FOLDER_NAMES.values()];
  const stored = (/** @type {string} */ shown) =>
    candidates.find((name) => folderName(name) === shown) ??
    candidates.find((name) => name === shown || searchKey(folderName(name) ?? "") === searchKey(shown));
  const [top, ...rest] = typed.split("/");
  return stored(typed) ?? [stored(top) ?? top, ...rest].join("/");
}

/** @param {string} name */
export function protocolName(name) {
  const web = isOwner() ? t`This website` : t`Console or API`;
  const others = { jmap: "JMAP", lmtp: "LMTP", api: web, passwd: web, command: t`Command line` };
  return { ...others, ...PROTOCOLS }[name] ?? name;
}

/** Replaces the names of protocols in a text of the server. @param {string?} text */
export function withProtocolNames(text) {
  return text?.replace(/\b(imap|pop3|managesieve|submission)\b/g, protocolName) ?? null;
}

/** @param {number} count */
export function formatCount(count) {
  return count.toLocaleString(LOCALE);
}

/** @param {number} percent */
export function formatPercent(percent) {
  return (percent / 100).toLocaleString(LOCALE, { style: "percent" });
}

/** @param {number} bytes */
export function formatSize(bytes) {
  const units = t`B KiB MiB GiB TiB PiB EiB`.split(" ");
  const power = Math.floor(Math.log2(Math.max(bytes, 1)) / 10);
  return `${(bytes / 1024 ** power).toLocaleString(LOCALE, { maximumFractionDigits: 1 })}\u00a0${units[power]}`;
}

/** Chooses the largest unit of which there are at least two. @param {number} seconds */
function inBestUnit(seconds) {
  const units = /** @type {const} */ ([
    ["day", 86_400],
    ["hour", 3600],
    ["minute", 60],
  ]);
  const [unit, length] = units.find(([, length]) => seconds >= 2 * length) ?? /** @type {const} */ (["second", 1]);
  return { unit, amount: Math.floor(seconds / length) };
}

/** @param {number} seconds */
export function formatSpan(seconds) {
  const { unit, amount } = inBestUnit(seconds);
  return amount.toLocaleString(LOCALE, { style: "unit", unit, unitDisplay: "long" });
}

/** @param {number} seconds */
export function formatAge(seconds) {
  const { unit, amount } = inBestUnit(seconds);
  return new Intl.RelativeTimeFormat(LOCALE).format(-amount, unit);
}

/** @param {string} time */
export function moment(time) {
  return element("time", { datetime: time, title: time }, TIME_FORMAT.format(new Date(time)));
}

/** For times that are only accurate to a day. @param {string?} time */
export function day(time) {
  return time ? new Date(time).toLocaleDateString(LOCALE, { dateStyle: "medium" }) : t`None recorded`;
}

/** Returns the value for a `datetime-local` field. @param {string | number | null | undefined} time */
export function toLocalTime(time) {
  if (!time) return "";
  const date = new Date(time);
  return new Date(date.getTime() - date.getTimezoneOffset() * 60_000).toISOString().slice(0, 16);
}

/** @param {string} text */
export function fromLocalTime(text) {
  return text ? new Date(text).toISOString() : null;
}

/** @template T @param {T[]} items @param {(item: T) => number} amountOf */
export function sumOf(items, amountOf) {
  return items.reduce((sum, item) => sum + amountOf(item), 0);
}

/** @param {string} text */
export function capitalised(text) {
  return text.charAt(0).toUpperCase() + text.slice(1);
}

/** @param {(string | false | null)[]} parts */
export function joined(...parts) {
  return parts.filter(Boolean).join(" · ");
}

/** @param {(string | false | null)[]} parts */
export function sentences(...parts) {
  return parts.filter(Boolean).join(" ");
}

/** Returns 20 random bits for each group, in characters that can be dictated. @param {number} groups */
export function randomCode(groups) {
  const alphabet = "abcdefghijkmnpqrstuvwxyz23456789";
  const group = () => Array.from(crypto.getRandomValues(new Uint8Array(4)), (byte) => alphabet[byte % 32]).join("");
  return Array.from({ length: groups }, group).join("-");
}

/** @param {Uint8Array} bytes */
export function base64(bytes) {
  return btoa(String.fromCharCode(...bytes));
}
