/** Runs a member as this process's service: systemd notification, replacing lost data, and halting on corruption. */
import { setTimeout as sleep } from "node:timers/promises";
import { isCorruption } from "../codec/errors/etcd-error.ts";
import type { Config } from "../config/config.ts";
import { aborted } from "../lib/aborted.ts";
import type { Logger } from "../lib/logger.ts";
import { Metrics } from "../lib/metrics.ts";
import { exists } from "../lib/runtime/exists.ts";
import { disableJit } from "../lib/runtime/jit.ts";
import { collectUnderPressure, processMemory } from "../lib/runtime/memory-pressure.ts";
import { reportToSystemd } from "../lib/runtime/notify-systemd.ts";
import { systemClock } from "../lib/runtime/system-clock.ts";
import { isLostData } from "../replication/raft/auto/validate-local-state.ts";
import { RestartError } from "../replication/shared/restart-error.ts";
import { BackendCopyError, BackendCorruptError } from "../storage/backend/errors.ts";
import { probePorts } from "./listen.ts";
import { type RunningMember, startMember } from "./member.ts";
import { memoryBudgetOf } from "./settings.ts";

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
  const stopRequested = aborted(signal);
  await probePorts(config);
  const lastingMetrics = new Metrics();
  let cause: Error | undefined;
  const budget = memoryBudgetOf(config);
  if (!budget.mayCompile) disableJit();
  for (let delayMs = restartMsMin; !signal.aborted; delayMs = Math.min(2 * delayMs, restartMsMax)) {
    const startMs = systemClock.monotonicMs();
    const pressure = processMemory && collectUnderPressure(budget, processMemory, systemClock);
    try {
      return await runReplacingData(options, stopRequested, lastingMetrics).finally(() => pressure?.stop());
    } catch (error) {
      if (signal.aborted && error === signal.reason) return;
      // An inconsistent copy of the backend is a deployment error, like a wrong flag, so exit instead of
      // halting.
      if (isCorruption(error) && !(error instanceof BackendCopyError)) cause = error;
      else if (cause === undefined || signal.aborted) throw error;
      // For example, `etclite utl repair` holds the lock.
      else logger.warn("failed to start the halted member", { error: (error as Error).message });
      if (systemClock.monotonicMs() - startMs > restartMsMax) delayMs = restartMsMin;
      const { serveHalted } = await import("./halted.ts");
      // systemd restarts a unit that does not report readiness in time.
      reportToSystemd(logger, "READY=1\nSTATUS=halted by corruption");
      await serveHalted(options, cause, untilRestart(cause, delayMs, signal));
    }
  }
}

async function runReplacingData(
  options: RunOptions,
  stopRequested: Promise<void>,
  lastingMetrics: Metrics,
): Promise<void> {
  const { config, logger, signal } = options;
  for (let restartCause: Error | undefined; ; ) {
    const member = await startMember({ config, logger, peers: true, signal, restartCause, lastingMetrics });
    try {
      return await supervise(member, options, stopRequested);
    } catch (error) {
      if (!isReplaceable(config, error)) throw error;
      releaseFrames(error);
      restartCause = error;
    }
  }
}

/** Also resolves on shutdown. If an operator has removed the database, a restart would create an empty member. */
async function untilRestart(cause: Error, delayMs: number, signal: AbortSignal): Promise<void> {
  const file = fileOf(cause);
  do await sleep(delayMs, undefined, { signal }).catch(() => {});
  while (!signal.aborted && !(file !== undefined && (await exists(file).catch(() => false))));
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

const isReplaceable = (config: Config, error: unknown): error is Error =>
  config.sharedLog === ""
    ? config.initialClusterState === "auto" && config.replaceCorruptData && isLostData(error)
    : error instanceof RestartError || isLostData(error);

/**
 * Runs the member until it ends, and always stops it before settling. Rejects if the member fails to become
 * ready or finds its data unusable.
 */
async function supervise(
  member: RunningMember,
  { config, logger, onReady, onFatal }: RunOptions,
  stopRequested: Promise<void>,
): Promise<void> {
  const ended = Promise.race([member.failed, member.removed, stopRequested]);
  let unusable: Error | undefined;
  void member.failed.then((error) => {
    if (isCorruption(error) || isReplaceable(config, error)) unusable = error;
    else onFatal(error);
  });
  try {
    if (await Promise.race([member.started.then(() => true), ended.then(() => false)])) {
      logger.info("ready to serve client requests");
      reportToSystemd(logger, "READY=1");
      onReady(member.clientPorts);
    }
    // After an error the process may continue, halted or with new data.
    if ((await ended) === undefined) reportToSystemd(logger, "STOPPING=1");
  } finally {
    await member.stop();
  }
  if (unusable !== undefined) throw unusable;
}
