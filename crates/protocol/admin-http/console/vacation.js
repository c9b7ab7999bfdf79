// The out-of-office reply. One that is switched off has an end in the past, and so keeps its text.

import { call, getOptional } from "./api.js";
import { button } from "./dialogs.js";
import { box } from "./dom.js";
import { optionalField, textArea } from "./fields.js";
import { DAY_MS, fromLocalTime, moment, sentences, toLocalTime } from "./format.js";
import { ask, askToDelete, conflictCheck } from "./forms.js";
import { rich, t } from "./language.js";
import { announce, badge, notice } from "./notices.js";
import { isOwner, mayOrOwns } from "./roles.js";
import { accountPath, render } from "./route.js";
import { replyingEffect, scriptNotices } from "./scripts.js";
import { SITE } from "./site.js";
import { card, facts, link } from "./ui.js";

/** @import { Mood } from "./notices.js" */
/** @import { Account, InventoryItem, Vacation } from "./types.js" */

/** @param {Vacation} vacation */
function isSwitchedOff({ end }) {
  return end !== null && Date.parse(end) <= Date.now();
}

/** Says why no reply can be sent. @param {Account} account */
function replyObstacle({ state, protocols }) {
  if (!SITE.sendsMail) return t`This site cannot send automatic replies.`;
  if (!protocols.submission) return t`Sending is switched off for this account.`;
  return state !== "active" && t`The account is suspended.`;
}

/** @param {Account} account @param {Vacation} vacation @returns {[Mood, string]} */
export function vacationState(account, vacation) {
  if (isSwitchedOff(vacation)) return ["", t`Off`];
  if (replyObstacle(account)) return ["problem", t`Cannot be sent`];
  return vacation.start && Date.parse(vacation.start) > Date.now() ? ["warning", t`Not started`] : ["ok", t`Replying`];
}

/** The line on an account's first screen. @param {Account} account @param {Vacation?} vacation @param {string} path Of its card. */
export function vacationSummary(account, vacation, path) {
  if (!vacation || isSwitchedOff(vacation)) return null;
  const period = vacation.end ? rich`until ${moment(vacation.end)}` : t`without an end`;
  return box("row", badge(...vacationState(account, vacation)), replyObstacle(account), link(path, period));
}

/** @param {Account} account @param {Vacation?} vacation */
function editVacation(account, vacation) {
  const path = accountPath(account, "vacation");
  const checkUnchanged = conflictCheck(vacation, () => getOptional(path));
  const period = vacation && !isSwitchedOff(vacation) ? vacation : { start: null, end: null };
  const timeField = (/** @type {string} */ label, /** @type {"start" | "end"} */ name, /** @type {string} */ help) =>
    optionalField(label, name, { type: "datetime-local", value: toLocalTime(period[name]) }, help);
  ask({
    title: t`Out-of-office reply of ${account.address}`,
    fields: [
      optionalField(t`Subject`, "subject", { value: vacation?.subject }, t`Leave it empty to repeat the sender's subject.`),
      textArea(t`Text`, "text", vacation?.text ?? ""),
      timeField(t`Start`, "start", t`Leave it empty to start now.`),
      timeField(t`End`, "end", t`Leave it empty for no end.`),
    ],
    verb: t`Save`,
    action: async (values, isRepeat) => {
      // A field has no seconds, so an unchanged one keeps the stored time.
      const [start, end] = /** @type {const} */ (["start", "end"]).map((name) =>
        values[name] === toLocalTime(period[name]) ? period[name] : fromLocalTime(values[name]),
      );
      const reply = { subject: values.subject || null, text: values.text, start, end };
      if (isSwitchedOff(reply)) throw new Error(t`The end is in the past, so no reply would be sent.`);
      await checkUnchanged(isRepeat);
      await call("PUT", path, reply);
    },
    done: t`Saved the reply.`,
  });
}

/** @param {Account} account */
async function switchVacationOff(account) {
  const path = accountPath(account, "vacation");
  /** @type {Vacation?} */
  const stored = await getOptional(path);
  // The browser's clock may be ahead of the server's.
  if (stored) await call("PUT", path, { ...stored, start: null, end: new Date(Date.now() - DAY_MS).toISOString() });
  await render();
  announce(t`The reply is off.`);
}

/** @param {Account} account @param {Vacation?} vacation */
function vacationButtons(account, vacation) {
  const isOn = vacation !== null && !isSwitchedOff(vacation);
  const label = isOn ? t`Edit reply` : vacation ? t`Switch on` : t`Set reply`;
  const title = t`Remove the out-of-office reply of ${account.address}?`;
  const remove = () =>
    askToDelete(title, t`Remove`, t`Its text is not kept.`, accountPath(account, "vacation"), t`Removed the reply.`);
  // Staff may prepare a reply for an account that is blocked for now.
  const mayEdit = isOwner() ? !replyObstacle(account) : SITE.sendsMail;
  return [
    mayEdit && button(label, () => editVacation(account, vacation)),
    isOn && button(t`Switch off`, () => switchVacationOff(account)),
    vacation && button(t`Remove reply`, remove, "problem"),
  ];
}

/** @param {Account} account @param {Vacation} vacation */
function vacationFacts(account, vacation) {
  const { subject, text, start, end } = vacation;
  const isOn = !isSwitchedOff(vacation);
  return facts({
    [t`State`]: badge(...vacationState(account, vacation)),
    [t`Subject`]: subject,
    [t`Text`]: box("lines", text),
    [t`Start`]: isOn && start && moment(start),
    [t`End`]: isOn && (end ? moment(end) : t`When it is switched off`),
  });
}

/** @param {Account} account @param {InventoryItem[]?} scripts */
export async function vacationCard(account, scripts) {
  /** @type {Vacation?} */
  const vacation = await getOptional(accountPath(account, "vacation"));
  const obstacle = replyObstacle(account);
  return card(
    t`Out-of-office reply`,
    mayOrOwns("support") && vacationButtons(account, vacation),
    obstacle && notice("warning", sentences(t`No reply can be sent.`, obstacle)),
    vacation && vacationFacts(account, vacation),
    scriptNotices(scripts, replyingEffect, vacation ? undefined : t`No out-of-office reply is set.`),
  );
}
