// The fields of forms, and the forms that filter a list.

import { box, element } from "./dom.js";
import { fromLocalTime, randomCode } from "./format.js";
import { t } from "./language.js";
import { go, route, withQuery } from "./route.js";

/** @import { Attributes, Content } from "./dom.js" */

/** @typedef {Record<string, string>} Values */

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
export function input(attributes) {
  return element("input", { autocomplete: "off", autocapitalize: "none", spellcheck: "false", ...attributes });
}

/** @param {string} label @param {string} name @param {Attributes} attributes @param {string} [help] */
export function field(label, name, attributes = {}, help) {
  return labelled(label, input({ name, required: true, ...attributes }), help);
}

/** @type {typeof field} */
export function optionalField(label, name, attributes, help) {
  return field(label, name, { required: false, ...attributes }, help);
}

/** @param {string} label @param {string} name @param {string} text @param {string} [help] */
export function textArea(label, name, text, help) {
  return labelled(label, element("textarea", { name, required: true, rows: "5" }, text), help);
}

/** @param {string} label @param {string} name @param {boolean} checked */
export function checkbox(label, name, checked) {
  return element("label", { class: "row" }, element("input", { type: "checkbox", name, checked }), label);
}

/** @param {string} label @param {string} name @param {Record<string, string>} labels By value. @param {string} [chosen] */
export function choice(label, name, labels, chosen) {
  const options = Object.entries(labels).map(([value, text]) => element("option", { value, selected: value === chosen }, text));
  return labelled(label, element("select", { name }, options));
}

/** @param {HTMLFormElement} form @param {(values: Values) => unknown} action */
export function onSubmit(form, action) {
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    action(Object.fromEntries(Array.from(new FormData(form), ([name, value]) => [name, String(value)])));
  });
  return form;
}

/** A form that keeps its values in the location. @param {Content[]} fields */
export function filterForm(...fields) {
  const form = element("form", { class: "row filters" }, ...fields, element("button", {}, t`Filter`));
  return onSubmit(form, (values) => go(withQuery(route().path, values)));
}

/** @param {string} label @param {string} name */
export function filterField(label, name, type = "text") {
  return optionalField(label, name, { type, value: route().query[name] });
}

export function periodFields() {
  return [filterField(t`First day`, "from", "date"), filterField(t`Last day`, "to", "date")];
}

/** Returns the days that `periodFields` select, in the browser's time zone. */
export function selectedPeriod() {
  const { from, to } = route().query;
  return { since: fromLocalTime(from && `${from}T00:00`), before: fromLocalTime(to && `${to}T24:00`) };
}
