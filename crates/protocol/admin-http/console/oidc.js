// OpenID Connect: the authorization code flow of a public client, with PKCE (RFC 7636).

/** @typedef {{state: string, nonce: string, verifier: string, hash: string, tokenEndpoint: string}} PendingLogin */

// The keys in `sessionStorage`, which outlasts the visit to the provider. It never holds a token.
const PENDING_LOGIN = "facteur.pending-login";
const MUST_AUTHENTICATE = "facteur.must-authenticate";
const REDIRECT_URI = `${BASE_URL}/console`;

/** @param {string} url @param {RequestInit} [request] */
async function askProvider(url, request) {
  const answer = await fetch(url, { ...request, credentials: "omit" })
    .then((response) => response.json())
    .catch(() => {
      throw new Error(
        `The identity provider did not respond. Try again, or ask your administrator whether it allows ${location.origin}.`,
      );
    });
  if (answer.error) throw providerRefusal(answer.error_description ?? answer.error);
  return answer;
}

/** @param {string} reason */
function providerRefusal(reason) {
  return new Error(`Single sign-on failed: ${reason}. Try again, or tell your administrator.`);
}

/** Makes the provider ask for credentials next time, although it has a session. */
function requireAuthentication() {
  if (SITE.clientId) sessionStorage.setItem(MUST_AUTHENTICATE, "true");
}

async function visitProvider() {
  const provider = await askProvider(`${SITE.issuer?.replace(/\/$/, "")}/.well-known/openid-configuration`);
  // OpenID Connect Discovery §4.3.
  if (provider.issuer !== SITE.issuer) throw providerRefusal("the provider names another issuer than `oauth.issuer`");
  /** @type {PendingLogin} */
  const pending = {
    state: randomCode(8),
    nonce: randomCode(8),
    verifier: randomCode(13),
    hash: location.hash,
    tokenEndpoint: provider.token_endpoint,
  };
  const digest = await crypto.subtle.digest("SHA-256", new TextEncoder().encode(pending.verifier));
  const parameters = {
    response_type: "code",
    client_id: SITE.clientId ?? "",
    redirect_uri: REDIRECT_URI,
    scope: "openid email profile",
    state: pending.state,
    nonce: pending.nonce,
    code_challenge: base64(new Uint8Array(digest)).replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", ""),
    code_challenge_method: "S256",
    // It obliges the provider to send `auth_time`, which the server compares with when the account was secured.
    max_age: String(DAY_MS / 1000),
  };
  const url = new URL(provider.authorization_endpoint);
  for (const [name, value] of Object.entries(parameters)) url.searchParams.set(name, value);
  if (sessionStorage.getItem(MUST_AUTHENTICATE)) url.searchParams.set("prompt", "login");
  sessionStorage.setItem(PENDING_LOGIN, JSON.stringify(pending));
  location.assign(url);
}

/** Returns the ID token for the provider's response. The server verifies all but its nonce. @param {URLSearchParams} response */
async function redeemCode(response) {
  /** @type {PendingLogin?} */
  const pending = JSON.parse(sessionStorage.getItem(PENDING_LOGIN) ?? "null");
  sessionStorage.removeItem(PENDING_LOGIN);
  history.replaceState(null, "", REDIRECT_URI + (pending?.hash ?? ""));
  if (!pending || pending.state !== response.get("state")) throw providerRefusal("this tab did not start the login");
  // RFC 9207 §2.4.
  if ((response.get("iss") ?? SITE.issuer) !== SITE.issuer) throw providerRefusal("another issuer has responded");
  const code = response.get("code");
  if (!code) throw providerRefusal(response.get("error_description") ?? response.get("error") ?? "there is no code");
  const body = new URLSearchParams({
    grant_type: "authorization_code",
    code,
    client_id: SITE.clientId ?? "",
    redirect_uri: REDIRECT_URI,
    code_verifier: pending.verifier,
  });
  const token = String((await askProvider(pending.tokenEndpoint, { method: "POST", body })).id_token);
  if (nonceOf(token) !== pending.nonce) throw providerRefusal("there is no ID token for this login");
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

/** @param {URLSearchParams} response */
async function returnFromProvider(response) {
  const token = await redeemCode(response);
  try {
    await logIn(`Bearer ${token}`);
    sessionStorage.removeItem(MUST_AUTHENTICATE);
  } catch (error) {
    const hasAuthenticated = sessionStorage.getItem(MUST_AUTHENTICATE);
    requireAuthentication();
    // The account may have been secured after the provider's session began. One new login settles that.
    if (error instanceof Problem && error.code === "no_account" && !hasAuthenticated) await visitProvider();
    else throw error;
  }
}
