import "./page.js";
import assert from "node:assert/strict";
import { test } from "node:test";
import { send } from "../http.js";

const FAILURES = {
  "no response": () => Promise.reject(new TypeError("failed to fetch")),
  "a reverse proxy's page": async () => new Response("<h1>Bad Gateway</h1>", { status: 502 }),
  "an unknown outcome": async () => Response.json({ code: "outcome_unknown" }, { status: 503 }),
};

const REQUESTS = [
  { method: "GET", path: "/v1/accounts", isChange: false },
  { method: "POST", path: "/v1/me/ticket", isChange: false },
  { method: "POST", path: "/v1/mail/remove", body: {}, isChange: false },
  { method: "POST", path: "/v1/mail/remove", body: { expect: 22 }, isChange: true },
  { method: "DELETE", path: "/v1/accounts/anna@example.org", isChange: true },
];

test("a read never claims a change", async (context) => {
  for (const [name, failure] of Object.entries(FAILURES)) {
    context.mock.method(globalThis, "fetch", failure);
    for (const { method, path, body, isChange } of REQUESTS) {
      const { message } = await send({}, method, path, body).catch((error) => error);
      assert.equal(message.includes("peut-être été effectuée"), isChange, `${name}, ${method} ${path}: ${message}`);
    }
  }
});
