// The members of an account, who work in its folders and send as it.

import { addressesExcept, domainOf, inDomain, parseAddresses } from "./addresses.js";
import { call, get } from "./api.js";
import { button, rowButton } from "./dialogs.js";
import { field, textArea } from "./fields.js";
import { ask, idempotencyKeys, unlessMade } from "./forms.js";
import { t } from "./language.js";
import { badge } from "./notices.js";
import { may } from "./roles.js";
import { accountPath, pathOf, setLocation } from "./route.js";
import { ACTION, card, table } from "./ui.js";

/** @import { Account, Members, Team } from "./types.js" */

/** @type {Record<string, string>} */
const MEMBER_STATES = { active: t`Active`, blocked: t`Blocked`, removed: t`Removed`, unknown: t`Unknown` };

function colleaguesField() {
  return textArea(t`Members`, "members", "", t`One account of this domain on each line.`);
}

/** @param {string} text @param {string} domain */
function parseMembers(text, domain) {
  return parseAddresses(text).map((member) => inDomain(member, domain));
}

/** @param {string} domain */
export function addSharedAccount(domain) {
  const keyOf = idempotencyKeys();
  ask({
    title: t`Add a shared account to ${domain}`,
    text: t`It has no password. Its members read and change all its mail, and can send as it.`,
    fields: [field(t`Address`, "address", {}, t`Such as info, or info@${domain}.`), colleaguesField()],
    verb: t`Add`,
    action: async ({ address, members }) => {
      const body = { address: inDomain(address, domain), members: parseMembers(members, domain) };
      setLocation(accountPath(await call("POST", "/accounts", body, keyOf(body)), "access"));
    },
    done: t`Added the shared account.`,
  });
}

/** Refuses a list that would add nobody. @param {string[]} wanted @param {string[]} members */
export function checkSomeNew(wanted, members) {
  if (!addressesExcept(wanted, members).length) throw new Error(t`Everybody in this list is a member already.`);
}

/** @param {Account} account */
function addAccountMembers(account) {
  ask({
    title: t`Add members to ${account.address}`,
    text: t`They can read and change all its mail, also its past mail, and send as it.`,
    fields: colleaguesField(),
    verb: t`Add`,
    action: async ({ members }, isRepeat) => {
      const add = parseMembers(members, domainOf(account.address));
      /** @type {Members} */
      const { items } = await get(accountPath(account, "members"));
      const active = items.filter(({ state }) => state === "active").map(({ address }) => address);
      if (!isRepeat) checkSomeNew(add, active);
      await call("PATCH", accountPath(account, "members"), { add });
    },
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
    action: (_, isRepeat) =>
      unlessMade(
        isRepeat,
        ({ reason }) => reason === "not_a_member",
        call("PATCH", accountPath(account, "members"), { remove: [member] }),
      ),
    done: t`Removed ${member} from the team.`,
  });
}

/** @param {Account} account */
export async function membersCard(account) {
  /** @type {Members} */
  const { items } = await get(accountPath(account, "members"));
  const list = table(items, t`There are no members.`, ({ address, state }) => ({
    [t`Address`]: address,
    [t`State`]: badge(state === "active" ? "ok" : "warning", MEMBER_STATES[state] ?? state),
    [ACTION]: may("provision") && rowButton(t`Remove`, address, () => removeAccountMember(account, address)),
  }));
  return card(t`Members`, may("provision") && button(t`Add members`, () => addAccountMembers(account)), list);
}

/** @param {Team} team */
export function convertTeam(team) {
  ask({
    title: t`Convert ${team.address} into a shared account?`,
    text: t`Its members then work in one mailbox, and get no copies of their own. Those who have no account in its domain, or whose mail reaches others, still get copies. This cannot be undone.`,
    verb: t`Convert`,
    isDestructive: true,
    action: async () => setLocation(accountPath(await call("POST", pathOf("teams", team.id, "convert")), "access")),
    done: t`Converted ${team.address}.`,
  });
}
