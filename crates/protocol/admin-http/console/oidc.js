// OpenID Connect: the authorization code flow with PKCE (RFC 7636).

import { base64, DAY_MS, randomCode } from "./format.js";
import { send } from "./http.js";
import { t } from "./language.js";
import { Problem } from "./problems.js";
import { BASE_URL } from "./site.js";
import { MUST_AUTHENTICATE, requireAuthentication } from "./stored_ticket.js";
import { logIn } from "./ticket.js";

/** @import { Provider } from "./site.js" */

/** @typedef {{state: string, nonce: string, verifier: string, hash: string}} PendingLogin */

/** A key in `sessionStorage`, which outlasts the visit to the provider. It never holds a token. */
const PENDING_LOGIN = "facteur.pending-login";
export const REDIRECT_URI = `${BASE_URL}/console`;

/** @param {string} url @param {RequestInit} [request] */
async function askProvider(url, request) {
  const answer = await fetch(url, { ...request, credentials: "omit" })
    .then((response) => response.json())
    .catch(() => {
      throw new Error(
        t`The identity provider did not respond. Try again, or ask your administrator whether it allows ${location.origin}.`,
      );
    });
  if (answer.error) throw providerRefusal(answer.error_description ?? answer.error);
  return answer;
}

/** @param {string} reason */
function providerRefusal(reason) {
  return new Error(t`Single sign-on failed: ${reason}. Try again, or tell your administrator.`);
}

/** Returns the endpoints that the server has read. If it cannot reach the provider, the browser may. @param {Provider} provider */
async function endpointsOf({ issuer, hasSecret, authorizationEndpoint, tokenEndpoint }) {
  if (authorizationEndpoint && tokenEndpoint) return { authorization: authorizationEndpoint, token: tokenEndpoint };
  if (hasSecret)
    throw new Error(t`The server cannot read the identity provider's settings. Reload the page, or tell your administrator.`);
  const found = await askProvider(`${issuer.replace(/\/$/, "")}/.well-known/openid-configuration`);
  if (found.issuer !== issuer) throw providerRefusal(t`another issuer has responded`);
  return { authorization: String(found.authorization_endpoint), token: String(found.token_endpoint) };
}

/** @param {Provider} provider */
export async function visitProvider(provider) {
  /** @type {PendingLogin} */
  const pending = {
    state: randomCode(8),
    nonce: randomCode(8),
    verifier: randomCode(13),
    hash: location.hash,
  };
  const digest = await crypto.subtle.digest("SHA-256", new TextEncoder().encode(pending.verifier));
  const parameters = {
    response_type: "code",
    client_id: provider.clientId,
    redirect_uri: REDIRECT_URI,
    scope: "openid email profile",
    state: pending.state,
    nonce: pending.nonce,
    code_challenge: base64(new Uint8Array(digest)).replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", ""),
    code_challenge_method: "S256",
    // It obliges the provider to send `auth_time`, which the server compares with when the account was secured.
    max_age: String(DAY_MS / 1000),
  };
  const url = new URL((await endpointsOf(provider)).authorization);
  for (const [name, value] of Object.entries(parameters)) url.searchParams.set(name, value);
  if (localStorage.getItem(MUST_AUTHENTICATE)) {
    // Some providers obey only one of the two.
    url.searchParams.set("prompt", "login");
    url.searchParams.set("max_age", "0");
  }
  sessionStorage.setItem(PENDING_LOGIN, JSON.stringify(pending));
  location.assign(url);
}

/**
 * Returns the ID token for the provider's response. The server verifies all but its nonce.
 * @param {Provider} provider @param {URLSearchParams} response
 */
async function redeemCode(provider, response) {
  const { issuer, clientId, hasSecret } = provider;
  /** @type {PendingLogin?} */
  const pending = JSON.parse(sessionStorage.getItem(PENDING_LOGIN) ?? "null");
  sessionStorage.removeItem(PENDING_LOGIN);
  history.replaceState(null, "", REDIRECT_URI + (pending?.hash ?? ""));
  if (!pending || pending.state !== response.get("state")) throw providerRefusal(t`this tab did not start the login`);
  // RFC 9207 §2.4.
  if ((response.get("iss") ?? issuer) !== issuer) throw providerRefusal(t`another issuer has responded`);
  const code = response.get("code");
  if (!code) throw providerRefusal(response.get("error_description") ?? response.get("error") ?? t`there is no code`);
  const grant = { code, redirect_uri: REDIRECT_URI, code_verifier: pending.verifier };
  const body = new URLSearchParams({ ...grant, grant_type: "authorization_code", client_id: clientId });
  // Only the server has a client secret. Without one, Entra ID insists that the browser asks.
  const answer = hasSecret
    ? send({}, "POST", "/console/code", grant)
    : askProvider((await endpointsOf(provider)).token, { method: "POST", body });
  const token = String((await answer).id_token);
  if (nonceOf(token) !== pending.nonce) throw providerRefusal(t`there is no ID token for this login`);
  return token;
}

/** @param {string} token */
function nonceOf(token) {
  try {
    return JSON.parse(atob(token.split(".")[1].replaceAll("-", "+").replaceAll("_", "/"))).nonce;
  } catch {
    return null;
  }
}

/** @param {Provider} provider @param {URLSearchParams} response */
export async function returnFromProvider(provider, response) {
  const token = await redeemCode(provider, response);
  try {
    await logIn(`Bearer ${token}`, { isSignOn: true });
    localStorage.removeItem(MUST_AUTHENTICATE);
  } catch (error) {
    const hasAuthenticated = localStorage.getItem(MUST_AUTHENTICATE);
    requireAuthentication();
    // The account may have been secured after the provider's session began. One new login settles that.
    if (error instanceof Problem && error.code === "no_account" && !hasAuthenticated) await visitProvider(provider);
    else throw error;
  }
}
