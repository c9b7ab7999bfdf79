import "./page.js";
import assert from "node:assert/strict";
import { test } from "node:test";
import { LANGUAGE } from "../language.js";
import { Problem } from "../problems.js";
import { current } from "../roles.js";

test("a customer is told of no field, setting or command", () => {
  for (const role of ["owner", "domain-admin"]) {
    current.login = { role, domains: role === "owner" ? [] : ["example.org"] };
    for (const reason of [...Object.keys(LANGUAGE.errors), "of_a_later_version"]) {
      const { message } = new Problem(409, { code: "conflict", reason, values: ["1", "2"], detail: "English" });
      assert.match(message, /^[^a-z].*\.$/, reason);
      assert.doesNotMatch(message, /`|--|English|facteur |\w[._][a-z]+_\w/, reason);
    }
  }
});

test("only the site's staff read what the cluster lacks", () => {
  const body = { code: "unavailable", reason: "storage_unavailable", values: ["group 7"], detail: "group 7" };
  current.login = { role: "help-desk", domains: [] };
  assert.match(new Problem(503, body).message, /group 7/);
  current.login.domains = ["example.org"];
  assert.doesNotMatch(new Problem(503, body).message, /group 7/);
});
