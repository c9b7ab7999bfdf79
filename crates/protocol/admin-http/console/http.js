// Sends one request, and gives up on one that hangs.

import { base64, sentences } from "./format.js";
import { t } from "./language.js";
import { noteHostedDomain } from "./notices.js";
import { Problem } from "./problems.js";
import { current } from "./roles.js";
import { BASE_URL } from "./site.js";
import { keepReplacement } from "./stored_ticket.js";

/** The server itself gives up on a group after half a minute. */
const READ_TIMEOUT_MS = 45_000;
/** A change may walk a whole domain, and ending it would leave it unfinished. */
const CHANGE_TIMEOUT_MS = 300_000;
/** The status of a `Problem` without a response. */
const NO_RESPONSE = 504;

/** @param {string} user @param {string} password */
export function basic(user, password) {
  return `Basic ${base64(new TextEncoder().encode(`${user}:${password}`))}`;
}

/** A login and a count are sent by POST too. @param {string} method @param {string} path @param {object} [body] */
function changesNothing(method, path, body = {}) {
  return method === "GET" || /\/(ticket|code|token)$/.test(path) || (/\/mail\/remove\b/.test(path) && !("expect" in body));
}

/** @param {Record<string, string>} headers @param {string} method @param {string} path @param {object} [body] */
export async function send(headers, method, path, body) {
  const isAction = current.refreshes === 0;
  const isRead = changesNothing(method, path, body);
  const lost = () => {
    const outcome = !isRead && t`The change may have been made.`;
    const message = sentences(t`The server did not respond.`, outcome, t`Check your connection, and try again.`);
    throw new Problem(NO_RESPONSE, { code: "no_response" }, message);
  };
  const response = await fetch(BASE_URL + path, {
    method,
    headers: body ? { ...headers, "content-type": "application/json" } : headers,
    body: JSON.stringify(body),
    // Otherwise a 401 opens the browser's own password dialog.
    credentials: "omit",
    signal: AbortSignal.timeout(method === "GET" || path.endsWith("/ticket") ? READ_TIMEOUT_MS : CHANGE_TIMEOUT_MS),
  }).catch(lost);
  const replacement = response.headers.get("facteur-ticket");
  if (replacement && isAction) keepReplacement(headers.authorization, replacement);
  const hosted = response.headers.get("facteur-hosted-domain");
  if (hosted) noteHostedDomain(hosted);
  if (response.ok) return response.status === 204 ? null : response.json().catch(lost);
  // A reverse proxy's errors are not JSON.
  const problem = await response.json().catch(() => (response.status >= 500 ? lost() : { code: "refused" }));
  throw new Problem(response.status, isRead && problem.code === "outcome_unknown" ? {} : problem);
}
