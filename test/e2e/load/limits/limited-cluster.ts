/** Starts members with a memory limit, and turns the exit of one into a failure that names it. */
import assert from "node:assert/strict";
import { mkdtempSync } from "node:fs";
import { join } from "node:path";
import { Cluster } from "../../../framework/cluster/cluster.ts";
import type { ClusterMember } from "../../../framework/cluster/member.ts";
import { httpGet } from "../../../framework/http.ts";
import { withTimeout } from "../../../framework/report.ts";
import { describeExit } from "../../../framework/server-process.ts";
import { MiB } from "../memory/peak.ts";
import { confine } from "./cgroup.ts";

/** Detects a hang. */
const timeoutMs = 60_000;

export interface LimitedOptions {
  readonly binary: string;
  /** The parent of the cluster's directory. */
  readonly dir: string;
  readonly limitMiB: number;
  /** Passes the limit as `--memory-limit`. By default, each member has a cgroup of its own, if possible. */
  readonly isUnconfined?: boolean;
  readonly size?: number;
  readonly flags?: readonly string[];
}

export async function startLimited(options: LimitedOptions): Promise<Cluster> {
  const { binary, limitMiB, isUnconfined, size = 1, flags = [] } = options;
  const dir = mkdtempSync(join(options.dir, `${limitMiB}MiB-`));

  const flagsOf = (member: ClusterMember) => {
    const limit = member.binary === binary ? [`--memory-limit=${limitMiB}MiB`] : [];
    return [...flags, ...limit, `--audit-log=${join(dir, member.name, "audit.log")}`];
  };
  const cluster = await Cluster.create({ binary, dir, size, flags: flagsOf });

  for (const member of isUnconfined ? [] : cluster.members) {
    const script = confine(binary, limitMiB * MiB, dir);
    if (script === undefined) console.log("no memory cgroup can be created, so only samples check the limit");
    else member.binary = script;
  }

  await cluster.startAll();
  return cluster;
}

/** The error for a member that the suite has not stopped. */
export class MemberExitedError extends Error {}

/**
 * Runs `work`, during which `members` must stay alive.
 * @throws MemberExitedError if one has exited, instead of the error that its exit has caused in `work`.
 */
export async function whileAlive<T>(members: readonly ClusterMember[], work: () => Promise<T>): Promise<T> {
  const servers = members.map(({ server }) => server!);
  const firstExit = Promise.race(servers.map(({ exited }) => exited));
  try {
    return await Promise.race([work(), firstExit.then(() => assert.fail("a member has exited"))]);
  } finally {
    await Promise.all(members.map(assertAlive));
  }
}

async function assertAlive({ name, server, clientPort }: ClusterMember): Promise<void> {
  // A call can lose its connection before the exit of the process is reported.
  const response = await httpGet(clientPort, "/version", timeoutMs).catch(() => undefined);
  if (response === undefined) await withTimeout(server!.exited, timeoutMs, `the unreachable ${name}`);
  if (server!.exit === undefined) return;

  throw new MemberExitedError(`${name} has exited with ${describeExit(server!.exit)}\n${server!.logTail(3)}`);
}
