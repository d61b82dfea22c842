/**
 * Cuts the power just after auxiliary files were replaced: a snapshot, a context file, a rotated log and the
 * backup's position.
 */
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { gunzipSync } from "node:zlib";
import { decodePosition } from "../../../src/backup/position.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { mustExec } from "../../framework/exec.ts";
import { ServerProcess } from "../../framework/server-process.ts";
import { WrongDataError } from "../crash/model.ts";
import { createLossStats, formatLossStats, type LossStats, PowerDisk } from "./power-disk.ts";
import type { TrialOptions } from "./trial-options.ts";

// Each file has its own directory, so that a sync for one does not save another.
const snapshotFile = "snapshots/saved.db";
const contextFile = "config/ctl.yaml";
const rotatedLog = "logs/etcd-2026-01-02T03-04-05.006.log";

const positionFile = "member/snap/etclite/backup-position";

const rotatedText = "a line of the rotated log\n".repeat(1000);

export async function toolTrials(options: TrialOptions): Promise<string> {
  const { dir, losses } = options;
  const from = join(dir, "initial");
  for (const name of ["snapshots", "config", "logs"]) mkdirSync(join(from, name), { recursive: true });
  writeFileSync(join(from, contextFile), "current-context: old\ncontexts: { old: {}, new: {} }\n");
  writeFileSync(join(from, rotatedLog), rotatedText);

  const lossStats = createLossStats();
  for (let trial = 1; trial <= losses; trial++) {
    const trialDir = join(dir, `${trial}`);
    mkdirSync(trialDir);
    await runTrial({ ...options, dir: trialDir }, from, lossStats);
    rmSync(trialDir, { recursive: true });
  }
  return `${losses} power failures; ${formatLossStats(lossStats)}`;
}

async function runTrial(options: TrialOptions, from: string, lossStats: LossStats): Promise<void> {
  const { binary, dir } = options;
  const disk = new PowerDisk({ ...options, from, lossStats });
  const onDisk = (name: string) => join(dir, "data", name);
  const backupDir = join(dir, "backup");
  let snapshot: Buffer;

  try {
    await disk.on();
    mkdirSync(backupDir);
    // The server compresses rotated files when it starts.
    const flags = [
      `--log-outputs=${onDisk("logs/etcd.log")}`,
      "--enable-log-rotation",
      '--log-rotation-config-json={"compress": true}',
      `--backup-to=${backupDir}`,
    ];
    const server = await ServerProcess.ready({ binary, dir, flags });

    await mustExec(binary, ["ctl", `--endpoints=${server.url}`, "snapshot", "save", onDisk(snapshotFile)]);
    snapshot = readFileSync(onDisk(snapshotFile));
    await mustExec(binary, ["ctl", "context", "new"], { env: { ETCDCTL_CONFIG: onDisk(contextFile) } });

    await eventually("the backup has a snapshot", () =>
      readdirSync(backupDir, { recursive: true, encoding: "utf8" }).some((name) =>
        name.includes("snapshot-"),
      ),
    );

    await disk.cutPower(server, { changes: 0, ms: 0 });
  } finally {
    await disk.off();
  }

  checkFiles(disk.left, snapshot);
}

function checkFiles(dir: string, snapshot: Buffer): void {
  const read = (name: string) => (existsSync(join(dir, name)) ? readFileSync(join(dir, name)) : undefined);

  if (!read(snapshotFile)?.equals(snapshot)) {
    throw new WrongDataError(`the saved snapshot is missing or incomplete in ${dir}`);
  }

  if (!read(contextFile)?.includes("current-context: new")) {
    throw new WrongDataError(`the change of context was lost in ${dir}`);
  }

  // Without it, the member would take an empty mount point for its backup target.
  if (decodePosition(String(read(positionFile))).written === undefined) {
    throw new WrongDataError(`the position of the backup was lost in ${dir}`);
  }

  const log = read(rotatedLog) ?? tryGunzip(read(`${rotatedLog}.gz`));
  if (log?.toString() !== rotatedText) {
    throw new WrongDataError(`no complete copy of the rotated log is left in ${dir}`);
  }
}

function tryGunzip(bytes: Buffer | undefined): Buffer | undefined {
  try {
    return bytes && gunzipSync(bytes);
  } catch {
    return undefined;
  }
}
