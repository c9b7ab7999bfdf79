// Buttons, and the dialogs that show their results.

import { box, byId, element, fill } from "./dom.js";
import { t } from "./language.js";
import { errorNotice, PATIENCE_MS, waitingNotice } from "./notices.js";
import { current } from "./roles.js";

/** @import { Content } from "./dom.js" */
/** @import { Mood } from "./notices.js" */

/** Runs one action of a button at a time. `disabled` would drop the focus. @param {Element} control @param {() => unknown} action */
export async function whileBusy(control, action) {
  if (control.ariaDisabled) return;
  control.ariaDisabled = "true";
  const waiting = waitingNotice();
  const timer = setInterval(() => {
    const dialog = control.closest("dialog");
    // An action that has opened a dialog waits for the person.
    if ((Array.from(document.querySelectorAll("dialog")).at(-1) ?? null) !== dialog) waiting.remove();
    else if (!waiting.isConnected) (dialog?.firstElementChild ?? byId("waiting")).append(waiting);
  }, 2 * PATIENCE_MS);
  try {
    await action();
  } finally {
    clearInterval(timer);
    waiting.remove();
    control.ariaDisabled = null;
  }
}

/** @param {Content} label @param {() => unknown} action @param {Mood | "primary"} look */
export function button(label, action, look = "") {
  const control = element("button", { type: "button", class: look }, label);
  control.addEventListener("click", () => whileBusy(control, action).catch(showError));
  return control;
}

/** A button in a table, whose object only screen readers need. @param {string} verb @param {string} object @param {() => unknown} action */
export function rowButton(verb, object, action) {
  return button([verb, element("span", { class: "unseen" }, ` ${object}`)], action);
}

/** Focuses the successor of a control of the previous screen, or else the heading. @param {Element?} old */
export function focusLike(old) {
  const main = byId("screen");
  const controls = /** @type {NodeListOf<HTMLElement>} */ (main.querySelectorAll("button, .tabs a"));
  (Array.from(controls).find((control) => control.textContent === old?.textContent) ?? main.querySelector("h1"))?.focus();
}

/** @param {string} title @param {Content[]} content */
export function openDialog(title, ...content) {
  const dialog = element("dialog", { "aria-label": title }, box("stack", element("h2", {}, title), ...content));
  closeDialogs();
  const opener = document.activeElement;
  dialog.addEventListener("close", () => {
    dialog.remove();
    // The browser cannot return the focus if the screen was reloaded behind the dialog.
    if (!opener?.isConnected) focusLike(opener);
  });
  document.body.append(dialog);
  dialog.showModal();
  return dialog;
}

export function closeDialogs() {
  for (const dialog of document.querySelectorAll("dialog")) dialog.close();
}

/** Shows a result until it is dismissed. @param {string} title @param {Content[]} content */
export function tell(title, ...content) {
  const done = button(t`Close`, closeDialogs, "primary");
  openDialog(title, ...content, box("row end", done));
  done.focus({ preventScroll: true });
}

/** After a logout, the login screen has the reason. @param {unknown} error */
export function showError(error) {
  if (current.login) tell(t`That did not work`, errorNotice(error));
}

/** @param {string} text */
export function copyable(text) {
  const copy = button(t`Copy`, async () => {
    // An error dialog would replace a password that is shown only once.
    fill(
      copy,
      await navigator.clipboard.writeText(text).then(
        () => t`Copied`,
        () => t`Select it to copy`,
      ),
    );
  });
  return box("row", element("code", { class: "secret" }, text), copy);
}
