// Starts the console, and shows the screen that the location names.

import { accountScreen } from "./account.js";
import { siteRemovalScreen } from "./campaigns.js";
import { clusterScreen, keepClusterCurrent } from "./cluster_watch.js";
import { followOtherTabs, signOnForOpener } from "./confirmation.js";
import { button, closeDialogs, focusLike, tell } from "./dialogs.js";
import { byId, element, fill } from "./dom.js";
import { domainScreen, domainsScreen } from "./domain.js";
import { joined } from "./format.js";
import { terse } from "./icons.js";
import { LOCALE, t } from "./language.js";
import { followDemoLink, loginScreen } from "./login.js";
import { aside, errorNotice, PATIENCE_MS, paragraph, waitingNotice } from "./notices.js";
import { returnFromProvider } from "./oidc.js";
import { current, isOwner, isSiteStaff, may } from "./roles.js";
import { render, route, setRenderer, wantsOwnAccount } from "./route.js";
import { foundScreen, searchForm, searchScreen } from "./search.js";
import { SITE } from "./site.js";
import { teamScreen } from "./teams.js";
import { logOut, resumeLogin } from "./ticket.js";
import { roleName, tokensScreen } from "./tokens.js";
import { helpLink, link, titleBar } from "./ui.js";
import { userScreen } from "./user.js";

/** @import { Content } from "./dom.js" */

const PRODUCT = "Facteur";
let latestRender = 0;

/** A user who follows a link for staff is asked to log in as staff, and the other way round. */
function isLoggedInHere() {
  return current.login !== null && (route().kind === "" || wantsOwnAccount() === isOwner());
}

/** @returns {Promise<Content>} */
async function chosenScreen() {
  await followDemoLink().catch((error) => {
    current.failure = error;
  });
  await resumeLogin();
  if (!isLoggedInHere()) return loginScreen();
  const { kind } = route();
  const name = decodeURIComponent(route().name);
  if (isOwner()) return userScreen(name);
  if (kind === "tokens") return tokensScreen();
  if (kind === "remove-mail" && may("site")) return siteRemovalScreen();
  switch (name && kind) {
    case "accounts":
      return accountScreen(name);
    case "domains":
      return domainScreen(name);
    case "teams":
      return teamScreen(name);
    case "find":
      return foundScreen(name);
    default:
      if (currentSection() === "/cluster") return clusterScreen();
      return currentSection() === "/find" ? searchScreen() : domainsScreen();
  }
}

/** Returns the path of the menu's entry to which the location belongs. Each role begins where its work does. */
function currentSection() {
  const { kind } = route();
  if (["find", "tokens", "remove-mail"].includes(kind) || (kind === "cluster" && isSiteStaff())) return `/${kind}`;
  if (["domains", "accounts", "teams"].includes(kind)) return "/domains";
  if (current.login?.role === "help-desk") return "/find";
  return isSiteStaff() ? "/cluster" : "/domains";
}

/** Replaces the screen. On the same subject, the focus stays on the control with the same text. @param {Content} content */
function showScreen(content) {
  const main = byId("screen");
  const focused = document.activeElement;
  const oldTitle = main.querySelector("h1")?.textContent;
  fill(main, content);
  const tab = main.querySelector(".tabs [aria-current]");
  // A phone shows only some of the tabs.
  if (tab instanceof HTMLElement) tab.parentElement?.scrollTo({ left: tab.offsetLeft - innerWidth / 3 });
  const title = main.querySelector("h1");
  document.title = joined(title?.textContent ?? null, main.querySelector("[aria-current]")?.textContent ?? null, SITE.name);
  // Someone is already typing the next search.
  if (focused instanceof HTMLInputElement && focused.isConnected && focused.value) return;
  if (isLoggedInHere() && !main.querySelector("[role=search]")) focusLike(oldTitle === title?.textContent ? focused : null);
  else main.querySelector("input")?.focus();
}

async function renderLocation() {
  const number = ++latestRender;
  byId("screen").ariaBusy = "true";
  const waiting = setTimeout(() => number === latestRender && fill(byId("waiting"), waitingNotice()), PATIENCE_MS);
  const content = await chosenScreen().catch((error) => [titleBar(t`This page cannot be shown`, null), errorNotice(error)]);
  clearTimeout(waiting);
  // A slow response must not replace a later screen.
  if (number !== latestRender) return;
  showBanner();
  for (const entry of byId("banner").querySelectorAll("nav a"))
    entry.ariaCurrent = entry.getAttribute("href") === `#${currentSection()}` ? "page" : null;
  showScreen(content);
  fill(byId("waiting"));
  byId("screen").ariaBusy = "false";
}

function staffMenu() {
  const entries = [
    isSiteStaff() && link("/cluster", terse("cluster", t`Cluster`)),
    link("/domains", terse("globe", t`Domains`)),
    may("site") && link("/remove-mail", terse("remove", t`Remove mail`)),
    may("site") && link("/tokens", terse("key", t`Tokens`)),
  ];
  return element("nav", { "aria-label": t`Main menu` }, entries);
}

/** It changes only with the login, so that it keeps a search that is being typed. */
function showBanner() {
  const { login } = current;
  const banner = byId("banner");
  const shown = joined(login?.role ?? null, login?.name ?? null);
  if (banner.dataset.login === shown) return;
  banner.dataset.login = shown;
  const isStaff = login && !isOwner();
  // The page's icon is Facteur's mark, which does not belong beside a provider's name.
  const mark = SITE.name === PRODUCT && document.querySelector("link[rel=icon]")?.getAttribute("href");
  const picture = SITE.logo || mark;
  const logo = picture && element("img", { src: picture, alt: "", class: Boolean(SITE.logo) && "logo" });
  fill(
    banner,
    element("a", { href: isStaff ? "#/staff" : "#/me", class: "brand" }, logo, element("span", {}, SITE.name)),
    isStaff && [staffMenu(), searchForm()],
    paragraph(isStaff && [login.name, aside(roleName(login.role))]),
    helpLink(terse("help", t`Help`)),
    login && button(terse("exit", t`Log out`), () => logOut()),
  );
}

async function start() {
  setRenderer(renderLocation);
  document.documentElement.lang = LOCALE;
  if (SITE.logo) document.querySelector("link[rel=icon]")?.setAttribute("href", SITE.logo);
  showBanner();
  const response = new URLSearchParams(location.search);
  const fail = (/** @type {unknown} */ error) => {
    current.failure = error;
  };
  if (SITE.provider && response.has("state")) await returnFromProvider(SITE.provider, response).catch(fail);
  if (SITE.provider)
    await signOnForOpener(SITE.provider, response.has("state")).catch((error) => tell(t`That did not work`, errorNotice(error)));
  window.addEventListener("hashchange", () => {
    closeDialogs();
    render();
  });
  followOtherTabs();
  keepClusterCurrent();
  await render();
}

start();
