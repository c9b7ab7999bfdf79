// Finds and restores deleted mail.

import { senderPart } from "./addresses.js";
import { call, get } from "./api.js";
import { button, rowButton } from "./dialogs.js";
import { box } from "./dom.js";
import { filterField, filterForm, periodFields, selectedPeriod } from "./fields.js";
import { folderName, formatCount, formatSize, moment, sentences } from "./format.js";
import { ask, Conflict } from "./forms.js";
import { counted, t } from "./language.js";
import { announce, aside, errorNotice, hint } from "./notices.js";
import { mayOrOwns, seesHeaders } from "./roles.js";
import { accountPath, route } from "./route.js";
import { filteredFolder } from "./space.js";
import { ACTION, card, pager, table } from "./ui.js";

/** @import { Account, DeletedMail } from "./types.js" */

const DELETED_SHOWN_MAX = 50;

/** @param {DeletedMail} found */
function describeDeleted({ messages, mailboxes }) {
  const mail = counted(messages, t`message|messages`);
  return mailboxes.length ? t`${mail} and ${counted(mailboxes.length, t`folder|folders`)}` : mail;
}

/** @param {Account} account @param {object} filter @param {string} what */
function restoreMail(account, filter, what) {
  ask({
    title: t`Restore ${what} to ${account.address}?`,
    text: t`Messages return to the folders that they were deleted from, and count against the quota again.`,
    verb: t`Restore`,
    action: async (_, isRepeat) => {
      const restored = await call("POST", accountPath(account, "deleted-mail", "restore"), filter);
      const isEmpty = !restored.messages && !restored.mailboxes.length;
      if (isEmpty && !isRepeat) throw new Conflict(t`That mail has been restored already, or has expired.`);
      announce(t`Restored ${isEmpty ? what : describeDeleted(restored)}.`);
    },
  });
}

/** @param {Account} account */
async function deletedList(account) {
  const { sender, subject, after } = route().query;
  const search = seesHeaders(account) ? { sender: senderPart(sender), subject: subject?.trim() || undefined } : {};
  const filter = { mailbox: await filteredFolder(account), ...search, ...selectedPeriod() };
  /** @type {DeletedMail} */
  const found = await get(accountPath(account, "deleted-mail"), { ...filter, below_uid: after });
  if (!found.messages && !found.mailboxes.length) {
    const advice = filter.mailbox
      ? t`A folder needs its exact, current and whole name, such as Projects/Bridge. Try again without one.`
      : t`Missing mail may still be in Trash or Junk; the history shows where it went.`;
    return hint(sentences(t`No deleted mail matches.`, advice));
  }
  // Mail that is deleted after this count is not part of what gets confirmed. The times have whole seconds.
  const last = Math.max(0, ...[...found.latest, ...found.mailboxes].map(({ deleted }) => Date.parse(deleted)));
  filter.before = new Date(last + 1000).toISOString();
  const what = describeDeleted(found);
  const latest = found.latest.toReversed().slice(0, DELETED_SHOWN_MAX);
  const next = found.latest.length > latest.length ? String(latest.at(-1)?.uid) : null;
  // A later page does not know the time of the last deletion.
  const isFirstPage = !after;
  return [
    box(
      "notice row spread",
      t`${what} can be restored.`,
      isFirstPage && mayOrOwns("support") && button(t`Restore these`, () => restoreMail(account, filter, what), "primary"),
    ),
    table(isFirstPage ? found.mailboxes : [], "", ({ name, deleted, messages }) => ({
      [t`Deleted folder`]: folderName(name),
      [t`Deleted`]: moment(deleted),
      [t`Messages`]: formatCount(messages),
      [ACTION]:
        mayOrOwns("support") &&
        rowButton(t`Restore`, name, () => restoreMail(account, { ...filter, mailbox: name }, t`the folder ${name}`)),
    })),
    table(latest, "", ({ uid, mailbox, deleted, size_bytes, sender, subject }) => ({
      [t`Message`]: [subject, aside(sender)],
      [t`Deleted from`]: folderName(mailbox) ?? t`An unknown folder`,
      [t`Deleted`]: moment(deleted),
      [t`Size`]: formatSize(size_bytes),
      [ACTION]:
        uid !== null &&
        mayOrOwns("support") &&
        rowButton(t`Restore`, subject || t`message ${uid}`, () => restoreMail(account, { uid }, counted(1, t`message|messages`))),
    })),
    pager({ next }),
  ];
}

/** @param {Account} account */
export async function deletedTab(account) {
  const search = seesHeaders(account) && [filterField(t`Sender`, "sender"), filterField(t`Subject`, "subject")];
  const filter = filterForm(search, filterField(t`Folder`, "mailbox"), periodFields());
  return card(t`Deleted mail`, null, filter, await deletedList(account).catch(errorNotice));
}
