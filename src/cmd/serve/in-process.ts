/** A server in a process that has other things to do too: the library's, and those of `etclite run` and `etclite dev`. */
import type { Config } from "../../config/config.ts";
import type { Logger } from "../../lib/logger.ts";
import type { AutoStart } from "../../server/members/auto/auto-bootstrap.ts";
import { type DataDir, openData } from "./open-data.ts";
import { type RunningServer, startServer } from "./start-server.ts";

export interface InProcessOptions {
  readonly config: Config;
  readonly logger: Logger;
  /** Whether there are, or will be, other members. */
  readonly peers: boolean;
  /** The server cannot go on; it is to be closed then. */
  readonly onFatal: (error: Error) => void;
  /** Ends the wait for other members, with `initialClusterState: "auto"`. */
  readonly signal?: AbortSignal;
}

export interface InProcessServer {
  readonly running: RunningServer;
  /** `http://127.0.0.1:PORT`: where clients reach it. */
  readonly endpoint: string;
  /** Finishes what is under way and closes everything. */
  close(): Promise<void>;
}

/**
 * Resolves when the ports are open; `running.started` says when all calls are served, which in a cluster takes other members.
 * With `initialClusterState: "auto"` the ports of a member without data open only when it is part of a cluster. Rejects with a
 * ConfigError, with the system's error, or with the signal's reason; then nothing is left open.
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
  const running = await startServer({ config, logger, data, ends, peers, auto });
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
