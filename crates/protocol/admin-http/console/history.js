// What happened to an account: its history and its recent logins.

/** The kinds of items with their labels, by the choices of the filter. @type {Record<string, Record<string, string>>} */
const HISTORY_GROUPS = {
  "Mail in and out": {
    delivered: "Delivered",
    discarded: "Discarded",
    duplicate: "Duplicate dropped",
    script_failed: "Filter failed",
    redirected: "Forwarded",
    uploaded: "Uploaded",
    imported: "Imported",
    received: "Received from another account",
    sent: "Sent",
    sending_limit: "Sending limit",
    over_quota: "Refused: over quota",
    rejected: "Rejected",
  },
  "Moves, deletions": {
    moved: "Moved",
    copied: "Copied",
    marked_deleted: "Marked as deleted",
    expunged: "Deleted",
    expired: "Expired",
    restored: "Restored",
    removed: "Removed by staff",
    mailbox_created: "Folder created",
    mailbox_renamed: "Folder renamed",
    mailbox_deleted: "Folder deleted",
  },
  Settings: {
    account: "Account",
    password: "Password",
    app_password: "App password",
    login_rules: "Login rules",
    forward: "Forward",
    vacation: "Vacation reply",
    script: "Filter script",
    grant: "Sharing",
    urlauth_key: "Message links",
    identity: "Sender identity",
    secured: "Account secured",
  },
  Logins: { login: "Login", login_failed: "Failed login" },
};
/** @type {Record<string, string>} */
const HISTORY_LABELS = Object.assign({}, ...Object.values(HISTORY_GROUPS));
const ALARMING_KINDS = ["login_failed", "over_quota", "rejected", "discarded", "script_failed", "sending_limit"];
/** @type {Record<string, string>} */
const PARTIES = { owner: "Owner", other_user: "Another user", customer: "Domain staff", site: "Site staff" };

/** @param {Actor} actor */
function describeActor({ party, name, protocol, address, program, app_password }) {
  const who = joined(party && (PARTIES[party] ?? party), name, address) || "Server";
  return [who, aside(joined(protocol && protocolName(protocol), program, app_password && `app password ${app_password}`))];
}

/** @param {HistoryItem} item */
function describeDetails(item) {
  const folders = [item.mailbox, item.to_mailbox].filter(Boolean).join(" → ");
  const rule = item.script && `script ${item.script}${item.line ? `, line ${item.line}` : ""}`;
  return [
    joined(folders, item.detail, item.sender && `from ${item.sender}`, item.recipient && `to ${item.recipient}`),
    aside(
      joined(
        rule,
        item.size_bytes !== null && formatSize(item.size_bytes),
        item.transaction && `transaction ${item.transaction}`,
      ),
    ),
  ];
}

/** @param {HistoryItem} item */
function historyCells(item) {
  // Each request of the console is a login, so their number would only alarm the owner.
  const isRequests = item.kind === "login" && item.actor.protocol === "api";
  const label =
    (HISTORY_LABELS[item.kind] ?? item.kind) + (item.count > 1 && !isRequests ? ` ×\u00a0${formatCount(item.count)}` : "");
  return {
    Event: ALARMING_KINDS.includes(item.kind) ? badge("problem", label) : box("unbroken", label),
    When: [moment(item.until), toLocalTime(item.time) !== toLocalTime(item.until) && aside("first ", moment(item.time))],
    Details: describeDetails(item),
    By: describeActor(item.actor),
  };
}

/** @param {Account} account */
function historyFilter(account) {
  const options = ["", ...Object.keys(HISTORY_GROUPS)].map((value) =>
    element("option", { value, selected: value === route().query.show }, value || "Everything"),
  );
  const seesSenders = may("site") || (isOwner() && !account.temporary_password);
  return filterForm(
    labelled("Show", element("select", { name: "show" }, options)),
    filterField("Folder", "mailbox"),
    seesSenders && filterField("Sender", "sender"),
    !isOwner() && filterField("Transaction", "transaction"),
    periodFields(),
  );
}

/** @param {Account} account */
async function historyList(account) {
  const { show, mailbox, sender, transaction } = route().query;
  const kind = Object.keys(HISTORY_GROUPS[show] ?? {}).join(",");
  /** @type {HistoryPage} */
  const page = await getPage(accountPath(account, "history"), { kind, mailbox, sender, transaction, ...selectedPeriod() });
  const since = Object.entries(page.complete_since).flatMap(([part, time]) => [
    ` ${capitalised(part)} are complete since `,
    moment(time),
    ".",
  ]);
  return [table(page.items, "Nothing matches. Try fewer filters.", historyCells), pager(page), aside(since)];
}

/** @param {Account} account */
async function historyTab(account) {
  return card("History", null, historyFilter(account), await historyList(account).catch(errorNotice));
}

/** @param {Account} account */
async function loginsCard(account) {
  /** @type {HistoryPage} */
  const page = await get(accountPath(account, "history"), { kind: "login,login_failed", limit: "5" });
  return card(
    "Recent logins",
    link(withQuery(accountPath(account, "history"), { show: "Logins" }), "All logins"),
    table(page.items, "No login is recorded.", historyCells),
    isOwner() && hint("If a successful login was not yours, change your password and tell your help desk."),
  );
}
