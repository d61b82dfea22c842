/** Tests that a starting member gives no incorrect responses to early requests. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { freePort } from "../../support/ports.ts";
import { flagsOf, MemberProcess, startCluster } from "./member-process.ts";

const dir = mkdtempSync(join(tmpdir(), "etclite-first-"));
after(() => rmSync(dir, { recursive: true, force: true }));
const timeout = 120_000;

describe("a member", () => {
  it("is not healthy until the authentication requested by its flags is enabled", { timeout }, async () => {
    const flags = ["--enable-authorization"];
    const [member] = await startCluster({ dir: join(dir, "auth"), size: 1, flags });
    try {
      await assert.rejects(member!.put("a", "1"), /^Error: etcdserver: user name is empty$/);
    } finally {
      await member!.stop();
    }
  });

  it("that is joining serves no reads until it has caught up", { timeout }, async () => {
    const [first] = await startCluster({ dir: join(dir, "join"), size: 1 });
    const ports = { clientPort: await freePort(), peerPort: await freePort() };
    const second = new MemberProcess({ name: "second", dir: join(dir, "join"), ...ports });
    try {
      await first!.put("a", "1");
      await first!.call("cluster/member/add", { peerURLs: [second.peerUrl] });
      second.start(flagsOf([first!, second], ["--initial-cluster-state=existing"]));
      const read = { key: btoa("a"), serializable: true };
      let isReady = false;
      const ready = second.ready().then(() => {
        isReady = true;
      });
      while (!isReady) {
        const found = await second.call<{ count?: string }>("kv/range", read).catch((error: Error) => {
          if (error instanceof TypeError || "code" in error) return undefined;
          throw error;
        });
        if (found) assert.equal(found.count, "1");
        await new Promise((resolve) => setTimeout(resolve, 2));
      }
      await ready;
    } finally {
      await Promise.all([first!.stop(), second.stop()]);
    }
  });
});
