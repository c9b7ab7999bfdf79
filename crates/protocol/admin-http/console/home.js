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
function verdict({ findings, unchecked, nodes }) {
  const problems = findings.map(({ text, advice, command, on }) =>
    box(
      "notice problem stack",
      element("strong", {}, english(text)),
      paragraph(english(advice)),
      paragraph(on && t`On ${on}: `, element("code", {}, command)),
    ),
  );
  const gaps = unchecked.map((what) => notice("warning", rich`Not checked: ${english(what)}`));
  if (problems.length || gaps.length) return [...problems, ...gaps];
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
    tile(t`Accounts`, orUnknown(totals?.accounts, formatCount), totals && t`in ${counted(totals.domains, t`domain|domains`)}`),
    tile(t`Stored mail`, orUnknown(cluster.mail_bytes, formatSize), cluster.nodes.length > 1 && t`without counting replicas`),
    tile(t`Outgoing queue`, orUnknown(cluster.queued_mail, formatCount), t`messages waiting`),
    backup
      ? tile(t`Last backup`, orUnknown(backup.age_seconds, formatAge), backup.failing && badge("problem", t`Failing`))
      : tile(t`Last backup`, t`None`, badge("warning", t`Not set up`)),
    standby && tile(t`Second site`, standby.name, t`lag: ${orUnknown(standby.lag_seconds, formatSpan)}`),
  );
}

/** @param {StorageNode} node @param {Cluster} cluster */
function nodeCells(node, { nodes, second_site }) {
  const isOneOfMany = nodes.length > 1;
  const [mood, state] = NODE_STATES[node.state] ?? ["warning", node.state];
  const used = node.used_percent !== null && [formatPercent(node.used_percent), bar(node.used_percent, 100)];
  return {
    [t`Node`]: [node.name, isOneOfMany && aside(joined(second_site && node.site, node.zone))],
    [t`State`]: badge(mood, state),
    [t`Disk used by mail`]: used,
    [t`Disk free`]: node.free_bytes !== null && formatSize(node.free_bytes),
    [t`Groups led`]: isOneOfMany && t`${node.leads} of ${node.replicas}`,
    [t`Version`]: node.version,
  };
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
  const story = {
    "luc.bernard@brasserie.example": t`A thief has guessed his password. Secure the account.`,
    "ines.costa@studio.example": t`Her account is full. Find out what takes the space.`,
    "anne.martin@brasserie.example": t`She has deleted mail by mistake. Get it back.`,
  };
  const links = Object.entries(story).map(
    async ([address, text]) =>
      Boolean(await getVisible(pathOf("accounts", address)).catch(() => null)) &&
      element("a", { href: `#${pathOf("find", address)}` }, element("strong", {}, address), aside(text)),
  );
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
  const nodes = table(cluster.nodes, "", (node) => nodeCells(node, cluster));
  return [
    titleBar(t`Cluster`, problems > 0 && badge("problem", counted(problems, t`problem|problems`))),
    outage(cluster),
    SITE.isDemo && !problems && (await storyCard()),
    ...verdict(cluster),
    hint(rich`Checked at ${moment(new Date().toISOString())}.`),
    figures(site),
    card(t`Storage nodes`, cluster.nodes.length > 1 && hint(size), nodes),
    changesCard(cluster),
  ];
}
