/** A lagging member receives the leader's snapshot, and survives a crash at any point of the installation. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { finish } from "../../../src/lib/steps.ts";
import type { Wal } from "../../../src/storage/wal/wal.ts";
import type { SimMember } from "../world/sim-member.ts";
import { behindName, withOneBehind } from "./one-behind.ts";

const limitMs = 120_000;

function hashOf({ server }: SimMember): number {
  return finish(server!.store.hashByRevision(0)).hash;
}

const indexOf = ({ server }: SimMember): number => server?.machine.appliedIndex ?? 0;

/**
 * The transfer takes only a few milliseconds, and starts at the first heartbeat after the network has healed.
 */
async function beforeTransfer() {
  let isSending = false;
  const log = (line: string) => {
    isSending ||= line.includes("sending merged snapshot");
  };
  const { cluster, behind } = await withOneBehind({ log });

  const healUntilSending = async () => {
    isSending = false;
    cluster.network.heal();
    while (!isSending) await cluster.run(0.5);
  };
  return { cluster, behind, healUntilSending };
}

describe("a snapshot between members", () => {
  it("transfers keys, leases and members", { timeout: limitMs }, async () => {
    const lines: string[] = [];
    const { cluster, client, behind, lease } = await withOneBehind({ log: (line) => lines.push(line) });
    cluster.network.heal();
    await cluster.until("all to be equal", () => indexOf(behind) === indexOf(cluster.leader!));
    assert.ok(lines.some((line) => line.includes("applied snapshot")));
    assert.equal(hashOf(behind), hashOf(cluster.leader!));
    assert.ok(behind.server!.lessor.has(lease as never));
    assert.equal(behind.server!.cluster.members().length, 3);
    assert.equal(await client.get(behind, "k7"), "x".repeat(50));
    // The member can become the leader with the installed state.
    await client.call(cluster.leader!, "moveLeader", { targetID: behind.id! });
    await client.put(behind, "after", "1");
    assert.equal(await client.get(behind, "after"), "1");
    assert.ok((await client.call(behind, "timeToLive", { ID: lease })).TTL > 900n);
  });

  it("is installed at the next start after a crash just after its WAL record", async () => {
    const lines: string[] = [];
    let crashes = 0;
    const { cluster, behind } = await withOneBehind({
      log: (line) => lines.push(line),
      hooks: { wrapWal: (wal, member) => (member.name === behindName ? crashingAt(wal, member) : wal) },
    });
    /**
     * Wraps the WAL so that power fails after it writes the record of a snapshot that is ahead of the log,
     * but before that write is acknowledged.
     */
    function crashingAt(wal: Wal, member: SimMember): Wal {
      let last = 0;
      return {
        get sizeBytes() {
          return wal.sizeBytes;
        },
        save(batch, done) {
          const isBeyond = crashes === 0 && last > 0 && (batch.snapshot?.index ?? 0) > last;
          last = batch.entries.at(-1)?.index ?? last;
          wal.save(batch, (error) => {
            if (!isBeyond) return done(error);
            crashes++;
            member.crash("power");
            cluster.events.after(50, () => member.start());
          });
        },
        release: (index, keep) => wal.release(index, keep),
        close: () => wal.close(),
      };
    }
    assert.equal(behind.name, behindName);
    cluster.network.heal();
    await cluster.until("the crash", () => crashes > 0);
    await cluster.until("all to be equal", () => indexOf(behind) === indexOf(cluster.leader!));
    assert.equal(hashOf(behind), hashOf(cluster.leader!));
    assert.ok(lines.some((line) => line.includes("completing interrupted snapshot installation")));
  });

  for (const kind of ["power", "kill", "SIGTERM"] as const) {
    const stepMs = kind === "kill" ? 0.5 : 0.4;
    it(`survives a process exit (${kind}) at any point`, { timeout: limitMs }, async () => {
      let wasInstalled = false;
      let crashes = 0;
      for (let crashMs = 0; !wasInstalled; crashMs += stepMs) {
        const { cluster, behind, healUntilSending } = await beforeTransfer();
        let isInstalled = false;
        const hub = behind.server!.watchHub;
        const restore = hub.restore.bind(hub);
        hub.restore = (store) => {
          isInstalled = true;
          restore(store);
        };
        await healUntilSending();
        await cluster.run(crashMs);
        // The old store is removed some time after the installation, and that can be interrupted too.
        wasInstalled = isInstalled && crashMs > 400;
        if (isInstalled) crashMs += 40;
        crashes++;
        if (kind === "SIGTERM") behind.stop();
        else behind.crash(kind);
        await cluster.until("the process to exit", () => !behind.isRunning);
        await cluster.run(50);
        behind.start();
        const isEqual = () => behind.isUp && indexOf(behind) === indexOf(cluster.leader!);
        await cluster.until(`all to be equal after an exit at ${crashMs} ms`, isEqual);
        assert.equal(hashOf(behind), hashOf(cluster.leader!), `exit at ${crashMs} ms`);
        assert.equal(behind.server!.store.revision, cluster.leader!.server!.store.revision);
      }
      assert.ok(crashes > 20, String(crashes));
    });
  }
});
