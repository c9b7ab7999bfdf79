// Logs staff and users in and out.

/** The location chooses the form, so that a link still leads to its screen after the login. */
function wantsOwnAccount() {
  return SITE.selfService && ["", "me"].includes(route().kind);
}

/** @param {string} authorization */
async function logIn(authorization) {
  /** @type {Account | Token} */
  const caller = await send({ authorization }, "GET", wantsOwnAccount() ? "/me" : "/whoami");
  const { name, role, domains } = "role" in caller ? caller : { name: caller.address, role: "owner", domains: [] };
  current.login = { authorization, name, role, domains, queue: Promise.resolve() };
  current.failure = null;
  showBanner();
}

/** @param {unknown} [failure] Why the server has refused the credentials. */
function logOut(failure) {
  current.login = null;
  current.failure = failure;
  if (!failure) requireAuthentication();
  closeDialogs();
  fill(byId("announcement"));
  showBanner();
  render();
}

/** @param {Values} values */
function authorizationOf({ address, password, token }) {
  if (token === undefined) return basic(address.trim(), password);
  if (!/^[!-~]+$/.test(token.trim())) throw new Error("That is not an API token. Paste it again, without other text.");
  return `Bearer ${token.trim()}`;
}

function loginFields() {
  const secret = { type: "password", autocomplete: "current-password" };
  if (!wantsOwnAccount()) return field("API token", "token", secret, "Your administrator gives you a personal token.");
  return [
    field("Email address", "address", { autocomplete: "username", inputmode: "email" }),
    field("Password", "password", secret),
  ];
}

function loginScreen() {
  const failure = box("", Boolean(current.failure) && errorNotice(current.failure));
  current.failure = null;
  const fail = (/** @type {unknown} */ error) => fill(failure, errorNotice(error));
  const submit = element("button", { class: "primary" }, "Log in");
  const form = element("form", { class: "stack" }, loginFields(), failure, submit);
  onSubmit(form, (values) => whileBusy(submit, () => logIn(authorizationOf(values)).then(render)).catch(fail));
  const tabs = [
    { path: "/me", label: "My account" },
    { path: "/staff", label: "Staff" },
  ];
  return element(
    "section",
    { class: "login" },
    heading("Log in"),
    SITE.selfService && tabBar(tabs, wantsOwnAccount() ? "My account" : "Staff"),
    form,
    SITE.clientId && button("Use single sign-on", () => visitProvider().catch(fail)),
    aside("Closing or reloading this page logs you out."),
  );
}
