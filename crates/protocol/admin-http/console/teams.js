// Team addresses and their members.

function membersField() {
  return textArea("Members", "targets", "", "One whole address on each line.");
}

/** @param {string} domain */
function addTeam(domain) {
  ask({
    title: `Add a team address to ${domain}`,
    fields: [field("Address", "address", {}, `Such as info, or info@${domain}.`), membersField()],
    verb: "Add",
    action: async ({ address, targets }) => {
      const team = await call("POST", "/teams", { address: inDomain(address, domain), targets: parseAddresses(targets) });
      setLocation(pathOf("teams", team.id));
    },
    done: "Added the team address.",
  });
}

/** @param {Team} team */
function addMembers(team) {
  ask({
    title: `Add members to ${team.address}`,
    fields: membersField(),
    verb: "Add",
    action: ({ targets }) => call("PATCH", pathOf("teams", team.id), { add: parseAddresses(targets) }),
    done: "Added the members.",
  });
}

/** @param {Team} team @param {string} member */
function removeMember(team, member) {
  ask({
    title: `Remove ${member} from ${team.address}?`,
    verb: "Remove",
    isDestructive: true,
    action: () => call("PATCH", pathOf("teams", team.id), { remove: [member] }),
    done: `Removed ${member} from the team.`,
  });
}

/** @param {Team} team */
function removeTeam(team) {
  ask({
    title: `Remove the team address ${team.address}?`,
    text: "It accepts no more mail. Its members keep what they have received.",
    verb: "Remove",
    isDestructive: true,
    action: async () => {
      await call("DELETE", pathOf("teams", team.id));
      setLocation(pathOf("domains", domainOf(team.address), "team-addresses"));
    },
    done: `Removed ${team.address}.`,
  });
}

/** @param {string} id */
async function teamScreen(id) {
  /** @type {Team} */
  const team = await get(pathOf("teams", id));
  const mayEdit = may("provision") && !team.from_source;
  const members = table(allTargets(team), "There are no members.", (member) => ({
    Address: member,
    State: targetState(team, member),
    Action: mayEdit && rowButton("Remove", member, () => removeMember(team, member)),
  }));
  return [
    breadcrumbs(domainOf(team.address)),
    titleBar(
      team.address,
      badge("", "Team address"),
      mayEdit && button("Remove team address", () => removeTeam(team), "problem"),
    ),
    team.from_source && notice("", "The site's directory determines the members. Change them there."),
    card("Members", mayEdit && button("Add members", () => addMembers(team)), members),
  ];
}

/** @param {Domain} domain */
async function teamsTab({ name }) {
  /** @type {Page<Team>} */
  const page = await getPage(pathOf("domains", name, "teams"));
  const list = table(page.items, "None. A team address passes its mail on to several people.", (team) => ({
    Address: link(pathOf("teams", team.id), team.address),
    Members: formatCount(team.targets.length),
  }));
  return card(
    "Team addresses",
    may("provision") && button("Add team address", () => addTeam(name), "primary"),
    list,
    pager(page),
  );
}
