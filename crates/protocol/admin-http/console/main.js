// Shows the screen that the location names: #/KIND/NAME/TAB?QUERY, or #/me/TAB?QUERY.

let latestRender = 0;

function route() {
  const [path, search] = location.hash.slice(1).split("?");
  const [, kind = "", name = "", tab = ""] = path.split("/");
  return { path, kind, name, tab: kind === "me" ? name : tab, query: Object.fromEntries(new URLSearchParams(search)) };
}

/** Chooses what the next `render` shows. @param {string} path */
function setLocation(path) {
  if (location.hash !== `#${path}`) history.pushState(null, "", `#${path}`);
}

/** @param {string} path */
function go(path) {
  setLocation(path);
  render();
}

/** @returns {Promise<Content>} */
async function chosenScreen() {
  if (!current.login) return loginScreen();
  if (isOwner()) return accountScreen("");
  if (route().kind === "tokens") return tokensScreen();
  const name = decodeURIComponent(route().name);
  switch (name && route().kind) {
    case "accounts":
      return accountScreen(name);
    case "domains":
      return domainScreen(name);
    case "teams":
      return teamScreen(name);
    case "find":
      return name.includes("@") ? searchScreen(name) : namesakesScreen(name);
    default:
      return domainsScreen();
  }
}

/** Replaces the screen. On the same subject, the focus stays on the control with the same text. @param {Content} content */
function showScreen(content) {
  const main = byId("screen");
  const focused = document.activeElement;
  const oldTitle = main.querySelector("h1")?.textContent;
  fill(main, content);
  const title = main.querySelector("h1");
  document.title = joined(title?.textContent ?? null, main.querySelector("[aria-current]")?.textContent ?? null, "Facteur");
  // Someone is already typing the next search.
  if (focused instanceof HTMLInputElement && focused.isConnected && focused.value) return;
  if (current.login) focusLike(oldTitle === title?.textContent ? focused : null);
  else main.querySelector("input")?.focus();
}

/** Focuses the successor of a control of the previous screen, or else the heading. @param {Element?} old */
function focusLike(old) {
  const main = byId("screen");
  const controls = /** @type {NodeListOf<HTMLElement>} */ (main.querySelectorAll("button, .tabs a"));
  (Array.from(controls).find((control) => control.textContent === old?.textContent) ?? main.querySelector("h1"))?.focus();
}

async function render() {
  const number = ++latestRender;
  byId("screen").ariaBusy = "true";
  const content = await chosenScreen().catch((error) => [titleBar("This page cannot be shown", null), errorNotice(error)]);
  // A slow response must not replace a later screen.
  if (number !== latestRender) return;
  showScreen(content);
  byId("screen").ariaBusy = "false";
}

function showBanner() {
  const { login } = current;
  const isStaff = login && !isOwner();
  fill(
    byId("banner"),
    link(isStaff ? "/staff" : "/me", "Facteur"),
    isStaff && searchForm(),
    login && [paragraph(isStaff && [login.name, aside(login.role)]), button("Log out", () => logOut())],
  );
}

async function start() {
  showBanner();
  const response = new URLSearchParams(location.search);
  if (SITE.clientId && response.has("state")) {
    await returnFromProvider(response).catch((error) => {
      current.failure = error;
    });
  }
  window.addEventListener("hashchange", () => {
    closeDialogs();
    render();
  });
  await render();
}

start();
