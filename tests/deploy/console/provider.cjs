// An OpenID Connect provider on loopback, which believes any name. usage: node provider.cjs CONSOLE_URL
const { once } = require("node:events");
const { createServer } = require("node:http");
const { Provider } = require("oidc-provider");

const consoleUrl = process.argv[2];
const client = (client_id, uri) => ({ client_id, redirect_uris: [uri], token_endpoint_auth_method: "none" });

// The library's own forms load fonts from the Internet.
async function interact(provider, request, response) {
  const { params } = await provider.interactionDetails(request, response);
  const accountId = new URL(request.url, provider.issuer).searchParams.get("name");
  if (!accountId) return response.setHeader("content-type", "text/html").end('<form><input name="name" aria-label="Who"></form>');
  const grant = new provider.Grant({ accountId, clientId: params.client_id });
  grant.addOIDCScope(params.scope);
  // Unless the client insists on a new login, a user whose name begins with "early" has logged in an hour ago.
  const ts = Math.floor(Date.now() / 1000) - (accountId.startsWith("early") && params.prompt !== "login" ? 3600 : 0);
  await provider.interactionFinished(request, response, { login: { accountId, ts }, consent: { grantId: await grant.save() } });
}

async function listening() {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  return [server, `http://127.0.0.1:${server.address().port}`];
}

// Like Google and Cognito, it redeems codes at another origin than the issuer's.
Promise.all([listening(), listening()]).then(([[server, issuer], [tokenServer, tokenOrigin]]) => {
  const confidential = { client_id: "confidential", client_secret: "s3cret: +/&", redirect_uris: [consoleUrl] };
  const provider = new Provider(issuer, {
    clients: [client("console", consoleUrl), client("lax", consoleUrl), client("mail", `${issuer}/mail-client`), confidential],
    claims: { email: ["email", "email_verified"] },
    conformIdTokenClaims: false,
    clientBasedCORS: (_context, origin) => origin === new URL(consoleUrl).origin,
    features: { devInteractions: { enabled: false } },
    findAccount: (_context, sub) => ({ accountId: sub, claims: () => ({ sub, email: sub, email_verified: !sub.startsWith("unverified") }) }),
    renderError: (context, error) => { context.body = error; },
  });
  provider.use(async (context, next) => {
    // For this client it never asks a user again, and sends no `auth_time`.
    if (context.path === "/auth" && context.query.client_id === "lax") {
      const { prompt: _prompt, max_age: _maxAge, ...obeyed } = context.query;
      context.query = obeyed;
    }
    await next();
    if (context.oidc?.route === "discovery") context.body.token_endpoint = `${tokenOrigin}/token`;
  });
  const serve = provider.callback();
  tokenServer.on("request", serve);
  server.on("request", (request, response) =>
    request.url.startsWith("/interaction/") ? interact(provider, request, response) : serve(request, response),
  );
  console.log(issuer, tokenOrigin);
});
