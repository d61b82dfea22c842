/** Checks that docs/reference/commands.md lists the current commands. WRITE_TABLES=1 regenerates it. */
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import { commandsPage } from "../../scripts/commands-reference.ts";
import { repository } from "../framework/paths.ts";
import { additions } from "./additions.ts";
import { etcdCommands } from "./etcd-commands.ts";

const page = join(repository, "docs/reference/commands.md");

it("has the current commands in docs/reference/commands.md", () => {
  if (process.env["WRITE_TABLES"] === "1") writeFileSync(page, commandsPage());

  const text = readFileSync(page, "utf8").replaceAll("\r\n", "\n");
  assert.equal(text, commandsPage(), "Run this test with WRITE_TABLES=1.");
});

it("lists each command of etcd and of etclite under its tool", () => {
  const [topLevel, ...sections] = commandsPage().split(/^## etclite /m);
  const namesIn = (text) => text.match(/(?<=^\| `)[^`]+/gm);
  const listed = [
    ...namesIn(topLevel),
    ...sections.flatMap((text) => namesIn(text).map((name) => `${text.split("\n", 1)[0]} ${name}`)),
  ];

  const missing = [...etcdCommands, ...additions["Commands"]].filter((name) => !listed.includes(name));
  assert.deepEqual(missing, []);
});
