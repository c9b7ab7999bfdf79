// What an account's first screen concludes. A verdict says what was seen, and offers the next step; none says that all is well.

import { editSendingLimit } from "./access.js";
import { get, getOptional } from "./api.js";
import { button } from "./dialogs.js";
import { box, element, present } from "./dom.js";
import { formatCount, formatSize, moment, sentences, sumOf } from "./format.js";
import { editForward, forwardObstacle, renewForward } from "./forward.js";
import { icon } from "./icons.js";
import { knownInventory } from "./inventory.js";
import { counted, rich, t } from "./language.js";
import { errorNotice, notice, paragraph } from "./notices.js";
import { secureOwnAccount } from "./own_password.js";
import { secureAccount } from "./passwords.js";
import { isOwner, may, mayOrOwns } from "./roles.js";
import { accountPath, route, withQuery } from "./route.js";
import { SITE } from "./site.js";
import { emptyTrashButton, foldersOf, isTrash, withSubfolders } from "./space.js";
import { activityOf, loginsCard, signsOfTheft } from "./theft.js";
import { link } from "./ui.js";

/** @import { Content } from "./dom.js" */
/** @import { Icon } from "./icons.js" */
/** @import { Mood } from "./notices.js" */
/** @import { Activity, Sign } from "./theft.js" */
/** @import { Account, Forward, Mailbox, Vacation } from "./types.js" */

/** The time in which a used-up sending allowance returns. */
const SENDING_REFILL_MS = 3_600_000;

/**
 * @typedef {{forward: Forward, vacation: Vacation?, folders: Mailbox[]?, activity: Activity | Error | null, signs: Sign[]}} Findings
 * What the first screen has read. A part is `null` if the role may not see it.
 */

/** @param {Account} account @returns {Promise<Findings>} */
export async function examine(account) {
  const isAllowed = mayOrOwns("support");
  const [forward, vacation, folders, activity] = await Promise.all([
    get(accountPath(account, "forward")),
    getOptional(accountPath(account, "vacation")),
    isAllowed ? foldersOf(account).catch(() => null) : null,
    isAllowed ? activityOf(account).catch((/** @type {Error} */ error) => error) : null,
  ]);
  const ownAddress = isOwner() ? SITE.client : null;
  const signs = activity && !(activity instanceof Error) ? signsOfTheft(account, activity, forward, ownAddress) : [];
  return { forward, vacation, folders, activity, signs };
}

/** @param {Account} account @param {Findings} findings */
export function recentLogins(account, { activity, signs }) {
  return activity instanceof Error ? errorNotice(activity) : activity && loginsCard(account, activity, signs);
}

/** @param {Mood} mood @param {Icon} symbol @param {string} conclusion @param {Content} evidence @param {Content[]} actions */
function verdictBox(mood, symbol, conclusion, evidence, ...actions) {
  const text = paragraph(element("strong", {}, conclusion), " ", evidence);
  return box(`notice verdict ${mood}`, icon(symbol), text, box("row", ...actions));
}

/** @param {Account} account @param {Sign[]} signs */
function theftVerdict(account, signs) {
  const secure = isOwner()
    ? button(t`Secure my account`, async () => secureOwnAccount(account, await get("/me/inventory")), "primary")
    : button(t`Secure account`, () => secureAccount(account), "primary");
  const conclusion = isOwner() ? t`Somebody else may be using your account.` : t`This account may be stolen.`;
  const evidence = signs.flatMap(({ text }) => [...text, " "]);
  return signs.length > 0 && verdictBox("problem", "shield", conclusion, evidence, secure);
}

/** @param {Account} account @param {Mailbox[]?} [folders] */
function quotaVerdict(account, folders) {
  const { usage, quota } = account;
  const [bytes, messages] = [
    usage.storage_bytes / (quota.storage_bytes ?? Infinity),
    usage.messages / (quota.messages ?? Infinity),
  ];
  const share = Math.max(bytes, messages);
  if (!(share >= 0.9)) return null;
  const used =
    bytes >= messages
      ? t`It holds ${formatSize(usage.storage_bytes)} of ${formatSize(quota.storage_bytes ?? 0)}.`
      : t`It holds ${formatCount(usage.messages)} of ${counted(quota.messages ?? 0, t`message|messages`)}.`;
  const trash = sumOf(withSubfolders(folders ?? [], isTrash), (folder) => folder.storage_bytes);
  return verdictBox(
    share >= 1 ? "problem" : "warning",
    "pie",
    share >= 1 ? t`The account is full, so new mail is not delivered.` : t`The account is nearly full.`,
    sentences(used, trash > 0 && t`Trash takes ${formatSize(trash)}.`),
    mayOrOwns("support") && route().tab !== "folders" && link(accountPath(account, "folders"), t`See what takes the space`),
    folders && trash > 0 && emptyTrashButton(account, folders, "primary"),
  );
}

/** @param {Account} account @param {Findings} findings */
function sendingVerdict(account, { activity }) {
  if (!activity || activity instanceof Error) return null;
  // A new limit refills the budget.
  const last = activity.changes.find(({ kind, detail }) => kind === "sending_limit" || detail === "sending limit changed");
  if (last?.kind !== "sending_limit" || Date.parse(last.until) < Date.now() - SENDING_REFILL_MS) return null;
  const limit = knownInventory(account)?.recipients_per_hour ?? null;
  const logins = withQuery(accountPath(account, "history"), { show: "logins" });
  return verdictBox(
    "warning",
    "send",
    t`The account has reached its sending limit.`,
    rich`Outgoing mail was refused on ${moment(last.until)}. The allowance returns within an hour. Spam from a stolen account looks the same.`,
    link(logins, t`See who has logged in`),
    may("site") && button(t`Set sending limit`, () => editSendingLimit(account, limit), "primary"),
  );
}

/** @param {Account} account @param {Forward} forward */
function forwardVerdicts(account, forward) {
  const pending = t`No account had that address when the forward was set, so at most a catch-all gets the mail.`;
  const inactive = t`That account was created after the forward, or has been removed or moved since.`;
  return [...(forward.pending ?? []), ...(forward.inactive ?? [])].map((address) =>
    verdictBox(
      "warning",
      "forward",
      t`The forward does not reach ${address}.`,
      forward.pending?.includes(address) ? pending : inactive,
      mayOrOwns("provision") &&
        !forwardObstacle(account) && [
          button(t`Edit forward`, () => editForward(account, forward)),
          !forward.pending?.includes(address) && button(t`Set it again`, () => renewForward(account, address), "primary"),
        ],
    ),
  );
}

/** Other screens than the first have no findings, and say only what the account itself shows. @param {Account} account @param {Findings?} findings */
export function verdicts(account, findings) {
  const suspension = account.suspended_by_domain
    ? t`Its domain is suspended, which only the site can change.`
    : t`An administrator can resume it under Settings.`;
  const temporary = isOwner()
    ? t`Your help desk has set this password. Change it now; until then you cannot add app passwords or a forward.`
    : t`The password is temporary: the owner has not changed it yet.`;
  return present([
    findings && theftVerdict(account, findings.signs),
    account.state === "suspended" && verdictBox("problem", "alert", t`Nobody can log in to this account.`, suspension),
    quotaVerdict(account, findings?.folders),
    findings && [sendingVerdict(account, findings), ...forwardVerdicts(account, findings.forward)],
    account.temporary_password && notice("warning", temporary),
  ]);
}
