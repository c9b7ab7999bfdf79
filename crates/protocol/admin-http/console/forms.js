// The forms that make a change.

import { call } from "./api.js";
import { button, closeDialogs, openDialog, showError, whileBusy } from "./dialogs.js";
import { box, element, fill } from "./dom.js";
import { onSubmit } from "./fields.js";
import { randomCode } from "./format.js";
import { t } from "./language.js";
import { announce, errorNotice, paragraph } from "./notices.js";
import { isUncertain, Problem } from "./problems.js";
import { current } from "./roles.js";
import { render } from "./route.js";

/** @import { Content } from "./dom.js" */
/** @import { Values } from "./fields.js" */

/**
 * @typedef {{text?: string, fields?: Content, verb: string, isDestructive?: boolean,
 *   action: (values: Values, isRepeat: boolean) => Promise<unknown>, done?: string}} Change
 * `isRepeat` says that an earlier attempt with the same values may have made the change.
 */

/** Somebody else has changed what a form shows. */
export class Conflict extends Error {}

/**
 * Makes a change, and reloads the screen after it. After a failure, the form keeps what was typed.
 * @param {Change} change @param {HTMLButtonElement} [cancel]
 */
export function actionForm({ text, fields, verb, isDestructive, action, done }, cancel) {
  const failure = box("");
  const submit = element("button", { class: isDestructive ? "primary problem" : "primary" }, verb);
  const form = element("form", { class: "stack" }, paragraph(text), fields, failure, box("row end", cancel, submit));
  const unconfirmed = new Set();
  const perform = async (/** @type {Values} */ values) => {
    fill(failure);
    cancel?.toggleAttribute("disabled", true);
    try {
      await action(values, unconfirmed.has(JSON.stringify(values)));
      form.closest("dialog")?.close();
      await render();
      if (done && current.login) announce(done);
    } catch (error) {
      cancel?.toggleAttribute("disabled", false);
      if (form.isConnected) fill(failure, errorNotice(error));
      else showError(error);
      if (isUncertain(error)) unconfirmed.add(JSON.stringify(values));
      // The screen behind the dialog may no longer be true.
      if (form.closest("dialog") && (isUncertain(error) || error instanceof Conflict)) render();
    }
  };
  return onSubmit(form, (values) => whileBusy(submit, () => perform(values)));
}

/** Asks before a change. @param {Change & {title: string}} question */
export function ask(question) {
  openDialog(question.title, actionForm(question, button(t`Cancel`, closeDialogs)));
}

/**
 * Takes the refusal that a repeated change meets for the success of the first attempt.
 * @param {boolean} isRepeat @param {(problem: Problem) => boolean} showsSuccess @param {Promise<unknown>} request
 */
export function unlessMade(isRepeat, showsSuccess, request) {
  return request.catch((error) => {
    if (!(isRepeat && error instanceof Problem && showsSuccess(error))) throw error;
  });
}

/** @param {string} path @param {boolean} isRepeat */
export function deleteOnce(path, isRepeat) {
  return unlessMade(isRepeat, ({ status }) => status === 404, call("DELETE", path));
}

/** @param {string} title @param {string} verb @param {string} text @param {string} path @param {string} done */
export function askToDelete(title, verb, text, path, done) {
  ask({ title, text, verb, isDestructive: true, action: (_, isRepeat) => deleteOnce(path, isRepeat), done });
}

/**
 * Returns a function that reads the value of a form again before it is saved. It fails once for each change by somebody else.
 * @template T @param {T} shown @param {() => Promise<T>} read @returns {(isRepeat: boolean) => Promise<T>}
 */
export function conflictCheck(shown, read) {
  let known = JSON.stringify(shown);
  return async (isRepeat) => {
    const stored = await read();
    const isChanged = JSON.stringify(stored) !== known;
    known = JSON.stringify(stored);
    if (isChanged && !isRepeat)
      throw new Conflict(t`Somebody else has changed this meanwhile. Cancel to see their change, or save again to replace it.`);
    return stored;
  };
}

/** Returns a function that gives equal requests of one form the same header, so that a repetition creates nothing more. */
export function idempotencyKeys() {
  /** @type {Map<string, string>} */
  const keys = new Map();
  return (/** @type {object} */ body) => {
    const key = keys.get(JSON.stringify(body)) ?? randomCode(6);
    keys.set(JSON.stringify(body), key);
    return { "idempotency-key": key };
  };
}
