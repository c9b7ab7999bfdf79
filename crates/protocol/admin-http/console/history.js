// What happened to an account.

import { senderPart } from "./addresses.js";
import { getPage } from "./api.js";
import { box } from "./dom.js";
import { choice, filterField, filterForm, periodFields, selectedPeriod } from "./fields.js";
import { folderName, formatCount, formatSize, joined, moment, protocolName, toLocalTime, withProtocolNames } from "./format.js";
import { rich, serverDetail, t } from "./language.js";
import { aside, badge, errorNotice } from "./notices.js";
import { isOwner, seesHeaders } from "./roles.js";
import { accountPath, route } from "./route.js";
import { filteredFolder } from "./space.js";
import { card, pager, table } from "./ui.js";

/** @import { Account, Actor, HistoryItem, HistoryPage } from "./types.js" */

/** The kinds of items with their labels, by the choices of the filter. @type {Record<string, Record<string, string>>} */
const HISTORY_GROUPS = {
  mail: {
    delivered: t`Delivered`,
    discarded: t`Discarded`,
    duplicate: t`Duplicate dropped`,
    script_failed: t`Filter failed`,
    redirected: t`Forwarded`,
    uploaded: t`Uploaded`,
    imported: t`Imported`,
    received: t`Received from another account`,
    sent: t`Sent`,
    sending_limit: t`Sending limit`,
    over_quota: t`Refused: over quota`,
    rejected: t`Rejected`,
  },
  changes: {
    moved: t`Moved`,
    copied: t`Copied`,
    marked_deleted: t`Marked as deleted`,
    expunged: t`Deleted`,
    expired: t`Expired`,
    restored: t`Restored`,
    removed: t`Removed by staff`,
    mailbox_created: t`Folder created`,
    mailbox_renamed: t`Folder renamed`,
    mailbox_deleted: t`Folder deleted`,
  },
  settings: {
    account: t`Account`,
    password: t`Password`,
    app_password: t`App password`,
    login_rules: t`Login rules`,
    forward: t`Forward`,
    vacation: t`Out-of-office reply`,
    script: t`Filter script`,
    grant: t`Sharing`,
    urlauth_key: t`Message links`,
    identity: t`Sender identity`,
    secured: t`Account secured`,
  },
  logins: { login: t`Login`, login_failed: t`Failed login` },
};
const HISTORY_FILTERS = {
  "": t`Everything`,
  mail: t`Mail in and out`,
  changes: t`Moves, deletions`,
  settings: t`Settings`,
  logins: t`Logins`,
};
/** The details of these kinds are the ID of a removal, or the words of a script. */
const VERBATIM_KINDS = ["removed", "restored", "script_failed"];
/** @type {Record<string, string>} */
const HISTORY_LABELS = Object.assign({}, ...Object.values(HISTORY_GROUPS));
const ALARMING_KINDS = ["login_failed", "over_quota", "rejected", "discarded", "script_failed", "sending_limit"];
/** @type {Record<string, string>} */
const PARTIES = { other_user: t`Another user`, customer: t`Domain staff`, site: t`Site staff` };

/** @param {Actor} actor */
function describeActor({ party, name, protocol, address, program, app_password }) {
  // The server knows only whose credentials were used.
  const owner = isOwner() ? t`Logged in as you` : t`Logged in as the owner`;
  const who = joined(party === "owner" ? owner : party && (PARTIES[party] ?? party), name, address) || t`Server`;
  // A user knows their program. A protocol helps only where that has given no name.
  const isTelling = !isOwner() || (!program && protocol !== "lmtp");
  return [
    who,
    aside(joined(isTelling && protocol && protocolName(protocol), program, app_password && t`app password ${app_password}`)),
  ];
}

/** @param {HistoryItem} item */
function describeDetails(item) {
  const folders = [item.mailbox, item.to_mailbox].filter(Boolean).map(folderName).join(" → ");
  const rule = item.script && (item.line ? t`script ${item.script}, line ${item.line}` : t`script ${item.script}`);
  const known = VERBATIM_KINDS.includes(item.kind) ? item.detail : serverDetail(item.detail);
  const isId = isOwner() && ["removed", "restored"].includes(item.kind);
  const detail = !isId && (item.kind === "login_rules" ? withProtocolNames(known) : known);
  return [
    joined(folders, detail, item.sender && t`from ${item.sender}`, item.recipient && t`to ${item.recipient}`),
    aside(
      joined(
        rule,
        item.size_bytes !== null && formatSize(item.size_bytes),
        !isOwner() && item.transaction && t`transaction ${item.transaction}`,
      ),
    ),
  ];
}

/** @param {HistoryItem} item */
export function historyCells(item) {
  // Each request of a portal is a login, so their number would only alarm the owner.
  const isRequests = item.kind === "login" && item.actor.protocol === "api";
  const kind = item.kind === "removed" && item.actor.party === "owner" ? "expunged" : item.kind;
  const label = (HISTORY_LABELS[kind] ?? kind) + (item.count > 1 && !isRequests ? ` ×\u00a0${formatCount(item.count)}` : "");
  return {
    [t`Event`]: ALARMING_KINDS.includes(item.kind) ? badge("problem", label) : box("unbroken", label),
    [t`When`]: [
      moment(item.until),
      toLocalTime(item.time) !== toLocalTime(item.until) && aside(rich`first ${moment(item.time)}`),
    ],
    [t`Details`]: describeDetails(item),
    [t`By`]: describeActor(item.actor),
  };
}

/** @param {Account} account */
function historyFilter(account) {
  return filterForm(
    choice(t`Show`, "show", HISTORY_FILTERS, route().query.show),
    filterField(t`Folder`, "mailbox"),
    seesHeaders(account) && filterField(t`Sender`, "sender"),
    !isOwner() && filterField(t`Transaction`, "transaction"),
    periodFields(),
  );
}

/** @param {Account} account */
async function historyList(account) {
  const { query } = route();
  const [show, sender, transaction] = [query.show, senderPart(query.sender), query.transaction?.trim()];
  const mailbox = await filteredFolder(account);
  const kind = Object.keys(HISTORY_GROUPS[show] ?? {}).join(",");
  /** @type {HistoryPage} */
  const page = await getPage(accountPath(account, "history"), { kind, mailbox, sender, transaction, ...selectedPeriod() });
  const { arrivals, ...others } = page.complete_since;
  /** @type {Record<string, string>} */
  const starts = { mail: arrivals, ...others };
  const start = starts[show] ?? Object.values(starts).sort().at(-1);
  const since = rich`Events before ${moment(start)} may be missing.`;
  return [table(page.items, t`Nothing matches. Try fewer filters.`, historyCells), pager(page), aside(since)];
}

/** @param {Account} account */
export async function historyTab(account) {
  return card(t`History`, null, historyFilter(account), await historyList(account).catch(errorNotice));
}
