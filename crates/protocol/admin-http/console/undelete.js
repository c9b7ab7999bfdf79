// Finds and restores deleted mail.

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
    action: async () => {
      const restored = await call("POST", accountPath(account, "deleted-mail", "restore"), filter);
      announce(t`Restored ${describeDeleted(restored)}.`);
    },
  });
}

/** @param {Account} account */
async function deletedList(account) {
  const filter = { mailbox: await filteredFolder(account), ...selectedPeriod() };
  /** @type {DeletedMail} */
  const found = await get(accountPath(account, "deleted-mail"), filter);
  if (!found.messages && !found.mailboxes.length) {
    const advice = filter.mailbox
      ? t`A folder needs its exact, current and whole name, such as Projects/Bridge. Try again without one.`
      : t`Missing mail may still be in Trash or Junk; the history shows where it went.`;
    return hint(sentences(t`No deleted mail matches.`, advice));
  }
  // Mail that is deleted after this count is not part of what gets confirmed. The times have whole seconds.
  const last = Math.max(...[...found.latest, ...found.mailboxes].map(({ deleted }) => Date.parse(deleted)));
  filter.before = new Date(last + 1000).toISOString();
  const what = describeDeleted(found);
  const latest = found.latest.toReversed().slice(0, DELETED_SHOWN_MAX);
  return [
    box(
      "notice row spread",
      t`${what} can be restored.`,
      mayOrOwns("support") && button(t`Restore these`, () => restoreMail(account, filter, what), "primary"),
    ),
    table(found.mailboxes, "", ({ name, deleted, messages }) => ({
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
    found.messages > latest.length &&
      hint(t`These are the latest ${latest.length}. To see others, choose a folder or an earlier period.`),
  ];
}

/** @param {Account} account */
async function deletedTab(account) {
  const filter = filterForm(filterField(t`Folder`, "mailbox"), periodFields());
  return card(t`Deleted mail`, null, filter, await deletedList(account).catch(errorNotice));
}
