/**
 * Keeps the modification times of a running member's files recent, because many hosts have a job that deletes
 * old files. Without this, a member with few writes leaves most of its files unchanged for weeks.
 */
import { stat } from "node:fs/promises";
import { dirname, join } from "node:path";
import { messageOf } from "../lib/caught.ts";
import type { Clock } from "../lib/clock.ts";
import type { Logger } from "../lib/logger.ts";
import { utimes } from "../runtime/disk/claimed-files.ts";
import { listIfExists, unlessMissing } from "../runtime/files/exists.ts";
import type { Backend } from "../storage/backend/backend.ts";
import { databaseIn } from "./etcd-guard-file.ts";
import { type DataPaths, kindOf, layout, names } from "./layout.ts";

/** Stays below one day, the shortest age that such jobs are commonly given. */
const ageMsMax = 12 * 3_600_000;
/** A member that is being written notices sooner if the clock has jumped. */
const writtenIntervalMs = 3000;
const idleIntervalMs = 3_600_000;

export interface KeepFreshOptions extends DataPaths {
  readonly member: string;
  /** The current one, which a leader's snapshot replaces. */
  readonly backend: () => Pick<Backend, "file" | "renewFile">;
  readonly appliedIndex: () => number;
  readonly timers: Pick<Clock, "after" | "monotonicMs">;
  readonly wallMs: () => number;
  readonly logger: Logger;
}

export function keepFilesFresh(options: KeepFreshOptions): { stop(): void } {
  const { timers, logger } = options;
  let checked = { index: options.appliedIndex(), atMs: Number.NEGATIVE_INFINITY };
  let isRunning = false;

  const poll = async () => {
    timer = timers.after(writtenIntervalMs, poll);
    const now = { index: options.appliedIndex(), atMs: timers.monotonicMs() };
    const isDue = now.index !== checked.index || now.atMs - checked.atMs >= idleIntervalMs;
    if (!isDue || isRunning) return;

    checked = now;
    isRunning = true;
    // A failing disk is reported by the writes that need it.
    await refreshOldFiles(options).catch((error: unknown) =>
      logger.debug("failed to update the times of old files", { error: messageOf(error) }),
    );
    isRunning = false;
  };
  let timer = timers.after(writtenIntervalMs, poll);
  return { stop: () => timer.cancel() };
}

async function refreshOldFiles(options: KeepFreshOptions): Promise<void> {
  const backend = options.backend();
  const now = new Date(options.wallMs());
  const isOld = async (path: string) => {
    const found = await unlessMissing(stat(path));
    return found !== undefined && now.getTime() - found.mtimeMs > ageMsMax;
  };

  // The seal records the time of this file, so only the backend may change it.
  const { file } = backend;
  if (file !== undefined && (await isOld(file))) await backend.renewFile?.();

  for (const path of await otherFilesOf(options, file)) {
    // A file that belongs to another user must not keep the rest old.
    if (await isOld(path)) await utimes(path, now, now).catch(() => {});
  }
}

/** Does not list `stores`, because that is the sign of a copy of the entire directory. */
async function otherFilesOf(paths: KeepFreshOptions, database: string | undefined): Promise<string[]> {
  const { member, stores, log } = paths;
  const identity = Object.values(layout).filter(
    ([, parent, kind]) => parent === "stores" && kind === "identity",
  );
  const inLog = (await listIfExists(log)).filter((name) => kindOf(paths, log, name) !== "foreign");
  const inDatabase = database === undefined ? [] : await listIfExists(dirname(database));

  return [
    databaseIn(member),
    join(member, names.lock),
    join(stores, names.forced),
    ...identity.map(([name]) => join(stores, name)),
    ...inLog.map((name) => join(log, name)),
    ...inDatabase.map((name) => join(dirname(database!), name)).filter((path) => path !== database),
  ];
}
