// Fields, forms and dialogs.

/** @typedef {Record<string, string>} Values */
/**
 * @typedef {{text?: string, fields?: Content, verb: string, isDestructive?: boolean, action: (values: Values) => Promise<unknown>,
 *   done?: string}} Change
 */

/** @param {string} label @param {HTMLElement} control @param {string} help */
function labelled(label, control, help = "") {
  control.id = randomCode(2);
  if (help) control.setAttribute("aria-describedby", `${control.id}-help`);
  return box(
    "",
    element("label", { for: control.id }, label),
    control,
    help && element("small", { id: `${control.id}-help` }, help),
  );
}

/** @param {Attributes} attributes */
function input(attributes) {
  return element("input", { autocomplete: "off", autocapitalize: "none", spellcheck: "false", ...attributes });
}

/** @param {string} label @param {string} name @param {Attributes} attributes @param {string} [help] */
function field(label, name, attributes = {}, help) {
  return labelled(label, input({ name, required: true, ...attributes }), help);
}

/** @type {typeof field} */
function optionalField(label, name, attributes, help) {
  return field(label, name, { required: false, ...attributes }, help);
}

/** @param {string} label @param {string} name @param {string} text @param {string} [help] */
function textArea(label, name, text, help) {
  return labelled(label, element("textarea", { name, required: true, rows: "5" }, text), help);
}

/** @param {string} label @param {string} name @param {boolean} checked */
function checkbox(label, name, checked) {
  return element("label", { class: "row" }, element("input", { type: "checkbox", name, checked }), label);
}

/** @param {string} label @param {string} name @param {Record<string, string>} labels By value. @param {string} [chosen] */
function choice(label, name, labels, chosen) {
  const options = Object.entries(labels).map(([value, text]) => element("option", { value, selected: value === chosen }, text));
  return labelled(label, element("select", { name }, options));
}

/** @param {HTMLFormElement} form @param {(values: Values) => unknown} action */
function onSubmit(form, action) {
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    action(Object.fromEntries(Array.from(new FormData(form), ([name, value]) => [name, String(value)])));
  });
  return form;
}

/** A form that keeps its values in the location. @param {Content[]} fields */
function filterForm(...fields) {
  const form = element("form", { class: "row filters" }, ...fields, element("button", {}, t`Filter`));
  return onSubmit(form, (values) => go(withQuery(route().path, values)));
}

/** @param {string} label @param {string} name */
function filterField(label, name, type = "text") {
  return optionalField(label, name, { type, value: route().query[name] });
}

function periodFields() {
  return [filterField(t`First day`, "from", "date"), filterField(t`Last day`, "to", "date")];
}

/** Returns the days that `periodFields` select, in the browser's time zone. */
function selectedPeriod() {
  const { from, to } = route().query;
  return { since: fromLocalTime(from && `${from}T00:00`), before: fromLocalTime(to && `${to}T24:00`) };
}

/** @param {string} title @param {Content[]} content */
function openDialog(title, ...content) {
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

function closeDialogs() {
  for (const dialog of document.querySelectorAll("dialog")) dialog.close();
}

/** Shows a result until it is dismissed. @param {string} title @param {Content[]} content */
function tell(title, ...content) {
  const done = button(t`Close`, closeDialogs, "primary");
  openDialog(title, ...content, box("row end", done));
  done.focus({ preventScroll: true });
}

/** After a logout, the login screen has the reason. @param {unknown} error */
function showError(error) {
  if (current.login) tell(t`That did not work`, errorNotice(error));
}

/** @param {string} text */
function copyable(text) {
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

/**
 * Makes a change, and reloads the screen after it. After a failure, the form keeps what was typed.
 * @param {Change} change @param {HTMLButtonElement} [cancel]
 */
function actionForm({ text, fields, verb, isDestructive, action, done }, cancel) {
  const failure = box("");
  const submit = element("button", { class: isDestructive ? "primary problem" : "primary" }, verb);
  const form = element("form", { class: "stack" }, paragraph(text), fields, failure, box("row end", cancel, submit));
  const perform = async (/** @type {Values} */ values) => {
    fill(failure);
    cancel?.toggleAttribute("disabled", true);
    try {
      await action(values);
      form.closest("dialog")?.close();
      await render();
      if (done && current.login) announce(done);
    } catch (error) {
      cancel?.toggleAttribute("disabled", false);
      if (form.isConnected) fill(failure, errorNotice(error));
      else showError(error);
    }
  };
  return onSubmit(form, (values) => whileBusy(submit, () => perform(values)));
}

/** Asks before a change. @param {Change & {title: string}} question */
function ask(question) {
  openDialog(question.title, actionForm(question, button(t`Cancel`, closeDialogs)));
}

/** @param {string} title @param {string} verb @param {string} text @param {string} path @param {string} done */
function askToDelete(title, verb, text, path, done) {
  ask({ title, text, verb, isDestructive: true, action: () => call("DELETE", path), done });
}
