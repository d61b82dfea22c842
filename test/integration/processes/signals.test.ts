import assert from "node:assert/strict";
import { mkdtempSync, renameSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, it } from "node:test";
import { harmlessSignals } from "../../../src/lib/runtime/process/harmless-signals.ts";
import { flagsOf } from "../../framework/cluster/cluster.ts";
import { ClusterMember } from "../../framework/cluster/member.ts";

const dir = mkdtempSync(join(tmpdir(), "etclite-signals-"));
after(() => rmSync(dir, { recursive: true, force: true }));

it("a server keeps running after signals that it ignores", {
  timeout: 120_000,
  skip: process.platform === "win32" && "needs POSIX signals",
}, async () => {
  const member = await ClusterMember.create("m", { dir });
  member.start(flagsOf([member]));
  await member.ready();
  for (const signal of harmlessSignals) {
    member.signal(signal);
    await member.postPut("last", signal);
  }
  await member.stop();
  assert.match(member.log(), /"received signal; shutting down","signal":"terminated"/);
  assert.doesNotMatch(member.log(), /[Dd]ebugger/);
});

it("a server does not report an error during shutdown as a failed start", {
  timeout: 120_000,
  skip: process.platform === "win32" && "needs POSIX signals",
}, async () => {
  const member = await ClusterMember.create("moved", { dir });
  member.start(flagsOf([member]));
  await member.ready();

  renameSync(join(member.dataDir, "member"), join(member.dataDir, "old"));
  member.signal("SIGTERM");
  assert.equal(await member.exited, 1);
  assert.match(member.log(), /"fatal error; stopping the server".*was moved, deleted or replaced/);
  assert.doesNotMatch(member.log(), /failed to start etcd/);
});
