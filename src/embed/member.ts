/**
 * The composition root of a server: constructs and connects all components, and shuts them down. It does not
 * touch signals or other process state, so one process can run several servers.
 */
import { randomInt } from "node:crypto";
import { isatty } from "node:tty";
import type { Config } from "../config/config.ts";
import type { DataDir } from "../datadir/open-data.ts";
import { minLeaseTtlSeconds } from "../lease/lessor.ts";
import type { LogFields, Logger } from "../lib/logger.ts";
import { Metrics } from "../lib/metrics.ts";
import { createServerMetrics, type ServerMetrics } from "../metrics/server-metrics.ts";
import type { AutoStart } from "../replication/raft/auto/auto-bootstrap.ts";
import { SplitBrainMonitor } from "../replication/raft/auto/validate-local-state.ts";
import type { ClusterFinder } from "../replication/raft/join-cluster.ts";
import { registerTransportMetrics } from "../rpc/transport-metrics.ts";
import { randomU64 } from "../runtime/random.ts";
import { systemClock } from "../runtime/system-clock.ts";
import { noPeers } from "../server/peers.ts";
import type { RaftServer, RaftServerOptions } from "../server/raft-server.ts";
import { createRaftServer } from "../server/raft-server.ts";
import type { GrpcRoutes } from "../transport/grpc.ts";
import { MemoryWal } from "../wal/memory-wal.ts";
import { openWal, walExists } from "../wal/open.ts";
import { openAuthentication } from "./authentication.ts";
import { startBackground } from "./background.ts";
import type { Backups } from "./backups.ts";
import { createClientHandlers } from "./client-handlers.ts";
import { clusterTokenOf, initialClusterOf } from "./discover.ts";
import { enableAuthorization, readRootPassword } from "./enable-authorization.ts";
import { openPorts, type Ports } from "./listen.ts";
import { localAddressOf } from "./local-address.ts";
import { openPeerPortWarning } from "./open-peer-port-warning.ts";
import type { PeerPort } from "./peer-port.ts";
import { settingsOf } from "./settings.ts";
import { defragmentIfAboveThreshold } from "./start-defragmentation.ts";
import { openTls, type ServerTls } from "./tls.ts";
import { startTracing } from "./tracing.ts";

/** Grace period for in-flight calls during shutdown. */
const shutdownGraceMs = 500;
/**
 * Longer than a removed member keeps running (see src/server/members), so that a MemberRemove call sent to
 * that member still gets its response.
 */
const removedGraceMs = 5000;

/** Callbacks for a server that stops without a shutdown request. */
export interface ExitHandlers {
  /** Called on an unrecoverable error. */
  readonly onFatal: (error: Error) => void;
  /** Called when this member has been removed from the cluster. */
  readonly onRemoved: () => void;
}

export interface StartOptions {
  readonly config: Config;
  readonly logger: Logger;
  readonly data: DataDir;
  readonly exitHandlers: ExitHandlers;
  /** Whether the cluster has, or will have, other members. If so, the peer listener is opened. */
  readonly peers: boolean;
  readonly auto?: AutoStart | undefined;
}

export interface RunningServer {
  readonly server: RaftServer;
  readonly routes: GrpcRoutes;
  readonly metrics: Metrics;
  /** The bound client ports, including those that the OS chose for port 0. */
  readonly clientPorts: readonly number[];
  /** Resolves when the server has joined its cluster and serves all requests. */
  readonly started: Promise<void>;
  /** Returns a counter that increases with activity, for detecting an idle server. */
  activity(): number;
  /** Transfers leadership, completes in-flight requests, and closes everything except the data directory. */
  stop(): Promise<void>;
}

/** Cleanup functions for the resources opened so far, run in reverse order. */
type Closers = (() => Promise<void> | void)[];

/**
 * Starts a server. On failure, only the data directory's lock remains held.
 * @throws ConfigError or a system error.
 */
export async function startServer(options: StartOptions): Promise<RunningServer> {
  const { stores } = options.data;
  const closers: Closers = [
    () => stores.current.close(),
    () => stores.next?.close(),
    () => options.data.diskMonitor.stop(),
  ];
  try {
    return await assemble(options, closers);
  } catch (error) {
    // Ignore cleanup errors so that the original error is reported.
    for (const close of closers.reverse()) await Promise.resolve(close()).catch(() => {});
    throw error;
  }
}

async function assemble(options: StartOptions, closers: Closers): Promise<RunningServer> {
  const { config, logger, data } = options;
  const metrics = new Metrics();
  const serverMetrics = createServerMetrics(metrics);
  const tls = await openTls(config, logger, data.fixturesDir);
  const peerPort = await createPeerPort(options, metrics, tls);
  closers.push(() => peerPort?.stop(0));
  await defragmentIfAboveThreshold(config, logger, data);
  const dependencies = { ...options, metrics: serverMetrics, peerPort, backups: await backupsOf(config) };
  const advertiseClientUrls = config.advertiseClientUrls.map(({ href }) => href);
  const given = await readRootPassword(config);
  const authentication = await openAuthentication(config, logger, openPeerPortWarning(options, tls));
  closers.push(() => authentication.close());
  const audit = config.auditLog === "" ? undefined : (await import("./audit.ts")).openAudit(config, metrics);
  closers.push(() => audit?.close());
  const baseOptions = await bootstrapOptions(dependencies, advertiseClientUrls);
  const serverOptions = { ...baseOptions, authentication, audit: audit?.log };
  const server = await createRaftServer(serverOptions);
  closers.push(() => server.stop());
  if (serverOptions.hasWal && config.featureGates.InitialCorruptCheck) await checkInitialHash(server, logger);
  const tracer = await startTracing(config, logger);
  closers.push(() => tracer?.stop());
  const monitor = startMonitor(options, server, peerPort);
  closers.push(() => monitor?.stop());
  const { served, health } = createClientHandlers({
    ...options,
    server,
    diskMonitor: data.diskMonitor,
    metrics,
    tracer,
    monitor,
  });
  const ports = closeOnRemoval(server, await openPorts(config, logger, served, tls.client));
  closers.push(() => ports.stop(0));
  fillInPorts(advertiseClientUrls, ports.clientPorts);
  await peerPort?.open(server, dependencies.backups?.checkpoint);
  registerTransportMetrics(metrics, ports.clients);
  const background = startBackground({ ...options, server, tls, metrics });
  const backupWriter = await dependencies.backups?.start({ server, logger, metrics, peerPort });
  let isStopping = false;
  const start = async () => {
    await server.start();
    await server.log.joined;
    if (config.enableAuthorization) {
      await enableAuthorization(server, logger, { isTerminal: isatty(2), file: data.passwordFile, given });
    }
    health.set(!isStopping);
  };
  return {
    server,
    routes: served.routes,
    metrics,
    clientPorts: ports.clientPorts,
    started: start(),
    activity: () => server.raftStatus().appliedIndex + ports.clients.counters.streamsOpened,
    async stop() {
      isStopping = true;
      health.set(false);
      background.stop();
      monitor?.stop();
      await ports.stop(shutdownGraceMs);
      await backupWriter?.stop();
      await server.stop();
      authentication.close();
      await peerPort?.stop(shutdownGraceMs);
      await tracer?.stop();
      await audit?.close();
    },
  };
}

/** Undefined for a server that never has peers. The peer transport is loaded only if it is needed. */
async function createPeerPort(
  { config, logger, data, peers }: StartOptions,
  metrics: Metrics,
  tls: ServerTls,
): Promise<PeerPort | undefined> {
  const localAddress = localAddressOf(config, logger);
  if (!peers) return undefined;
  const { PeerPort } = await import("./peer-port.ts");
  return PeerPort.create({
    config,
    logger,
    metrics,
    snapshotDir: data.snapshotDir,
    tls: tls.peer,
    localAddress,
  });
}

function startMonitor(
  { auto, logger, exitHandlers }: StartOptions,
  server: RaftServer,
  peerPort: PeerPort | undefined,
): SplitBrainMonitor | undefined {
  if (auto === undefined || peerPort === undefined) return undefined;
  return new SplitBrainMonitor({
    server,
    flags: auto.settings,
    client: peerPort.finder,
    clock: systemClock,
    logger: logger.at("replication/raft/auto/validate-local-state.ts"),
    onFatal: exitHandlers.onFatal,
  });
}

/** Closes the client ports once this member is removed, so that clients fail over immediately. */
function closeOnRemoval(server: RaftServer, ports: Ports): Ports {
  void server.removed.then(() => ports.stop(removedGraceMs));
  return ports;
}

const backupsOf = async (config: Config): Promise<Backups | undefined> =>
  config.backupTo === "" ? undefined : (await import("./backups.ts")).openBackups(config);

/** Replaces port 0 in the advertised URLs with the port that was bound. */
function fillInPorts(urls: string[], ports: readonly number[]): void {
  for (const [at, url] of urls.entries()) {
    const port = ports[at];
    if (port !== undefined) urls[at] = url.replace(/:0$/, `:${port}`);
  }
}

interface BootstrapDependencies {
  readonly config: Config;
  readonly logger: Logger;
  readonly data: DataDir;
  readonly metrics: ServerMetrics;
  readonly exitHandlers: ExitHandlers;
  /** Undefined for a server that never has peers. */
  readonly peerPort: PeerPort | undefined;
  readonly auto?: AutoStart | undefined;
  readonly backups: Backups | undefined;
}

async function bootstrapOptions(
  dependencies: BootstrapDependencies,
  advertiseClientUrls: readonly string[],
): Promise<RaftServerOptions> {
  const { config, logger, data, metrics, exitHandlers, peerPort, auto, backups } = dependencies;
  const { walDir } = data;
  return {
    settings: {
      ...settingsOf(config),
      advertiseClientUrls,
      auto: auto?.settings,
      retainedBytesMax: backups && config.backupBacklogBytes,
    },
    identity: auto?.identity,
    validate: auto && peerPort && ((local) => auto.validate(local, peerPort.finder)),
    clock: systemClock,
    logger,
    metrics,
    stores: data.stores,
    diskSpace: data.diskMonitor,
    hasWal: walDir !== undefined && (await walExists(walDir)),
    openWal: async (metadata, from) => {
      if (walDir === undefined) return memoryLog(metadata);
      const opened = await openWal(
        {
          dir: walDir,
          metadata,
          sync: !config.unsafeNoFsync,
          onSync: (seconds) => metrics.walFsyncSeconds.observe(seconds),
          onWarning: (message, fields) => logger.at("wal/wal.ts").warn(message, fields as LogFields),
          whenFull: (error) => data.diskMonitor.whenFull(error),
        },
        from,
      );
      await data.bindWal().catch(async (error) => {
        await opened.wal.close();
        throw error;
      });
      return opened;
    },
    initialClusterState: config.initialClusterState === "existing" ? "existing" : "new",
    initialCluster: async () => {
      if (auto?.initialCluster) return auto.initialCluster.urlsByName;
      const cluster = await initialClusterOf(config, logger);
      return new Map([...cluster].map(([name, urls]) => [name, urls.map((url) => url.href)]));
    },
    initialClusterToken: auto?.initialCluster?.token ?? clusterTokenOf(config),
    forceNewCluster: config.forceNewCluster,
    bootstrapTimeoutMs: 1000,
    finder: peerPort?.finder ?? noPeerFinder,
    connect: (ids) => peerPort?.connect(ids) ?? noPeers,
    maxLearners: config.maxLearners,
    minLeaseTtlSeconds: minLeaseTtlSeconds({
      heartbeatMs: config.heartbeatIntervalMs,
      electionTicks: config.electionTicks,
    }),
    raft: { preVote: config.preVote, keepEntries: config.snapshotCatchupEntries, randomBelow: randomInt },
    random64: randomU64,
    onFatal: exitHandlers.onFatal,
    onRemoved: exitHandlers.onRemoved,
  };
}

/** Used by a server that never has peers. */
const noPeerFinder: ClusterFinder = {
  cluster: () => Promise.reject(new Error("cannot query peers: this member has no peer listener")),
  versions: () => Promise.reject(new Error("cannot query peers: this member has no peer listener")),
  difference: async (a, b) => (a.toSorted().join() === b.toSorted().join() ? undefined : "other URLs"),
};

async function checkInitialHash(server: RaftServer, logger: Logger): Promise<void> {
  try {
    await server.checkInitialHash();
  } catch (error) {
    logger.at("embed/member.ts").error("checkInitialHashKV failed", { error: (error as Error).message });
    throw error;
  }
}

function memoryLog(metadata: Uint8Array) {
  const wal = new MemoryWal(systemClock);
  const nothing = { hardState: undefined, snapshot: undefined, entries: [] };
  return {
    wal,
    contents: { ...nothing, metadata, lastIndex: 0 as never, lastTerm: 0 as never, created: true },
  };
}
