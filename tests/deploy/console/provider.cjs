// An OpenID Connect provider on loopback, which believes any name. usage: node provider.cjs CONSOLE_URL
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
  await provider.interactionFinished(request, response, { login: { accountId }, consent: { grantId: await grant.save() } });
}

const server = createServer().listen(0, "127.0.0.1", () => {
  const issuer = `http://127.0.0.1:${server.address().port}`;
  const provider = new Provider(issuer, {
    clients: [client("console", consoleUrl), client("mail", `${issuer}/mail-client`)],
    claims: { email: ["email", "email_verified"] },
    conformIdTokenClaims: false,
    clientBasedCORS: (_context, origin) => origin === new URL(consoleUrl).origin,
    features: { devInteractions: { enabled: false } },
    findAccount: (_context, sub) => ({ accountId: sub, claims: () => ({ sub, email: sub, email_verified: true }) }),
    renderError: (context, error) => { context.body = error; },
  });
  const serve = provider.callback();
  server.on("request", (request, response) =>
    request.url.startsWith("/interaction/") ? interact(provider, request, response) : serve(request, response),
  );
  console.log(issuer);
});
