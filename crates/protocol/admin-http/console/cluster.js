// Draws the state of the cluster, which is the operator's home page.

import { box, element } from "./dom.js";
import { formatAge, formatCount, formatPercent, formatSize, formatSpan, joined, moment } from "./format.js";
import { icon } from "./icons.js";
import { counted, LOCALE, rich, t } from "./language.js";
import { badge, hint, notice, paragraph } from "./notices.js";
import { bar, card, facts, table, tile, titleBar } from "./ui.js";

/** @import { Mood } from "./notices.js" */
/** @import { Cluster, Site, StorageNode } from "./types.js" */

/** @typedef {{site: Site, time: number, story: Element | false}} Snapshot What a node has said, and when it was asked. */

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
function findingBoxes({ findings }) {
  return findings.map(({ text, advice, command, on }) =>
    box(
      "notice problem stack",
      element("strong", {}, english(text)),
      paragraph(english(advice)),
      paragraph(on && t`On ${on}: `, element("code", {}, command)),
    ),
  );
}

/** @param {Cluster} cluster */
function allIsWell({ nodes, empty }) {
  if (empty) return notice("warning", t`The server runs, but it has no account yet, and defers all mail.`);
  const single = nodes.length === 1 && t`It has a single node, whose disk holds the only copy of the mail.`;
  return notice("ok", element("strong", {}, t`All is well.`), " ", single);
}

/** Says how many users have no mail, if any. @param {Cluster} cluster */
export function outageText({ unavailable_percent: share }) {
  if (share === null) return t`Users cannot log in or receive mail now, unless the nodes that this one cannot reach still run.`;
  return share > 0 && t`About ${formatPercent(share)} of the accounts cannot log in or receive mail now.`;
}

/** @param {Cluster} cluster */
function consoleLinks({ nodes }) {
  const links = nodes.flatMap(({ name, console_url: url }) =>
    url && URL.parse(url)?.origin !== location.origin ? [" ", element("a", { href: `${url}#/cluster` }, name)] : [],
  );
  return nodes.length > 1 && links.length > 0 && hint(t`This page on another node:`, links);
}

/** Tells an old snapshot from the present state. @param {Snapshot} snapshot @param {unknown} failure */
function ageNotice({ site, time }, failure) {
  const age = rich`This view is from ${moment(new Date(time).toISOString())}, and may no longer be true.`;
  const cause = failure instanceof Error ? failure.message : t`This node has not answered since.`;
  return box(
    "notice warning stack",
    paragraph(element("strong", { role: "alert" }, age), " ", cause),
    consoleLinks(site.cluster),
  );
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
  const zones = Array.from(Map.groupBy(cluster.nodes, placeOf)).sort(([one], [other]) => one.localeCompare(other, LOCALE));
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

/** @param {Snapshot} snapshot @param {boolean} isOld @param {unknown} failure Of the last attempt to refresh it. */
export function clusterView(snapshot, isOld, failure) {
  const { site, time, story } = snapshot;
  const { cluster } = site;
  const size = joined(
    counted(cluster.nodes.length, t`node|nodes`),
    counted(cluster.proxies, t`proxy|proxies`),
    counted(cluster.groups, t`group|groups`),
  );
  const problems = cluster.findings.length;
  const outage = outageText(cluster);
  const state = isOld
    ? badge("warning", t`Out of date`)
    : problems > 0 && badge("problem", counted(problems, t`problem|problems`));
  return [
    titleBar(t`Cluster`, state),
    isOld && ageNotice(snapshot, failure),
    !isOld && outage && notice("problem", element("strong", {}, outage)),
    ...findingBoxes(cluster),
    !isOld && !outage && !problems && allIsWell(cluster),
    figures(site),
    !problems && story && story.cloneNode(true),
    card(t`Storage nodes`, cluster.nodes.length > 1 && hint(size), zonesPicture(cluster), !isOld && consoleLinks(cluster)),
    changesCard(cluster),
    hint(rich`Checked at ${moment(new Date(time).toISOString())}.`),
  ];
}
