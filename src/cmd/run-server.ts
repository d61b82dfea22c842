/** Entry point of the server: loads the configuration, opens the server log and starts serving. */

import { isatty } from "node:tty";
import {
  type Config,
  ConfigError,
  type LoggingSettings,
  type Notice,
  withLocation,
} from "../config/config.ts";
import { hostSources } from "../config/host-sources.ts";
import { loadConfig } from "../config/load.ts";
import { formatMebibytes } from "../config/memory-budget.ts";
import { redactArgs } from "../config/redact.ts";
import { messageOf, toError } from "../lib/caught.ts";
import { type Logger, withStatus } from "../lib/logger.ts";
import { waitAtMost } from "../lib/wait-at-most.ts";
import { withoutSecrets } from "../lib/without-secrets.ts";
import type { LoadedFile } from "../member/monitoring/edited-config.ts";
import { describeAccessError } from "../runtime/files/access-error.ts";
import { openLogOutput } from "../runtime/logs/log-output.ts";
import { reservationLimit } from "../runtime/process/reservation-limit.ts";
import { writeAll } from "../runtime/process/stdio.ts";
import { systemClock } from "../runtime/system-clock.ts";
import { openSystemdService } from "../runtime/systemd/systemd-service.ts";
import { banner, consoleUrl } from "./banner.ts";
import { openServerLog, type ServerLog } from "./server-log.ts";
import { type Stop, untilStopped } from "./until-stopped.ts";

const plainLogging: LoggingSettings = { level: "info", format: "json", outputs: ["stderr"] };
/**
 * How long a stop waits for a start, which may be blocked by a share with the certificates. A start can be
 * killed at any point, and SIGTERM ends one of etcd at once.
 */
const unstartedStopMs = 5_000;

/**
 * Runs the server and resolves to the exit status. With `showsUrls`, the client and console URLs are printed
 * once it is ready.
 */
export async function runServer(args: readonly string[], showsUrls: boolean): Promise<number> {
  let file: LoadedFile | undefined;
  const readFile = async (path: string): Promise<string> => {
    file = { path, text: await hostSources.readFile(path), variables: process.env };
    return file.text;
  };

  const loaded = await loadConfig({ ...hostSources, readFile, args, env: process.env });
  switch (loaded.kind) {
    case "version": {
      const { versionText } = await import("../member/version.ts");
      writeAll(1, versionText());
      return 0;
    }
    case "help": {
      const { helpText, usage } = await import("../config/help.ts");
      writeAll(2, `${usage}\n`);
      writeAll(1, `\n${helpText()}`);
      return 0;
    }
    case "usage": {
      const { usage } = await import("../config/help.ts");
      const advice = loaded.advice === undefined ? "" : `${loaded.advice}\n`;
      writeAll(2, withoutSecrets(`${loaded.message}\n${advice}${usage}\n`));
      return 2;
    }
    case "invalid":
      return reportInvalidConfig(args, loaded.notices, loaded.logging, loaded.exitStatus);
    case "config":
      return start(args, { ...loaded, file }, showsUrls);
  }
}

async function reportInvalidConfig(
  args: readonly string[],
  notices: readonly Notice[],
  logging: LoggingSettings | undefined,
  status: number,
): Promise<number> {
  const log = await openServerLog(logging ?? plainLogging).catch(() => openServerLog(plainLogging));
  announce(log.logger, args, notices);
  await log.close();
  return status;
}

interface LoadedConfig {
  readonly config: Config;
  readonly notices: readonly Notice[];
  readonly file: LoadedFile | undefined;
}

async function start(args: readonly string[], loaded: LoadedConfig, showsUrls: boolean): Promise<number> {
  const { config, notices } = loaded;
  const log = await openServerLog(config.logging).catch((error) => reportUnusableLog(args, config, error));
  if (log === undefined) return 1;

  const { logger, output } = log;
  // Flush buffered lines if the process exits abruptly.
  process.once("exit", () => output.flushSync());
  announce(logger, args, notices);
  warnOfReservationLimit(log);

  // If the event loop ran empty, status 0 would look like a removal, and systemd would not restart the
  // member.
  process.exitCode = 1;
  const service = openSystemdService(logger);
  const stop = untilStopped(logger);
  stop.signal.addEventListener("abort", () => service?.stopping());
  const memberLogger = service === undefined ? logger : withStatus(logger, service);
  const status = await serve(loaded, memberLogger, stop, async (clientPorts) => {
    service?.serving();
    if (!showsUrls) return;
    if (isatty(2)) {
      await output.flush();
      (await openLogOutput(["stderr"])).write(banner(config, clientPorts), false);
      return;
    }
    const url = consoleUrl(config, clientPorts);
    if (url !== undefined) logger.info("serving web console", { url });
  });
  // After a failure, the log must end with its cause.
  if (status === 0) logger.flushSummaries();
  await log.close();

  if (service !== undefined && status === 0) await stop.raiseAgain();
  return status;
}

/** Runs a member until a signal or a fatal error stops it, and resolves to the exit status. */
async function serve(
  { config, file }: LoadedConfig,
  logger: Logger,
  stop: Stop,
  onReady: (clientPorts: readonly number[]) => void,
): Promise<number> {
  const { runMember } = await import("../member/run-member.ts");
  let hasStarted = false;
  const running = runMember({
    config,
    file,
    logger,
    signal: stop.signal,
    onReady(clientPorts) {
      hasStarted = true;
      onReady(clientPorts);
    },
    onFatal: stop.fatal,
  });

  try {
    await Promise.race([running, stop.requested]);
    await (hasStarted ? running : waitAtMost(systemClock, unstartedStopMs, running));
    return stop.signal.aborted ? await stop.requested : 0;
  } catch (cause) {
    // After a fatal error, the shutdown usually fails for the same reason. The log must end with the first
    // one.
    if (stop.signal.aborted) {
      const isFirstError = (await stop.requested) === 0;
      if (isFirstError) stop.fatal(toError(cause));
      return 1;
    }

    const error = withLocation(cause, config.locations);
    logger.fatal("failed to start etcd", { error: describeStartError(error) });
    return error instanceof ConfigError ? error.exitStatus : 1;
  }
}

/**
 * Any file operation of the start can be denied, so the remedy is added here to the errors that still have
 * the system's code.
 */
function describeStartError(error: unknown): string {
  const { code, path, file } = toError(error) as NodeJS.ErrnoException & { file?: string };
  const deniedPath = code === "EACCES" ? (path ?? file) : undefined;
  if (deniedPath === undefined) return messageOf(error);

  return `cannot access ${deniedPath}: ${describeAccessError(error, deniedPath)}`;
}

async function reportUnusableLog(
  args: readonly string[],
  config: Config,
  error: unknown,
): Promise<undefined> {
  const { logger, close } = await openServerLog(plainLogging);
  announce(logger, args, []);

  const source = config.locations.logOutputs;
  const reason = messageOf(error);
  logger.warn("failed to verify flags", { error: source === undefined ? reason : `${source}: ${reason}` });
  await close();
}

/**
 * The runtime's errors at the limit, such as "Failed to spawn worker thread", do not mention it, and most
 * cannot be caught.
 */
function warnOfReservationLimit({ logger, output }: ServerLog): void {
  const limit = reservationLimit();
  if (limit === undefined) return;

  logger.warn("this host limits reserved memory; at the limit, the server fails to start or crashes", {
    setting: limit.setting,
    available: formatMebibytes(limit.availableBytes),
    remedy: limit.remedy,
  });
  output.flushSync();
}

function announce(logger: Logger, args: readonly string[], notices: readonly Notice[]): void {
  logger.info("Running: ", { args: [process.argv0, ...redactArgs(args)] });
  for (const { level, message, fields } of notices) logger.at("config")[level](message, fields);
}
