// The tour of the demo.

import { getVisible } from "./api.js";
import { box, present } from "./dom.js";
import { t } from "./language.js";
import { may } from "./roles.js";
import { pathOf, withQuery } from "./route.js";
import { card, taskLink } from "./ui.js";

/** @import { Icon } from "./icons.js" */

/** The demo's customers with a problem, as far as they still exist. */
export async function storyCard() {
  /** @type {[string, Icon, string][]} */
  const story = [
    ["luc.bernard@brasserie.example", "shield", t`A thief has guessed his password. Secure the account.`],
    ["ines.costa@studio.example", "pie", t`Her account is full. Find out what takes the space.`],
    ["anne.martin@brasserie.example", "undo", t`She has deleted mail by mistake. Get it back.`],
  ];
  const exists = (/** @type {string} */ address) => getVisible(pathOf("accounts", address)).then(Boolean, () => false);
  const shared = "orders@brasserie.example";
  const campaign = withQuery("/remove-mail", { subject: "verify your mailbox" });
  const links = [
    ...story.map(
      async ([address, symbol, text]) => (await exists(address)) && taskLink(pathOf("find", address), symbol, address, text),
    ),
    exists("mayor@town.example").then(
      (isThere) =>
        isThere && may("site") && taskLink(campaign, "remove", t`A phishing campaign`, t`Remove it, and spare the real letter.`),
    ),
    exists(shared).then(
      (isThere) =>
        isThere && taskLink(pathOf("accounts", shared, "access"), "people", shared, t`Two colleagues share it. Add a third.`),
    ),
  ];
  const found = present(await Promise.all(links));
  return found.length > 0 && card(t`Try the help desk`, null, box("tasks story", found));
}
