// Finds and restores deleted mail.

const DELETED_SHOWN_MAX = 50;

/** @param {DeletedMail} found */
function describeDeleted({ messages, mailboxes }) {
  return counted(messages, "message") + (mailboxes.length ? ` and ${counted(mailboxes.length, "folder")}` : "");
}

/** @param {Account} account @param {object} filter @param {string} what */
function restoreMail(account, filter, what) {
  ask({
    title: `Restore ${what} to ${account.address}?`,
    text: "Messages return to the folders that they were deleted from, and count against the quota again.",
    verb: "Restore",
    action: async () => {
      const restored = await call("POST", accountPath(account, "deleted-mail", "restore"), filter);
      announce(`Restored ${describeDeleted(restored)}.`);
    },
  });
}

/** @param {Account} account */
async function deletedList(account) {
  const filter = { mailbox: route().query.mailbox, ...selectedPeriod() };
  /** @type {DeletedMail} */
  const found = await get(accountPath(account, "deleted-mail"), filter);
  if (!found.messages && !found.mailboxes.length) {
    const advice = filter.mailbox
      ? "A folder needs its exact, current and whole name, such as Projects/Bridge. Try again without one."
      : "Missing mail may still be in Trash or Junk; the history shows where it went.";
    return hint(`No deleted mail matches. ${advice}`);
  }
  // Mail that is deleted after this count is not part of what gets confirmed. The times have whole seconds.
  const last = Math.max(...[...found.latest, ...found.mailboxes].map(({ deleted }) => Date.parse(deleted)));
  filter.before = new Date(last + 1000).toISOString();
  const what = describeDeleted(found);
  const latest = found.latest.toReversed().slice(0, DELETED_SHOWN_MAX);
  return [
    box(
      "notice row spread",
      `${what} can be restored.`,
      mayOrOwns("support") && button("Restore these", () => restoreMail(account, filter, what), "primary"),
    ),
    table(found.mailboxes, "", ({ name, deleted, messages }) => ({
      "Deleted folder": name,
      Deleted: moment(deleted),
      Messages: formatCount(messages),
      Action:
        mayOrOwns("support") &&
        rowButton("Restore", name, () => restoreMail(account, { ...filter, mailbox: name }, `the folder ${name}`)),
    })),
    table(latest, "", ({ uid, mailbox, deleted, size_bytes, sender, subject }) => ({
      "Deleted from": mailbox ?? "An unknown folder",
      Deleted: moment(deleted),
      Message: [subject, aside(sender)],
      Size: formatSize(size_bytes),
      Action:
        uid !== null &&
        mayOrOwns("support") &&
        rowButton("Restore", subject || `message ${uid}`, () => restoreMail(account, { uid }, "1 message")),
    })),
    found.messages > latest.length && hint(`These are the latest ${latest.length}.`),
  ];
}

/** @param {Account} account */
async function deletedTab(account) {
  const filter = filterForm(filterField("Folder", "mailbox"), periodFields());
  return card("Deleted mail", null, filter, await deletedList(account).catch(errorNotice));
}
