// Converts between the API's values and what people read and type.

const GIB = 2 ** 30;
const DAY_MS = 86_400_000;
const TIME_FORMAT = new Intl.DateTimeFormat(LOCALE, { dateStyle: "medium", timeStyle: "short" });
/** @type {Record<string, string>} */
const PROTOCOLS = { imap: "IMAP", pop3: "POP3", managesieve: t`Editing filters`, submission: t`Sending` };
/** The standard folders, as mail programs call them. */
const FOLDER_NAMES = new Map([
  ["INBOX", t`Inbox`],
  ["Archive", t`Archive`],
  ["Drafts", t`Drafts`],
  ["Junk", t`Junk`],
  ["Sent", t`Sent messages`],
  ["Trash", t`Trash`],
]);

/** @param {string?} name */
function folderName(name) {
  return name?.replace(/^[^/]+/, (top) => FOLDER_NAMES.get(top) ?? top) ?? null;
}

/** @param {string} name */
function protocolName(name) {
  const web = isOwner() ? t`This website` : t`Console or API`;
  const others = { jmap: "JMAP", lmtp: "LMTP", api: web, passwd: web, command: t`Command line` };
  return { ...others, ...PROTOCOLS }[name] ?? name;
}

/** Replaces the names of protocols in a text of the server. @param {string?} text */
function withProtocolNames(text) {
  return text?.replace(/\b(imap|pop3|managesieve|submission)\b/g, protocolName) ?? null;
}

/** @param {number} count */
function formatCount(count) {
  return count.toLocaleString(LOCALE);
}

/** @param {number} percent */
function formatPercent(percent) {
  return (percent / 100).toLocaleString(LOCALE, { style: "percent" });
}

/** @param {number} bytes */
function formatSize(bytes) {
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
function formatSpan(seconds) {
  const { unit, amount } = inBestUnit(seconds);
  return amount.toLocaleString(LOCALE, { style: "unit", unit, unitDisplay: "long" });
}

/** @param {number} seconds */
function formatAge(seconds) {
  const { unit, amount } = inBestUnit(seconds);
  return new Intl.RelativeTimeFormat(LOCALE).format(-amount, unit);
}

/** @param {string} time */
function moment(time) {
  return element("time", { datetime: time, title: time }, TIME_FORMAT.format(new Date(time)));
}

/** For times that are only accurate to a day. @param {string?} time */
function day(time) {
  return time ? new Date(time).toLocaleDateString(LOCALE, { dateStyle: "medium" }) : t`None recorded`;
}

/** Returns the value for a `datetime-local` field. @param {string | number | null | undefined} time */
function toLocalTime(time) {
  if (!time) return "";
  const date = new Date(time);
  return new Date(date.getTime() - date.getTimezoneOffset() * 60_000).toISOString().slice(0, 16);
}

/** @param {string} text */
function fromLocalTime(text) {
  return text ? new Date(text).toISOString() : null;
}

/** @template T @param {T[]} items @param {(item: T) => number} amountOf */
function sumOf(items, amountOf) {
  return items.reduce((sum, item) => sum + amountOf(item), 0);
}

/** @template T @param {T[]} items @param {(item: T) => string} keyOf */
function grouped(items, keyOf) {
  /** @type {Map<string, T[]>} */
  const groups = new Map();
  for (const item of items) groups.set(keyOf(item), [...(groups.get(keyOf(item)) ?? []), item]);
  return groups;
}

/** @param {string} text */
function capitalised(text) {
  return text.charAt(0).toUpperCase() + text.slice(1);
}

/** @param {(string | false | null)[]} parts */
function joined(...parts) {
  return parts.filter(Boolean).join(" · ");
}

/** @param {(string | false | null)[]} parts */
function sentences(...parts) {
  return parts.filter(Boolean).join(" ");
}

/** @param {string} text */
function parseAddresses(text) {
  return text.split(/[\s,;]+/).filter(Boolean);
}

/** Returns "" for a login name without a domain. @param {string} address */
function domainOf(address) {
  return address.match(/@([^@]*)$/)?.[1] ?? "";
}

/** Completes a local part. @param {string} text @param {string} domain */
function inDomain(text, domain) {
  return text.includes("@") ? text.trim() : `${text.trim()}@${domain}`;
}

/** Returns 20 random bits for each group, in characters that can be dictated. @param {number} groups */
function randomCode(groups) {
  const alphabet = "abcdefghijkmnpqrstuvwxyz23456789";
  const group = () => Array.from(crypto.getRandomValues(new Uint8Array(4)), (byte) => alphabet[byte % 32]).join("");
  return Array.from({ length: groups }, group).join("-");
}

/** @param {Uint8Array} bytes */
function base64(bytes) {
  return btoa(String.fromCharCode(...bytes));
}
