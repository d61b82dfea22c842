/** Runs a server embedded in another process. Used by the library, `etclite run` and `etclite dev`. */
import type { Config } from "../config/config.ts";
import { type DataDir, openData } from "../datadir/open-data.ts";
import type { Logger } from "../lib/logger.ts";
import type { AutoStart } from "../replication/raft/auto/auto-bootstrap.ts";
import { type RunningServer, startServer } from "./member.ts";

export interface InProcessOptions {
  readonly config: Config;
  readonly logger: Logger;
  /** Whether the cluster has, or will have, other members. */
  readonly peers: boolean;
  /** Called on a fatal error. The caller must then close the server. */
  readonly onFatal: (error: Error) => void;
  /** Aborts the wait for other members when `initialClusterState` is "auto". */
  readonly signal?: AbortSignal;
}

export interface InProcessServer {
  readonly running: RunningServer;
  /** The client URL, such as `http://127.0.0.1:PORT`. */
  readonly endpoint: string;
  /** Completes in-flight requests and releases all resources. */
  close(): Promise<void>;
}

/**
 * Resolves when the listeners are open. `running.started` resolves when the server is ready, which in a
 * cluster requires other members. With `initialClusterState: "auto"`, a member without data opens its
 * listeners only after joining a cluster. Nothing is left open on failure.
 * @throws ConfigError, a system error, or the signal's abort reason.
 */
export async function openInProcess(options: InProcessOptions): Promise<InProcessServer> {
  const { config, logger, signal } = options;
  if (config.initialClusterState === "auto") {
    const { startAuto } = await import("./auto/auto-host.ts");
    const server = await startAuto({
      config,
      logger,
      isStopped: () => signal?.aborted === true,
      start: (data, auto) => start(options, data, auto),
    });
    if (server === undefined) throw signal!.reason;
    return server;
  }
  const data = await openData(config, logger);
  try {
    return await start(options, data);
  } catch (error) {
    data.release();
    throw error;
  }
}

async function start(
  { config, logger, peers, onFatal }: InProcessOptions,
  data: DataDir,
  auto?: AutoStart,
): Promise<InProcessServer> {
  const ends = { onFatal, onRemoved: () => {} };
  const running = await startServer({ config, logger, data, exitHandlers: ends, peers, auto });
  return {
    running,
    endpoint: endpointOf(config, running),
    close: async () => {
      await running.stop();
      data.release();
    },
  };
}

function endpointOf({ listenClientUrls }: Config, { clientPorts }: RunningServer): string {
  const [url] = listenClientUrls;
  const port = clientPorts[0];
  return port === undefined ? url!.href : `${url!.scheme}://${url!.hostname}:${port}`;
}
