// The ways into and out of an account: protocols, sessions and the inventory.

import { call, get } from "./api.js";
import { button, rowButton } from "./dialogs.js";
import { optionalField } from "./fields.js";
import { moment, PROTOCOLS, protocolName } from "./format.js";
import { ask, askToDelete } from "./forms.js";
import { inventoryList } from "./inventory.js";
import { counted, rich, t } from "./language.js";
import { membersCard } from "./members.js";
import { aside, badge, hint } from "./notices.js";
import { appPasswordsCard } from "./passwords.js";
import { isOwner, may } from "./roles.js";
import { accountPath, pathOf } from "./route.js";
import { ACTION, card, loaded, table } from "./ui.js";

/** @import { Account, Inventory, MailSession, Page } from "./types.js" */

/** @param {Account} account @param {number?} limit */
export function editSendingLimit(account, limit) {
  ask({
    title: t`Sending limit of ${account.address}`,
    text: t`Leave it empty for the site's limit, or enter 0 for none. Saving also refills the account's budget.`,
    fields: optionalField(t`Recipients per hour`, "most", { type: "number", min: "0", value: limit?.toString() }),
    verb: t`Save`,
    action: ({ most }) => call("PUT", accountPath(account, "sending-limit"), { recipients_per_hour: most ? Number(most) : null }),
    done: t`Saved the sending limit.`,
  });
}

/** @param {Account} account */
async function inventoryCard(account) {
  /** @type {Inventory} */
  const inventory = await get(accountPath(account, "inventory"));
  const limit = inventory.recipients_per_hour;
  return card(
    t`Inventory`,
    may("site") && !account.shared && button(t`Set sending limit`, () => editSendingLimit(account, limit)),
    hint(t`Everything that keeps working after a change of the password.`),
    inventoryList(inventory),
    limit !== null &&
      hint(
        limit
          ? t`The account may send to ${counted(limit, t`recipient|recipients`)} an hour.`
          : t`The account has no sending limit.`,
      ),
    inventory.secured && hint(rich`Last secured on ${moment(inventory.secured)}.`),
  );
}

/** @param {Account} account @param {string} protocol */
function protocolSwitch(account, protocol) {
  if (!may(["pop3", "submission"].includes(protocol) ? "support" : "provision")) return null;
  const isOn = account.protocols[protocol];
  if (isOn && account.shared) return null;
  const verb = isOn ? t`Switch off` : t`Switch on`;
  const label = PROTOCOLS[protocol];
  return rowButton(verb, label, () =>
    ask({
      title: isOn ? t`Switch ${label} off for ${account.address}?` : t`Switch ${label} on for ${account.address}?`,
      text: t`This ends the account's sessions.`,
      verb,
      isDestructive: isOn,
      action: () => call("PATCH", accountPath(account, "protocols"), { [protocol]: !isOn }),
      done: isOn ? t`${label} is off.` : t`${label} is on.`,
    }),
  );
}

/** @param {Account} account */
export function protocolsCard(account) {
  // Nobody logs in to a shared account, but switched-off sending still stops its replies.
  if (account.shared && account.protocols.submission) return null;
  const list = table(Object.keys(PROTOCOLS), "", (name) => ({
    [t`Protocol`]: [PROTOCOLS[name], name === "managesieve" && aside("ManageSieve")],
    [t`State`]: account.protocols[name] ? t`On` : badge("warning", t`Off`),
    [ACTION]: protocolSwitch(account, name),
  }));
  return card(t`Protocols`, null, list);
}

/** @param {Account} account @param {MailSession} [session] All if left out. */
function endSessions(account, session) {
  const text = t`A program that knows the password can log in again.`;
  const path = accountPath(account, "sessions");
  if (!session) return askToDelete(t`End all sessions of ${account.address}?`, t`Disconnect`, text, path, t`Ended all sessions.`);
  const title = t`End the session of ${account.address} from ${session.client}?`;
  askToDelete(title, t`Disconnect`, text, path + pathOf(session.id), t`Ended the session.`);
}

/** @param {Account} account */
async function sessionsCard(account) {
  /** @type {Page<MailSession>} */
  const { items } = await get(accountPath(account, "sessions"));
  const list = table(items, t`No program is connected.`, (session) => ({
    [t`Client`]: session.client,
    [t`Protocol`]: protocolName(session.protocol),
    [t`Master user`]: session.master,
    [t`Since`]: moment(session.since),
    [ACTION]: may("support") && rowButton(t`Disconnect`, session.client, () => endSessions(account, session)),
  }));
  return card(t`Sessions`, may("support") && items.length > 0 && button(t`End all sessions`, () => endSessions(account)), list);
}

/** @param {Account} account */
export function accessTab(account) {
  return loaded(
    !account.shared && sessionsCard(account),
    !account.shared && appPasswordsCard(account),
    !isOwner() && membersCard(account),
    may("support") && inventoryCard(account),
  );
}
