/**
 * The recovery procedure for deleted keys: restore the preceding revision into a separate directory and copy
 * the keys back.
 */
import { spawn } from "node:child_process";
import { join } from "node:path";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { killOnExit, mustExec } from "../../framework/exec.ts";
import { cleanEnvironment, ServerProcess } from "../../framework/server-process.ts";
import { caFile } from "./certificates.ts";
import { password, type UnattendedCluster } from "./unattended-cluster.ts";
import { prefix, type Writers } from "./writers.ts";

export interface LostKeys {
  readonly world: UnattendedCluster;
  readonly binary: string;
  /** The last revision that contained the keys. */
  readonly revision: number;
  /** Directory for the restored data. Must not exist yet. */
  readonly dir: string;
  readonly writers: Writers;
}

export async function restoreKeys({ world, binary, revision, dir, writers }: LostKeys): Promise<void> {
  const dataDir = `${dir}/data`;
  const from = ["--from", world.backups, "--to-revision", String(revision), "--data-dir", dataDir];
  await eventually("the backup contains the revision", () => succeeds(binary, ["utl", "restore", ...from]), {
    timeoutMs: 60_000,
    intervalMs: 1_000,
  });
  const restored = await ServerProcess.ready({ binary, dir });
  const [member] = world.members;
  const args = ["--endpoints", restored.url, "--user", `root:${password}`, "make-mirror", "--prefix", prefix];
  const to = ["--dest-user", `root:${password}`, ...certificateFlags(member!.dir), member!.clientUrl];
  // make-mirror keeps following changes until it is killed.
  const mirror = spawn(binary, ["ctl", ...args, ...to], { stdio: "inherit", env: cleanEnvironment() });
  killOnExit(mirror);
  try {
    const isRestored = () =>
      writers.check().then(
        () => true,
        () => false,
      );
    await eventually("the keys are restored", isRestored, { timeoutMs: 120_000, intervalMs: 1_000 });
  } finally {
    mirror.kill();
    await restored.kill();
  }
}

const certificateFlags = (dir: string): string[] => [
  "--dest-cacert",
  caFile(dir),
  "--dest-cert",
  join(dir, "cert.pem"),
  "--dest-key",
  join(dir, "key.pem"),
];

const succeeds = (binary: string, args: readonly string[]): Promise<boolean> =>
  mustExec(binary, args).then(
    () => true,
    () => false,
  );
