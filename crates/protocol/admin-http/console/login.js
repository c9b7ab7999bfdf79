// The screen on which staff and users log in.

/** The location chooses the form, so that a link still leads to its screen after the login. */
function wantsOwnAccount() {
  return SITE.selfService && ["", "me"].includes(route().kind);
}

/** @param {Values} values */
function authorizationOf({ address, password, token }) {
  if (token === undefined) return basic(address.trim(), password);
  if (!/^[!-~]+$/.test(token.trim())) throw new Error(t`That is not an API token. Paste it again, without other text.`);
  return `Bearer ${token.trim()}`;
}

/** Only the demo takes a token from a link. Elsewhere, a stranger's link could replace somebody's login. */
async function followDemoLink() {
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

async function loginScreen() {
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
