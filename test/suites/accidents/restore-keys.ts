/**
 * The recovery procedure for deleted keys: restore the preceding revision into a separate directory and copy
 * the keys back.
 */
import { spawn } from "node:child_process";
import { join } from "node:path";
import { killOnExit, mustExec } from "../../support/exec.ts";
import { eventually } from "../../support/report.ts";
import { cleanEnvironment, ServerProcess } from "../../support/server-process.ts";
import { authorityFile } from "./certificates.ts";
import { password, type World } from "./world.ts";
import { prefix, type Writers } from "./writers.ts";

export interface LostKeys {
  readonly world: World;
  readonly program: string;
  /** The last revision that contained the keys. */
  readonly revision: number;
  /** Directory for the restored data. Must not exist yet. */
  readonly folder: string;
  readonly writers: Writers;
}

export async function restoreKeys({
  world,
  program,
  revision,
  folder: dir,
  writers,
}: LostKeys): Promise<void> {
  const dataDir = `${dir}/data`;
  const from = ["--from", world.backups, "--to-revision", String(revision), "--data-dir", dataDir];
  await eventually("the backup contains the revision", () => succeeds(program, ["utl", "restore", ...from]), {
    timeoutMs: 60_000,
    intervalMs: 1_000,
  });
  const restored = await ServerProcess.ready({ program, dir });
  const [machine] = world.machines;
  const words = [
    "--endpoints",
    restored.url,
    "--user",
    `root:${password}`,
    "make-mirror",
    "--prefix",
    prefix,
  ];
  const to = ["--dest-user", `root:${password}`, ...certificateFlags(machine!.folder), machine!.clientUrl];
  // make-mirror keeps following changes until it is killed.
  const mirror = spawn(program, ["ctl", ...words, ...to], { stdio: "inherit", env: cleanEnvironment() });
  killOnExit(mirror);
  try {
    const isBack = () =>
      writers.check().then(
        () => true,
        () => false,
      );
    await eventually("the keys are restored", isBack, { timeoutMs: 120_000, intervalMs: 1_000 });
  } finally {
    mirror.kill();
    await restored.kill();
  }
}

const certificateFlags = (dir: string): string[] => [
  "--dest-cacert",
  authorityFile(dir),
  "--dest-cert",
  join(dir, "cert.pem"),
  "--dest-key",
  join(dir, "key.pem"),
];

const succeeds = (program: string, words: readonly string[]): Promise<boolean> =>
  mustExec(program, words).then(
    () => true,
    () => false,
  );
