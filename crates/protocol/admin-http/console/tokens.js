// The API tokens of the site, with which staff and customers log in.

const TOKEN_ROLES = {
  "domain-admin": "Domain administrator",
  "help-desk": "Help desk",
  "read-only": "Read only",
  "site-admin": "Site administrator",
};

/** @param {Token} token */
function tokenEnd({ expires, issuer }) {
  return [moment(expires), aside(issuer && `or when ${issuer} is revoked`)];
}

function issueToken(domain = "") {
  const roles = Object.entries(TOKEN_ROLES).map(([value, label]) => element("option", { value }, label));
  ask({
    title: "Issue a token",
    text: `It ends at the latest when your own token, ${current.login?.name}, expires or is revoked.`,
    fields: [
      field("Name", "name", { pattern: "[A-Za-z0-9._@\\-]{1,64}" }, "Who will use it. Letters, digits and . - _ @"),
      labelled("Role", element("select", { name: "role" }, roles)),
      optionalField("Domains", "domains", { value: domain }, "Separate them with commas. Leave it empty for the whole site."),
      optionalField("Last day", "last", { type: "date" }, "Leave it empty for 90 days."),
    ],
    verb: "Issue",
    action: async ({ name, role, domains, last }) => {
      const wanted = { name, role, domains: parseAddresses(domains), expires: fromLocalTime(last && `${last}T24:00`) };
      /** @type {{token: Token, secret: string}} */
      const { token, secret } = await call("POST", "/tokens", wanted);
      tell(
        `Issued ${token.name}`,
        paragraph("Give it to its holder. It is not shown again."),
        copyable(secret),
        facts({ Ends: tokenEnd(token) }),
      );
    },
  });
}

/** @param {string} name */
function revokeToken(name) {
  askToDelete(
    "Revoke",
    `the token ${name}`,
    "This also revokes every token that it has issued.",
    pathOf("tokens", name),
    `Revoked ${name}.`,
  );
}

async function tokensScreen() {
  /** @type {Page<Token>} */
  const page = await getPage("/tokens");
  const list = table(page.items, "", (token) => ({
    Name: token.name,
    Role: token.role,
    Domains: token.domains.join(", ") || "All",
    Ends: tokenEnd(token),
    Action: may("site") && rowButton("Revoke", token.name, () => revokeToken(token.name)),
  }));
  return [
    breadcrumbs(),
    titleBar("Tokens", null, may("site") && button("Issue token", () => issueToken(), "primary")),
    element("section", {}, list, pager(page)),
  ];
}
