// Turns the errors of the API into sentences in the language of the page.

import { capitalised, sentences } from "./format.js";
import { errorText, t } from "./language.js";
import { current, isOwner, isSiteStaff } from "./roles.js";
import { wantsOwnAccount } from "./route.js";

/** What to do about an error, by its code. @type {Record<string, string>} */
const REMEDIES = {
  account_removed: t`Search for its address to restore it.`,
  address_taken: t`Choose another address, or search for this one to see who has it.`,
  app_password_exists: t`Choose another name, or revoke the old one first.`,
  expired_token: t`Ask your administrator for a new token.`,
  forbidden: t`Ask your administrator if you need this.`,
  invalid: t`Check what you entered.`,
  invalid_token: t`Ask your administrator if this happens again.`,
  limit_reached: t`Remove what is no longer needed, or ask your administrator to raise the limit.`,
  login_ended: t`It has expired, or the password or token has changed. Log in again.`,
  internal: t`Try again in a moment, and tell your administrator if it lasts.`,
  no_address: t`Tell your administrator.`,
  no_such_account: t`Search for its whole address.`,
  no_such_domain: t`Check the spelling. To find an account, enter its whole address.`,
  not_offered: t`Ask your administrator if you need this.`,
  outcome_unknown: t`Try again: what has been done is not done twice.`,
  temporary_password: t`Change the password first.`,
  throttled: t`Wait a minute, and try again.`,
  unavailable: t`Try again in a moment, and tell your administrator if it lasts.`,
  weak_password: t`Try several unrelated words.`,
  wrong_password: t`Check what you typed, or ask your help desk for a new password.`,
};

/** Replaces the messages that are written for programs and operators, by reason. @type {Record<string, (values: string[]) => string>} */
const PLAIN_CAUSES = {
  account_removed: () => t`the account has been removed`,
  foreign_domain: () => t`the identity provider is not trusted for this domain`,
  history_off: () => t`this site keeps no history`,
  internal: () => t`the server has failed`,
  invalid_account: () => t`that is neither an address nor an account id`,
  invalid_address: () => t`that is not an address such as anna@example.org`,
  invalid_character: ([found]) => t`that is not an address such as anna@example.org; it contains ${found}`,
  invalid_cursor: () => t`this page of the list does not exist`,
  invalid_domain: () => t`that is not a domain name such as example.org`,
  invalid_entry: () => t`that is not an address such as anna@example.org`,
  invalid_name: () => t`the name is empty or too long`,
  invalid_time: () => t`that is not a valid time`,
  limit_too_large: () => t`that is too large; enter 0 for no limit`,
  malformed: () => t`a value is not acceptable`,
  no_address: () => t`the identity provider has sent no address`,
  no_role: ([subject]) => t`the subject ${subject} has no role here; ask the site's administrator for one`,
  no_smarthost: () => t`this site cannot send mail to other sites`,
  outcome_unknown: () => t`the server has not confirmed the change, which may have been made`,
  redirects_off: () => t`this site allows no forwards`,
  time_in_past: () => t`that is in the past`,
  undelete_off: () => t`this site keeps no deleted mail, so a removal could not be undone`,
  unusable_address: () => t`that address is too long, or has a character that this site reserves`,
  unverified_address: () => t`the identity provider has not verified this address`,
};

/** What is said if a reason has no plain text in the language, by code. @type {Record<string, string>} */
const GENERAL_CAUSES = {
  forbidden: t`you may not do this`,
  invalid: t`a value is not acceptable`,
  limit_reached: t`a limit has been reached`,
  skipped: t`the account is not available right now`,
  throttled: t`there have been too many requests`,
  unavailable: t`the mail service cannot be reached right now`,
};

/** @typedef {{code?: string, reason?: string, values?: string[], detail?: string}} ProblemBody */

/** Only the site's own staff are told of settings, commands, groups and nodes. @param {ProblemBody} body */
export function causeOf({ code = "unavailable", reason = code, values = [], detail }) {
  if (code === "unavailable" && (isOwner() || (!current.login && wantsOwnAccount())))
    return t`Your account cannot be reached right now`;
  if (Object.hasOwn(PLAIN_CAUSES, reason)) return PLAIN_CAUSES[reason](values);
  const text = detail && errorText(detail, reason, values);
  const isForOperators = reason === "storage_unavailable" || /`| --[a-z]/.test(text ?? "");
  if (text && (isSiteStaff() || !isForOperators)) return text.replaceAll("`", "");
  return GENERAL_CAUSES[code] ?? t`the server has refused this`;
}

/** An error response (RFC 9457), or the lack of a response. */
export class Problem extends Error {
  /** @param {number} status @param {ProblemBody} body @param {string} [message] */
  constructor(status, body, message) {
    const { code = "unavailable", reason = code, values = [] } = body;
    super(message ?? sentences(`${capitalised(causeOf(body)).replace(/\.$/, "")}.`, REMEDIES[code]));
    /** The position of the faulty value in a list. */
    this.entry = reason === "invalid_entry" ? Number(values[0]) : null;
    this.status = status;
    this.code = code;
    this.reason = reason;
  }
}

/** Returns whether a change may have been made, wholly or in part, although it has failed. @param {unknown} error */
export function isUncertain(error) {
  return error instanceof Problem && error.status >= 500;
}
