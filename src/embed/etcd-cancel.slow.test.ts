/** The `signal` of `Etcd.start` ends a start that waits for another host. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { type AddressInfo, createServer, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, it } from "node:test";
import { freePort } from "../../test/framework/ports.ts";
import { Etcd } from "./index.ts";

type Options = NonNullable<Parameters<typeof Etcd.start>[0]>;

/** Returns a member's settings from its own peer URL, and the URL of a host that never responds. */
type Settings = (own: string, silent: string) => Options;

const discovery: Settings = (_own, silent) => ({
  discoveryEndpoints: [silent],
  discoveryToken: "site",
  discoveryDialTimeoutMs: 3_600_000,
  discoveryRequestTimeoutMs: 3_600_000,
});

const waits: Readonly<Record<string, Settings>> = {
  "a discovery service": discovery,
  "its login to a discovery service": (own, silent) => ({ ...discovery(own, silent), discoveryUser: "a:b" }),
  "the cluster that it joins": (own, silent) => ({
    initialCluster: `a=${own},b=${silent}`,
    initialClusterState: "existing",
  }),
  "the peers of a new cluster": (own, silent) => ({ initialCluster: `a=${own},b=${silent}` }),
};

describe("a start that is canceled", () => {
  for (const [wait, settings] of Object.entries(waits)) {
    it(`reports no failure while it waits for ${wait}`, { timeout: 60_000 }, async () => {
      const dataDir = mkdtempSync(join(tmpdir(), "etclite-cancel-"));
      const stop = new AbortController();
      const reason = new Error("canceled");
      const sockets: Socket[] = [];
      const silent = createServer((socket) => {
        sockets.push(socket.on("error", () => {}));
        stop.abort(reason);
      });
      await once(silent.listen(0, "127.0.0.1"), "listening");

      const complaints: string[] = [];
      const onLog = (line: string) => {
        if (stop.signal.aborted && JSON.parse(line).level !== "info") complaints.push(line);
      };

      try {
        const own = `http://127.0.0.1:${await freePort()}`;
        const member = { name: "a", dataDir, listenPeerUrls: own, initialAdvertisePeerUrls: own };
        const others = settings(own, `http://127.0.0.1:${(silent.address() as AddressInfo).port}`);
        const started = Etcd.start({ ...member, ...others, onLog, signal: stop.signal });

        await assert.rejects(started, (error) => error === reason);
        assert.deepEqual(complaints, []);
      } finally {
        for (const socket of sockets) socket.destroy();
        silent.close();
        rmSync(dataDir, { recursive: true, force: true });
      }
    });
  }
});
