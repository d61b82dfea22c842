/** Tests the signals that etcd ignores. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, it } from "node:test";
import { harmlessSignals } from "../../../src/runtime/harmless-signals.ts";
import { freePort } from "../../support/ports.ts";
import { flagsOf, MemberProcess } from "./member-process.ts";

const dir = mkdtempSync(join(tmpdir(), "etclite-signals-"));
after(() => rmSync(dir, { recursive: true, force: true }));

it("a server keeps running after signals that it ignores", { timeout: 120_000 }, async () => {
  if (process.platform === "win32") return;
  const member = new MemberProcess({
    name: "m",
    dir,
    clientPort: await freePort(),
    peerPort: await freePort(),
  });
  member.start(flagsOf([member]));
  await member.ready();
  for (const signal of harmlessSignals) {
    member.signal(signal);
    await member.put("last", signal);
  }
  await member.stop();
  assert.match(member.log(), /"received signal; shutting down","signal":"terminated"/);
  assert.doesNotMatch(member.log(), /[Dd]ebugger/);
});
