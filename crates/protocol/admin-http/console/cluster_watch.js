// Keeps the page of the cluster current, and marks it as old when that fails.

import { get } from "./api.js";
import { clusterView } from "./cluster.js";
import { focusLike } from "./dialogs.js";
import { byId, patch } from "./dom.js";
import { t } from "./language.js";
import { errorNotice } from "./notices.js";
import { current } from "./roles.js";
import { SITE } from "./site.js";
import { storyCard } from "./story.js";
import { titleBar } from "./ui.js";

/** @import { Snapshot } from "./cluster.js" */

const TICK_MS = 5000;
const REFRESH_MS = 10_000;
const SNAPSHOT_AGE_MAX_MS = 30_000;

/** @type {{snapshot: Snapshot?, failure: unknown, ticket?: string, isAsking: boolean}} */
const watch = { snapshot: null, failure: null, isAsking: false };

/** Asks for the state of the cluster. After a failure, the last snapshot stays. @param {Element | false} story */
async function takeSnapshot(story) {
  const time = Date.now();
  const outcome = await get("/site").then(
    (site) => ({ snapshot: { site, time, story }, failure: null }),
    (failure) => ({ failure }),
  );
  // A slow response must not replace a later one.
  if (time >= (watch.snapshot?.time ?? 0)) Object.assign(watch, outcome);
}

function snapshotAge() {
  return Date.now() - (watch.snapshot?.time ?? 0);
}

function watchedContent() {
  const { snapshot, failure } = watch;
  const content = snapshot
    ? clusterView(snapshot, Boolean(failure) || snapshotAge() > SNAPSHOT_AGE_MAX_MS, failure)
    : [titleBar(t`Cluster`, null), errorNotice(failure)];
  const nodes = content.filter((part) => part instanceof Element);
  nodes[0].id = "cluster";
  return nodes;
}

export async function clusterScreen() {
  // Another role may see other findings.
  if (watch.ticket !== current.login?.ticket) Object.assign(watch, { snapshot: null, ticket: current.login?.ticket });
  await takeSnapshot(false);
  const { snapshot, failure } = watch;
  if (SITE.isDemo && snapshot && !failure && !snapshot.site.cluster.findings.length) snapshot.story = await storyCard();
  return watchedContent();
}

function redrawCluster() {
  if (!document.getElementById("cluster")) return;
  const focused = document.activeElement;
  patch(byId("screen"), watchedContent());
  if (!focused?.isConnected) focusLike(focused);
}

async function refreshCluster() {
  redrawCluster();
  if (document.hidden || !document.getElementById("cluster") || watch.isAsking || snapshotAge() < REFRESH_MS) return;
  watch.isAsking = true;
  current.refreshes += 1;
  await takeSnapshot(watch.snapshot?.story ?? false);
  current.refreshes -= 1;
  watch.isAsking = false;
  redrawCluster();
}

export function keepClusterCurrent() {
  setInterval(refreshCluster, TICK_MS);
  document.addEventListener("visibilitychange", refreshCluster);
}
