// The operator's home page: the state of the cluster. It changes nothing.

/** @type {Record<string, [Mood, string]>} */
const NODE_STATES = {
  active: ["ok", t`Active`],
  cordoned: ["warning", t`Cordoned`],
  drained: ["warning", t`Drained`],
  leaving: ["warning", t`Leaving`],
  lost: ["problem", t`Lost`],
  unreachable: ["problem", t`Unreachable`],
  disk_hung: ["problem", t`Disk hung`],
  disk_full: ["problem", t`Disk full`],
};

/** @template T @param {T | null | undefined} value @param {(value: T) => string} format */
function orUnknown(value, format) {
  return value === null || value === undefined ? t`Unknown` : format(value);
}

/** The doctor's own words are English, like the commands that it puts in backticks. @param {string} text */
function english(text) {
  const parts = text.split("`").map((part, index) => (index % 2 ? element("code", {}, part) : part));
  return element("span", { lang: "en" }, parts);
}

/** @param {Cluster} cluster */
function verdict({ findings, nodes }) {
  const problems = findings.map(({ text, advice, command, on }) =>
    box(
      "notice problem stack",
      element("strong", {}, english(text)),
      paragraph(english(advice)),
      paragraph(on && t`On ${on}: `, element("code", {}, command)),
    ),
  );
  if (problems.length) return problems;
  const single = nodes.length === 1 && t`It has a single node, whose disk holds the only copy of the mail.`;
  return [notice("ok", element("strong", {}, t`All is well.`), " ", single)];
}

/** @param {Cluster} cluster */
function outage({ unavailable_percent: share }) {
  const text = share && t`About ${formatPercent(share)} of the accounts cannot log in or receive mail now.`;
  return Boolean(text) && notice("problem", element("strong", {}, text || null));
}

/** @param {Site} site */
function figures({ cluster, totals }) {
  const { backup, second_site: standby } = cluster;
  return box(
    "tiles",
    tile(
      t`Accounts`,
      orUnknown(totals?.accounts, formatCount),
      totals && t`in ${counted(totals.domains, t`domain|domains`)}`,
      "people",
    ),
    tile(
      t`Stored mail`,
      orUnknown(cluster.mail_bytes, formatSize),
      cluster.nodes.length > 1 && t`without counting replicas`,
      "mail",
    ),
    tile(t`Outgoing queue`, orUnknown(cluster.queued_mail, formatCount), t`messages waiting`, "send"),
    backup
      ? tile(t`Last backup`, orUnknown(backup.age_seconds, formatAge), backup.failing && badge("problem", t`Failing`), "archive")
      : tile(t`Last backup`, t`None`, badge("warning", t`Not set up`), "archive"),
    standby && tile(t`Second site`, standby.name, t`lag: ${orUnknown(standby.lag_seconds, formatSpan)}`, "globe"),
  );
}

/** @param {StorageNode} node @param {Cluster} cluster */
function nodeBox(node, { nodes }) {
  const [mood, state] = NODE_STATES[node.state] ?? ["warning", node.state];
  const used = node.used_percent;
  return box(
    `node ${mood}`,
    box("row spread", box("row", icon("node"), element("strong", {}, node.name)), badge(mood, state)),
    used !== null && bar(used, 100),
    facts({
      [t`Disk used by mail`]: used !== null && formatPercent(used),
      [t`Disk free`]: node.free_bytes !== null && formatSize(node.free_bytes),
      [t`Groups led`]: nodes.length > 1 && t`${node.leads} of ${node.replicas}`,
      [t`Version`]: node.version,
    }),
  );
}

/** Draws the nodes inside their zones, which fail together. @param {Cluster} cluster */
function zonesPicture(cluster) {
  const placeOf = (/** @type {StorageNode} */ { site, zone }) => joined(cluster.second_site && site, zone && t`Zone ${zone}`);
  const zones = Array.from(grouped(cluster.nodes, placeOf)).sort(([one], [other]) => one.localeCompare(other, LOCALE));
  const boxes = zones.map(([place, nodes]) =>
    box(
      place && "zone",
      place && element("h3", {}, place),
      box(
        "nodes",
        nodes.map((node) => nodeBox(node, cluster)),
      ),
    ),
  );
  return box("zones", boxes);
}

/** @param {Cluster} cluster */
function changesCard({ moves, splits }) {
  const moving = table(moves, "", ({ group, from, to, mail_bytes }) => ({
    [t`Moving group`]: String(group),
    [t`From`]: from,
    [t`Moves to`]: to,
    [t`Size`]: mail_bytes !== null && formatSize(mail_bytes),
  }));
  const splitting = table(splits, "", ({ group, new_group, slots_left, waits_because }) => ({
    [t`Splitting group`]: String(group),
    [t`New group`]: new_group === null ? t`Not begun` : String(new_group),
    [t`Slots left`]: new_group !== null && formatCount(slots_left),
    [t`Waits because`]: waits_because && english(waits_because),
  }));
  return Boolean(moving || splitting) && card(t`Moves and splits`, null, moving, splitting);
}

/** The demo's customers with a problem, as far as they still exist. */
async function storyCard() {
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

async function homeScreen() {
  /** @type {Site} */
  const site = await get("/site");
  const { cluster } = site;
  const size = joined(
    counted(cluster.nodes.length, t`node|nodes`),
    counted(cluster.proxies, t`proxy|proxies`),
    counted(cluster.groups, t`group|groups`),
  );
  const problems = cluster.findings.length;
  return [
    titleBar(t`Cluster`, problems > 0 && badge("problem", counted(problems, t`problem|problems`))),
    outage(cluster),
    ...verdict(cluster),
    figures(site),
    SITE.isDemo && !problems && (await storyCard()),
    card(t`Storage nodes`, cluster.nodes.length > 1 && hint(size), zonesPicture(cluster)),
    changesCard(cluster),
    hint(rich`Checked at ${moment(new Date().toISOString())}.`),
  ];
}
