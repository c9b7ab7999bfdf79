import "./page.js";
import assert from "node:assert/strict";
import { test } from "node:test";
import { domainToASCII } from "node:url";
import { bareAddress, bareDomain, checkedTargets, inDomain, parseAddresses, searchWords, senderPart } from "../addresses.js";
import { folderName, storedFolderName } from "../format.js";
import { readable } from "../idna.js";

test("an address is read as it is pasted", () => {
  const spellings = [
    " O’Brien@Example.org ",
    "Sean O'Brien <o'brien@example.org>",
    "\"O'Brien, Sean\" <mailto:o'brien@example.org>",
    "MAILTO:o%27brien@example.org?subject=Hello",
    "\u202ao'brien ＠ example.org\u202c.",
  ];
  for (const text of spellings) {
    assert.equal(bareAddress(text), "o'brien@example.org", text);
    assert.deepEqual(parseAddresses(text), ["o'brien@example.org"], text);
  }
  assert.equal(bareDomain(" https://Example.org/"), "example.org");
  assert.equal(senderPart("IT Support <support@mail-check.example>"), "support@mail-check.example");
  assert.equal(senderPart(" IT Support "), "IT Support");
});

test("a list loses no address", () => {
  const text = 'a@x.example b@x.example; "Doe, C" <c@x.example> D d <d@x.example>\r\ne@x.example F <f@x.example>, g, A@x.example';
  assert.deepEqual(parseAddresses(text), [..."abcdef"].map((name) => `${name}@x.example`).concat("g"));
});

test("a form refuses another domain, and a target without an ending", () => {
  assert.equal(inDomain("Anna", "example.org"), "anna@example.org");
  assert.equal(inDomain("anna@Bücher.example", "xn--bcher-kva.example"), "anna@bücher.example");
  assert.throws(() => inDomain("anna@exmple.org", "example.org"), /exmple/);
  for (const target of ["noah@gmail", "noah@gmail.c", "noah"]) assert.throws(() => checkedTargets([target]), /noah/);
});

test("a name is searched without accents and apostrophes", () => {
  assert.deepEqual(searchWords(" Lefèvre, Zoé O’Brien-Søren"), ["lefevre", "zoe", "obrien", "soren"]);
});

test("a domain is shown in Unicode, unless that deceives", () => {
  for (const domain of ["bücher.example", "例え.テスト", "пример.рф", "münchen-süd.example"])
    assert.equal(readable(`anna@${domainToASCII(domain)}`), `anna@${domain}`);
  for (const domain of [domainToASCII("p\u0430ypal.example"), "xn--99999999999a.example", "xn--abc-.example", "xn--z.example"])
    assert.equal(readable(domain), domain);
});

test("a folder differs from the standard one whose translated name it has", () => {
  const names = ["Trash", "Trash/Été", "Corbeille", "Corbeille/Été"];
  assert.equal(new Set(names.map(folderName)).size, names.length);
  for (const name of names) {
    assert.equal(storedFolderName(folderName(name), names), name);
    assert.equal(storedFolderName(folderName(name), []), name);
  }
  assert.equal(storedFolderName("corbeille/ete", names), "Trash/Été");
});
