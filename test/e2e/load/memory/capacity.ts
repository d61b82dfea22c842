/**
 * Whatever etcd serves in N MiB of anonymous memory, etclite serves with a limit of N + 32 MiB. Each workload
 * grows until etclite rejects it, and then etcd gets as much. The full member must keep its clients and its
 * limit, and serve heavy load from new clients.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { ServerProcess } from "../../../framework/server-process.ts";
import { Fleet, type Workload } from "./fleet.ts";
import { MiB, peakDuring } from "./peak.ts";
import { listPages, writeObjects } from "./workloads.ts";

/** Runs `use` against a new server, and resolves to the server's highest anonymous memory in MiB. */
async function peakOf(
  binary: string,
  dir: string,
  flags: string[],
  use: (fleet: Fleet) => Promise<void>,
): Promise<number> {
  const server = await ServerProcess.ready({ binary, dir, flags: [...flags, "--bcrypt-cost=4"] });
  const fleet = new Fleet(server);
  try {
    const peakBytes = await peakDuring([server], () => use(fleet));
    return peakBytes / MiB;
  } finally {
    await server.kill();
    fleet.close();
  }
}

export async function checkCapacity(
  { binary, etcd, dir }: { readonly binary: string; readonly etcd: string; readonly dir: string },
  { batch, isReplaced, start }: Workload,
  limitMiB: number,
): Promise<void> {
  let rounds = 0;
  const ownMiB = await peakOf(
    binary,
    join(dir, "etclite"),
    [`--memory-limit=${limitMiB}MiB`],
    async (fleet) => {
      const { add, release } = await start(fleet);
      try {
        for (await add(0); fleet.lost === 0;) await add(++rounds);
      } catch (error) {
        if (!isReplaced) assert.match((error as Error).message, /--memory-limit/);
      }
      await release?.();
      if (fleet.token) await fleet.post("auth/disable", {});
      const clients = [fleet.connect(), fleet.connect()];
      await writeObjects(clients);
      await listPages(clients);
      if (!isReplaced) assert.equal(fleet.lost, 0, "admitted clients were disconnected");
    },
  );
  const etcdMiB = await peakOf(etcd, join(dir, "etcd"), [], async (fleet) => {
    const { add } = await start(fleet);
    for (let round = 0; round < rounds; round++) await add(round);
  });
  console.log(`capacity ${rounds * batch}; peak ${Math.ceil(ownMiB)} MiB; etcd ${Math.floor(etcdMiB)} MiB`);
  assert.ok(ownMiB < limitMiB, "anonymous memory exceeds the limit");
  assert.ok(etcdMiB + 32 >= limitMiB, "etcd serves more in 32 MiB less");
}
