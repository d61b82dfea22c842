import assert from "node:assert/strict";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { eventually } from "../../../../src/lib/testing/eventually.ts";
import { Cluster } from "../../../framework/cluster/cluster.ts";
import type { ClusterMember, Settings } from "../../../framework/cluster/member.ts";
import { PeerNetwork } from "../../../framework/cluster/peer-network.ts";
import { SharedDatabase, type SharedDatabaseOptions } from "../../../framework/cluster/shared-database.ts";
import { withTimeout } from "../../../framework/report.ts";
import type { Part } from "../part.ts";
import { retried } from "./client.ts";

export interface Check extends SharedDatabaseOptions {
  readonly name: string;
  /** The number of members at the start. */
  readonly size: number;
  /** Whether peer traffic passes through `SharedLogCluster.network`. */
  readonly hasNetwork?: boolean;
  run(scene: SharedLogCluster): Promise<void>;
}

const checkTimeoutMs = 300_000;
/** Only the recovery from lost writes takes the revision this high. */
export const jumpedRevision = 1_000_000_000;

export class SharedLogCluster {
  readonly database: SharedDatabase;
  readonly cluster: Cluster;
  readonly network: PeerNetwork;
  readonly dir: string;

  constructor(database: SharedDatabase, cluster: Cluster, network: PeerNetwork, dir: string) {
    this.database = database;
    this.cluster = cluster;
    this.network = network;
    this.dir = dir;
  }

  /**
   * Returns the leader and then the followers. With fewer than three members, ignore the rest of the tuple.
   */
  async roles(): Promise<[ClusterMember, ClusterMember, ClusterMember]> {
    const leader = await this.cluster.waitForLeader();
    const followers = this.cluster.members.filter((member) => member !== leader);
    return [leader, followers[0]!, followers[1]!];
  }

  /** Starts a member, by default a new one without data, and waits until it is healthy. */
  async start(member?: ClusterMember, settings: Settings = {}): Promise<ClusterMember> {
    const started = member ?? (await this.cluster.addMember());
    await this.cluster.startMember(started, "new", settings);
    await started.server!.ready(60_000, 10);
    return started;
  }

  /** Runs a script as the superuser on a connection that stays open, and returns that connection. */
  async hold(script: string): Promise<{ query(text: string): Promise<unknown> }> {
    const client = await this.database.primary.connect();
    await client.query(script);
    return client;
  }

  /** The process IDs of the members' backends on the primary that match a condition on pg_stat_activity. */
  async backends(condition: string): Promise<number[]> {
    const text = `SELECT pid FROM pg_stat_activity WHERE application_name = 'etclite:etclite' AND ${condition}`;
    return (await this.database.primary.sql<{ pid: number }>(text)).map(({ pid }) => pid);
  }

  waitForBackend(condition: string): Promise<void> {
    const exists = async () => (await this.backends(condition)).length > 0;
    return eventually(`a backend has ${condition}`, exists, { intervalMs: 50 });
  }

  /** Evaluates a numeric expression on the primary. */
  async select(expression: string): Promise<number> {
    const [row] = await this.database.primary.sql(`SELECT (${expression}) AS value`);
    return Number(row!["value"]);
  }

  /**
   * Asserts that each running member accepts a write and that all have the same history, and returns the
   * other keys. Unless `hasLostWrites`, also asserts that no member has reacted to a loss.
   */
  async agreedKeys({ hasLostWrites = false } = {}): Promise<Record<string, string>> {
    const members = this.cluster.members.filter(({ isUp }) => isUp);
    let revision = 0;
    for (const member of members) revision = await retried(() => member.client.put("probe", member.name));
    assert.equal(revision > jumpedRevision, hasLostWrites, `the revision is ${revision}`);
    const states = await Promise.all(
      members.map(async ({ client }) => {
        const { rows } = await retried(() => client.readAll(revision));
        return { rows, hash: await client.hashKv(revision) };
      }),
    );
    for (const { rows, hash } of states) {
      assert.equal(hash, states[0]!.hash, "HashKV differs");
      assert.ok(isDeepStrictEqual(rows, states[0]!.rows), "the keys differ");
    }
    return Object.fromEntries(
      states[0]!.rows.flatMap(({ key, value }) => (key === "probe" ? [] : [[key, value]])),
    );
  }
}

export function partOf(checks: readonly Check[]): Part {
  return async ({ report, binary, dir }) => {
    for (const [number, check] of checks.entries()) {
      await report.check(
        check.name,
        () => runCheck(check, binary(), join(dir, `${number}`)),
        2 * checkTimeoutMs,
      );
    }
  };
}

async function runCheck(check: Check, binary: string, dir: string): Promise<void> {
  const database = await SharedDatabase.start(check);
  const network = new PeerNetwork();
  let cluster: Cluster | undefined;
  try {
    cluster = await Cluster.start({
      binary,
      dir,
      size: check.size,
      ...(check.hasNetwork && { network }),
      settingsFor: (name) => database.settingsFor(name),
    });
    await withTimeout(
      check.run(new SharedLogCluster(database, cluster, network, dir)),
      checkTimeoutMs,
      "the check",
    );
    for (const { name, server } of cluster.members) {
      // A member that has exited by itself would otherwise just be left out of `agreedKeys`.
      assert.ok(!server?.exit?.status, `${name} has exited with status ${server?.exit?.status}`);
    }
  } catch (cause) {
    for (const { name, server } of cluster?.members ?? []) console.log(`${name}:\n${server?.logTail(10)}`);
    throw cause;
  } finally {
    await cluster?.close();
    await database.close();
  }
}
