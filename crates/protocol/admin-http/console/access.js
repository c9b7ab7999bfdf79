// The ways into and out of an account: protocols, sessions and the inventory.

/** @type {Record<string, string>} */
const INVENTORY_LABELS = {
  app_password: "App password",
  forward: "Forward",
  vacation: "Vacation reply",
  active_script: "Filter script",
  imapsieve_script: "Folder script",
  other_script: "Other script",
  imapsieve_events: "Pending script runs",
  grant: "Shared folder",
  urlauth_key: "Message links",
  identity: "Sender identity",
  queued_mail: "Queued mail",
};

/** @param {Inventory} inventory */
function inventoryList({ items, omitted }) {
  const list = table(items, "There are no app passwords, forwards, filters or shared folders.", (item) => ({
    Kind: box("unbroken", INVENTORY_LABELS[item.kind] ?? item.kind),
    Details: [
      joined(
        item.name,
        item.mailbox,
        item.count !== null && formatCount(item.count),
        item.targets.length > 0 && `to ${item.targets.join(", ")}`,
      ),
      aside(joined(item.detail, item.unknown_targets && "It may also send to addresses that are not shown.")),
    ],
  }));
  return [list, omitted > 0 && hint(`And ${formatCount(omitted)} more.`)];
}

/** @param {Account} account @param {number?} limit */
function editSendingLimit(account, limit) {
  ask({
    title: `Sending limit of ${account.address}`,
    text: "Leave it empty for the site's limit, or enter 0 for none. Saving also refills the account's budget.",
    fields: optionalField("Recipients per hour", "most", { type: "number", min: "0", value: limit?.toString() }),
    verb: "Save",
    action: ({ most }) => call("PUT", accountPath(account, "sending-limit"), { recipients_per_hour: most ? Number(most) : null }),
    done: "Saved the sending limit.",
  });
}

/** @param {Account} account */
async function inventoryCard(account) {
  /** @type {Inventory} */
  const inventory = await get(accountPath(account, "inventory"));
  const limit = inventory.recipients_per_hour;
  return card(
    "Inventory",
    may("site") && button("Set sending limit", () => editSendingLimit(account, limit)),
    hint("Everything that keeps working after a change of the password."),
    inventoryList(inventory),
    limit !== null &&
      hint(limit ? `The account may send to ${counted(limit, "recipient")} an hour.` : "The account has no sending limit."),
    inventory.secured && hint("Last secured on ", moment(inventory.secured), "."),
  );
}

/** @param {Account} account @param {string} protocol */
function protocolSwitch(account, protocol) {
  if (!may(["pop3", "submission"].includes(protocol) ? "support" : "provision")) return null;
  const isOn = account.protocols[protocol];
  const wanted = isOn ? "off" : "on";
  const label = PROTOCOLS[protocol];
  return rowButton(`Switch ${wanted}`, label, () =>
    ask({
      title: `Switch ${label} ${wanted} for ${account.address}?`,
      text: "This ends the account's sessions.",
      verb: `Switch ${wanted}`,
      isDestructive: isOn,
      action: () => call("PATCH", accountPath(account, "protocols"), { [protocol]: !isOn }),
      done: `${label} is ${wanted}.`,
    }),
  );
}

/** @param {Account} account */
function protocolsCard(account) {
  const list = table(Object.keys(PROTOCOLS), "", (name) => ({
    Protocol: PROTOCOLS[name],
    State: account.protocols[name] ? badge("ok", "On") : badge("warning", "Off"),
    Action: protocolSwitch(account, name),
  }));
  return card("Protocols", null, list);
}

/** @param {Account} account @param {MailSession} [session] All if left out. */
function endSessions(account, session) {
  const text = "A program that knows the password can log in again.";
  if (!session)
    return askToDelete(
      "End",
      `all sessions of ${account.address}`,
      text,
      accountPath(account, "sessions"),
      "Ended all sessions.",
    );
  const object = `the session of ${account.address} from ${session.client}`;
  askToDelete("End", object, text, accountPath(account, "sessions", session.id), "Ended the session.");
}

/** @param {Account} account */
async function sessionsCard(account) {
  /** @type {Page<MailSession>} */
  const { items } = await get(accountPath(account, "sessions"));
  const list = table(items, "No program is connected.", (session) => ({
    Client: session.client,
    Protocol: protocolName(session.protocol),
    "Master user": session.master,
    Since: moment(session.since),
    Action: may("support") && rowButton("End", `the session from ${session.client}`, () => endSessions(account, session)),
  }));
  return card("Sessions", may("support") && items.length > 0 && button("End all sessions", () => endSessions(account)), list);
}

/** @param {Account} account */
function accessTab(account) {
  return loaded(!isOwner() && sessionsCard(account), appPasswordsCard(account), mayOrOwns("support") && inventoryCard(account));
}
