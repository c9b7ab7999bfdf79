// The forward, the vacation reply, aliases and quotas.

/** @param {Targets} list */
function allTargets({ targets, inactive = [] }) {
  return [...targets, ...inactive];
}

/** @param {Targets} list @param {string} address */
function targetState({ pending, inactive }, address) {
  if (inactive?.includes(address)) return badge("warning", t`Gets no mail`);
  return pending?.includes(address) && badge("warning", t`Does not exist yet`);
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
  if (!scripts)
    return hint(
      sentences(Boolean(ifNone) && t`Nothing is set here.`, t`A filter script can do this too; your role cannot see those.`),
    );
  const notices = scripts
    .filter(effectOf)
    .map((script) => notice("warning", sentences(effectOf(script), t`Change it in webmail or a mail program.`)));
  return notices.length ? notices : ifNone && hint(ifNone);
}

/** @param {InventoryItem} script */
function forwardingEffect({ name, targets, unknown_targets }) {
  const all = unknown_targets ? [...targets, t`addresses that cannot be shown`] : targets;
  return all.length > 0 && t`The filter script ${name} can forward mail to ${all.join(", ")}.`;
}

/** @param {InventoryItem} script */
function replyingEffect({ name, replies }) {
  return replies && t`The filter script ${name} can send automatic replies.`;
}

/** @param {Account} account */
async function runningScripts(account) {
  if (!mayOrOwns("support")) return null;
  /** @type {Inventory} */
  const { items } = await get(accountPath(account, "inventory"));
  return items.filter(({ kind }) => ["active_script", "imapsieve_script"].includes(kind));
}

/** A thief's forward must show on the account's first screen. @param {Forward} forward */
function forwardTargets(forward) {
  const targets = allTargets(forward).map((address) => box("row", address, targetState(forward, address)));
  return targets.length > 0 && targets;
}

/** Binds a skipped target to the present holder of its address. @param {Account} account @param {string} address */
function renewForward(account, address) {
  ask({
    title: t`Forward to whoever has ${address} now?`,
    text: t`Check that this is the right person. They get all new mail of ${account.address}.`,
    verb: t`Forward to them`,
    action: () => call("PATCH", accountPath(account, "forward"), { remove: [address], add: [address] }),
    done: t`Saved the forward.`,
  });
}

/** @param {Account} account @param {Forward} forward */
function editForward(account, forward) {
  const old = allTargets(forward);
  const keptCopy = forward.keep_copy || !old.length;
  ask({
    title: t`Forward the mail of ${account.address}`,
    fields: [
      textArea(t`Forward to`, "targets", old.join("\n"), t`One address on each line, at most 10.`),
      checkbox(t`Keep a copy in this account`, "keep", keptCopy),
    ],
    verb: t`Save`,
    action: ({ targets, keep }) => {
      const wanted = parseAddresses(targets);
      // Sending a skipped target again would give the mail to the next holder of its address.
      const change = {
        add: addressesExcept(wanted, old),
        remove: addressesExcept(old, wanted),
        keep_copy: old.length && Boolean(keep) === keptCopy ? undefined : Boolean(keep),
      };
      return call("PATCH", accountPath(account, "forward"), change).catch((error) => {
        const faulty = change.add[error.entry];
        throw faulty ? new Error(t`"${faulty}" is not an address such as anna@example.org.`) : error;
      });
    },
    done: t`Saved the forward.`,
  });
}

/** @param {Account} account @param {InventoryItem[]?} scripts */
async function forwardCard(account, scripts) {
  const path = accountPath(account, "forward");
  /** @type {Forward} */
  const forward = await get(path);
  const targets = allTargets(forward);
  const edit =
    mayOrOwns("provision") && button(targets.length ? t`Edit forward` : t`Set forward`, () => editForward(account, forward));
  if (!targets.length) return card(t`Forwarding`, edit, scriptNotices(scripts, forwardingEffect, t`No forward is set.`));
  const text = t`New mail no longer goes to ${targets.join(", ")}.`;
  const remove = () => askToDelete(t`Remove the forward of ${account.address}?`, t`Remove`, text, path, t`Removed the forward.`);
  return card(
    t`Forwarding`,
    [edit, mayOrOwns("support") && button(t`Remove forward`, remove, "problem")],
    facts({
      [t`To`]: forwardTargets(forward),
      [t`Local copy`]: forward.keep_copy ? t`Kept in this account` : badge("warning", t`None is kept`),
    }),
    Boolean(forward.pending?.length || forward.inactive?.length) &&
      hint(
        t`A marked address gets no mail, even if somebody is given it later. Check its spelling. To forward to its new holder, remove it, save, and add it again.`,
      ),
    scriptNotices(scripts, forwardingEffect),
  );
}

/** @param {Account} account @param {Vacation?} vacation */
function editVacation(account, vacation) {
  ask({
    title: t`Out-of-office reply of ${account.address}`,
    fields: [
      optionalField(t`Subject`, "subject", { value: vacation?.subject }, t`Leave it empty to repeat the sender's subject.`),
      textArea(t`Text`, "text", vacation?.text ?? ""),
      optionalField(
        t`Start`,
        "start",
        { type: "datetime-local", value: toLocalTime(vacation?.start) },
        t`Leave it empty to start now.`,
      ),
      optionalField(t`End`, "end", { type: "datetime-local", value: toLocalTime(vacation?.end) }, t`Leave it empty for no end.`),
    ],
    verb: t`Save`,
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
    done: t`Saved the reply.`,
  });
}

/** @param {Vacation} vacation */
function vacationState({ start, end }) {
  if (end && Date.parse(end) <= Date.now()) return badge("warning", t`Ended`);
  return start && Date.parse(start) > Date.now() ? badge("warning", t`Not started`) : badge("ok", t`Replying`);
}

/** @param {Account} account @param {InventoryItem[]?} scripts */
async function vacationCard(account, scripts) {
  const path = accountPath(account, "vacation");
  /** @type {Vacation?} */
  const vacation = await getOptional(path);
  const edit = mayOrOwns("support") && button(vacation ? t`Edit reply` : t`Set reply`, () => editVacation(account, vacation));
  if (!vacation)
    return card(t`Out-of-office reply`, edit, scriptNotices(scripts, replyingEffect, t`No out-of-office reply is set.`));
  const remove = () =>
    askToDelete(
      t`Remove the out-of-office reply of ${account.address}?`,
      t`Remove`,
      t`Its text is not kept.`,
      path,
      t`Removed the reply.`,
    );
  const { subject, text, start, end } = vacation;
  return card(
    t`Out-of-office reply`,
    edit && [edit, button(t`Remove reply`, remove, "problem")],
    facts({
      [t`State`]: vacationState(vacation),
      [t`Subject`]: subject,
      [t`Text`]: box("lines", text),
      [t`Start`]: start && moment(start),
      [t`End`]: end ? moment(end) : t`When it is removed`,
    }),
    scriptNotices(scripts, replyingEffect),
  );
}

/** @param {string} domain @param {{id: string, address: string}} [holder] Asked for if left out. */
function addAlias(domain, holder) {
  ask({
    title: t`Add an alias to ${holder?.address ?? domain}`,
    fields: [
      field(t`Alias`, "alias", {}, t`Such as sales@${domain}, or *@${domain} for all unknown addresses.`),
      !holder && field(t`Account or team address`, "target"),
    ],
    verb: t`Add`,
    action: ({ alias, target }) =>
      call("PUT", pathOf("accounts", holder?.id ?? inDomain(target, domain), "aliases", inDomain(alias, domain))),
    done: t`Added the alias.`,
  });
}

/** @param {{id: string, address: string}} holder @param {string} alias */
function removeAliasButton(holder, alias) {
  const text = t`Its mail no longer reaches ${holder.address}.`;
  const remove = () =>
    askToDelete(t`Remove the alias ${alias}?`, t`Remove`, text, accountPath(holder, "aliases", alias), t`Removed ${alias}.`);
  return may("provision") && rowButton(t`Remove`, alias, remove);
}

/** @param {Account} account */
function aliasesCard(account) {
  const list = table(account.aliases, t`The account has no other address.`, (alias) => ({
    [t`Alias`]: alias,
    [ACTION]: removeAliasButton(account, alias),
  }));
  return card(t`Aliases`, may("provision") && button(t`Add alias`, () => addAlias(domainOf(account.address), account)), list);
}

/** @param {string} title @param {Quota} quota @param {string} text @param {(change: Partial<Quota>) => Promise<unknown>} save */
function editQuota(title, quota, text, save) {
  const shown = quota.storage_bytes === null ? "" : String(Number((quota.storage_bytes / GIB).toPrecision(4)));
  ask({
    title,
    text,
    fields: [
      optionalField(t`Storage in GiB`, "storage", { type: "number", min: "0", step: "any", value: shown }),
      optionalField(t`Messages`, "messages", { type: "number", min: "1", value: quota.messages?.toString() }),
    ],
    verb: t`Save`,
    action: async ({ storage, messages }) => {
      const bytes = storage ? Math.round(Number(storage) * GIB) : null;
      if (bytes === 0) throw new Error(sentences(t`A quota of 0 would refuse all mail.`, text));
      const count = messages ? Number(messages) : null;
      // An unchanged field may be rounded or out of date, so it is not sent.
      await save({
        storage_bytes: storage === shown ? undefined : bytes,
        messages: count === quota.messages ? undefined : count,
      });
    },
    done: t`Saved the quota.`,
  });
}

/** @param {Account} account */
function settingsTab(account) {
  const scripts = runningScripts(account);
  return loaded(
    scripts.then((all) => forwardCard(account, all)),
    scripts.then((all) => vacationCard(account, all)),
    aliasesCard(account),
    may("provision") && lifecycleCard(account),
  );
}
