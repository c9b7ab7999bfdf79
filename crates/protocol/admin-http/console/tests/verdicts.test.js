import "./page.js";
import assert from "node:assert/strict";
import { test } from "node:test";
import { outageText } from "../cluster.js";
import { signsOfTheft } from "../theft.js";
import { vacationState } from "../vacation.js";

const HOME = "192.0.2.1";
const STRANGER = "203.0.113.9";
const ACCOUNT = { address: "anna@example.org", state: "active", protocols: { submission: true }, inventory: null };

function hoursAgo(hours) {
  return new Date(Date.now() - hours * 3_600_000).toISOString();
}

function event(kind, hours, address, count = 1) {
  const time = hoursAgo(hours);
  return { kind, time, until: time, count, actor: { party: "owner", address }, detail: "to me@example.net" };
}

/** Returns the addresses that the signs point to. */
function suspects(history, ownAddress = null) {
  const items = [...history, event("login", 200, HOME)];
  const { login = [], login_failed = [], ...others } = Object.groupBy(items, ({ kind }) => kind);
  const activity = { logins: login, failures: login_failed, changes: Object.values(others).flat() };
  return signsOfTheft(ACCOUNT, activity, { targets: ["me@example.net"] }, ownAddress).map(({ address }) => address);
}

const GUESSES = [event("login_failed", 5, STRANGER, 13), event("login", 3, STRANGER)];

test("guesses before a first login are a sign of theft", () => {
  assert.deepEqual(suspects(GUESSES), [STRANGER]);
  assert.deepEqual(suspects([...GUESSES, event("login_failed", 1, STRANGER, 5)]), [STRANGER]);
  assert.deepEqual(suspects([...GUESSES, event("password", 48, HOME)]), [STRANGER]);
});

test("an owner's own failures are no sign", () => {
  const stale = [event("login", 5, STRANGER), event("password", 4, HOME)];
  const typo = event("login_failed", 6, STRANGER);
  const histories = [
    GUESSES.slice(0, 1),
    [event("login_failed", 5, STRANGER, 3), GUESSES[1]],
    [event("login_failed", 5, HOME, 400), event("login", 3, HOME)],
    [...GUESSES, event("password", 4, HOME)],
    [...GUESSES, event("password", 6, HOME)],
    [...GUESSES, event("secured", 6, HOME)],
    [...stale, event("login_failed", 3, STRANGER, 10), typo],
    [...stale, { ...typo, count: 11, until: hoursAgo(3) }],
  ];
  for (const history of histories) assert.deepEqual(suspects(history), [], JSON.stringify(history));
});

test("no sign points to the reader's own device", () => {
  assert.deepEqual(suspects(GUESSES, STRANGER), []);
  assert.deepEqual(suspects(GUESSES, HOME), [STRANGER]);
});

test("a forward is a sign if it was set from a new network", () => {
  assert.deepEqual(suspects([event("forward", 2, STRANGER)]), [STRANGER]);
  assert.deepEqual(suspects([event("forward", 2, HOME)]), []);
});

test("a reply is called working only if it is sent", () => {
  const mood = (account, vacation) => vacationState({ ...ACCOUNT, ...account }, { start: null, end: null, ...vacation })[0];
  assert.equal(mood({}, {}), "ok");
  assert.equal(mood({}, { end: hoursAgo(1) }), "");
  assert.equal(mood({}, { start: hoursAgo(-1) }), "warning");
  assert.equal(mood({ protocols: { submission: false } }, {}), "problem");
});

test("a node that cannot count the users without mail still reports the outage", () => {
  assert.equal(outageText({ unavailable_percent: 0 }), false);
  assert.match(outageText({ unavailable_percent: 75 }), /75/);
  assert.ok(outageText({ unavailable_percent: null }));
});
