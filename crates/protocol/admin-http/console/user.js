// A user's own page, by task. It calls nothing outside /v1/me.

import { get } from "./api.js";
import { button } from "./dialogs.js";
import { element, present } from "./dom.js";
import { downloadTask } from "./download.js";
import { formatSize } from "./format.js";
import { forwardCard, forwardTargets } from "./forward.js";
import { historyTab } from "./history.js";
import { exitsCard, inventoryList, inventoryOf, knownInventory } from "./inventory.js";
import { t } from "./language.js";
import { aside, errorNotice, paragraph } from "./notices.js";
import { passwordTask, secureOwnAccount } from "./own_password.js";
import { appPasswordsCard, passwordElsewhere } from "./passwords.js";
import { runningScripts } from "./scripts.js";
import { SITE } from "./site.js";
import { foldersTab, spacePicture } from "./space.js";
import { card, facts, gauge, heading, link, loaded, table, taskLink } from "./ui.js";
import { deletedTab } from "./undelete.js";
import { vacationCard, vacationSummary } from "./vacation.js";
import { examine, recentLogins, verdicts } from "./verdicts.js";

/** @import { Content } from "./dom.js" */
/** @import { Icon } from "./icons.js" */
/** @import { Account, Inventory } from "./types.js" */

/** @type {Record<string, {symbol: Icon, title: string, summary: string, view: (account: Account) => Promise<Content> | Content}>} */
const TASKS = {
  password: {
    symbol: "key",
    title: t`Change my password`,
    summary: t`Choose a new password for this address.`,
    view: passwordTask,
  },
  security: {
    symbol: "shield",
    title: t`Somebody is using my account`,
    summary: t`See who has logged in, and lock them out.`,
    view: securityTask,
  },
  "out-of-office": {
    symbol: "sun",
    title: t`Out of office`,
    summary: t`Answer automatically while you are away.`,
    view: async (account) => vacationCard(account, await runningScripts(account)),
  },
  forwarding: {
    symbol: "forward",
    title: t`Forward my mail`,
    summary: t`Pass new mail on to another address.`,
    view: async (account) => forwardCard(account, await runningScripts(account)),
  },
  devices: { symbol: "device", title: t`Set up a device`, summary: t`Read your mail on a phone or computer.`, view: deviceTask },
  "deleted-mail": {
    symbol: "undo",
    title: t`Get back deleted mail`,
    summary: t`Restore messages and folders.`,
    view: deletedTab,
  },
  folders: {
    symbol: "pie",
    title: t`What takes the space?`,
    summary: t`See the size of each folder, and empty Trash and Junk.`,
    view: foldersTab,
  },
  history: {
    symbol: "clock",
    title: t`Where did my mail go?`,
    summary: t`See what arrived, was moved or was deleted.`,
    view: historyTab,
  },
  download: { symbol: "archive", title: t`Download my mail`, summary: t`Keep a copy of all your messages.`, view: downloadTask },
};

/** @param {Account} account */
function serversCard(account) {
  const jobs = { imap: t`Incoming (IMAP)`, submission: t`Outgoing (SMTP)`, pop3: t`Incoming (POP3), if IMAP is not offered` };
  const servers = Object.entries(jobs).flatMap(([protocol, job]) => {
    const server = SITE.servers.find((offered) => offered.protocol === protocol);
    return server ? { ...server, job } : [];
  });
  const list = table(servers, t`Your provider has not published its servers here. Ask for them.`, (server) => ({
    [t`Server`]: [server.job, !account.protocols[server.protocol] && aside(t`Switched off for your account`)],
    [t`Host name`]: element("code", {}, server.host),
    [t`Port`]: String(server.port),
    [t`Security`]: server.starttls ? "STARTTLS" : "SSL/TLS",
  }));
  const password = knownInventory(account)?.no_password
    ? t`An app password, which you add below`
    : t`Your password, or an app password`;
  return card(
    t`Settings for your mail program`,
    null,
    paragraph(t`Add an account in the program, and enter your address and password. If it asks for more, use these settings.`),
    facts({ [t`User name`]: element("code", {}, account.address), [t`Password`]: password }),
    list,
  );
}

/** @param {Account} account */
function deviceTask(account) {
  return loaded(serversCard(account), appPasswordsCard(account));
}

/** @param {Account} account */
async function securityTask(account) {
  /** @type {Inventory} */
  const inventory = await get("/me/inventory");
  return loaded(
    card(
      t`Lock them out`,
      button(t`Secure my account`, () => secureOwnAccount(account, inventory), "primary"),
      paragraph(t`A new password is not enough, because an intruder can leave other ways to your mail. These are set up now:`),
      inventoryList(inventory),
    ),
    examine(account).then((findings) => recentLogins(account, findings)),
  );
}

/** @param {Account} account */
async function tasksScreen(account) {
  const { usage, quota } = account;
  const offered = Object.entries(TASKS).filter(([name]) => name !== "password" || !passwordElsewhere(account));
  const tasks = offered.map(([name, { symbol, title, summary }]) => taskLink(`/me/${name}`, symbol, title, summary));
  const findings = await examine(account);
  const { folders, forward } = findings;
  return [
    heading(account.address),
    ...verdicts(account, findings),
    element(
      "section",
      {},
      folders && spacePicture(account, folders),
      facts({
        [t`Storage`]: !folders && gauge(usage.storage_bytes, quota.storage_bytes, formatSize),
        [t`Your other addresses`]: account.aliases.join(", "),
        [t`Forwarded to`]: forwardTargets(forward),
        [t`Out-of-office reply`]: vacationSummary(account, findings.vacation, "/me/out-of-office"),
      }),
    ),
    element("nav", { class: "tasks", "aria-label": t`Tasks` }, tasks),
    exitsCard(account),
    recentLogins(account, findings),
  ];
}

/** @param {string} name @returns {Promise<Content>} */
export async function userScreen(name) {
  /** @type {Account} */
  const account = await get("/me");
  account.inventory = await inventoryOf(account);
  if (!Object.hasOwn(TASKS, name)) return tasksScreen(account);
  const { title, view } = TASKS[name];
  const back = element("nav", { "aria-label": t`Breadcrumbs` }, link("/me", t`My account`), ` (${account.address})`);
  return present([back, heading(title), await Promise.resolve(view(account)).catch(errorNotice)]);
}
