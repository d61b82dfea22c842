/** Runs the state machine of `--initial-cluster-state auto` on a real data directory and network. */
import { randomBytes } from "node:crypto";
import { join, resolve } from "node:path";
import { parseInitialCluster } from "../../config/bootstrap.ts";
import type { Config } from "../../config/config.ts";
import { type DataDir, openData } from "../../datadir/open-data.ts";
import type { Logger } from "../../lib/logger.ts";
import { requestTimeoutMs } from "../../replication/log.ts";
import {
  type AutoHost,
  type AutoStart,
  runAutoBootstrap,
} from "../../replication/raft/auto/auto-bootstrap.ts";
import { memoryRecord, RecordFile } from "../../replication/raft/auto/bootstrap-record.ts";
import type { UrlsByName } from "../../replication/raft/auto/protocol.ts";
import { isLostData } from "../../replication/raft/auto/validate-local-state.ts";
import { joinCluster } from "../../replication/raft/join-cluster.ts";
import { nodeDisk } from "../../runtime/disk.ts";
import { systemClock } from "../../runtime/system-clock.ts";
import { walExists } from "../../wal/open.ts";
import { initialClusterOf } from "../discover.ts";
import { localAddressOf } from "../local-address.ts";
import { finderOf } from "../peer-port.ts";
import { settingsOf } from "../settings.ts";
import { openPeerTls } from "../tls.ts";
import type { Stop } from "../until-stopped.ts";
import { openBootstrapListener } from "./bootstrap-listener.ts";
import { checkDiskSpaceForSnapshot, quarantineDataDir } from "./quarantine.ts";

export interface AutoOptions<T> {
  readonly config: Config;
  readonly logger: Logger;
  readonly isStopped: () => boolean;
  /** Starts a server, which must release `data` unless this rejects. */
  readonly start: (data: DataDir, auto: AutoStart) => Promise<T>;
}

/**
 * Resolves with the result of `start`, or with undefined if the member is stopped first. If `start` rejects because the data is
 * unusable, the member rejoins under a new ID and `start` is called again.
 */
export function startAuto<T>({ config, logger, isStopped, start }: AutoOptions<T>): Promise<T | undefined> {
  const log = logger.at("replication/raft/auto/auto-bootstrap.ts");
  const createNonce = () => randomBytes(16).toString("hex");
  return runAutoBootstrap<DataDir, T>({
    flags: {
      name: config.name,
      peerUrls: config.initialAdvertisePeerUrls.map(({ href }) => href),
      // The flag as given: a member with data does not wait for DNS.
      urlsByName: hrefs(parseInitialCluster(config.initialCluster)),
      token: config.initialClusterToken,
    },
    replacesData: config.replaceDamagedData,
    forceNewCluster: config.forceNewCluster,
    record:
      config.storageBackend === "memory"
        ? memoryRecord(createNonce())
        : new RecordFile(() => nodeDisk, join(resolve(config.dataDir), "member"), createNonce),
    clock: systemClock,
    logger: log,
    isStopped,
    open: () => openData(config, logger),
    isEmpty: async ({ stores, walDir }) => {
      if (walDir !== undefined && (await walExists(walDir))) return false;
      return stores.current.position.appliedIndex === 0;
    },
    close: async (data) => {
      await data.stores.current.close();
      data.release();
    },
    prepareReplacement: () => checkDiskSpaceForSnapshot(config),
    quarantine: async () =>
      log.warn("quarantined the old data", { dirs: await quarantineDataDir(config, new Date()) }),
    listen: () => openBootstrapListener(config, logger),
    discover: () => discover(config, logger),
    start: async (data, auto) => {
      try {
        return await start(data, auto);
      } catch (error) {
        data.release();
        throw error;
      }
    },
  });
}

async function discover(config: Config, logger: Logger): ReturnType<AutoHost<unknown, unknown>["discover"]> {
  const urlsByName = hrefs(await initialClusterOf(config, logger));
  const tls = await openPeerTls(config, logger, join(resolve(config.dataDir), "fixtures"));
  const client = finderOf({ config, logger, tls, localAddress: localAddressOf(config, logger) });
  const joinExisting = async (peerUrls: readonly string[]) => {
    const { id, localId, members } = await joinCluster({
      finder: {
        ...client,
        cluster: (urls, timeoutMs) =>
          client.cluster(
            urls.filter((url) => peerUrls.includes(url)),
            timeoutMs,
          ),
      },
      logger,
      name: config.name,
      urlsByName,
      maxLearners: config.maxLearners,
      timeoutMs: requestTimeoutMs(settingsOf(config)),
    });
    return { localId, clusterId: id, initialMembers: [], remotes: members };
  };
  return { urlsByName, client, joinExisting };
}

const hrefs = (cluster: ReadonlyMap<string, readonly { readonly href: string }[]>): UrlsByName =>
  new Map([...cluster].map(([name, urls]) => [name, urls.map(({ href }) => href)]));

export interface ServeAutoOptions {
  readonly config: Config;
  readonly logger: Logger;
  readonly stop: Stop;
  /** Runs one server until `stop`, and resolves with the exit status. */
  readonly run: (data: DataDir, stop: Stop, auto: AutoStart) => Promise<number>;
}

/** Serves until the process is stopped, and resolves with its exit status. A server that loses its data is replaced by a new one. */
export async function serveAuto({ config, logger, stop, run }: ServeAutoOptions): Promise<number> {
  let isStopped = false;
  void stop.requested.then(() => {
    isStopped = true;
  });
  const start = async (data: DataDir, auto: AutoStart) => {
    const replace = Promise.withResolvers<number>();
    let lost: Error | undefined;
    const fatal = (error: Error) => {
      if (isLostData(error) && config.replaceDamagedData) {
        lost = error;
        replace.resolve(1);
      } else stop.fatal(error);
    };
    const status = await run(
      data,
      { ...stop, requested: Promise.race([stop.requested, replace.promise]), fatal },
      auto,
    );
    if (lost !== undefined) throw lost;
    data.release();
    return status;
  };
  return (await startAuto({ config, logger, isStopped: () => isStopped, start })) ?? stop.requested;
}
