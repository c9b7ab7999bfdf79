// Converts between the API's values and what people read and type.

const GIB = 2 ** 30;
const DAY_MS = 86_400_000;
const TIME_FORMAT = new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeStyle: "short" });
/** @type {Record<string, string>} */
const PROTOCOLS = { imap: "IMAP", pop3: "POP3", managesieve: "ManageSieve", submission: "Sending" };

/** @param {string} name */
function protocolName(name) {
  return PROTOCOLS[name] ?? { jmap: "JMAP", lmtp: "LMTP", api: "Console or API", passwd: "Console or API" }[name] ?? name;
}

/** @param {number} count */
function formatCount(count) {
  return count.toLocaleString();
}

/** @param {number} count @param {string} noun */
function counted(count, noun) {
  return `${formatCount(count)} ${noun}${count === 1 ? "" : "s"}`;
}

/** @param {number} bytes */
function formatSize(bytes) {
  const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];
  const power = Math.floor(Math.log2(Math.max(bytes, 1)) / 10);
  return `${(bytes / 1024 ** power).toLocaleString(undefined, { maximumFractionDigits: 1 })}\u00a0${units[power]}`;
}

/** @param {string} time */
function moment(time) {
  return element("time", { datetime: time, title: time }, TIME_FORMAT.format(new Date(time)));
}

/** For times that are only accurate to a day. @param {string?} time */
function day(time) {
  return time ? new Date(time).toLocaleDateString(undefined, { dateStyle: "medium" }) : "None recorded";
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

/** @param {string} text */
function capitalised(text) {
  return text.charAt(0).toUpperCase() + text.slice(1);
}

/** @param {(string | false | null)[]} parts */
function joined(...parts) {
  return parts.filter(Boolean).join(" · ");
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
