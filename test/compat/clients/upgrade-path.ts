/**
 * Rolling upgrade of a cluster under write load: from etcd 3.4 through 3.5 and 3.6 to the binary under test,
 * and on to etcd 3.7. After each step, every member must have all acknowledged writes.
 */
import { renameSync } from "node:fs";
import { Cluster } from "../../framework/cluster/cluster.ts";
import { mustExec } from "../../framework/exec.ts";
import { postJson } from "../../framework/http.ts";
import { assertNothingLost, type JsonRange, Ledger, revisionsOf } from "../../framework/ledger.ts";
import { tool } from "../../framework/tools.ts";
import type { MigrationSuite } from "./migration.ts";

const base64 = (text: string) => Buffer.from(text).toString("base64");
/** Interval between writes. The load only needs to be continuous, not heavy. */
const everyMs = 5;
/**
 * Small, so that Raft snapshots are taken during the upgrade. etcd 3.4 writes a v2 API request to its log for
 * every health check, and 3.6 exits if it finds one after the last snapshot, so 3.5 must take a snapshot
 * first.
 */
const snapshotCount = 100;

export async function upgradePathChecks({ binary, dir, report }: MigrationSuite): Promise<void> {
  await report.check(
    "an etcd 3.4 cluster upgrades through 3.5, 3.6 and etclite to 3.7 without losing acknowledged writes",
    async () => {
      const old = await Promise.all(
        (["etcd-3.4", "etcd-3.5", "etcd-3.6"] as const).map((name) => tool(name)),
      );
      const flags = [`--snapshot-count=${snapshotCount}`];
      const cluster = await Cluster.start({ binary: old[0], dir, size: 3, flags });
      const upgrade = new RollingUpgrade(cluster);
      for (const serverBinary of [...old.slice(1), binary]) await upgrade.moveTo(serverBinary);
      // etcd 3.7 needs the WAL and database in its own format.
      await upgrade.moveTo(await tool("etcd"), (data) => exportInPlace(binary, data));
      await upgrade.end();
    },
    300_000,
  );
}

/** Replaces an etclite data directory with its export in etcd's format. */
export async function exportInPlace(binary: string, data: string): Promise<void> {
  await mustExec(binary, ["utl", "export", `--to-etcd=${data}.back`, `--data-dir=${data}`], {});
  renameSync(data, `${data}.etclite`);
  renameSync(`${data}.back`, data);
}

class RollingUpgrade {
  readonly #cluster: Cluster;
  readonly #ledger = new Ledger();
  readonly #load: Promise<void>;
  #isStopped = false;

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
    this.#load = this.#write();
  }

  /** Restarts the members one at a time with another binary. */
  async moveTo(binary: string, between?: (data: string) => Promise<void>): Promise<void> {
    for (const at of this.#cluster.members.keys()) {
      await this.#cluster.restart(at, binary, between);
      await this.#checkAll();
    }
    // Wait for enough writes to trigger a snapshot on every member.
    await this.#ledger.progress(2 * snapshotCount);
    await this.#checkAll();
  }

  async end(): Promise<void> {
    this.#isStopped = true;
    await this.#load;
    await this.#checkAll();
    await this.#cluster.stop();
  }

  /** Writes each key once, rotating through the members. */
  async #write(): Promise<void> {
    for (let i = 0; !this.#isStopped; i++) {
      const key = `key ${i}`;
      const { members } = this.#cluster;
      const { clientPort } = members[i % members.length]!;
      const put = postJson<{ header: { revision: string } }>(clientPort, "/v3/kv/put", {
        key: base64(key),
        value: base64(`${i}`),
      });
      // The outcome of a failed put is unknown, so it is not checked.
      await put.then(
        ({ header }) => this.#ledger.acknowledge(key, Number(header.revision)),
        () => {},
      );
      await new Promise((resolve) => setTimeout(resolve, everyMs));
    }
  }

  /** Asserts that every member has all writes acknowledged so far. */
  async #checkAll(): Promise<void> {
    const acknowledged = this.#ledger.permanent;
    const all = { key: base64("\0"), range_end: base64("\0"), keys_only: true };
    for (const { clientPort } of this.#cluster.members) {
      const stored = revisionsOf(await postJson<JsonRange>(clientPort, "/v3/kv/range", all));
      assertNothingLost(stored, acknowledged);
    }
  }
}
