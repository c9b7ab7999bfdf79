// Reads addresses, domains and names as people paste and type them.

import { readable } from "./idna.js";
import { t } from "./language.js";

/** The letters that have no decomposition, as the server's search replaces them. @type {Record<string, string>} */
const PLAIN_LETTERS = { æ: "ae", œ: "oe", ß: "ss", đ: "d", ı: "i", ł: "l", ø: "o" };

/** Undoes what phones and word processors do to a text. @param {string} text */
export function untypeset(text) {
  return text
    .normalize("NFKC")
    .replace(/[\u00ad\u200b\u200e\u200f\u202a-\u202e\u2060\u2066-\u2069\ufeff]/g, "")
    .replace(/[‘’]/g, "'")
    .replace(/[“”]/g, '"');
}

/** @param {string} text */
function withoutMailto(text) {
  const encoded = text.match(/^mailto:\s*([^?]*)/i)?.[1];
  try {
    return encoded === undefined ? text : decodeURIComponent(encoded);
  } catch {
    return encoded ?? text;
  }
}

/** Returns the address in a text such as "Anna <anna@example.org>", and any other text trimmed and in lower case. @param {string} text */
export function bareAddress(text) {
  const plain = untypeset(text);
  const inner = plain.match(/<([^<>]*@[^<>]*)>/)?.[1] ?? plain;
  return withoutMailto(inner.trim())
    .replace(/\s*@\s*/, "@")
    .replace(/(@.*?)[.,;]+$/, "$1")
    .toLowerCase();
}

/** Returns the part of a sender to search for: the address if there is one, since the name's quoting varies. @param {string} [text] */
export function senderPart(text) {
  return (text?.includes("@") ? bareAddress(text) : text?.trim()) || undefined;
}

/** @param {string} text */
export function bareDomain(text) {
  return bareAddress(text).replace(/^.*@|^https?:\/\/|[./]+$/g, "");
}

/** Splits a list, whose entries may have names. @param {string} text */
export function parseAddresses(text) {
  const entries = untypeset(text)
    .replace(/"[^"\n]*"\s*(?=<)/g, "")
    .split(/[\n,;]|(?<=>)/);
  const words = entries.flatMap((entry) => {
    const [, name, address] = entry.match(/^(.*)(<.*>)$/s) ?? [];
    if (address) return [...name.split(/\s+/).filter((word) => word.includes("@")), address];
    return entry.replace(/\s*@\s*/g, "@").split(/\s+/);
  });
  return Array.from(new Set(words.filter(Boolean).map(bareAddress)));
}

/** Returns a form in which all spellings of an address or domain are equal. @param {string} text */
export function comparable(text) {
  return readable(text.toLowerCase());
}

/** @param {string[]} addresses @param {string[]} others */
export function addressesExcept(addresses, others) {
  const known = new Set(others.map(comparable));
  return addresses.filter((address) => !known.has(comparable(address)));
}

/** Completes a local part. @param {string} text @param {string} domain */
export function completed(text, domain) {
  const address = bareAddress(text);
  return address.includes("@") || !domain ? address : `${address}@${domain}`;
}

/** Like `completed`, but refuses an address of another domain. @param {string} text @param {string} domain */
export function inDomain(text, domain) {
  const address = completed(text, domain);
  if (domain && comparable(domainOf(address)) !== comparable(domain))
    throw new Error(t`${address} is not an address in ${domain}. Check its spelling.`);
  return address;
}

/** Refuses a target that mail cannot reach, such as noah@gmail. @param {string[]} targets */
export function checkedTargets(targets) {
  for (const target of targets) {
    if (!/^[^@\s]+@[^@\s]+$/.test(target)) throw new Error(t`"${target}" is not an address such as anna@example.org.`);
    if (!/\.[^.]{2,}$/.test(domainOf(target))) throw new Error(t`${target} lacks the ending of its domain, such as .com.`);
  }
  return targets;
}

/** Returns a name as the server's search compares it. @param {string} name */
export function searchKey(name) {
  return name
    .normalize("NFKD")
    .toLowerCase()
    .replace(/[\p{M}'‘’ʼ]/gu, "")
    .replace(/./gu, (letter) => PLAIN_LETTERS[letter] ?? letter);
}

/** Returns the words to search for, of which the server takes at most eight. @param {string} name */
export function searchWords(name) {
  return searchKey(name)
    .split(/[\s,."-]+/)
    .filter(Boolean)
    .slice(0, 8);
}

/** Returns "" for a login name without a domain. @param {string} address */
export function domainOf(address) {
  return address.match(/@([^@]*)$/)?.[1] ?? "";
}
