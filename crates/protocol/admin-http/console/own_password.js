// How users change their password, and secure their account.

import { call } from "./api.js";
import { tell } from "./dialogs.js";
import { element } from "./dom.js";
import { field, input } from "./fields.js";
import { actionForm, ask } from "./forms.js";
import { basic, send } from "./http.js";
import { scheduledNotice } from "./inventory.js";
import { t } from "./language.js";
import { notice, paragraph } from "./notices.js";
import { disabledList, passwordElsewhere, securingElsewhere } from "./passwords.js";
import { isUncertain } from "./problems.js";
import { setLocation } from "./route.js";
import { logIn, logOut } from "./ticket.js";
import { helpLink } from "./ui.js";

/** @import { Values } from "./fields.js" */
/** @import { Account, Inventory } from "./types.js" */

/** @param {Account} account */
function newPasswordFields({ address }) {
  const fresh = { type: "password", autocomplete: "new-password", minlength: "8" };
  return [
    input({ hidden: true, autocomplete: "username", value: address }),
    field(t`Current password`, "old", { type: "password", autocomplete: "current-password" }),
    field(t`New password`, "password", fresh, t`At least 8 characters, and not easy to guess.`),
    field(t`Repeat the new password`, "repeated", fresh),
  ];
}

/** @param {Values} values */
function passwordChange({ old, password, repeated }) {
  if (password !== repeated) throw new Error(t`The new passwords differ. Type them again.`);
  if (password === old) throw new Error(t`The new password is the same as the current one. Choose another.`);
  return { current_password: old, new_password: password };
}

/** The change has ended the ticket. If no new one can be had, the login screen still reports the success. @param {Account} account @param {string} [password] */
async function logInAgain({ address }, password) {
  const renewed = password ? logIn(basic(address, password), { isOwner: true }) : Promise.reject();
  await renewed.catch(() => logOut(new Error(t`The change was made. Log in again.`)));
}

/**
 * Sends a request that sets the password, and logs in with that. If a response is lost, a login shows whether it has been set.
 * @template T @param {Account} account @param {string} password @param {boolean} isRepeat @param {() => Promise<T>} request
 * @returns {Promise<T?>} `null` without the response.
 */
async function setOwnPassword(account, password, isRepeat, request) {
  const isSet = () =>
    logIn(basic(account.address, password), { isOwner: true }).then(
      () => true,
      () => false,
    );
  if (isRepeat && password && (await isSet())) return null;
  try {
    const response = await request();
    await logInAgain(account, password);
    return response;
  } catch (error) {
    if (isUncertain(error) && password && (await isSet())) return null;
    throw error;
  }
}

/** @param {Account} account */
export function passwordTask(account) {
  if (passwordElsewhere(account))
    return notice("", t`Your password is managed elsewhere, so you cannot change it here.`, " ", helpLink(t`Get help`));
  const form = actionForm({
    text: t`Your mail programs will ask for the new password. App passwords stay valid.`,
    fields: [scheduledNotice(account), ...newPasswordFields(account)],
    verb: t`Change password`,
    action: async (values, isRepeat) => {
      const body = { username: account.address, ...passwordChange(values) };
      await setOwnPassword(account, values.password, isRepeat, () => send({}, "POST", "/v1/me/password", body));
      setLocation("/me");
    },
    done: t`Your password is changed.`,
  });
  return element("section", { class: "narrow" }, form);
}

/** @param {Account} account @param {Inventory} inventory */
export function secureOwnAccount(account, inventory) {
  const elsewhere = securingElsewhere(inventory);
  ask({
    title: t`Lock everybody else out?`,
    text: t`All devices are logged out. Forwards, automatic replies, filters, shared folders and app passwords stop working, yours too. No mail is deleted.`,
    fields: elsewhere || newPasswordFields(account),
    verb: t`Secure my account`,
    isDestructive: true,
    action: async (values, isRepeat) => {
      const body = elsewhere ? {} : passwordChange(values);
      /** @type {Inventory?} */
      const disabled = await setOwnPassword(account, values.password, isRepeat, () => call("POST", "/me/secure", body));
      const next = paragraph(
        t`Enter the new password on your own devices. If you used the old one elsewhere, change it there too.`,
      );
      tell(t`Your account is secured`, next, disabledList(disabled ?? inventory));
    },
  });
}
