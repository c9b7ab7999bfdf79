// The members of an account, who work in its folders and send as it.

/** @type {Record<string, string>} */
const MEMBER_STATES = { active: t`Active`, blocked: t`Blocked`, removed: t`Removed`, unknown: t`Unknown` };

function colleaguesField() {
  return textArea(t`Members`, "members", "", t`One account of this domain on each line.`);
}

/** @param {string} text @param {string} domain */
function parseMembers(text, domain) {
  return parseAddresses(text).map((member) => (domain ? inDomain(member, domain) : member));
}

/** @param {string} domain */
function addSharedAccount(domain) {
  ask({
    title: t`Add a shared account to ${domain}`,
    text: t`It has no password. Its members read and change all its mail, and can send as it.`,
    fields: [field(t`Address`, "address", {}, t`Such as info, or info@${domain}.`), colleaguesField()],
    verb: t`Add`,
    action: async ({ address, members }) => {
      const body = { address: inDomain(address, domain), members: parseMembers(members, domain) };
      setLocation(accountPath(await call("POST", "/accounts", body), "access"));
    },
    done: t`Added the shared account.`,
  });
}

/** @param {Account} account */
function addAccountMembers(account) {
  ask({
    title: t`Add members to ${account.address}`,
    text: t`They can read and change all its mail, also its past mail, and send as it.`,
    fields: colleaguesField(),
    verb: t`Add`,
    action: ({ members }) =>
      call("PATCH", accountPath(account, "members"), { add: parseMembers(members, domainOf(account.address)) }),
    done: t`Added the members.`,
  });
}

/** @param {Account} account @param {string} member */
function removeAccountMember(account, member) {
  ask({
    title: t`Remove ${member} from ${account.address}?`,
    text: t`They lose its mail, and can no longer send as it.`,
    verb: t`Remove`,
    isDestructive: true,
    action: () => call("PATCH", accountPath(account, "members"), { remove: [member] }),
    done: t`Removed ${member} from the team.`,
  });
}

/** @param {Account} account */
async function membersCard(account) {
  /** @type {{items: {address: string, state: string}[]}} */
  const { items } = await get(accountPath(account, "members"));
  const list = table(items, t`There are no members.`, ({ address, state }) => ({
    [t`Address`]: address,
    [t`State`]: badge(state === "active" ? "ok" : "warning", MEMBER_STATES[state] ?? state),
    [ACTION]: may("provision") && rowButton(t`Remove`, address, () => removeAccountMember(account, address)),
  }));
  return card(t`Members`, may("provision") && button(t`Add members`, () => addAccountMembers(account)), list);
}

/** @param {Team} team */
function convertTeam(team) {
  ask({
    title: t`Convert ${team.address} into a shared account?`,
    text: t`Its members then work in one mailbox, and get no copies of their own. Those who have no account in its domain still get copies. This cannot be undone.`,
    verb: t`Convert`,
    isDestructive: true,
    action: async () => setLocation(accountPath(await call("POST", pathOf("teams", team.id, "convert")), "access")),
    done: t`Converted ${team.address}.`,
  });
}
