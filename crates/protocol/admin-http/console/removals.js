// Removes mail from an account or a domain: count, confirm, and undo.

/** @typedef {{name: string, path: string, isAccount?: boolean}} Scope An account or a domain. */

const FAILURES_SHOWN_MAX = 20;
const MATCHES_SHOWN_MAX = 50;
/** What a help desk may clear. */
const CLUTTER = [
  { label: t`Trash`, phrase: t`in Trash (without its subfolders)`, selection: { mailbox: "\\Trash" } },
  { label: t`Junk`, phrase: t`in Junk (without its subfolders)`, selection: { mailbox: "\\Junk" } },
  { label: t`Marked as deleted`, phrase: t`marked as deleted`, selection: { marked_deleted: true } },
  { label: t`Duplicates`, phrase: t`with an older copy in the same folder`, selection: { duplicates: true } },
];

/**
 * Sends a request for each page of the scope's accounts, and adds up the results.
 * @param {string} path @param {(sum: Totals) => object} bodyAfter @param {Element} [progress]
 */
async function walk(path, bodyAfter, progress) {
  /** @type {Totals} */
  const sum = {
    accounts: 0,
    messages: 0,
    gone: 0,
    withheld: 0,
    evicted_bytes: 0,
    evicted_messages: 0,
    matches: [],
    failures: [],
  };
  let searched = 0;
  let after = null;
  do {
    /** @type {Totals & {searched: number, next: string?}} */
    const page = await call("POST", withQuery(path, { after }), bodyAfter(sum));
    sum.accounts += page.accounts;
    sum.messages += page.messages;
    sum.gone += page.gone;
    sum.withheld += page.withheld ?? 0;
    sum.evicted_bytes += page.evicted_bytes ?? 0;
    sum.evicted_messages += page.evicted_messages ?? 0;
    for (const match of page.matches ?? []) addMatch(sum.matches, match);
    sum.failures.push(...page.failures);
    searched += page.searched;
    after = page.next;
    if (progress && after) fill(progress, t`Searched ${counted(searched, t`account|accounts`)} so far. Keep this page open.`);
  } while (after);
  return sum;
}

/** @param {Match[]} all @param {Match} match */
function addMatch(all, match) {
  const like = all.find(
    ({ mailbox, sender, subject }) => mailbox === match.mailbox && sender === match.sender && subject === match.subject,
  );
  if (like) like.messages += match.messages;
  else if (all.length < MATCHES_SHOWN_MAX) all.push(match);
}

/** Shows what a removal would take, and asks for consent to what no undo brings back. @param {Totals} found */
function removalPreview({ matches, messages, withheld, evicted_bytes, evicted_messages }) {
  const unlisted = matches.reduce((rest, match) => rest - match.messages, messages);
  const evicted = evicted_bytes
    ? formatSize(evicted_bytes)
    : evicted_messages > 0 && counted(evicted_messages, t`message|messages`);
  return [
    table(matches, "", (match) => ({
      [t`Folder`]: match.mailbox,
      [t`Message`]: [match.subject, aside(match.sender)],
      [t`Messages`]: formatCount(match.messages),
    })),
    unlisted > 0 && hint(t`Not listed: ${counted(unlisted, t`message|messages`)}.`),
    withheld > 0 && hint(t`Deleted already: ${counted(withheld, t`message|messages`)}, which a restore will then leave out.`),
    evicted &&
      notice("warning", t`Deleted mail has no room for this. At least ${evicted} of the oldest can then no longer be restored.`),
    evicted &&
      element("label", { class: "row" }, input({ type: "checkbox", name: "evict", required: true }), t`Delete that permanently`),
  ];
}

function progressLine() {
  return element("p", { role: "status" });
}

/** @param {Totals} totals */
function failureList({ failures }) {
  if (!failures.length) return [];
  return [
    notice("warning", t`This failed in ${counted(failures.length, t`account|accounts`)}. Repeat it when the cause is gone.`),
    table(failures.slice(0, FAILURES_SHOWN_MAX), "", ({ account, reason }) => ({
      [t`Account`]: account,
      [t`Cause`]: serverText(reason) ?? reason,
    })),
  ];
}

/** @param {Scope} scope @param {object} selection @param {string} phrase @param {Element} [progress] */
async function countMail(scope, selection, phrase, progress) {
  const found = await walk(`${scope.path}/mail/remove`, () => ({ ...selection, evict: scope.isAccount }), progress);
  if (found.messages || found.withheld) confirmRemoval(scope, selection, phrase, found);
  else if (found.failures.length) tell(t`The search is incomplete`, failureList(found));
  else tell(t`Nothing to remove`, paragraph(t`No message ${phrase} was found in ${scope.name}.`));
}

/** @param {Scope} scope @param {object} selection @param {string} phrase @param {Totals} found */
function confirmRemoval(scope, selection, phrase, found) {
  const progress = progressLine();
  const name = { value: `removal-${randomCode(2)}`, pattern: "[A-Za-z0-9._\\-]{1,64}" };
  ask({
    title: t`Remove ${counted(found.messages, t`message|messages`)} from ${scope.name}?`,
    text: sentences(
      t`This is the mail ${phrase}.`,
      found.accounts > 1 && t`It is in ${counted(found.accounts, t`account|accounts`)}.`,
      t`You can undo this as long as deleted mail is kept.`,
    ),
    fields: [
      ...removalPreview(found),
      ...failureList(found),
      field(t`Removal ID`, "id", name, t`An undo needs it. Letters, digits and . - _`),
      progress,
    ],
    verb: t`Remove mail`,
    isDestructive: true,
    action: async ({ id, evict }) => {
      const bodyAfter = (/** @type {Totals} */ sum) => ({
        ...selection,
        id,
        evict: Boolean(evict),
        expect: found.messages - sum.messages,
      });
      const removed = await walk(`${scope.path}/mail/remove`, bodyAfter, progress).catch((error) => {
        throw new Error(
          sentences(error.message, t`Count again to see what is left. The ID ${id} undoes any part that was removed.`),
        );
      });
      const left = await laterCopies(scope, selection, progress);
      tell(
        t`Removed ${counted(removed.messages, t`message|messages`)} from ${scope.name}`,
        failureList(removed),
        left && notice("warning", left),
        paragraph(t`This ID undoes the removal. Note it in the ticket.`),
        copyable(id),
        box(
          "row",
          button(t`Undo now`, () => undoRemoval(scope, id)),
        ),
      );
    },
  });
}

/**
 * Returns a warning if a selection with a fixed end would find more without it.
 * @param {Scope} scope @param {object} selection @param {Element} progress
 */
async function laterCopies(scope, selection, progress) {
  if (!("before" in selection)) return null;
  const left = await walk(`${scope.path}/mail/remove`, () => ({ ...selection, before: undefined }), progress).catch(() => null);
  if (!left) return t`Copies that arrived after the count could not be searched for. Count again.`;
  return left.messages
    ? t`Still there: ${counted(left.messages, t`message|messages`)}. Have the sender blocked, and count again.`
    : null;
}

/** @param {Scope} scope */
function undoRemoval(scope, knownId = "") {
  const progress = progressLine();
  ask({
    title: t`Undo a removal in ${scope.name}`,
    fields: [field(t`Removal ID`, "id", { value: knownId }, t`The history of an affected account shows it.`), progress],
    verb: t`Undo`,
    action: async ({ id }) => {
      const undone = await walk(`${scope.path}/mail/undo`, () => ({ id: id.trim() }), progress);
      if (!undone.messages && !undone.gone && !undone.withheld && !undone.failures.length)
        throw new Error(t`There is nothing to undo. Check the ID.`);
      const gone =
        undone.gone > 0 && notice("warning", t`Expired or restored already: ${counted(undone.gone, t`message|messages`)}.`);
      tell(t`Restored ${counted(undone.messages, t`message|messages`)} to ${scope.name}`, gone, failureList(undone));
    },
  });
}

/** @param {Scope} scope */
function findMessage(scope) {
  const progress = progressLine();
  ask({
    title: t`Find a message in ${scope.name}`,
    text: t`This only counts its copies. You confirm their removal next.`,
    fields: [
      field(t`Message-ID`, "id", {}, t`The whole value of that header, such as <1234@example.net>.`),
      field(t`Arrived since`, "since", { type: "datetime-local", value: toLocalTime(Date.now() - 7 * DAY_MS) }),
      progress,
    ],
    verb: t`Count`,
    action: ({ id, since }) => {
      // With a fixed end, copies that arrive after the count cannot exceed it.
      const selection = { message_id: id.trim(), since: fromLocalTime(since), before: new Date().toISOString() };
      return countMail(scope, selection, t`with the Message-ID ${id.trim()}`, progress);
    },
  });
}

/** @param {Account} account */
function clutterCard(account) {
  const scope = { name: account.address, path: accountPath(account), isAccount: true };
  const choices = CLUTTER.map(({ label, phrase, selection }) => button(label, () => countMail(scope, selection, phrase)));
  return card(
    t`Free up space`,
    button(t`Undo a removal`, () => undoRemoval(scope)),
    hint(t`Choose what to clear. Subfolders stay. You see the number of messages before anything is removed.`),
    box("row", choices, may("provision") && button(t`By Message-ID`, () => findMessage(scope))),
  );
}

/** @param {Domain} domain */
async function removalTab({ name }) {
  const scope = { name, path: pathOf("domains", name) };
  return card(
    t`Remove a message from all accounts`,
    null,
    hint(t`For phishing, or mail that was sent by mistake. Ask a recipient for the Message-ID in its headers.`),
    box(
      "row",
      button(t`Find message`, () => findMessage(scope), "primary"),
      button(t`Undo a removal`, () => undoRemoval(scope)),
    ),
  );
}
