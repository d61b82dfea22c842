/**
 * Checks that docs/reference/configuration.md and etcd-config.example.yml match the option tables.
 * WRITE_TABLES=1 regenerates them.
 */
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { describe, it } from "node:test";
import { exampleFile, settingsTables } from "../../scripts/settings-reference.ts";
import { entries } from "./config.ts";
import { helpText } from "./help.ts";

const example = new URL("../../etcd-config.example.yml", import.meta.url);
const docs = new URL("../../docs/reference/configuration.md", import.meta.url);
const begin = "<!-- tables: begin -->\n";
const end = "<!-- tables: end -->\n";
const rewrite = process.env["WRITE_TABLES"] === "1";

describe("etcd-config.example.yml", () => {
  it("is up to date", () => {
    if (rewrite) writeFileSync(example, exampleFile());
    assert.equal(readFileSync(example, "utf8"), exampleFile());
  });
});

describe("docs/reference/configuration.md", () => {
  it("is up to date", () => {
    const text = readFileSync(docs, "utf8");
    const from = text.indexOf(begin) + begin.length;
    const to = text.indexOf(end);
    assert.ok(from >= begin.length && to >= from, "the table markers are missing");
    if (rewrite) writeFileSync(docs, text.slice(0, from) + settingsTables() + text.slice(to));
    else assert.equal(text.slice(from, to), settingsTables());
  });
});

describe("--help", () => {
  it("lists every flag with its default on its own line", () => {
    const lines = helpText().split("\n");
    for (const [, { flag, defaultText }] of entries) {
      assert.equal(lines.filter((line) => line === `  --${flag} '${defaultText}'`).length, 1, flag);
    }
  });
});
