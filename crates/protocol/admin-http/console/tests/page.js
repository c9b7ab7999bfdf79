// Stands in for the page, in a French browser. A test imports it before the modules that read the page.

import { readFileSync } from "node:fs";

const french = readFileSync(new URL("../languages/fr.json", import.meta.url), "utf8");
const embedded = { site: JSON.stringify({ selfService: true, sendsMail: true }), languages: `{"fr": ${french}}` };

globalThis.document = {
  getElementById: (id) => ({ textContent: embedded[id] }),
  createElement: () => ({ setAttribute() {}, append() {} }),
};
globalThis.location = new URL("https://mail.example.org/console#/me");
Object.defineProperty(navigator, "languages", { value: ["fr"] });
