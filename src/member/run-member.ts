/**
 * Runs a member as this process's service. Unlike `superviseMember` alone, it also changes settings of the
 * entire process: the JIT compiler and garbage collection.
 */

import type { Config } from "../config/config.ts";
import type { Logger } from "../lib/logger.ts";
import { Metrics } from "../lib/metrics.ts";
import { disableJit, enableJit } from "../runtime/memory/jit.ts";
import { PressureCollector, processMemory } from "../runtime/memory/memory-pressure.ts";
import { MemoryReclaimer } from "../runtime/memory/memory-reclaimer.ts";
import { refreshSystemMemory } from "../runtime/memory/system-memory.ts";
import { holdProcess } from "../runtime/process/lifetime.ts";
import { systemClock } from "../runtime/system-clock.ts";
import type { RunningMember } from "./member.ts";
import { EditedConfig, type LoadedFile } from "./monitoring/edited-config.ts";
import { probePorts } from "./ports/listen.ts";
import { memoryBudgetOf } from "./settings.ts";
import { announceMemoryLimit } from "./startup/announce-start.ts";
import { waitForDisks } from "./startup/wait-for-disks.ts";
import { superviseMember } from "./supervise-member.ts";

export interface RunOptions {
  readonly config: Config;
  /** The source of `config`, if that is a file. */
  readonly file?: LoadedFile | undefined;
  readonly logger: Logger;
  /** Requests shutdown. */
  readonly signal: AbortSignal;
  /** Called with the bound client ports whenever the member becomes ready. */
  readonly onReady: (clientPorts: readonly number[]) => void;
  /** Called on an error after which the member neither halts nor recovers. The member then stops. */
  readonly onFatal: (error: Error) => void;
}

/**
 * Resolves when the member has stopped, on request or after its removal from the cluster.
 * @throws ConfigError or a system error if the member cannot start, and possibly the error of `onFatal`.
 */
export async function runMember(options: RunOptions): Promise<void> {
  const { config, file, logger, signal, onReady, onFatal } = options;
  const editedConfig = file && (await EditedConfig.of(file, systemClock));
  await waitForDisks(config, logger, signal);
  if (signal.aborted) return;

  await probePorts(config);
  let serving: RunningMember | undefined;
  const releaseMemory = () => serving?.server.releaseMemory();

  const memory = memoryBudgetOf(config);
  const initialBudget = memory();
  if (!initialBudget.mayCompile) disableJit();

  const readBudget = () => {
    const previous = memory();
    const system = refreshSystemMemory();
    const budget = memory();
    if (budget === previous) return budget;

    announceMemoryLimit(config, system, logger);
    if (budget.mayCompile) enableJit();
    else disableJit();
    // This resizes the caches. It must wait, because a poll can run in the middle of a request.
    systemClock.nextIteration(releaseMemory);
    return budget;
  };
  const reclaimer = processMemory && new MemoryReclaimer(processMemory, systemClock, releaseMemory);
  const pressure =
    processMemory &&
    new PressureCollector({
      readLimits: readBudget,
      memory: processMemory,
      clock: systemClock,
      onTimer: () => reclaimer?.poll(),
    });

  const releaseProcess = holdProcess();
  const running = superviseMember({
    config,
    logger,
    signal,
    peers: true,
    replacesEtcd: true,
    editedConfig,
    lastingMetrics: new Metrics(),
    mayWait: () => true,
    onServing(member, isReady) {
      serving = member;
      if (!isReady) return;

      // The limit may have changed after the member had opened its database.
      if (memory() !== initialBudget) releaseMemory();

      // Tools that launch etcd wait for one of these log lines. Most use the first; Testcontainers for Node
      // uses the second.
      logger.info("ready to serve client requests");
      logger.info("grpc service status changed", { service: "", status: "SERVING" });
      onReady(member.clientPorts);
    },
    onClosing(fatal) {
      serving = undefined;
      if (fatal !== undefined) onFatal(fatal);
    },
  });
  await running.finally(releaseProcess).finally(() => pressure?.stop());
}
