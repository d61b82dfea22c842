/** Runs a member as this process's service: waiting for its disks, replacing lost data, and halting on corruption. */

import { setTimeout as sleep } from "node:timers/promises";
import { isCorruption } from "../codec/errors/etcd-error.ts";
import type { Config } from "../config/config.ts";
import { aborted } from "../lib/aborted.ts";
import type { Logger } from "../lib/logger.ts";
import { Metrics } from "../lib/metrics.ts";
import { exists } from "../lib/runtime/exists.ts";
import { disableJit } from "../lib/runtime/jit.ts";
import { collectUnderPressure, processMemory } from "../lib/runtime/memory-pressure.ts";
import { systemClock } from "../lib/runtime/system-clock.ts";
import { isLostData } from "../replication/raft/auto/validate-local-state.ts";
import { RestartError } from "../replication/shared/restart-error.ts";
import { StaleDataError } from "../server/datadir/history-record.ts";
import { planRecovery } from "../server/datadir/plan-start.ts";
import { BackendCopyError, BackendCorruptError } from "../storage/backend/errors.ts";
import type { Healer } from "./heal.ts";
import { probePorts } from "./listen.ts";
import { createRestorer, type RunningMember, startMember } from "./member.ts";
import { memoryBudgetOf } from "./settings.ts";
import { waitForDisks } from "./wait-for-disks.ts";

/** The disk may recover, so a halted member starts again after a delay that doubles between these limits. */
const [restartMsMin, restartMsMax] = [10_000, 3_600_000];

export interface RunOptions {
  readonly config: Config;
  readonly logger: Logger;
  /** Requests shutdown. */
  readonly signal: AbortSignal;
  /** Called with the bound client ports whenever the member becomes ready. */
  readonly onReady: (clientPorts: readonly number[]) => void;
  /** Called on an error that neither halts the member nor replaces its data. The member then stops. */
  readonly onFatal: (error: Error) => void;
}

/**
 * Resolves when the member has stopped: on request, after its removal from the cluster, or after `onFatal`.
 * @throws ConfigError or a system error if the member cannot start.
 */
export async function runMember(options: RunOptions): Promise<void> {
  const { config, logger, signal } = options;
  await waitForDisks(config, logger, signal);
  if (signal.aborted) return;

  await probePorts(config);
  const budget = memoryBudgetOf(config);
  if (!budget.mayCompile) disableJit();
  const pressure = processMemory && collectUnderPressure(budget, processMemory, systemClock);
  await runUntilStopped(options).finally(() => pressure?.stop());
}

/** The only loop that restarts a member. */
async function runUntilStopped(options: RunOptions): Promise<void> {
  const { config, logger, signal } = options;
  const stopRequested = aborted(signal);
  const lasting = { lastingMetrics: new Metrics(), restorer: await createRestorer(options) };
  const healer =
    planRecovery(config) === "heal"
      ? new (await import("./heal.ts")).Healer(options, lasting.restorer!)
      : undefined;
  let restartCause: Error | undefined;
  let haltCause: Error | undefined;
  let mayRevalidate = config.initialClusterState === "auto" && config.sharedLog === "";
  for (let delayMs = restartMsMin; !signal.aborted; ) {
    const startMs = systemClock.monotonicMs();
    let member: RunningMember | undefined;
    try {
      member = await startMember({ config, logger, peers: true, signal, restartCause, ...lasting });
      const wasReady = await supervise(member, options, stopRequested, healer);
      if (wasReady || member.failure() || !member.hadWal || !mayRevalidate) return;
      // Unless it is shutting down, the member was removed, and no peer reported that when it validated its data. They respond now.
      // Only one more start is made, because peers without `auto` never report a removal.
      mayRevalidate = false;
      restartCause = undefined;
    } catch (error) {
      if (signal.aborted && error === signal.reason) return;
      releaseFrames(error);
      const isRecoverable = isRecoverableError(config, error);
      // A start rejoins by itself.
      restartCause = member && isRecoverable && planRecovery(config) === "rejoin" ? error : undefined;
      if (restartCause || error instanceof StaleDataError || (isRecoverable && (await healer?.heal(error))))
        continue;
      // An inconsistent copy of the backend is a deployment error, like a wrong flag, so exit instead of halting.
      if ((healer && isRecoverable) || (isCorruption(error) && !(error instanceof BackendCopyError)))
        haltCause = error as Error;
      else if (haltCause === undefined || signal.aborted) throw error;
      // For example, `etclite utl repair` holds the lock.
      else logger.warn("failed to start the halted member", { error: (error as Error).message });
      if (systemClock.monotonicMs() - startMs > restartMsMax) delayMs = restartMsMin;
      const { serveHalted } = await import("./halted.ts");
      await serveHalted(options, haltCause, untilRestart(healer ? undefined : haltCause, delayMs, signal));
      delayMs = Math.min(2 * delayMs, restartMsMax);
    }
  }
}

/** Also resolves on shutdown. If an operator has removed the database of `cause`, a restart would create an empty member. */
async function untilRestart(cause: Error | undefined, delayMs: number, signal: AbortSignal): Promise<void> {
  const file = fileOf(cause);
  do await sleep(delayMs, undefined, { signal }).catch(() => {});
  while (
    !signal.aborted &&
    cause !== undefined &&
    !(file !== undefined && (await exists(file).catch(() => false)))
  );
}

const fileOf = (error: unknown): string | undefined =>
  error instanceof BackendCorruptError
    ? error.file
    : error instanceof Error
      ? fileOf(error.cause)
      : undefined;

/** Until its stack is formatted, an error in V8 retains the receivers of its frames, and through them the stopped server. */
function releaseFrames(error: unknown): void {
  for (let next = error; next instanceof Error; next = next.cause) void next.stack;
}

const isRecoverableError = (config: Config, error: unknown): error is Error =>
  planRecovery(config) !== "none" && (error instanceof RestartError || isLostData(error));

/**
 * Runs the member until it ends, and always stops it before settling. Rejects if the member fails to become
 * ready or finds its data unusable. Otherwise resolves with whether it was ready before it ended.
 */
async function supervise(
  member: RunningMember,
  { config, logger, onReady, onFatal }: RunOptions,
  stopRequested: Promise<void>,
  healer: Healer | undefined,
): Promise<boolean> {
  const watch = healer?.watch(member.server);
  const failed = Promise.race([member.failed, ...(watch ? [watch.due] : [])]);
  const ended = Promise.race([failed, member.removed, stopRequested]);
  let unusable: Error | undefined;
  void failed.then((error) => {
    if (error instanceof StaleDataError || isCorruption(error) || isRecoverableError(config, error))
      unusable = error;
    else onFatal(error);
  });
  const isReady = Promise.race([member.started.then(() => true), ended.then(() => false)]);
  try {
    if (await isReady) {
      logger.info("ready to serve client requests");
      onReady(member.clientPorts);
    }
    await ended;
  } finally {
    await member.stop().finally(() => watch?.stop());
  }
  if (unusable !== undefined) throw unusable;
  return isReady;
}
