// Removes mail from an account, a domain or all domains: count, confirm, and undo.

/** @typedef {{name: string, paths: () => Promise<string[]>, isAccount?: boolean}} Scope An account, a domain, or all domains. */

const FAILURES_SHOWN_MAX = 20;
const MATCHES_SHOWN_MAX = 50;
const THROTTLED_PAUSE_MS = 1000;

/** @param {string} name @param {string} path @returns {Scope} */
function scopeAt(name, path, isAccount = false) {
  return { name, paths: async () => [path], isAccount };
}

/** @returns {Scope} */
function allDomains() {
  const paths = async () => {
    /** @type {Domain[]} */
    const domains = await allItems("/domains");
    return domains.filter(({ accounts }) => accounts > 0).map(({ name }) => pathOf("domains", name));
  };
  return { name: t`all domains`, paths };
}

/** A walk through thousands of domains can exceed the rate limit. @param {string} path @param {object} body @returns {Promise<Totals & {searched: number, next: string?}>} */
function postPatiently(path, body) {
  return call("POST", path, body).catch(async (error) => {
    if (error.code !== "throttled") throw error;
    await new Promise((resolve) => setTimeout(resolve, THROTTLED_PAUSE_MS));
    return postPatiently(path, body);
  });
}

/** @param {Totals} sum @param {Totals} page */
function addPage(sum, page) {
  sum.accounts += page.accounts;
  sum.messages += page.messages;
  sum.gone += page.gone;
  sum.withheld += page.withheld ?? 0;
  sum.evicted_bytes += page.evicted_bytes ?? 0;
  sum.evicted_messages += page.evicted_messages ?? 0;
  for (const match of page.matches ?? []) addMatch(sum.matches, match);
  sum.failures.push(...page.failures);
}

/**
 * Sends a request for each page of accounts under these paths, and adds up the results. `affected` has the paths with such mail.
 * @param {string[]} paths @param {"remove" | "undo"} verb @param {(sum: Totals) => object} bodyAfter @param {Element} [progress]
 */
async function walk(paths, verb, bodyAfter, progress) {
  /** @type {Found} */
  const sum = {
    accounts: 0,
    messages: 0,
    gone: 0,
    withheld: 0,
    evicted_bytes: 0,
    evicted_messages: 0,
    matches: [],
    failures: [],
    affected: [],
  };
  let searched = 0;
  const visit = async (/** @type {string} */ path) => {
    let after = null;
    do {
      const page = await postPatiently(withQuery(`${path}/mail/${verb}`, { after }), bodyAfter(sum));
      addPage(sum, page);
      if ((page.messages || page.withheld || page.failures.length) && sum.affected.at(-1) !== path) sum.affected.push(path);
      searched += page.searched;
      after = page.next;
      if (progress && (after || paths.length > 1))
        fill(progress, t`Searched ${counted(searched, t`account|accounts`)} so far. Keep this page open.`);
    } while (after);
  };
  for (const path of paths) {
    await visit(path).catch((error) => {
      // One domain's outage must not keep the campaign in all others.
      if (paths.length > 1 && error.code === "unavailable")
        sum.failures.push({ account: decodeURIComponent(path.replace("/domains/", "*@")), reason: error.message });
      else if (paths.length === 1 || !["no_such_removal", "no_such_domain"].includes(error.code)) throw error;
    });
  }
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
  const found = await walk(await scope.paths(), "remove", () => ({ ...selection, evict: scope.isAccount }), progress);
  if (found.messages || found.withheld) confirmRemoval(scope, selection, phrase, found);
  else if (found.failures.length) tell(t`The search is incomplete`, failureList(found));
  else tell(t`Nothing to remove`, paragraph(t`No message ${phrase} was found in ${scope.name}.`));
}

/** @param {Scope} scope @param {object} selection @param {string} phrase @param {Found} found */
function confirmRemoval(scope, selection, phrase, found) {
  const progress = progressLine();
  const name = { value: `removal-${randomCode(2)}`, pattern: "[A-Za-z0-9._\\-]{1,64}" };
  ask({
    title: t`Remove ${counted(found.messages, t`message|messages`)} from ${scope.name}?`,
    text: sentences(
      t`This is the mail ${phrase}.`,
      found.accounts > 1 && t`It is in ${counted(found.accounts, t`account|accounts`)}.`,
      isOwner() ? t`You can get it back for a while, as deleted mail.` : t`You can undo this as long as deleted mail is kept.`,
    ),
    fields: [
      ...removalPreview(found),
      ...failureList(found),
      !isOwner() && field(t`Removal ID`, "id", name, t`An undo needs it. Letters, digits and . - _`),
      progress,
    ],
    verb: t`Remove mail`,
    isDestructive: true,
    action: async ({ id = name.value, evict }) => {
      const bodyAfter = (/** @type {Totals} */ sum) => ({
        ...selection,
        id,
        evict: Boolean(evict),
        expect: found.messages - sum.messages,
      });
      const removed = await walk(found.affected, "remove", bodyAfter, progress).catch((error) => {
        if (isOwner()) throw error;
        throw new Error(
          sentences(error.message, t`Count again to see what is left. The ID ${id} undoes any part that was removed.`),
        );
      });
      const title = t`Removed ${counted(removed.messages, t`message|messages`)} from ${scope.name}`;
      if (isOwner()) return tell(title, failureList(removed));
      const left = await laterCopies(scope, selection, progress);
      tell(
        title,
        failureList(removed),
        left && notice("warning", left),
        paragraph(t`This ID undoes the removal. Note it down.`),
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
  const count = async () => walk(await scope.paths(), "remove", () => ({ ...selection, before: undefined }), progress);
  const left = await count().catch(() => null);
  if (!left || (!left.messages && left.failures.length))
    return t`Copies that arrived after the count could not be searched for. Count again.`;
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
      const undone = await walk(await scope.paths(), "undo", () => ({ id: id.trim() }), progress);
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
      may("site") && optionalField(t`Sender`, "sender", {}, t`A part of the address or name.`),
      may("site") && optionalField(t`Subject`, "subject", {}, t`A part of it.`),
      field(t`Message-ID`, "id", { required: !may("site") }, t`The whole value of that header, such as <1234@example.net>.`),
      field(t`Arrived since`, "since", { type: "datetime-local", value: toLocalTime(Date.now() - 7 * DAY_MS) }),
      progress,
    ],
    verb: t`Count`,
    action: async (values) => {
      const [sender, subject, message_id] = [values.sender, values.subject, values.id].map((text) => text?.trim() || undefined);
      const phrase = joined(
        sender ? t`from ${sender}` : null,
        subject ? t`with “${subject}” in its subject` : null,
        message_id ? t`with the Message-ID ${message_id}` : null,
      );
      if (!phrase) throw new Error(t`Enter a sender, a subject or a Message-ID.`);
      // With a fixed end, copies that arrive after the count cannot exceed it.
      const period = { since: fromLocalTime(values.since), before: new Date().toISOString() };
      return countMail(scope, { sender, subject, message_id, ...period }, phrase, progress);
    },
  });
}

/** Clears Trash or Junk. Its subfolders are named first. @param {Scope} scope @param {Mailbox[]} folders @param {string} use */
function clearButton(scope, folders, use) {
  const own = folders.filter(({ special_use }) => special_use.includes(use));
  const names = folders.map(({ name }) => name).filter((name) => own.some((one) => name.startsWith(`${one.name}/`)));
  const folder = own.map(({ name }) => name).join(", ");
  const phrase = names.length ? t`in ${folder} and its subfolders (${names.sort().join(", ")})` : t`in ${folder}`;
  const label = use === "\\Trash" ? t`Empty Trash` : t`Empty Junk`;
  return own.length > 0 && button(label, () => countMail(scope, { mailbox: use, subfolders: names.length > 0 }, phrase));
}

/** @param {Account} account @param {Mailbox[]} folders */
function clutterCard(account, folders) {
  const scope = scopeAt(account.address, accountPath(account), true);
  const hasHidden = folders.some((folder) => folder.marked_deleted);
  return card(
    t`Free up space`,
    !isOwner() && button(t`Undo a removal`, () => undoRemoval(scope)),
    hint(t`You see the number of messages before anything is removed.`),
    box(
      "row",
      clearButton(scope, folders, "\\Trash"),
      clearButton(scope, folders, "\\Junk"),
      hasHidden && button(t`Marked as deleted`, () => countMail(scope, { marked_deleted: true }, t`marked as deleted`)),
      !isOwner() && button(t`Duplicates`, () => countMail(scope, { duplicates: true }, t`with an older copy in the same folder`)),
      may("provision") && button(t`Find message`, () => findMessage(scope)),
    ),
  );
}

/** @param {Scope} scope */
function campaignCard(scope) {
  return card(
    t`Remove a message from all accounts`,
    null,
    hint(t`For phishing, or mail that was sent by mistake.`),
    box(
      "row",
      button(t`Find message`, () => findMessage(scope), "primary"),
      button(t`Undo a removal`, () => undoRemoval(scope)),
    ),
  );
}

/** @param {Domain} domain */
async function removalTab({ name }) {
  return campaignCard(scopeAt(name, pathOf("domains", name)));
}

function siteRemovalScreen() {
  return [heading(t`Remove mail from all domains`), campaignCard(allDomains())];
}
