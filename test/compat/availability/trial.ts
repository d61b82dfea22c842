/** One trial: a new cluster of three members, the clients of each library, and one fault. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { Cluster } from "../../framework/cluster/cluster.ts";
import type { ClusterMember } from "../../framework/cluster/member.ts";
import { PausableDisk } from "../../framework/cluster/pausable-disk.ts";
import { PeerNetwork } from "../../framework/cluster/peer-network.ts";
import { type Event, eventOf } from "../../framework/test-client.ts";
import { startBalancer } from "./balancer.ts";
import { ClientProcess } from "./client-process.ts";
import {
  type ClientRecord,
  type Counts,
  callsOf,
  countClient,
  hasFailed,
  type Period,
  sumCounts,
  timeoutMs,
} from "./counts.ts";
import { diskBytes, type Fault, makeLeader, type Site } from "./faults.ts";
import type { Library } from "./libraries.ts";
import { nowMs } from "./workload.ts";

export interface TrialOptions {
  readonly dir: string;
  /** The server of this trial. */
  readonly binary: string;
  readonly etcdBinary: string;
  readonly libraries: readonly Library[];
  /** The time between a client's calls. */
  readonly intervalMs: number;
}

export interface LibraryResult {
  readonly library: Library;
  readonly records: readonly ClientRecord[];
  readonly counts: Counts;
}

/**
 * Per library. If each picks a member at random, the victim has one of their watches in 97% of the trials.
 */
const earlyClientCount = 9;
/** These connect during the fault. */
const lateClientCount = 3;
const ttlSeconds = 10;
/** The time that a victim has to notice a fault. */
const noticeMs = 10_000;
/**
 * How long the fault lasts after that. It exceeds `timeoutMs`, or the repair would rescue all calls that
 * hang.
 */
const noticedMs = 10_000;
const recoveryMs = 2_000;
/**
 * clientv3 first renews a client's further leases up to 500 ms after their grant. It gives up one whose first
 * renewal takes 5 s.
 */
const firstRenewalMs = 1_000;

/**
 * Resolves to a result for each library, in the order of `options.libraries`. Also writes them to
 * `results.json`.
 */
export async function runTrial(fault: Fault, options: TrialOptions): Promise<LibraryResult[]> {
  const { dir, libraries, intervalMs } = options;
  await using cleanup = new AsyncDisposableStack();
  const site = await startSite(fault, options, cleanup);

  const hasWaiters = fault.followsCompaction === true;
  const processes: ClientProcess[] = [];
  for (const library of libraries) {
    const { urls } = site.cluster;
    const endpoints = library.balancer ? [await startBalancer(library.balancer, urls, dir, cleanup)] : urls;
    const clients = new ClientProcess(library, { endpoints, intervalMs, timeoutMs, ttlSeconds, hasWaiters });
    cleanup.defer(() => clients.kill());
    processes.push(clients);

    // Processes that load at the same time slow each other's first calls. Clients that are added meanwhile
    // would make theirs in step.
    await clients.addClients(1);
    await clients.untilAllReport("lock");
  }
  await Promise.all(processes.map(startEarlyClients));
  for (const clients of processes) assertUndisturbed(clients, options.binary);

  if (hasWaiters) await sleep(firstRenewalMs);
  const compacted = fault.followsCompaction ? await compactHistory(site.victim) : [];
  const noticed: Period = { fromMs: 0, toMs: 0 };
  await fault.apply(site, async () => {
    await sleep(noticeMs);
    noticed.fromMs = nowMs();
    const connecting = processes.map((clients) => clients.addClients(lateClientCount));
    await Promise.all([...connecting, sleep(noticedMs), fault.isSickState && assertSick(site.victim)]);
    noticed.toMs = nowMs();
  });

  await Promise.all(site.cluster.members.map((member) => member.ready()));
  await sleep(recoveryMs);
  await Promise.all(processes.map((clients) => clients.stopCalls()));

  const history = await readHistory(await site.cluster.waitForLeader(), compacted);
  const collect = () => processes.map((clients) => resultOf(clients, history, noticed));
  const areEventsMissing = () => collect().some(({ counts }) => counts["missed events"] > 0);
  const deadlineMs = nowMs() + timeoutMs;
  while (areEventsMissing() && nowMs() < deadlineMs) await sleep(500);

  const results = collect();
  const withoutLeases = (name: string, value: unknown) => (name === "lease" ? undefined : value);
  writeFileSync(join(dir, "results.json"), JSON.stringify({ noticed, results }, withoutLeases));
  return results;
}

export async function startSite(
  fault: Fault,
  { dir, binary, etcdBinary }: Pick<TrialOptions, "dir" | "binary" | "etcdBinary">,
  cleanup: AsyncDisposableStack,
): Promise<Site> {
  const network = new PeerNetwork();
  const cluster = await Cluster.create({ dir, binary, size: 3, network, diskBytes: fault.diskBytes });
  const leader = cluster.members[0]!;
  const victim = fault.hitsLeader ? leader : cluster.members[2]!;
  if (fault.isMixed) leader.binary = etcdBinary;

  const pausableDisk = fault.needsPausableDisk
    ? await PausableDisk.mount(victim.dataDir, diskBytes)
    : undefined;
  cleanup.defer(() => pausableDisk?.discard());
  cleanup.use(cluster);

  // etcd has no such setting, and ignores it.
  const limit = fault.memoryLimitBytes ? { "memory-limit": String(fault.memoryLimitBytes) } : {};
  for (const member of cluster.members)
    await cluster.startMember(member, "new", member === victim ? limit : {});
  await cluster.ready();
  await cluster.learnIds();
  await makeLeader(cluster, leader);
  return { cluster, network, victim, pausableDisk };
}

async function startEarlyClients(clients: ClientProcess): Promise<void> {
  await clients.addClients(earlyClientCount - 1);
  await clients.untilAllReport("lock");
  await clients.untilAllReport("event");
}

/** Failures that the fault has not caused would make the comparison meaningless. */
function assertUndisturbed(clients: ClientProcess, binary: string): void {
  const calls = [...clients.observations.values()].flatMap((observations) => callsOf({ observations }));
  const failed = calls.find(hasFailed);
  assert.ok(
    !failed,
    `a call to ${binary} failed before the fault; if the host is overloaded, lower --parallel: ${JSON.stringify(failed)}`,
  );
}

export function assertSick({ client, binary }: ClusterMember): Promise<void> {
  return assert.rejects(client.put("probe", "", { timeoutMs }), `the fault had no effect on ${binary}`);
}

/** Compacts at the current revision, and returns the changes up to it. */
async function compactHistory(member: ClusterMember): Promise<Event[]> {
  const history = await readHistory(member, []);
  await member.client.compact(lastRevisionOf(history));
  return history;
}

const lastRevisionOf = (history: readonly Event[]) => history.at(-1)?.revision ?? 0;

/** Returns all changes that the cluster has applied, starting with the `compacted` ones. */
async function readHistory({ client }: ClusterMember, compacted: readonly Event[]): Promise<Event[]> {
  const lastRevision = await eventually("the cluster accepts a write", () => client.put("end", ""), {
    retryOnError: true,
  });
  const history = [...compacted];
  const watch = client.watchAll(lastRevisionOf(compacted) + 1, ({ events }) =>
    history.push(...events.map(eventOf)),
  );
  await eventually("the history is read", () => lastRevisionOf(history) >= lastRevision);
  watch.cancel();
  return history;
}

function resultOf(clients: ClientProcess, history: readonly Event[], noticed: Period): LibraryResult {
  const deletions = history.filter(({ value }) => value === undefined);
  const records = [...clients.observations].map(([key, observations]) => ({
    observations,
    applied: history.filter((event) => event.key === key),
    wasLockDeleted: deletions.some((event) => event.key.startsWith(`${key}/lock`)),
  }));
  const counts = sumCounts(records.map((record) => countClient(record, noticed)));
  return { library: clients.library, records, counts };
}
