// The screen of an account, for staff.

import { accessTab, protocolsCard } from "./access.js";
import { domainOf } from "./addresses.js";
import { aliasesCard } from "./aliases.js";
import { call, get } from "./api.js";
import { campaignPage } from "./campaigns.js";
import { button } from "./dialogs.js";
import { box } from "./dom.js";
import { day, formatCount, formatSize } from "./format.js";
import { forwardCard, forwardTargets } from "./forward.js";
import { historyTab } from "./history.js";
import { exitsCard, inventoryOf } from "./inventory.js";
import { t } from "./language.js";
import { lifecycleCard } from "./lifecycle.js";
import { badge } from "./notices.js";
import { passwordElsewhere, resetPassword, secureAccount } from "./passwords.js";
import { editQuota } from "./quota.js";
import { accountScope } from "./removals.js";
import { may } from "./roles.js";
import { accountPath } from "./route.js";
import { runningScripts } from "./scripts.js";
import { foldersTab, spacePicture } from "./space.js";
import { breadcrumbs, card, facts, gauge, loaded, tabbed, titleBar } from "./ui.js";
import { deletedTab } from "./undelete.js";
import { vacationCard, vacationSummary } from "./vacation.js";
import { examine, recentLogins, verdicts } from "./verdicts.js";

/** @import { Account } from "./types.js" */
/** @import { Findings } from "./verdicts.js" */

export const ACCOUNT_STATES = { active: t`Active`, suspended: t`Suspended`, removed: t`Removed` };

/** @param {Account} account */
export function accountState({ state }) {
  return badge(state === "active" ? "ok" : "problem", ACCOUNT_STATES[state]);
}

/** @param {Account} account */
export function sharedBadge({ shared }) {
  return shared && box("badge usual", t`Shared account`);
}

/** @param {Account} account @param {Findings} findings */
function summaryCard(account, { forward, vacation, folders }) {
  const { usage, quota } = account;
  const edit = () =>
    editQuota(t`Quota of ${account.address}`, quota, t`Leave a field empty for no limit.`, {
      read: async () => (await get(accountPath(account))).quota,
      save: (change) => call("PATCH", accountPath(account, "quota"), change),
    });
  return card(
    t`Account`,
    may("provision") && button(t`Edit quota`, edit),
    folders && spacePicture(account, folders),
    facts({
      [t`Storage`]: !folders && gauge(usage.storage_bytes, quota.storage_bytes, formatSize),
      [t`Messages`]: gauge(usage.messages, quota.messages, formatCount),
      [t`Aliases`]: account.aliases.join(", "),
      [t`Forwarded to`]: forwardTargets(forward),
      [t`Out-of-office reply`]: vacationSummary(account, vacation, accountPath(account, "settings")),
      [t`Last login`]: !account.shared && day(account.last_login),
      [t`Logins from`]: !account.shared && (account.networks.join(", ") || t`Any network`),
      [t`Password`]: passwordElsewhere(account),
      [t`Created`]: day(account.created),
    }),
  );
}

/** @param {Account} account @param {Findings} findings */
function overviewTab(account, findings) {
  return [
    box("columns", summaryCard(account, findings), protocolsCard(account)),
    exitsCard(account),
    !account.shared && recentLogins(account, findings),
  ];
}

/** @param {Account} account */
function settingsTab(account) {
  const scripts = runningScripts(account);
  return loaded(
    scripts.then((all) => forwardCard(account, all)),
    scripts.then((all) => vacationCard(account, all)),
    aliasesCard(account),
    may("provision") && lifecycleCard(account),
  );
}

/** The verdict of a theft has its own button. @param {Account} account @param {Findings?} findings */
function accountActions(account, findings) {
  return (
    may("support") && [
      !passwordElsewhere(account) && button(t`Reset password`, () => resetPassword(account)),
      !findings?.signs.length && button(t`Secure account`, () => secureAccount(account), "problem"),
    ]
  );
}

/** @param {string} id */
export async function accountScreen(id) {
  /** @type {Account} */
  const account = await get(accountPath({ id }));
  account.inventory = await inventoryOf(account);
  let findings = /** @type {Findings?} */ (null);
  const overview = async () => {
    findings = await examine(account);
    return overviewTab(account, findings);
  };
  const tabs = await tabbed(accountPath(account), account, {
    overview: [t`Overview`, overview],
    folders: may("support") && [t`Folders`, foldersTab],
    history: may("support") && [t`History`, historyTab],
    "deleted-mail": [t`Deleted mail`, deletedTab],
    access: [t`Access`, accessTab],
    settings: [t`Settings`, settingsTab],
    "remove-mail": may("provision") && [t`Remove mail`, () => campaignPage(accountScope(account))],
  });
  return [
    breadcrumbs(domainOf(account.address)),
    // A green badge would read as a verdict.
    titleBar(
      account.address,
      [account.state === "active" ? box("badge usual", ACCOUNT_STATES.active) : accountState(account), sharedBadge(account)],
      accountActions(account, findings),
    ),
    ...verdicts(account, findings),
    ...tabs,
  ];
}
