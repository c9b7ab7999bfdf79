// The page that finds a phishing campaign or a misdirected message, shows who has sent the matches, and removes the chosen ones.

import { senderPart } from "./addresses.js";
import { button, whileBusy } from "./dialogs.js";
import { box, element, fill } from "./dom.js";
import { checkbox, field, input, onSubmit, optionalField } from "./fields.js";
import { DAY_MS, formatCount, fromLocalTime, sumOf, toLocalTime } from "./format.js";
import { counted, t } from "./language.js";
import { aside, errorNotice, hint, notice } from "./notices.js";
import { countMail, evictionConsent, failureList, progressLine, recentRemovalsCard, removeMail, SITE_SCOPE } from "./removals.js";
import { may } from "./roles.js";
import { pathOf, route } from "./route.js";
import { card, heading, table } from "./ui.js";

/** @import { Content } from "./dom.js" */
/** @import { Values } from "./fields.js" */
/** @import { Count, Scope } from "./removals.js" */
/** @import { Domain, Sender, Totals } from "./types.js" */

/** @param {Values} values */
function campaignSelection(values) {
  const sender = senderPart(values.sender);
  const [subject, message_id] = [values.subject, values.id].map((text) => text?.trim() || undefined);
  if (!sender && !subject && !message_id) throw new Error(t`Enter a sender, a subject or a Message-ID.`);
  return { sender, subject, message_id, since: fromLocalTime(values.since), skip_drafts_and_sent: !values.own };
}

/** @param {Sender} sender */
function amountCell({ messages, withheld }) {
  return [formatCount(messages), withheld > 0 && aside(t`and ${formatCount(withheld)} deleted already`)];
}

/** Warns of the matches whose senders are beyond the end of the list. @param {Totals} found */
function unlistedNotice(found) {
  const unlisted = may("site") ? found.messages - sumOf(found.senders, ({ messages }) => messages) : 0;
  const messages = counted(unlisted, t`message|messages`);
  return unlisted > 0 && notice("warning", t`Not listed, and not removed: ${messages}. Count again afterwards.`);
}

/** A real letter among a campaign is rare, so it comes first. @param {Totals} found */
function senderChoice(found) {
  const rows = found.senders
    .toSorted((one, other) => one.messages - other.messages)
    .map((sender) => ({ sender, tick: input({ type: "checkbox", checked: true }) }));
  const list = table(rows, "", ({ sender, tick }) => ({
    [t`Sender`]: element("label", { class: "tick" }, tick, sender.address || t`No sender`),
    [t`Subjects, for example`]: sender.subjects.map((subject) => box("", subject || t`No subject`)),
    [t`Messages`]: amountCell(sender),
  }));
  const chosen = () => rows.filter(({ tick }) => tick.checked).map(({ sender }) => sender);
  return {
    content: [hint(t`The rarest senders come first. Untick those whose mail should stay.`), list, unlistedNotice(found)],
    messages: (/** @type {Totals} */ { senders }) => {
      const addresses = new Set(chosen().map(({ address }) => address));
      return sumOf(senders, ({ address, messages }) => (addresses.has(address) ? messages : 0));
    },
    conditions: () => (chosen().length ? { exact_senders: chosen().map(({ address }) => address) } : null),
  };
}

/** A domain's administrator sees no senders, and selects the copies of one message. @param {Totals} found @param {string} id */
function wholeChoice(found, id) {
  const row = { ...found, address: id, subjects: [] };
  const list = table([row], "", () => ({ [t`Message-ID`]: id, [t`Messages`]: amountCell(row) }));
  return { content: [list], messages: (/** @type {Totals} */ { messages }) => messages, conditions: () => ({}) };
}

/**
 * Returns a warning if the same selection finds mail now.
 * @param {Scope} scope @param {object} selection @param {boolean} hasSkipped Whether the removal skipped accounts. @param {Element} progress
 */
async function laterCopies(scope, selection, hasSkipped, progress) {
  const left = await countMail(scope, selection, progress).catch(() => null);
  if (!left || (!left.messages && left.failures.length))
    return t`Copies that arrived after the count could not be searched for. Count again.`;
  if (!left.messages) return null;
  const messages = counted(left.messages, t`message|messages`);
  if (hasSkipped || left.failures.length) return t`Still there: ${messages}. Count again when no account is skipped.`;
  return t`Still there: ${messages}. Count again. If new copies keep arriving, have the sender blocked.`;
}

/**
 * It is no form, so that Enter removes nothing.
 * @param {Scope} scope @param {ReturnType<typeof campaignSelection>} selection @param {Count} found
 * @param {(outcome: Content) => Promise<void>} finish
 */
function campaignPreview(scope, selection, found, finish) {
  const choice = may("site") ? senderChoice(found) : wholeChoice(found, selection.message_id ?? "");
  const eviction = evictionConsent(found);
  const progress = progressLine();
  const remove = async () => {
    const conditions = choice.conditions();
    if (!conditions || eviction.isMissing()) return;
    const chosen = { ...selection, ...conditions };
    const request = { ...chosen, before: found.before, evict: eviction.isGiven() };
    const parts = found.pages.map((page) => ({ ...page, selection: request, expected: choice.messages(page.totals) }));
    try {
      const removed = await removeMail(scope, parts, progress);
      const left = await laterCopies(scope, chosen, removed.failures.length > 0, progress);
      const title = t`Removed ${counted(removed.messages, t`message|messages`)} from ${scope.name}`;
      const warnings = [failureList(removed), unlistedNotice(found), left && notice("warning", left)];
      await finish(card(title, null, ...warnings, hint(t`You can undo this below.`)));
    } catch (error) {
      await finish([errorNotice(error), hint(t`Count again to see what is left. You can undo any removed part below.`)]);
    }
  };
  const submit = button("", remove, "primary");
  submit.classList.add("problem");
  const update = () => {
    fill(submit, t`Remove ${counted(choice.messages(found), t`message|messages`)}`);
    submit.disabled = !choice.conditions();
  };
  const preview = card(
    t`Found ${counted(found.messages, t`message|messages`)} in ${counted(found.accounts, t`account|accounts`)}`,
    null,
    choice.content,
    found.withheld > 0 && hint(t`Users can no longer restore the copies that they have deleted already.`),
    eviction.content,
    failureList(found),
    progress,
    box("row spread", hint(t`You can undo this as long as deleted mail is kept.`), submit),
  );
  preview.addEventListener("change", update);
  update();
  return preview;
}

function campaignFields() {
  const since = { type: "datetime-local", value: toLocalTime(Date.now() - 7 * DAY_MS) };
  return box(
    "fields",
    may("site") && optionalField(t`Sender`, "sender", {}, t`A part of the address or name.`),
    may("site") && optionalField(t`Subject`, "subject", { value: route().query.subject }, t`A part of it.`),
    field(t`Message-ID`, "id", { required: !may("site") }, t`The whole value of that header, such as <1234@example.net>.`),
    field(t`Arrived since`, "since", since),
  );
}

/** @param {Scope} scope */
export async function campaignPage(scope) {
  const result = element("div", { class: "stack result", tabindex: "-1" });
  const recent = box("stack", await recentRemovalsCard(scope));
  const progress = progressLine();
  const show = (/** @type {Content} */ content) => {
    fill(progress);
    fill(result, content);
    result.focus();
  };
  const finish = async (/** @type {Content} */ outcome) => {
    fill(recent, await recentRemovalsCard(scope));
    show(outcome);
  };
  let isEdited = false;
  /** @type {Element?} */
  let preview = null;
  const count = async (/** @type {Values} */ values) => {
    fill(result);
    isEdited = false;
    const selection = campaignSelection(values);
    const found = await countMail(scope, selection, progress);
    if (isEdited) return null;
    if (found.messages || found.withheld) {
      preview = campaignPreview(scope, selection, found, finish);
      return preview;
    }
    if (found.failures.length) return card(t`The search is incomplete`, null, failureList(found));
    return notice("", t`No such message was found in ${scope.name}.`);
  };
  const submit = element("button", { class: "primary" }, t`Count`);
  const last = box("row spread", checkbox(t`Also in Drafts and Sent`, "own", false), submit);
  const form = element("form", { class: "stack" }, campaignFields(), last, progress);
  // A preview removes what it has counted, which is no longer what the form shows.
  form.addEventListener("input", () => {
    isEdited = true;
    preview?.remove();
  });
  onSubmit(form, (values) => whileBusy(submit, () => count(values).catch(errorNotice).then(show)));
  const purpose = hint(t`For phishing, or mail that was sent by mistake. Counting removes nothing.`);
  return [card(t`Find a message in ${scope.name}`, null, purpose, form), result, recent];
}

/** @param {Domain} domain */
export function removalTab({ name }) {
  return campaignPage({ name, path: pathOf("domains", name) });
}

export async function siteRemovalScreen() {
  return [heading(t`Remove mail from all domains`), ...(await campaignPage(SITE_SCOPE))];
}
