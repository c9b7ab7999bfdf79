// Asks for the credentials again before a lasting change. The form of that change stays open behind the question.

import { button, whileBusy } from "./dialogs.js";
import { box, element, fill } from "./dom.js";
import { field, onSubmit } from "./fields.js";
import { t } from "./language.js";
import { authorizationOf } from "./login.js";
import { errorNotice, paragraph } from "./notices.js";
import { REDIRECT_URI, visitProvider } from "./oidc.js";
import { checkCurrent, current, isOwner } from "./roles.js";
import { route } from "./route.js";
import { requireAuthentication, storedTicket, storeTicket, TICKET_KEY } from "./stored_ticket.js";
import { dropLogin, holderOf, newTicket } from "./ticket.js";

/** @import { Values } from "./fields.js" */
/** @import { Login } from "./roles.js" */
/** @import { Provider } from "./site.js" */
/** @import { StoredTicket } from "./stored_ticket.js" */

/** The location of a window that only repeats the single sign-on for another one. */
const SIGN_ON_AGAIN = "sign-on-again";

/** Takes the ticket that another window has stored, while a question waits for one. @type {{adopt: (() => void)?}} */
const confirmation = { adopt: null };

/** Continues the login with a new ticket, which must be the same person's. @param {Login} login @param {StoredTicket} stored */
async function renewTicket(login, stored) {
  const { name, role } = await holderOf(stored);
  if (name !== login.name || role !== login.role)
    throw new Error(t`That is the login of somebody else. Log in as ${login.name}.`);
  checkCurrent(login);
  login.ticket = stored.ticket;
  storeTicket(stored);
}

/** Returns the authorization for the change. @param {Login} login @param {Values} values */
async function confirmByCredentials(login, values) {
  const user = storedTicket()?.user ?? login.name;
  const authorization = authorizationOf({ ...values, address: user });
  await renewTicket(login, { ...(await newTicket(authorization, isOwner())), user });
  // A user's ticket is never recent if their identity source could change the password unnoticed.
  return isOwner() ? authorization : `Ticket ${login.ticket}`;
}

/** @param {(values: Values) => unknown} confirm */
function credentialsForm(confirm) {
  const secret = { type: "password", autocomplete: "current-password" };
  const submit = element("button", { class: "primary" }, t`Confirm`);
  const control = isOwner() ? field(t`Password`, "password", secret) : field(t`API token`, "token", secret);
  return {
    form: onSubmit(element("form", { class: "stack" }, control), (values) => whileBusy(submit, () => confirm(values))),
    submit,
  };
}

/** A visit to the provider would lose what was typed, so another window makes it. */
function signOnAgainForm() {
  const path = `${REDIRECT_URI}#/${isOwner() ? "me" : "staff"}/${SIGN_ON_AGAIN}`;
  const submit = element("button", { class: "primary" }, t`Use single sign-on`);
  return { form: onSubmit(element("form", { class: "stack" }), () => window.open(path)), submit };
}

/** Returns the authorization with which to repeat a request. @param {Login} login @returns {Promise<string>} */
export function confirmLogin(login) {
  const title = t`Confirm that it is you`;
  const failure = box("");
  const dialog = element("dialog", { "aria-label": title });
  return new Promise((resolve, reject) => {
    const attempt = (/** @type {Promise<string>} */ authorization) =>
      authorization.then(
        (confirmed) => {
          resolve(confirmed);
          dialog.close();
        },
        (error) => fill(failure, errorNotice(error)),
      );
    const isSignOn = Boolean(storedTicket()?.isSignOn);
    const { form, submit } = isSignOn
      ? signOnAgainForm()
      : credentialsForm((values) => attempt(confirmByCredentials(login, values)));
    form.append(
      failure,
      box(
        "row end",
        button(t`Cancel`, () => dialog.close()),
        submit,
      ),
    );
    confirmation.adopt = () => {
      const stored = storedTicket();
      if (stored) attempt(renewTicket(login, stored).then(() => `Ticket ${stored.ticket}`));
      else dropLogin();
    };
    dialog.addEventListener("close", () => {
      dialog.remove();
      confirmation.adopt = null;
      reject(new Error(t`Nothing was changed, because the login was not confirmed.`));
      // The other window may have logged somebody else in.
      if (storedTicket() && storedTicket()?.ticket !== current.login?.ticket) dropLogin();
    });
    const reason = paragraph(t`This change needs a recent login.`);
    dialog.append(box("stack", element("h2", {}, title), reason, form));
    document.body.append(dialog);
    dialog.showModal();
  });
}

/** Does the work of a window that `signOnAgainForm` has opened. @param {Provider} provider @param {boolean} hasReturned */
export async function signOnForOpener(provider, hasReturned) {
  if (route().name !== SIGN_ON_AGAIN) return;
  if (!hasReturned) {
    requireAuthentication();
    await visitProvider(provider);
    return;
  }
  history.replaceState(null, "", `#/${route().kind}`);
  if (current.failure) throw current.failure;
  window.close();
}

export function followOtherTabs() {
  const follow = () => storedTicket()?.ticket !== current.login?.ticket && (confirmation.adopt ?? dropLogin)();
  window.addEventListener("storage", ({ key }) => [null, TICKET_KEY].includes(key) && follow());
  // A page in the back/forward cache gets no events.
  window.addEventListener("pageshow", ({ persisted }) => persisted && follow());
}
