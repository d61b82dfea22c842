/** The client libraries, and how each reaches the members. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { mustExec } from "../../framework/exec.ts";
import { toolsDir } from "../../framework/paths.ts";
import { fetchBinary, node } from "../../framework/runtimes.ts";
import { buildGoBinary, etcd3Installation, pythonEnvironment } from "../../framework/tools.ts";
import { buildJava } from "../clients/external-clients.ts";
import type { Balancer } from "./balancer.ts";

export interface Library {
  readonly name: string;
  readonly command: readonly [string, ...string[]];
  readonly cwd?: string;
  /** If set, this is its only endpoint. Otherwise it has those of all members. */
  readonly balancer?: Balancer;
  /** Whether it repeats a call that a member has rejected on another member. */
  readonly followsRedirects?: boolean;
  /**
   * Whether its watches require a leader, and so leave a member that has none. Other watches stay, with
   * either server.
   */
  readonly movesWatches?: boolean;
  /**
   * Whether its keep-alive stream stays on a member that has no leader although its calls move, with either
   * server.
   */
  readonly leavesKeepAlivesBehind?: boolean;
  /** Whether it keeps sending calls to a member that stays open. */
  readonly ignoresRedirects?: boolean;
  /** Whether it repeats a refused call once, on its next connection, which is usually to another member. */
  readonly repeatsRefusedCalls?: boolean;
  /** Whether a client's next call may fail after its connection has ended gracefully, with either server. */
  readonly losesCallAfterGoaway?: boolean;
  /**
   * Whether its calls wait for a member that has accepted the connection but does not respond, with either
   * server.
   */
  readonly waitsForSilentMember?: boolean;
  /** Whether it resends a write whose outcome is unknown, so that no server can prevent duplicates. */
  readonly resendsWrites?: boolean;
}

const here = (...path: string[]) => join(import.meta.dirname, ...path);
const goCommand = async () => [await buildGoBinary("test/compat/availability/go")] as const;

const libraries: Record<string, () => Promise<Omit<Library, "name">>> = {
  clientv3: async () => ({ command: await goCommand(), followsRedirects: true }),
  "clientv3+haproxy": async () => ({ command: await goCommand(), balancer: "haproxy" }),
  "clientv3+service": async () => ({ command: await goCommand(), balancer: "service" }),
  etcd3: async () => ({
    command: [await fetchBinary(node), here("etcd3-workload.ts")],
    cwd: await etcd3Installation(),
    followsRedirects: true,
    leavesKeepAlivesBehind: true,
    waitsForSilentMember: true,
    resendsWrites: true,
  }),
  "etclite/client": async () => ({
    command: [process.execPath, here("etclite-workload.ts")],
    followsRedirects: true,
    movesWatches: true,
  }),
  jetcd: async () => {
    const { binary, args } = await buildJava("test/compat/availability/java", "etclite.Workload");
    // The optimizing compiler would take CPU time from the members.
    return {
      command: [binary, "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", ...args],
      ignoresRedirects: true,
      repeatsRefusedCalls: true,
    };
  },
  grpcio: async () => ({
    command: [await pythonEnvironment("availability-python", here("python")), here("python", "workload.py")],
    ignoresRedirects: true,
  }),
  "rust+haproxy": async () => {
    const targetDir = join(toolsDir, "cargo-target");
    const build = ["build", "--quiet", "--locked", "--target-dir", targetDir];
    await mustExec("cargo", build, { cwd: here("rust"), timeoutMs: 1_800_000 });
    return {
      command: [join(targetDir, "debug", "workload")],
      balancer: "haproxy",
      ignoresRedirects: true,
      losesCallAfterGoaway: true,
    };
  },
};

export const libraryNames = Object.keys(libraries);

/** Builds or installs the libraries on first use. */
export async function prepareLibraries(names: readonly string[]): Promise<Library[]> {
  const prepared: Library[] = [];
  for (const name of names) {
    const prepare = libraries[name];
    assert.ok(prepare, `--clients takes any of ${libraryNames.join()}, not ${name}`);
    prepared.push({ name, ...(await prepare()) });
  }
  return prepared;
}
