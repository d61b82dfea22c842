/** A subject's server with the keys that the lines read, and the cost of a command beside it. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { join } from "node:path";
import { connect } from "../../src/client/entry/client.ts";
import { eventually } from "../../src/lib/testing/eventually.ts";
import { killOnExit, mustExec } from "../../test/framework/exec.ts";
import { Random } from "../../test/framework/random.ts";
import { cleanEnvironment, ServerProcess } from "../../test/framework/server-process.ts";
import { type Subject, threadCpuMs } from "../context.ts";

export interface Site {
  readonly subject: Subject;
  readonly server: ServerProcess;
  /** A directory for files. */
  readonly dir: string;
  /** The number of keys below `/text/`. */
  readonly keys: number;
  /** The size of each of their values. */
  readonly valueBytes: number;
}

export type Size = Pick<Site, "keys" | "valueBytes">;

export const keysPerLevel = 100;

/**
 * Starts a server with `keys` text values below `/text/`, a fiftieth as many binary values of 5 kB below
 * `/binary/`, a tenth as many versions of `/many`, and ten versions of `/few`.
 */
export async function openSite(subject: Subject, dir: string, { keys, valueBytes }: Size): Promise<Site> {
  const server = await ServerProcess.ready({ binary: subject.binary, dir, flags: ["--unsafe-no-fsync"] });
  const random = new Random(1);
  const text = (): string => Buffer.from(random.bytes(valueBytes / 2)).toString("hex");
  const levels = Math.ceil(keys / keysPerLevel);

  await putAll(server, keys, (at) => [`/text/${at % levels}/${at}`, text()]);
  await putAll(server, keys / 50, (at) => [`/binary/${at}`, random.bytes(5000)]);
  await putAll(server, keys / 10, () => ["/many", text()]);
  await putAll(server, 10, () => ["/few", text()]);
  return { subject, server, dir, keys, valueBytes };
}

export async function putAll(
  { url }: ServerProcess,
  count: number,
  entryAt: (at: number) => readonly [string, string | Uint8Array],
): Promise<void> {
  const client = await connect({ endpoints: [url] });
  let next = 0;
  const work = async (): Promise<void> => {
    while (next < count) await client.kv.put(...entryAt(next++));
  };
  await Promise.all(Array.from({ length: 64 }, work));
  await client.close();
}

let paths = 0;

export const newPath = ({ dir }: Site): string => join(dir, `file-${paths++}`);

/** Runs a command, and returns its CPU time. */
export async function cpuMsOf(command: readonly string[], input = "", cwd?: string): Promise<number> {
  const script = 'TIMEFORMAT="%3U %3S"; time "$@" >/dev/null';
  const env = { ...cleanEnvironment(), LC_ALL: "C", EDITOR: "true" };
  const options = { env, input, timeoutMs: 600_000, ...(cwd !== undefined && { cwd }) };
  const { stderr } = await mustExec("bash", ["-c", script, "bash", ...command], options);
  const [, user, system] = /([\d.]+) ([\d.]+)\n$/.exec(stderr) ?? assert.fail(stderr);
  return 1000 * (Number(user) + Number(system));
}

/**
 * Like `cpuMsOf`, for a command that never ends. `isDone` receives the number of lines that it has printed.
 */
export async function cpuMsUntil(
  [executable, ...args]: readonly string[],
  isDone: (lines: number) => boolean | Promise<boolean>,
): Promise<number> {
  const child = spawn(executable!, args, { env: cleanEnvironment(), stdio: ["ignore", "pipe", "inherit"] });
  killOnExit(child);
  let lines = 0;
  child.stdout.on("data", (chunk: Buffer) => {
    lines += chunk.toString("latin1").split("\n").length - 1;
  });

  try {
    await eventually(`the work of ${args.join(" ")}`, () => isDone(lines), { timeoutMs: 120_000 });
    return threadCpuMs({ pid: child.pid! });
  } finally {
    child.kill("SIGKILL");
  }
}

/** Returns the CPU time that the server spends during `work`. */
export async function serverCpuMs({ server }: Site, work: () => Promise<unknown>): Promise<number> {
  const beforeMs = threadCpuMs(server);
  await work();
  return threadCpuMs(server) - beforeMs;
}

/** Calls the JSON gateway. */
export async function post<Response>({ server }: Site, path: string, body: unknown): Promise<Response> {
  const response = await fetch(`${server.url}/v3/${path}`, { method: "POST", body: JSON.stringify(body) });
  assert.equal(response.status, 200, path);
  return (await response.json()) as Response;
}

/** Returns the fields of a JSON request for the keys that start with `prefix`, which ends with a slash. */
export function jsonPrefix(prefix: string): { readonly key: string; readonly range_end: string } {
  return { key: btoa(prefix), range_end: btoa(prefix.replace(/\/$/, "0")) };
}

/** Returns the CPU time of a line, in milliseconds. `executable` starts a command, such as etcdctl. */
export type Measure = (site: Site, executable: readonly string[]) => Promise<number>;

export interface Line {
  readonly measure: Measure;
  /** What etcd offers instead, if it lacks the feature. */
  readonly peer?: Measure;
  /** The cost does not depend on the store, so the line runs only on the small one. */
  readonly isFixed?: true;
}
