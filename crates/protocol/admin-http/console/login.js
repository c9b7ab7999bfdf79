// The screen on which staff and users log in.

import { bareAddress } from "./addresses.js";
import { button, whileBusy } from "./dialogs.js";
import { box, element, fill } from "./dom.js";
import { field, onSubmit } from "./fields.js";
import { basic } from "./http.js";
import { t } from "./language.js";
import { aside, errorNotice, PATIENCE_MS } from "./notices.js";
import { visitProvider } from "./oidc.js";
import { current } from "./roles.js";
import { render, route, wantsOwnAccount } from "./route.js";
import { BASE_URL, SITE } from "./site.js";
import { logIn } from "./ticket.js";
import { heading, tabBar } from "./ui.js";

/** @import { Values } from "./fields.js" */

/** @param {Values} values */
export function authorizationOf({ address, password, token }) {
  if (token === undefined) return basic(address.includes("@") ? bareAddress(address) : address.trim(), password);
  if (!/^[!-~]+$/.test(token.trim())) throw new Error(t`That is not an API token. Paste it again, without other text.`);
  return `Bearer ${token.trim()}`;
}

/** Only the demo takes a token from a link. Elsewhere, a stranger's link could replace somebody's login. */
export async function followDemoLink() {
  const { path, query } = route();
  if (!query.token) return;
  history.replaceState(null, "", `#${path}`);
  if (SITE.isDemo) await logIn(authorizationOf({ token: query.token }), { isOwner: false });
}

function loginFields() {
  const secret = { type: "password", autocomplete: "current-password" };
  if (!wantsOwnAccount()) return field(t`API token`, "token", secret, t`Your administrator gives you a personal token.`);
  return [
    field(t`Email address`, "address", { autocomplete: "username", inputmode: "email" }),
    field(t`Password`, "password", secret),
  ];
}

/** A reverse proxy for users publishes only their part of the API. */
async function offersStaffLogin() {
  const probe = fetch(`${BASE_URL}/v1/openapi.json`, {
    method: "HEAD",
    credentials: "omit",
    signal: AbortSignal.timeout(PATIENCE_MS),
  });
  return probe.then(({ status }) => ![403, 404].includes(status)).catch(() => true);
}

export async function loginScreen() {
  const hasTabs = SITE.selfService && (!wantsOwnAccount() || (await offersStaffLogin()));
  const { provider } = SITE;
  const failure = box("", Boolean(current.failure) && errorNotice(current.failure));
  current.failure = null;
  const fail = (/** @type {unknown} */ error) => fill(failure, errorNotice(error));
  const submit = element("button", { class: "primary" }, t`Log in`);
  const form = element("form", { class: "stack" }, loginFields(), failure, submit);
  const enter = (/** @type {Values} */ values) => logIn(authorizationOf(values), { user: values.address }).then(render);
  onSubmit(form, (values) => whileBusy(submit, () => enter(values)).catch(fail));
  const tabs = [
    { path: "/me", label: t`My account` },
    { path: "/staff", label: t`Staff` },
  ];
  return element(
    "section",
    { class: "login" },
    heading(t`Log in`),
    hasTabs && tabBar(tabs, wantsOwnAccount() ? "/me" : "/staff"),
    form,
    provider && button(t`Use single sign-on`, () => visitProvider(provider).catch(fail)),
    aside(t`On a shared computer, log out when you are done.`),
  );
}
