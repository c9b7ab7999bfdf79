// Team addresses and their members.

import { addressesExcept, checkedTargets, domainOf, inDomain, parseAddresses } from "./addresses.js";
import { call, checkUnused, get, getPage } from "./api.js";
import { button, rowButton } from "./dialogs.js";
import { field, textArea } from "./fields.js";
import { formatCount } from "./format.js";
import { ask, deleteOnce } from "./forms.js";
import { allTargets, targetState } from "./forward.js";
import { t } from "./language.js";
import { exportButton, sortedIfWhole } from "./lists.js";
import { checkSomeNew, convertTeam } from "./members.js";
import { badge, notice } from "./notices.js";
import { may, mayAddTo } from "./roles.js";
import { pathOf, setLocation } from "./route.js";
import { ACTION, breadcrumbs, card, link, pager, table, titleBar } from "./ui.js";

/** @import { Domain, Page, Team } from "./types.js" */

function membersField() {
  return textArea(t`Members`, "targets", "", t`One whole address on each line.`);
}

/** @param {string} domain */
function addTeam(domain) {
  ask({
    title: t`Add a team address to ${domain}`,
    fields: [field(t`Address`, "address", {}, t`Such as info, or info@${domain}.`), membersField()],
    verb: t`Add`,
    action: async ({ address, targets }, isRepeat) => {
      const body = { address: inDomain(address, domain), targets: checkedTargets(parseAddresses(targets)) };
      if (!isRepeat) await checkUnused(body.address);
      const team = await call("POST", "/teams", body);
      setLocation(pathOf("teams", team.id));
    },
    done: t`Added the team address.`,
  });
}

/** @param {Team} team */
function addMembers(team) {
  ask({
    title: t`Add members to ${team.address}`,
    fields: membersField(),
    verb: t`Add`,
    action: async ({ targets }, isRepeat) => {
      const add = checkedTargets(parseAddresses(targets));
      /** @type {Team} */
      const stored = await get(pathOf("teams", team.id));
      if (!isRepeat) checkSomeNew(add, addressesExcept(stored.targets, stored.pending ?? []));
      await call("PATCH", pathOf("teams", team.id), { add });
    },
    done: t`Added the members.`,
  });
}

/** @param {Team} team @param {string} member */
function removeMember(team, member) {
  ask({
    title: t`Remove ${member} from ${team.address}?`,
    verb: t`Remove`,
    isDestructive: true,
    action: () => call("PATCH", pathOf("teams", team.id), { remove: [member] }),
    done: t`Removed ${member} from the team.`,
  });
}

/** @param {Team} team */
function removeTeam(team) {
  ask({
    title: t`Remove the team address ${team.address}?`,
    text: t`It accepts no more mail. Its members keep what they have received.`,
    verb: t`Remove`,
    isDestructive: true,
    action: async (_, isRepeat) => {
      await deleteOnce(pathOf("teams", team.id), isRepeat);
      setLocation(pathOf("domains", domainOf(team.address), "team-addresses"));
    },
    done: t`Removed ${team.address}.`,
  });
}

/** @param {string} id */
export async function teamScreen(id) {
  /** @type {Team} */
  const team = await get(pathOf("teams", id));
  const mayEdit = may("provision") && !team.from_source;
  const members = table(allTargets(team), t`There are no members.`, (member) => ({
    [t`Address`]: member,
    [t`State`]: targetState(team, member),
    [ACTION]: mayEdit && allTargets(team).length > 1 && rowButton(t`Remove`, member, () => removeMember(team, member)),
  }));
  return [
    breadcrumbs(domainOf(team.address)),
    titleBar(
      team.address,
      badge("", t`Team address`),
      mayEdit && [
        button(t`Convert to shared account`, () => convertTeam(team)),
        button(t`Remove team address`, () => removeTeam(team), "problem"),
      ],
    ),
    team.from_source && notice("", t`The site's directory determines the members. Change them there.`),
    card(t`Members`, mayEdit && button(t`Add members`, () => addMembers(team)), members),
  ];
}

/** @param {Team} team */
function teamRecord(team) {
  return { [t`Address`]: team.address, [t`Members`]: team.targets.join(" ") };
}

/** @param {Domain} domain */
export async function teamsTab(domain) {
  const { name } = domain;
  /** @type {Page<Team>} */
  const page = await getPage(pathOf("domains", name, "teams"));
  const list = table(
    sortedIfWhole(page, ({ address }) => address),
    t`None. A team address passes its mail on to several people.`,
    (team) => ({
      [t`Address`]: link(pathOf("teams", team.id), team.address),
      [t`Members`]: formatCount(team.targets.length),
    }),
  );
  return card(
    t`Team addresses`,
    [
      page.items.length > 0 && exportButton(`${name}-teams`, pathOf("domains", name, "teams"), {}, teamRecord),
      mayAddTo(domain) && button(t`Add team address`, () => addTeam(name), "primary"),
    ],
    list,
    pager(page),
  );
}
