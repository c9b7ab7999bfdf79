// Creates, renames, suspends, removes and restores accounts.

/** @param {string} domain */
function addAccount(domain) {
  ask({
    title: `Add an account to ${domain}`,
    fields: [field("Address", "address", {}, `Such as anna, or anna@${domain}.`), suggestedPassword()],
    verb: "Add",
    action: async ({ address, password }) => {
      /** @type {Account} */
      const account = await call("POST", "/accounts", { address: inDomain(address, domain), password });
      setLocation(accountPath(account));
      tell(`Added ${account.address}`, handOver(password));
    },
  });
}

/** @param {Account} account */
function renameAccount(account) {
  ask({
    title: `Rename ${account.address}?`,
    text: "The owner must log in with the new address. The old one gets no more mail, unless you add it as an alias.",
    fields: field("New address", "address", { value: account.address }),
    verb: "Rename",
    isDestructive: true,
    action: ({ address }) =>
      call("POST", accountPath(account, "rename"), { address: inDomain(address, domainOf(account.address)) }),
    done: "Renamed the account.",
  });
}

/** @param {Account} account */
function suspendAccount(account) {
  ask({
    title: `Suspend ${account.address}?`,
    text: "Its sessions end, and nobody can log in until you resume it. Its mail is kept.",
    verb: "Suspend",
    isDestructive: true,
    action: () => call("POST", accountPath(account, "suspend")),
    done: `Suspended ${account.address}.`,
  });
}

/** @param {Account} account */
function resumeAccount(account) {
  ask({
    title: `Resume ${account.address}?`,
    text: account.suspended_by_domain ? "The suspension of its domain stays." : "If it was stolen, secure it first.",
    verb: "Resume",
    action: () => call("POST", accountPath(account, "resume")),
    done: `Resumed ${account.address}.`,
  });
}

/** @param {Account} account */
function removeAccount(account) {
  const domain = domainOf(account.address);
  ask({
    title: `Remove ${account.address}?`,
    text: `It has ${counted(account.usage.messages, "message")}. You can restore it during the site's retention period; then it is deleted permanently. A team address without another member then refuses mail.`,
    verb: "Remove",
    isDestructive: true,
    action: async () => {
      await call("DELETE", accountPath(account));
      setLocation(domain ? pathOf("domains", domain, "removed-accounts") : "/staff");
    },
    done: `Removed ${account.address}.`,
  });
}

/** @param {{id: string, address: string}} account */
function restoreAccountButton(account) {
  const restore = () =>
    ask({
      title: `Restore ${account.address}?`,
      text: "It returns with its mail, aliases and password.",
      verb: "Restore",
      action: () => call("POST", accountPath(account, "restore")),
      done: `Restored ${account.address}.`,
    });
  return may("provision") && rowButton("Restore", account.address, restore);
}

/** @param {Account} account */
function lifecycleCard(account) {
  return card("Manage the account", [
    button("Rename", () => renameAccount(account)),
    account.state === "active"
      ? button("Suspend", () => suspendAccount(account), "problem")
      : button("Resume", () => resumeAccount(account)),
    button("Remove account", () => removeAccount(account), "problem"),
  ]);
}
