// The forward, the vacation reply, aliases and quotas.

/** @param {Targets} list */
function allTargets({ targets, inactive = [] }) {
  return [...targets, ...inactive];
}

/** @param {Targets} list @param {string} address */
function targetState({ pending, inactive }, address) {
  if (inactive?.includes(address)) return badge("warning", "Skipped");
  return pending?.includes(address) && badge("warning", "Does not exist yet");
}

/** @param {string[]} addresses @param {string[]} others */
function addressesExcept(addresses, others) {
  return addresses.filter((address) => !others.some((other) => other.toLowerCase() === address.toLowerCase()));
}

/**
 * Names the running filter scripts that do the job of a card too, and says `ifNone` only if there are none.
 * @param {InventoryItem[]?} scripts `null` if the role may not see them.
 * @param {(script: InventoryItem) => string | false} effectOf @param {string} [ifNone]
 */
function scriptNotices(scripts, effectOf, ifNone) {
  if (!scripts) return hint(ifNone && "Nothing is set here. ", "A filter script can do this too; your role cannot see those.");
  const notices = scripts
    .filter(effectOf)
    .map((script) =>
      notice("warning", `The filter script ${script.name} ${effectOf(script)}. Change it in webmail or a mail program.`),
    );
  return notices.length ? notices : ifNone && hint(ifNone);
}

/** @param {InventoryItem} script */
function forwardingEffect({ targets, unknown_targets }) {
  const all = unknown_targets ? [...targets, "addresses that cannot be shown"] : targets;
  return all.length > 0 && `can forward mail to ${all.join(", ")}`;
}

/** @param {InventoryItem} script */
function replyingEffect({ replies }) {
  return replies && "can send automatic replies";
}

/** @param {Account} account */
async function runningScripts(account) {
  if (!mayOrOwns("support")) return null;
  /** @type {Inventory} */
  const { items } = await get(accountPath(account, "inventory"));
  return items.filter(({ kind }) => ["active_script", "imapsieve_script"].includes(kind));
}

/** @param {Account} account @param {Forward} forward */
function editForward(account, forward) {
  const old = allTargets(forward);
  const keptCopy = forward.keep_copy || !old.length;
  ask({
    title: `Forward the mail of ${account.address}`,
    fields: [
      textArea("Forward to", "targets", old.join("\n"), "One address on each line, at most 10."),
      checkbox("Keep a copy in this account", "keep", keptCopy),
    ],
    verb: "Save",
    action: ({ targets, keep }) => {
      const wanted = parseAddresses(targets);
      // Sending a skipped target again would give the mail to the next holder of its address.
      const change = {
        add: addressesExcept(wanted, old),
        remove: addressesExcept(old, wanted),
        keep_copy: Boolean(keep) === keptCopy ? undefined : Boolean(keep),
      };
      return call("PATCH", accountPath(account, "forward"), change).catch((error) => {
        throw new Error(error.message.replace(/^Entry (\d+)/, (_ = "", number = "") => `"${change.add[Number(number) - 1]}"`));
      });
    },
    done: "Saved the forward.",
  });
}

/** @param {Account} account @param {InventoryItem[]?} scripts */
async function forwardCard(account, scripts) {
  const path = accountPath(account, "forward");
  /** @type {Forward} */
  const forward = await get(path);
  const targets = allTargets(forward);
  const edit =
    mayOrOwns("provision") && button(targets.length ? "Edit forward" : "Set forward", () => editForward(account, forward));
  if (!targets.length) return card("Forward", edit, scriptNotices(scripts, forwardingEffect, "No forward is set."));
  const text = `New mail no longer goes to ${targets.join(", ")}.`;
  const remove = () => askToDelete("Remove", `the forward of ${account.address}`, text, path, "Removed the forward.");
  return card(
    "Forward",
    [edit, mayOrOwns("support") && button("Remove forward", remove, "problem")],
    facts({
      To: targets.map((address) => box("row", address, targetState(forward, address))),
      Copy: forward.keep_copy ? "Kept in this account" : badge("warning", "None is kept"),
    }),
    scriptNotices(scripts, forwardingEffect),
  );
}

/** @param {Account} account @param {Vacation?} vacation */
function editVacation(account, vacation) {
  ask({
    title: `Vacation reply of ${account.address}`,
    fields: [
      optionalField("Subject", "subject", { value: vacation?.subject }, "Leave it empty to repeat the sender's subject."),
      textArea("Text", "text", vacation?.text ?? ""),
      optionalField(
        "Start",
        "start",
        { type: "datetime-local", value: toLocalTime(vacation?.start) },
        "Leave it empty to start now.",
      ),
      optionalField("End", "end", { type: "datetime-local", value: toLocalTime(vacation?.end) }, "Leave it empty for no end."),
    ],
    verb: "Save",
    action: async ({ subject, text, start, end }) => {
      const path = accountPath(account, "vacation");
      // An unchanged field may be rounded or out of date, so the server's value stays.
      const reply = (await getOptional(path)) ?? { ...vacation };
      if (subject !== (vacation?.subject ?? "")) reply.subject = subject || null;
      if (text !== vacation?.text.replaceAll("\r\n", "\n")) reply.text = text;
      if (start !== toLocalTime(vacation?.start)) reply.start = fromLocalTime(start);
      if (end !== toLocalTime(vacation?.end)) reply.end = fromLocalTime(end);
      await call("PUT", path, reply);
    },
    done: "Saved the vacation reply.",
  });
}

/** @param {Account} account @param {InventoryItem[]?} scripts */
async function vacationCard(account, scripts) {
  const path = accountPath(account, "vacation");
  /** @type {Vacation?} */
  const vacation = await getOptional(path);
  const edit = mayOrOwns("support") && button(vacation ? "Edit reply" : "Set reply", () => editVacation(account, vacation));
  if (!vacation) return card("Vacation reply", edit, scriptNotices(scripts, replyingEffect, "No vacation reply is set."));
  const remove = () =>
    askToDelete("Remove", `the vacation reply of ${account.address}`, "Its text is not kept.", path, "Removed the reply.");
  const { subject, text, start, end } = vacation;
  return card(
    "Vacation reply",
    edit && [edit, button("Remove reply", remove, "problem")],
    facts({
      Subject: subject,
      Text: box("lines", text),
      Start: start && moment(start),
      End: end ? moment(end) : "When it is removed",
    }),
  );
}

/** @param {string} domain @param {{id: string, address: string}} [holder] Asked for if left out. */
function addAlias(domain, holder) {
  ask({
    title: `Add an alias to ${holder?.address ?? domain}`,
    fields: [
      field("Alias", "alias", {}, `Such as sales@${domain}, or *@${domain} for all unknown addresses.`),
      !holder && field("Account or team address", "target"),
    ],
    verb: "Add",
    action: ({ alias, target }) =>
      call("PUT", pathOf("accounts", holder?.id ?? inDomain(target, domain), "aliases", inDomain(alias, domain))),
    done: "Added the alias.",
  });
}

/** @param {{id: string, address: string}} holder @param {string} alias */
function removeAliasButton(holder, alias) {
  const text = `Its mail no longer reaches ${holder.address}.`;
  const remove = () =>
    askToDelete("Remove", `the alias ${alias}`, text, accountPath(holder, "aliases", alias), `Removed ${alias}.`);
  return may("provision") && rowButton("Remove", alias, remove);
}

/** @param {Account} account */
function aliasesCard(account) {
  const list = table(account.aliases, "The account has no other address.", (alias) => ({
    Alias: alias,
    Action: removeAliasButton(account, alias),
  }));
  return card("Aliases", may("provision") && button("Add alias", () => addAlias(domainOf(account.address), account)), list);
}

/** @param {string} title @param {Quota} quota @param {string} text @param {(change: Partial<Quota>) => Promise<unknown>} save */
function editQuota(title, quota, text, save) {
  const shown = quota.storage_bytes === null ? "" : String(Number((quota.storage_bytes / GIB).toPrecision(4)));
  ask({
    title,
    text,
    fields: [
      optionalField("Storage in GiB", "storage", { type: "number", min: "0", step: "any", value: shown }),
      optionalField("Messages", "messages", { type: "number", min: "1", value: quota.messages?.toString() }),
    ],
    verb: "Save",
    action: async ({ storage, messages }) => {
      const bytes = storage ? Math.round(Number(storage) * GIB) : null;
      if (bytes === 0) throw new Error(`A quota of 0 would refuse all mail. ${text}`);
      const count = messages ? Number(messages) : null;
      // An unchanged field may be rounded or out of date, so it is not sent.
      await save({
        storage_bytes: storage === shown ? undefined : bytes,
        messages: count === quota.messages ? undefined : count,
      });
    },
    done: "Saved the quota.",
  });
}

/** @param {Account} account */
function settingsTab(account) {
  const scripts = runningScripts(account);
  return loaded(
    scripts.then((all) => forwardCard(account, all)),
    scripts.then((all) => vacationCard(account, all)),
    !isOwner() && aliasesCard(account),
    may("provision") && lifecycleCard(account),
  );
}
