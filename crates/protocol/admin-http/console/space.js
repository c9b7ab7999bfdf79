// What takes an account's space, and the removals that free some.

import { get } from "./api.js";
import { button, tell } from "./dialogs.js";
import { box, element } from "./dom.js";
import { folderName, formatCount, formatSize, sentences, storedFolderName, sumOf } from "./format.js";
import { ask } from "./forms.js";
import { counted, t } from "./language.js";
import { announce, aside, hint, paragraph } from "./notices.js";
import {
  accountScope,
  countMail,
  evictionConsent,
  failureList,
  recentRemovalsCard,
  removeMail,
  requestPage,
} from "./removals.js";
import { isOwner, mayOrOwns } from "./roles.js";
import { accountPath, route } from "./route.js";
import { card, table } from "./ui.js";

/** @import { Count, RemovalPart, Scope } from "./removals.js" */
/** @import { Account, Mailbox, Page, Totals } from "./types.js" */

/** The picture has a colour for this many folders, and one for the rest. */
const COLOURED_FOLDERS_MAX = 4;

/** Returns the folders, the largest first. @param {Account} account */
export async function foldersOf(account) {
  /** @type {Page<Mailbox>} */
  const { items } = await get(accountPath(account, "mailboxes"));
  return items.sort((one, other) => other.storage_bytes - one.storage_bytes);
}

/** Returns the server's name of the folder in a filter, where people type what the page has shown. @param {Account} account */
export async function filteredFolder(account) {
  const typed = route().query.mailbox?.trim();
  if (!typed) return undefined;
  const folders = mayOrOwns("support") ? await foldersOf(account) : [];
  return storedFolderName(
    typed,
    folders.map(({ name }) => name),
  );
}

/** @param {Mailbox} folder */
export function isTrash({ trash }) {
  return trash;
}

/** @param {string} use */
function hasUse(use) {
  return (/** @type {Mailbox} */ folder) => folder.special_use.includes(use);
}

/** @param {Mailbox[]} folders @param {(folder: Mailbox) => boolean} isRoot */
export function withSubfolders(folders, isRoot) {
  const roots = folders.filter(isRoot);
  return folders.filter((folder) => roots.some((root) => folder === root || folder.name.startsWith(`${root.name}/`)));
}

/** @param {Mailbox[]} folders @param {(folder: Mailbox) => boolean} isRoot */
function hasMail(folders, isRoot) {
  return withSubfolders(folders, isRoot).some(({ messages }) => messages > 0);
}

/** A bar as long as the quota, with a part for each of the largest top-level folders. @param {Account} account @param {Mailbox[]} folders */
export function spacePicture({ usage, quota }, folders) {
  const trees = Map.groupBy(folders, ({ name }) => name.split("/")[0]);
  const sizes = Array.from(trees, ([top, tree]) => ({ name: folderName(top), bytes: sumOf(tree, (one) => one.storage_bytes) }));
  sizes.sort((one, other) => other.bytes - one.bytes);
  const rest = sumOf(sizes.splice(COLOURED_FOLDERS_MAX), ({ bytes }) => bytes);
  const parts = [...sizes, { name: t`Other folders`, bytes: rest }].filter(({ bytes }) => bytes > 0);
  const whole = Math.max(usage.storage_bytes, quota.storage_bytes ?? 0);
  const segments = parts.map(({ bytes }, index) => {
    const segment = element("span", { class: `part${index}` });
    // The content security policy forbids the attribute, but not this.
    segment.style.width = `${(100 * bytes) / whole}%`;
    return segment;
  });
  const legend = parts.map(({ name, bytes }, index) =>
    element("li", { class: `part${index}` }, `${name} `, aside(formatSize(bytes))),
  );
  const used = formatSize(usage.storage_bytes);
  return box(
    "space",
    paragraph(element("strong", {}, quota.storage_bytes === null ? used : t`${used} of ${formatSize(quota.storage_bytes)}`)),
    box("segments", segments),
    legend.length > 0 && element("ul", {}, legend),
  );
}

/**
 * Divides a count of Trash by folder. A folder that is moved there later keeps the save dates of its mail, so only its name tells it apart.
 * @param {Account} account @param {Count} found @returns {Promise<RemovalPart[]>}
 */
async function trashParts(account, found) {
  const inFolder = (/** @type {string} */ mailbox) => ({ trash: true, mailbox, before: found.before });
  const amounts = new Map(found.matches.map(({ mailbox, messages }) => [mailbox, messages]));
  // A count lists only its first 50 folders.
  if (sumOf(found.matches, ({ messages }) => messages) < found.messages) {
    for (const { name } of withSubfolders(await foldersOf(account), isTrash)) {
      if (!amounts.has(name))
        amounts.set(name, (await requestPage(accountScope(account), "remove", null, inFolder(name))).messages);
    }
  }
  // Each folder has a bound of its own, and a failure of the whole count need not concern it.
  const totals = { ...found, failures: [] };
  const parts = Array.from(amounts, ([name, expected]) => ({ after: null, totals, selection: inFolder(name), expected }));
  return parts.filter(({ expected }) => expected > 0);
}

/** @param {Account} account @param {object} selection @param {string} phrase */
async function countClutter(account, selection, phrase) {
  const scope = accountScope(account);
  const found = await countMail(scope, selection);
  const whole = { ...found.pages[0], selection: { ...selection, before: found.before }, expected: found.messages };
  const parts = "trash" in selection ? await trashParts(account, found) : [whole];
  if (found.messages) confirmClutter(scope, parts, phrase, found);
  else if (found.failures.length) tell(t`The search is incomplete`, failureList(found));
  else tell(t`Nothing to remove`, paragraph(t`No message ${phrase} was found in ${scope.name}.`));
}

/** @param {Scope} scope @param {RemovalPart[]} parts @param {string} phrase @param {Totals} found */
function confirmClutter(scope, parts, phrase, found) {
  const eviction = evictionConsent(found);
  ask({
    title: t`Remove ${counted(found.messages, t`message|messages`)} from ${scope.name}?`,
    text: sentences(
      found.storage_bytes > 0 && t`This frees ${formatSize(found.storage_bytes)}.`,
      t`It is the mail ${phrase}. Whatever arrives from now on stays.`,
      isOwner() ? t`You can get it back for a while, as deleted mail.` : t`You can undo this as long as deleted mail is kept.`,
    ),
    fields: [
      table(found.matches, "", (match) => ({
        [t`Folder`]: folderName(match.mailbox),
        [t`Messages`]: formatCount(match.messages),
      })),
      ...eviction.content,
      ...failureList(found),
    ],
    verb: t`Remove mail`,
    isDestructive: true,
    action: async () => {
      const consented = parts.map((part) => ({ ...part, selection: { ...part.selection, evict: eviction.isGiven() } }));
      const removed = await removeMail(scope, consented);
      const outcome = t`Removed ${counted(removed.messages, t`message|messages`)} from ${scope.name}`;
      if (removed.failures.length) tell(outcome, failureList(removed));
      else announce(`${outcome}.`);
    },
  });
}

/** Clears some folders with their subfolders, which it names first. @param {Account} account @param {Mailbox[]} folders @param {(folder: Mailbox) => boolean} isRoot @param {object} selection */
function clearFolders(account, folders, isRoot, selection) {
  const names = (/** @type {Mailbox[]} */ some) =>
    some
      .map(({ name }) => folderName(name))
      .sort()
      .join(", ");
  const roots = names(folders.filter(isRoot));
  const below = names(withSubfolders(folders, isRoot).filter((folder) => !isRoot(folder)));
  const phrase = below ? t`in ${roots} and its subfolders (${below})` : t`in ${roots}`;
  return countClutter(account, { ...selection, subfolders: Boolean(below) }, phrase);
}

/** @param {Account} account @param {Mailbox[]} folders @param {"" | "primary"} look */
export function emptyTrashButton(account, folders, look = "") {
  const empty = () => clearFolders(account, folders, isTrash, { trash: true });
  return hasMail(folders, isTrash) && button(t`Empty Trash`, empty, look);
}

/** @param {Account} account @param {Mailbox[]} folders */
function clutterButtons(account, folders) {
  const isJunk = hasUse("\\Junk");
  const hasHidden = folders.some((folder) => folder.marked_deleted);
  return box(
    "row",
    emptyTrashButton(account, folders),
    hasMail(folders, isJunk) && button(t`Empty Junk`, () => clearFolders(account, folders, isJunk, { mailbox: "\\Junk" })),
    hasHidden && button(t`Marked as deleted`, () => countClutter(account, { marked_deleted: true }, t`marked as deleted`)),
    !isOwner() &&
      button(t`Duplicates`, () => countClutter(account, { duplicates: true }, t`with an older copy in the same folder`)),
  );
}

/** @param {Account} account */
export async function foldersTab(account) {
  const [folders, recent] = await Promise.all([foldersOf(account), !isOwner() && recentRemovalsCard(accountScope(account))]);
  const list = table(folders, t`There are no folders.`, ({ name, storage_bytes, messages, marked_deleted }) => ({
    [t`Folder`]: folderName(name),
    [t`Size`]: formatSize(storage_bytes),
    [t`Messages`]: formatCount(messages),
    [t`Marked as deleted`]: marked_deleted > 0 && formatCount(marked_deleted),
  }));
  const hasHidden = folders.some((folder) => folder.marked_deleted);
  return [
    card(
      t`Free up space`,
      null,
      spacePicture(account, folders),
      clutterButtons(account, folders),
      hint(t`You see the number of messages before anything is removed.`),
    ),
    card(
      t`Folders`,
      null,
      list,
      hasHidden && hint(t`Many programs hide mail that is marked as deleted, but it counts against the quota.`),
    ),
    recent,
  ];
}
