/**
 * Observes a well-behaved client while another process loads the leader of three members. The suite checks
 * the outcome, and bench/abuse.ts compares the latency with etcd's.
 */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { setPriority } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Client } from "../../../src/client/client.ts";
import { authEnable, authenticate, userAdd, userGrantRole } from "../../../src/client/methods/auth.ts";
import { put, range } from "../../../src/client/methods/kv.ts";
import { leaseGrant, leaseTimeToLive } from "../../../src/client/methods/lease.ts";
import { status } from "../../../src/client/methods/maintenance.ts";
import { encode } from "../../../src/codec/messages.ts";
import { killOnExit } from "../../framework/exec.ts";
import { GrpcClient } from "../../framework/grpc-client.ts";
import { httpGet } from "../../framework/http.ts";
import { freePort } from "../../framework/ports.ts";
import { ServerProcess } from "../../framework/server-process.ts";
import { peakDuring } from "../load/memory/peak.ts";
import { largeKey, patterns, type Target } from "./patterns.ts";

export const memoryLimitMiB = 128;

/** A script that loads the leader until it is killed. It prints a line once it has reached its full rate. */
export interface Load {
  readonly script: string;
  /** They follow the first argument, which is the `Target` as JSON. */
  readonly args?: readonly string[];
  /** The nice value of its process. By default, it inherits that of the members. */
  readonly niceness?: number | undefined;
}

/** The load of the named `patterns`. */
export const attackOf = (names: readonly string[]): Load => ({
  script: join(import.meta.dirname, "attack.ts"),
  args: names,
});

/**
 * All patterns at once. They have a low priority, because real clients would not take CPU time from the
 * members' host. A single pattern needs little, and a busy host must not weaken it.
 */
export const combinedAttack: Load = { ...attackOf(Object.keys(patterns)), niceness: 10 };

export interface Outcome {
  /** One message for each call that failed and for each lease that was lost. */
  readonly failures: readonly string[];
  readonly hasLeaderChanged: boolean;
  /** The highest anonymous memory of any member; NaN if one has died. */
  readonly peakBytes: number;
  /** The latency of small puts and gets, including those that failed. */
  readonly p99Ms: number;
  readonly slowestMs: Readonly<Record<"small" | "put" | "list" | "health", number>>;
}

interface Member {
  readonly server: ServerProcess;
  readonly metricsPort: number;
}

/** Three members with authentication, and with the keys that the patterns read. */
export class TrialCluster {
  readonly #members: readonly Member[];
  readonly #token: string;

  private constructor(members: readonly Member[], token: string) {
    this.#members = members;
    this.#token = token;
  }

  /** `binary` is etclite or etcd. */
  static async start(binary: string, dir: string, flags: readonly string[]): Promise<TrialCluster> {
    const peerPorts = [await freePort(), await freePort(), await freePort()];
    const cluster = peerPorts.map((port, at) => `m${at}=http://127.0.0.1:${port}`).join();

    const members: Member[] = [];
    for (const [at, peerPort] of peerPorts.entries()) {
      const metricsPort = await freePort();
      const own = [`--name=m${at}`, `--listen-metrics-urls=http://127.0.0.1:${metricsPort}`];
      const all = [...own, `--initial-cluster=${cluster}`, "--auth-token-ttl=3600", ...flags];
      const server = await ServerProcess.start({ binary, dir: join(dir, `m${at}`), peerPort, flags: all });
      members.push({ server, metricsPort });
    }

    try {
      await Promise.all(members.map(({ server }) => server.ready()));
      return new TrialCluster(members, await prepare(members[0]!.server.url));
    } catch (error) {
      await killAll(members);
      throw error;
    }
  }

  /**
   * Observes the well-behaved client from the start of `load` until `durationMs` after it has reached its
   * full rate.
   * @throws Error if the load's process exits, or if a member does not report its status.
   */
  async run({ script, args = [], niceness }: Load, durationMs: number): Promise<Outcome> {
    const before = await this.#leadership();
    const leader = this.#members[before.at]!;
    const { clientPort, peerPort } = leader.server;
    const target: Target = { clientPort, peerPort, metricsPort: leader.metricsPort, token: this.#token };

    const child = spawn(process.execPath, [script, JSON.stringify(target), ...args], {
      stdio: ["ignore", "pipe", "inherit"],
    });
    killOnExit(child);
    if (niceness !== undefined) setPriority(child.pid!, niceness);

    const end = new AbortController();
    const exited = once(child, "exit").finally(() => end.abort());
    child.stdout.once("data", () => setTimeout(() => end.abort(), durationMs));

    const observed = await this.#observe(leader, end.signal);
    assert.equal(child.exitCode ?? child.signalCode, null, "the load has stopped");
    child.kill("SIGKILL");
    await exited;

    const after = await this.#leadership();
    return { ...observed, hasLeaderChanged: after.at !== before.at || after.term !== before.term };
  }

  close(): Promise<void> {
    return killAll(this.#members);
  }

  async #leadership(): Promise<{ at: number; term: bigint | undefined }> {
    const statusOf = ({ server }: Member) => {
      const client = new Client({ endpoints: [server.url], token: this.#token });
      return client.unary(status, {}).finally(() => client.close());
    };
    const all = await Promise.all(this.#members.map(statusOf));
    const at = all.findIndex(({ header, leader }) => header?.member_id === leader);
    return { at, term: all[at]?.raftTerm };
  }

  /** Runs the well-behaved client until `signal` aborts. Its calls to the leader are not retried. */
  async #observe({ server, metricsPort }: Member, signal: AbortSignal) {
    const token = this.#token;
    const failures: string[] = [];
    const recordFailure = (what: string) => (error: Error) => failures.push(`${what}: ${error.message}`);
    const timed = (what: string, pauseMs: number, work: () => Promise<unknown>) =>
      repeat(signal, pauseMs, () => work().catch(recordFailure(what)));

    const call = (client: GrpcClient, { path }: { path: string }, request: Uint8Array) =>
      client.unary(path, request, 15_000, { token });
    const callOnNewConnection = (method: { path: string }, request: Uint8Array) => {
      const client = new GrpcClient(server.url);
      return call(client, method, request).finally(() => client.close());
    };

    const key = Buffer.from("small");
    const smallPut = encode(put.request, { key, value: key });
    const get = encode(range.request, { key });
    const largePut = encode(put.request, { key: largeKey, value: randomBytes(1_000_000) });
    const list = encode(range.request, { key: Buffer.from("list/"), range_end: Buffer.from("list0") });

    const small = new GrpcClient(server.url);
    let count = 0;
    const putOrGet = () => (count++ % 2 === 0 ? call(small, put, smallPut) : call(small, range, get));
    const checkHealth = async () => {
      for (const port of [server.clientPort, metricsPort])
        assert.equal((await httpGet(port, "/health", 5_000)).status, 200);
    };

    const servers = this.#members.map((member) => member.server);
    const work = Promise.all([
      timed("small put or get", 5, putOrGet),
      timed("put of 1 MB", 2_000, () => callOnNewConnection(put, largePut)),
      timed("list of 4 MB", 2_300, () => callOnNewConnection(range, list)),
      timed("health check", 500, checkHealth),
      ...servers.map(({ url }) => holdLease(url, token, signal).catch(recordFailure("lease"))),
    ]);
    const peakBytes = await peakDuring(servers, () => work);
    const [smalls, puts, lists, probes] = await work;
    small.close();

    const slowestMs = {
      small: smalls.at(-1)!,
      put: puts.at(-1)!,
      list: lists.at(-1)!,
      health: probes.at(-1)!,
    };
    return { failures, peakBytes, p99Ms: smalls[Math.floor(smalls.length * 0.99)]!, slowestMs };
  }
}

async function killAll(members: readonly Member[]): Promise<void> {
  await Promise.all(members.map(({ server }) => server.kill()));
}

/** Writes the lists, enables authentication, and returns root's token. */
async function prepare(url: string): Promise<string> {
  const client = new Client({ endpoints: [url] });
  const value = randomBytes(50_000);
  for (let at = 0; at < 480; at++)
    await client.unary(put, { key: Buffer.from(`${at < 400 ? "big" : "list"}/${at}`), value });
  await client.unary(put, { key: largeKey, value: randomBytes(1_000_000) });

  const root = { name: "root", password: "secret" };
  await client.unary(userAdd, root);
  await client.unary(userGrantRole, { user: root.name, role: "root" });
  await client.unary(authEnable, {});
  const { token } = await client.unary(authenticate, root);
  client.close();
  return token;
}

/** Calls `work` with pauses until `signal` aborts, and resolves to the sorted durations in milliseconds. */
async function repeat(signal: AbortSignal, pauseMs: number, work: () => Promise<unknown>): Promise<number[]> {
  const durations: number[] = [];
  while (!signal.aborted) {
    const startMs = performance.now();
    await work();
    durations.push(performance.now() - startMs);
    await sleep(pauseMs, undefined, { signal }).catch(() => {});
  }
  return durations.sort((a, b) => a - b);
}

/** Keeps a lease of 3 s alive through the member at `url` until `signal` aborts. Rejects if it is lost. */
async function holdLease(url: string, token: string, signal: AbortSignal): Promise<void> {
  const client = new Client({ endpoints: [url], token });
  const renewals = new GrpcClient(url);
  try {
    const { ID } = await client.unary(leaseGrant, { TTL: 3n });
    const stream = renewals.call("/etcdserverpb.Lease/LeaseKeepAlive", () => {}, { token });
    await repeat(signal, 1_000, async () => stream.send(encode("LeaseKeepAliveRequest", { ID })));
    assert.ok((await client.unary(leaseTimeToLive, { ID })).TTL >= 0n, "it was lost");
  } finally {
    client.close();
    renewals.close();
  }
}
