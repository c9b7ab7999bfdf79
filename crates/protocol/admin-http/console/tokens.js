// The API tokens of the site, with which staff and customers log in.

import { bareDomain, parseAddresses } from "./addresses.js";
import { allItems, call, getPage } from "./api.js";
import { button, copyable, rowButton, tell } from "./dialogs.js";
import { element } from "./dom.js";
import { choice, field, optionalField } from "./fields.js";
import { fromLocalTime, moment } from "./format.js";
import { ask, askToDelete } from "./forms.js";
import { counted, t } from "./language.js";
import { aside, paragraph } from "./notices.js";
import { current, may } from "./roles.js";
import { pathOf } from "./route.js";
import { ACTION, facts, pager, table, titleBar } from "./ui.js";

/** @import { Page, Token } from "./types.js" */

/** @type {Record<string, string>} */
const TOKEN_ROLES = {
  "domain-admin": t`Domain administrator`,
  "help-desk": t`Help desk`,
  "read-only": t`Read only`,
  "site-admin": t`Site administrator`,
};

/** @param {string} role */
export function roleName(role) {
  return TOKEN_ROLES[role] ?? role;
}

/** @param {Token} token */
function tokenEnd({ expires, issuer }) {
  return [moment(expires), aside(issuer && t`or when ${issuer} is revoked`)];
}

export function issueToken(domain = "") {
  ask({
    title: t`Issue a token`,
    text: t`It ends at the latest when your own token, ${current.login?.name}, expires or is revoked.`,
    fields: [
      field(t`Name`, "name", { pattern: "[A-Za-z0-9._@\\-]{1,64}" }, t`Who will use it. Letters, digits and . - _ @`),
      choice(t`Role`, "role", TOKEN_ROLES),
      optionalField(t`Domains`, "domains", { value: domain }, t`Separate them with commas. Leave it empty for the whole site.`),
      optionalField(t`Last day`, "last", { type: "date" }, t`Leave it empty for 90 days.`),
    ],
    verb: t`Issue`,
    action: async ({ name, role, domains, last }) => {
      const wanted = {
        name,
        role,
        domains: parseAddresses(domains).map(bareDomain),
        expires: fromLocalTime(last && `${last}T24:00`),
      };
      /** @type {{token: Token, secret: string}} */
      const { token, secret } = await call("POST", "/tokens", wanted);
      tell(
        t`Issued ${token.name}`,
        paragraph(t`Give it to its holder. It is not shown again.`),
        copyable(secret),
        facts({ [t`Ends`]: tokenEnd(token) }),
      );
    },
  });
}

/** @param {string} name */
async function revokeToken(name) {
  /** @type {Token[]} */
  const all = await allItems("/tokens");
  const ending = new Set([name]);
  // A set's iteration includes what is added meanwhile.
  for (const issuer of ending) for (const token of all) if (token.issuer === issuer) ending.add(token.name);
  const others = counted(ending.size - 1, t`other token|other tokens`);
  askToDelete(
    t`Revoke the token ${name}?`,
    t`Revoke`,
    ending.size > 1 ? t`This also revokes what it has issued: ${others}.` : t`No other token ends with it.`,
    pathOf("tokens", name),
    t`Revoked ${name}.`,
  );
}

export async function tokensScreen() {
  /** @type {Page<Token>} */
  const page = await getPage("/tokens");
  const list = table(page.items, "", (token) => ({
    [t`Name`]: token.name,
    [t`Role`]: roleName(token.role),
    [t`Domains`]: token.domains.join(", ") || t`All`,
    [t`Ends`]: tokenEnd(token),
    [ACTION]: may("site") && rowButton(t`Revoke`, token.name, () => revokeToken(token.name)),
  }));
  return [
    titleBar(t`Tokens`, null, may("site") && button(t`Issue token`, () => issueToken(), "primary")),
    element("section", {}, list, pager(page)),
  ];
}
