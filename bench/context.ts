/** Settings and helpers shared by all workloads. */
import { mkdirSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { ServerProcess } from "../test/framework/server-process.ts";
import type { CardSpeed } from "./card.ts";
import type { Results, SubjectName } from "./results.ts";

export interface Subject {
  readonly name: SubjectName;
  readonly binary: string;
  readonly flags?: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
}

export interface Context {
  readonly subjects: readonly Subject[];
  readonly results: Results;
  /** Parent of the servers' data directories. It should be on the disk to be measured. */
  readonly dir: string;
  readonly rounds: number;
  /** Number of keys for the workloads that use a large store. */
  readonly keys: number;
  /** Duration of the steady load on each server. */
  readonly minutes: number;
  /**
   * Multiplier for the number of requests in a throughput run, and for the keys that an application preloads.
   */
  readonly scale: number;
  /** A directory with Kubernetes binaries. If undefined, they are built from source. */
  readonly kubernetesDir: string | undefined;
  readonly applications: ApplicationOptions;
}

/** What it takes to measure the subjects in alternating rounds. */
export type RoundContext = Pick<Context, "subjects" | "results" | "rounds">;

/** A deployment on which application workloads run. */
export interface Shape {
  readonly title: string;
  readonly members: number;
  /** Whether clients and peers use TLS. */
  readonly tls: boolean;
  /** If set, each member has a simulated disk on which every sync takes this long. */
  readonly syncDelayMs?: number;
  /** If set, each member has a simulated SD card instead. */
  readonly card?: CardSpeed;
}

/** Settings of the `cold`, `applications`, `slow-disk` and `quiet` workloads. */
export interface ApplicationOptions {
  readonly workloads: readonly string[];
  /** Undefined selects the deployments whose results are published. */
  readonly shapes: readonly Shape[] | undefined;
  readonly warmUpSeconds: number;
  readonly seconds: number;
  /** Multiplier for value sizes. */
  readonly valueScale: number;
  /** One-way latency between members. */
  readonly peerLatencyMs: number;
  /** Additional flags for both servers. */
  readonly flags: readonly string[];
  /** Additional flags for etclite, but not for the baseline. */
  readonly etcliteFlags: readonly string[];
}

/** Returns `context` with other settings of the workloads. */
export const withOptions = (context: Context, options: Partial<ApplicationOptions>): Context => ({
  ...context,
  applications: { ...context.applications, ...options },
});

/** Returns the flags that a subject's servers need, and those that `--flag` and `--etclite-flag` add. */
export const extraFlagsOf = ({ applications }: Context, { name, flags = [] }: Subject): string[] => [
  ...flags,
  ...applications.flags,
  ...(name === "etclite" ? applications.etcliteFlags : []),
];

/** Returns the subjects in an order that alternates between rounds, so that neither always runs first. */
export function orderForRound(context: RoundContext, round: number): readonly Subject[] {
  return round % 2 === 0 ? context.subjects : context.subjects.toReversed();
}

/**
 * Runs `body` against a healthy server with an empty data directory, then kills the server and deletes its
 * data.
 */
export async function withServer<T>(
  context: Context,
  subject: Subject,
  body: (server: ServerProcess, dataDir: string) => Promise<T>,
  flags: readonly string[] = [],
): Promise<T> {
  const dataDir = join(context.dir, subject.name);
  rmSync(dataDir, { recursive: true, force: true });
  mkdirSync(dataDir, { recursive: true });
  const server = await ServerProcess.ready({ binary: subject.binary, dir: dataDir, flags });
  try {
    return await body(server, dataDir);
  } finally {
    await server.kill();
    rmSync(dataDir, { recursive: true, force: true });
  }
}

/** Has a finer resolution than `ServerProcess.cpuSeconds`, but omits threads that have exited. */
export function threadCpuMs({ pid }: Pick<ServerProcess, "pid">): number {
  const nanosOf = (thread: string) =>
    Number.parseInt(readFileSync(`/proc/${pid}/task/${thread}/schedstat`, "utf8"), 10);
  return readdirSync(`/proc/${pid}/task`).reduce((sum, thread) => sum + nanosOf(thread), 0) / 1e6;
}

export const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

export const mebibytes = (bytes: number): number => bytes / 1024 / 1024;
