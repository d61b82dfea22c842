/** Checks, without running them, that no documented command is missing from the suites. */
import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import { CodeBlocks, sessionOf } from "../../../framework/document-session.ts";
import { repository } from "../../../framework/paths.ts";
import { documents } from "./documents.ts";

/** Pages whose commands this suite does not run, each with the reason. */
const otherPages: Readonly<Record<string, string>> = {
  "docs/operations/docker.md": "the docker suite runs it",
  "docs/operations/provisioning.md": "the docker suite runs it",
  "docs/operations/production-deployment.md": "the hosts suite runs it",
  "docs/operations/single-device.md": "the hosts suite runs it",
  "docs/operations/witness.md": "the hosts suite runs it",
  "docs/operations/k0s.md": "the k0s suite runs it",
  "docs/internals/releasing.md": "its only command is part of npm run release",
  "docs/clients/recipes.md": "the clients suite runs it",
  "docs/clients/from-redis.md": "the package suite runs it",
  "docs/clients/javascript-tooling.md": "the package suite runs it",
};

it("lists every page that has shell commands", () => {
  const pages = readdirSync(join(repository, "docs"), { recursive: true, encoding: "utf8" })
    .filter((name) => name.endsWith(".md"))
    .map((name) => `docs/${name.replaceAll("\\", "/")}`)
    .filter((path) => new CodeBlocks(path).unusedCommands.length > 0);
  const isListed = (page: string) => page in otherPages || documents.some(({ path }) => path === page);
  assert.deepEqual(
    pages.filter((page) => !isListed(page)),
    [],
  );
});

it("can turn every page without a script into a shell session", () => {
  for (const { path, script } of documents) {
    if (script === undefined) assert.notEqual(sessionOf(path), "", path);
  }
});

it("runs every shell block of a guide, or gives the reason for omitting it", () => {
  for (const { path, script, notRun = {} } of documents) {
    if (script === undefined) continue;
    const page = new CodeBlocks(path);
    script(page);
    page.take(...Object.keys(notRun));
    assert.deepEqual(page.unusedCommands, [], path);
  }
});

it("pins the commands of every page that starts a server in the background", () => {
  const backgroundServer = /^ *etclite (?:--|2>)(?:.*\\\n)*.* &$/m;
  const pin = /^unset .*\$\(env .*\nexport ETCDCTL_CONFIG=\/dev\/null ETCDCTL_ENDPOINTS=http:\/\//m;

  for (const { path, hasOwnServer } of documents) {
    const commands = new CodeBlocks(path).unusedCommands.join("");
    const start = backgroundServer.exec(commands);
    if (start === null) continue;

    assert.ok(hasOwnServer, path);
    assert.match(commands.slice(0, start.index), pin, path);
  }
});
