/** Lifecycle of the server process: startup, systemd notification, halting on corruption, and shutdown. */

import { join, resolve } from "node:path";
import { BackendCopyError } from "../backend/errors.ts";
import { type Config, ConfigError, withLocation } from "../config/config.ts";
import { type DataDir, openData } from "../datadir/open-data.ts";
import { announceServing, announceStart, type MemberDataInfo } from "../embed/announce-start.ts";
import { probePorts } from "../embed/listen.ts";
import { startServer } from "../embed/member.ts";
import { type Stop, untilStopped } from "../embed/until-stopped.ts";
import { isCorruption } from "../errors/etcd-error.ts";
import type { Logger } from "../lib/logger.ts";
import { formatId } from "../membership/member.ts";
import type { AutoStart } from "../replication/raft/auto/auto-bootstrap.ts";
import { notifySystemd } from "../runtime/notify-systemd.ts";
import { releaseMemoryWhenIdle } from "../runtime/release-memory.ts";
import { walExists } from "../wal/open.ts";

/**
 * Runs a server until shutdown is requested or a fatal error occurs, and resolves to the exit status.
 * `onReady` receives the bound client ports.
 */
export async function serve(
  config: Config,
  logger: Logger,
  onReady: (clientPorts: readonly number[]) => void,
): Promise<number> {
  const stop = untilStopped(logger);
  try {
    await probePorts(config);
    try {
      return await runUntilCorrupt({ config, logger, stop, onReady });
    } catch (error) {
      // An inconsistent copy is a deployment error, like a wrong flag.
      if (!isCorruption(error) || error instanceof BackendCopyError) throw error;
      const { serveHalted } = await import("../embed/halted.ts");
      // systemd restarts a unit that does not report readiness in time.
      reportToSystemd(logger, "READY=1\nSTATUS=halted by corruption");
      await serveHalted({ config, logger }, error, stop.requested);
      return await stop.requested;
    }
  } catch (cause) {
    const error = withLocation(cause, config.locations);
    const message = error instanceof Error ? error.message : String(error);
    logger.at("cmd/serve.ts").fatal("failed to start etcd", { error: message });
    return error instanceof ConfigError ? error.exitStatus : 1;
  }
}

/** Resolves with the exit status. Rejects, with the data directory unlocked, if the server cannot start or corruption stops it. */
async function runUntilCorrupt({ config, logger, stop: outer, onReady }: Omit<Run, "data">): Promise<number> {
  const halted = Promise.withResolvers<number>();
  let corruption: Error | undefined;
  const stop: Stop = {
    ...outer,
    requested: Promise.race([outer.requested, halted.promise]),
    fatal: (error) => {
      if (!isCorruption(error)) return outer.fatal(error);
      corruption = error;
      halted.resolve(1);
    },
  };
  let status: number;
  if (config.initialClusterState === "auto") {
    const { serveAuto } = await import("../embed/auto/auto-host.ts");
    status = await serveAuto({
      config,
      logger,
      stop,
      run: (data, ending, auto) => run({ config, logger, data, stop: ending, onReady, auto }),
    });
  } else {
    const data = await openData(config, logger);
    status = await run({ config, logger, data, stop, onReady }).finally(() => data.release());
  }
  if (corruption !== undefined) throw corruption;
  return status;
}

interface Run {
  readonly config: Config;
  readonly logger: Logger;
  readonly data: DataDir;
  readonly stop: Stop;
  readonly onReady: (clientPorts: readonly number[]) => void;
  readonly auto?: AutoStart;
}

async function run({ config, logger, data, stop, onReady, auto }: Run): Promise<number> {
  const ends = { onFatal: stop.fatal, onRemoved: stop.end };
  announceStart(config, await dataInfoOf(config, data), logger);
  const running = await startServer({ config, logger, data, exitHandlers: ends, peers: true, auto });
  announceServing(config, formatId(running.server.cluster.localId), logger);
  const collector = releaseMemoryWhenIdle(running.activity);
  const started = running.started.then(() => true);
  const isStarted = await Promise.race([started, stop.requested.then(() => false)]).catch(async (error) => {
    await running.stop();
    throw error;
  });
  if (isStarted) {
    logger.at("cmd/serve.ts").info("ready to serve client requests");
    reportToSystemd(logger, "READY=1");
    onReady(running.clientPorts);
  }
  const status = await stop.requested;
  // After an error the process may continue, halted or with new data.
  if (status === 0) reportToSystemd(logger, "STOPPING=1");
  collector.stop();
  await running.stop();
  return status;
}

async function dataInfoOf(config: Config, { walDir }: DataDir): Promise<MemberDataInfo> {
  if (walDir === undefined) return { initialized: false, memberDir: undefined };
  return { initialized: await walExists(walDir), memberDir: join(resolve(config.dataDir), "member") };
}

function reportToSystemd(logger: Logger, state: string): void {
  notifySystemd(state).catch((error: Error) =>
    logger.at("cmd/serve.ts").warn("failed to notify systemd", { state, error: error.message }),
  );
}
