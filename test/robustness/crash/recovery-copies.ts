/**
 * A stopped cluster with copies of its data directories from three points in time, from which any cell of the
 * table is built.
 */
import assert from "node:assert/strict";
import { cpSync, rmSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { Cluster } from "../../framework/cluster/cluster.ts";
import type { ClusterMember, Settings } from "../../framework/cluster/member.ts";
import { corruptText, databaseOf, removeSegments, segmentsOf } from "../../framework/corrupt-files.ts";

export type WalState = "intact" | "short" | "corrupt" | "missing";
export type DatabaseState = "intact" | "behind" | "corrupt" | "missing";

/**
 * The number of keys in a database that is behind, in a short WAL, before the corrupt WAL entry, and in all.
 */
export const keyCounts = { behind: 10, short: 15, corrupt: 17, all: 20 } as const;

const valueFor = (n: number): string => `value of key ${n}.`;

/** Posts to the JSON gateway. Rejects unless the call succeeds. */
export async function post(member: ClusterMember, path: string, body: object) {
  const options = { method: "POST", body: JSON.stringify(body), signal: AbortSignal.timeout(10_000) };
  const response = await fetch(`${member.url}/v3/${path}`, options);
  if (!response.ok) throw new Error(await response.text());
  return (await response.json()) as { header: { revision: string }; kvs?: { key: string; value: string }[] };
}

export const put = (member: ClusterMember, key: string, value = "") =>
  post(member, "kv/put", { key: btoa(key), value: btoa(value) });

/** Reads the keys, checks their values, and returns their number. */
export async function countKeys(member: ClusterMember, revision = 0): Promise<number> {
  const { kvs = [] } = await post(member, "kv/range", { key: btoa("k"), range_end: btoa("l"), revision });
  for (const { key, value } of kvs) assert.equal(atob(value), valueFor(Number(atob(key).slice(1))));
  return kvs.length;
}

export interface CopiesOptions {
  readonly binary: string;
  readonly dir: string;
  readonly size: number;
  readonly settings?: Settings;
  /** Whether the WAL's first entries, and those after the database that is behind, have been removed. */
  readonly isTrimmed?: boolean;
}

export class Copies {
  readonly cluster: Cluster;

  private constructor(cluster: Cluster) {
    this.cluster = cluster;
  }

  static async prepare({ isTrimmed, ...options }: CopiesOptions): Promise<Copies> {
    const trims = { "snapshot-count": 5, "snapshot-catchup-entries": 1, "max-wals": 1 };
    const timing = { "heartbeat-interval": 50, "election-timeout": 500, "strict-reconfig-check": false };
    const settings = { ...timing, ...(isTrimmed && trims), ...options.settings };
    const copies = new Copies(await Cluster.start({ ...options, settings }));
    const { members } = copies.cluster;
    let written = 0;
    for (const count of [keyCounts.behind, keyCounts.short, keyCounts.all]) {
      if (written > 0) await copies.startAll();
      await copies.cluster.ready();
      if (isTrimmed && count === keyCounts.short) await trim(members);
      while (written < count) await put(members[0]!, `k${++written}`, valueFor(written));
      for (const member of members) assert.equal(await countKeys(member), count);
      await Promise.all(members.map(({ server }) => server!.stop()));
      for (const { dataDir } of members) cpSync(dataDir, `${dataDir}.${count}`, { recursive: true });
    }
    return copies;
  }

  async startAll(members = this.cluster.members): Promise<void> {
    for (const member of members) await this.cluster.startMember(member);
  }

  /** Stops all members, and restores their intact data. */
  async reset(): Promise<void> {
    for (const member of this.cluster.members) {
      await member.kill();
      rmSync(member.server!.logFile, { force: true });
      replace(member, "", keyCounts.all);
    }
  }
}

/** Writes until every member has removed the segment that was its latest. */
async function trim(members: readonly ClusterMember[]): Promise<void> {
  const latest = members.map((member) => segmentsOf(member.dataDir).at(-1)!);
  const isTrimmed = async () => {
    await put(members[0]!, "padding", "x".repeat(1_000_000));
    return members.every((member, at) => !segmentsOf(member.dataDir).includes(latest[at]!));
  };
  await eventually("the WAL is trimmed", isTrimmed, { timeoutMs: 60_000, intervalMs: 100 });
}

/** Replaces `path` in the data directory by its copy from when there were `count` keys. */
export function replace({ dataDir }: ClusterMember, path: string, count: number): void {
  rmSync(join(dataDir, path), { recursive: true, force: true });
  cpSync(join(`${dataDir}.${count}`, path), join(dataDir, path), { recursive: true });
}

export function applyFaults(member: ClusterMember, wal: WalState, database: DatabaseState): void {
  if (wal === "short") replace(member, "member/wal", keyCounts.short);
  if (wal === "corrupt") corruptText(segmentsOf(member.dataDir), valueFor(keyCounts.corrupt + 1));
  if (wal === "missing") removeSegments(member.dataDir);
  const store = join(member.dataDir, "member", "snap", "etclite", "store");
  if (database === "behind") replace(member, "member/snap/etclite/store", keyCounts.behind);
  if (database === "corrupt") corruptText(databaseOf(member.dataDir), valueFor(3));
  if (database === "missing") rmSync(store, { recursive: true });
}
