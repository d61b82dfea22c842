/**
 * Stalls the leader's disk in a three-member cluster. Its peers must keep serving, and renewed leases must
 * survive.
 */
import { join } from "node:path";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { Cluster } from "../../framework/cluster/cluster.ts";
import { Api } from "./api.ts";
import { DiskStall, filesOf } from "./disk-stall.ts";
import { type KillOptions, sleep } from "./kill-trials.ts";
import { WrongDataError } from "./model.ts";

const leaseId = 77n;
const ttlSeconds = 5;
const writers = 12;

export async function leaderStalls(options: Pick<KillOptions, "binary" | "dir">, ms: number): Promise<void> {
  const dir = join(options.dir, "three");
  const cluster = await Cluster.start({ binary: options.binary, dir, size: 3 });
  try {
    const leader = await cluster.waitForLeader();
    const others = cluster.members.filter((member) => member !== leader);
    const apis = others.map(({ url }) => new Api(url));
    const one = apis[0] as Api;
    await one.grant(ttlSeconds, leaseId);
    await one.change([{ key: "leased", value: "yes", lease: leaseId }]);
    const { pid, dataDir } = leader.server!;
    const stopping = { now: false };
    const written = new Map<string, string>();
    const load = [renewals(one, stopping), ...Array.from({ length: writers }, (_, i) => write(i))];
    const all = Promise.all(load);
    all.catch(() => undefined); // awaited below
    const traceFile = join(options.dir, "strace");
    const stall = await DiskStall.begin({ pid, files: filesOf(dataDir, ["log"]), traceFile });
    await sleep(ms);
    const now = await cluster.leader();
    await stall.end();
    stopping.now = true;
    await all;
    if (now === undefined || now === leader)
      throw new Error(`expected a new leader after ${ms} ms, got ${now?.name ?? "none"}`);
    for (const { url } of cluster.members) await has(url, written);
    for (const api of apis) api.close();

    async function write(index: number): Promise<void> {
      const api = apis[index % apis.length] as Api;
      for (let count = 0; !stopping.now; count++) {
        const [key, value] = [`key${index}`, `${count}`];
        await api.change([{ key, value, lease: 0n }]);
        written.set(key, value);
      }
    }
  } finally {
    await cluster.close();
  }
}

/** Renews the lease once per second and fails if it is ever reported as expired. */
async function renewals(api: Api, stopping: { now: boolean }): Promise<void> {
  while (!stopping.now) {
    if ((await api.renew(leaseId)) <= 0) throw new WrongDataError("lease expired despite continuous renewal");
    await sleep(1_000);
  }
}

/** Checks that a member has every acknowledged write, even if it has to catch up first. */
async function has(url: string, written: ReadonlyMap<string, string>): Promise<void> {
  const api = new Api(url);
  try {
    await eventually(
      `${url} responds`,
      () =>
        api.revision().then(
          () => true,
          () => false,
        ),
      { timeoutMs: 20_000, intervalMs: 200 },
    );
    if ((await api.getRow("leased")) === undefined)
      throw new WrongDataError("key of a renewed lease is missing");
    for (const [key, value] of written) {
      const row = await api.getRow(key);
      if (row?.value !== value)
        throw new WrongDataError(`${key} is ${row?.value} at ${url}, but ${value} was acknowledged`);
    }
  } finally {
    api.close();
  }
}
