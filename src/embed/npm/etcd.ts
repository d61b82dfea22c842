/**
 * An embedded etcd server:
 *
 * await using etcd = await Etcd.start({ memory: true });
 *     await etcd.client.kv.put("greeting", "hello");
 *     etcd.endpoint;   // "http://127.0.0.1:41234", for any other client
 */

import type { EtcdClient } from "../../client/api/etcd-client.ts";
import type { User } from "../../client/rpc-client.ts";
import { type Config, ConfigError } from "../../config/config.ts";
import { libraryConfig, type SettingsInput } from "../../config/from-object.ts";
import type { LogLevel } from "../../lib/logger.ts";
import { beforeProcessEnds, holdProcess } from "../../lib/runtime/process/lifetime.ts";
import { checkRuntimeVersion } from "../../lib/runtime/runtime-version.ts";
import { callbackLogger, printFatal } from "../callback-logger.ts";
import { asStartFailure } from "../start-error.ts";
import { EmbeddedMember } from "./embedded-member.ts";
import { inProcessClient } from "./local-channel.ts";

export interface EtcdOptions extends Omit<SettingsInput, "logLevel"> {
  /** Keeps all data in memory, so it is lost on close. Set either this or `dataDir`. */
  readonly memory?: boolean;
  /**
   * URLs to listen on for clients; `[]` opens no port. By default, only a server with `memory` or
   * `listenPeerUrls` opens one: a free port on the loopback interface, which serves only loopback origins and
   * host names, and those in `cors` and `hostWhitelist`. An explicit listener has etcd's defaults.
   */
  readonly listenClientUrls?: string | readonly string[];
  /**
   * Set this together with `initialCluster` for a multi-member cluster. Without it, the server is a single
   * member.
   */
  readonly listenPeerUrls?: string | readonly string[];
  /** Receives each server log line as JSON. Without it, nothing is logged. */
  readonly onLog?: (line: string) => void;
  readonly logLevel?: LogLevel;
  /**
   * Lets `start` wait, as the binary does, for an operator or for an unreachable backup, and cancels that
   * wait. Without it, `start` rejects with the reason instead.
   */
  readonly signal?: AbortSignal;
  /**
   * Called when the server has stopped because of an error that it cannot recover from, or was removed from
   * its cluster. The error is also the `cause` of later call failures. Default: the error is printed with
   * `console.error`.
   */
  readonly onFatal?: (error: Error) => void;
}

const anyPort = "http://127.0.0.1:0";

const hasUrl = (urls: string | readonly string[] | undefined): boolean => Boolean(urls?.length);

export class Etcd implements AsyncDisposable {
  /** An in-process client that bypasses the network. */
  readonly client: EtcdClient;
  readonly #server: EmbeddedMember;
  /** Open clients created by `clientAs`. */
  readonly #userClients = new Set<EtcdClient>();
  readonly #ignoreProcessEnd: () => void;
  #closed: Promise<void> | undefined;

  private constructor(server: EmbeddedMember, onFatal: (error: Error) => void) {
    this.#server = server;
    this.client = inProcessClient(this.#server, undefined);
    this.#ignoreProcessEnd = beforeProcessEnds(() => void this.close().catch(onFatal));
  }

  /**
   * Starts a server and resolves when it is ready. Unlike the binary, it compacts by default: it keeps an
   * hour of history, and less if the quota or the disk is nearly full.
   * @throws ConfigError for invalid options, DirInUseError, StartError, or the signal's abort reason.
   */
  static async start(options: EtcdOptions = {}): Promise<Etcd> {
    checkRuntimeVersion();
    const { onLog, logLevel = "info", onFatal = printFatal, signal, ...settings } = options;
    const config = configOf(settings);
    const logger = callbackLogger(onLog, logLevel);
    const peers = hasUrl(options.listenPeerUrls);
    try {
      return new Etcd(await EmbeddedMember.start({ config, logger, peers, signal, onFatal }), onFatal);
    } catch (error) {
      throw asStartFailure(error, signal);
    }
  }

  /**
   * The URL for network clients, such as `http://127.0.0.1:PORT`.
   * @throws Error if the server has no client port: see `listenClientUrls`.
   */
  get endpoint(): string {
    const { endpoint } = this.#server.latest;
    if (endpoint !== undefined) return endpoint;
    throw new Error(
      `this server has no client port: use etcd.client or etcd.fetch, or set listenClientUrls, such as "${anyPort}"`,
    );
  }

  /**
   * A standard fetch handler for the JSON gateway, gRPC-web, Connect, health checks, metrics and the console,
   * as in `app.mount("/etcd", etcd.fetch)`. It grants whatever the store grants, so put authentication in
   * front of it. It accepts any host name, and pages only from its own origin and those named in `cors`.
   * A request waits during a recovery, and gets status 503 once the server has stopped.
   * @throws TypeError if the request's body has been read.
   */
  readonly fetch = (request: Request): Promise<Response> => this.#server.fetch(request);

  /**
   * Returns an in-process client that authenticates as `user`. It is closed with the server unless the caller
   * closes it first.
   */
  clientAs(user: User): EtcdClient {
    const client = inProcessClient(this.#server, user);
    this.#userClients.add(client);
    client.raw.closed.addEventListener("abort", () => this.#userClients.delete(client), { once: true });
    // `close` has missed this client, whose retries would keep the process alive.
    if (this.#closed !== undefined) void client.close();
    return client;
  }

  /** Returns the metrics in the Prometheus text format. */
  metrics(): string {
    return this.#server.latest.metrics.expose();
  }

  /**
   * Stops the server and releases all resources. Calls that have begun get 500 ms to complete, and new ones
   * are rejected. Watches end, waits for a lock are canceled, and held locks and leases are released.
   * Idempotent. The server also closes when its process ends by itself: without a port, only its calls and
   * what the application holds, such as a watch or a lock, keep the process alive.
   */
  close(): Promise<void> {
    this.#closed ??= this.#close();
    return this.#closed;
  }

  async #close(): Promise<void> {
    this.#ignoreProcessEnd();
    const releaseProcess = holdProcess();
    try {
      await Promise.all([this.client, ...this.#userClients].map((client) => client.close()));
      await this.#server.stop();
    } finally {
      releaseProcess();
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

function configOf({
  memory,
  ...settings
}: Omit<EtcdOptions, "onLog" | "logLevel" | "onFatal" | "signal">): Config {
  checkStorage(memory, settings.dataDir);
  if (settings.sharedLog) {
    throw new ConfigError(
      "sharedLog cannot be set for an embedded server: run `etclite --shared-log URL` instead",
    );
  }

  const needsPort = memory === true || hasUrl(settings.listenPeerUrls);
  const urls = settings.listenClientUrls ?? (needsPort ? anyPort : []);
  const isLoopbackOnly = !hasUrl(settings.listenClientUrls) && !hasUrl(settings.listenClientHttpUrls);
  // Bootstrap and recovery take a member without a client URL for one that has never served.
  const advertised = urls.length > 0 ? urls : anyPort;

  const hasRetention = (settings.autoCompactionRetention ?? settings.autoCompactionMode) !== undefined;
  const withDefaults = {
    ...(memory === true ? { storageBackend: "memory" as const } : {}),
    ...settings,
    // No operator compacts the store of an application.
    ...(hasRetention ? {} : { autoCompactionRetention: "1h" }),
    autoCompactionNearQuota: settings.autoCompactionNearQuota ?? true,
    listenClientUrls: urls,
    advertiseClientUrls: settings.advertiseClientUrls ?? advertised,
  };
  return libraryConfig(withDefaults, { isLoopbackOnly });
}

function checkStorage(memory: boolean | undefined, dataDir: string | undefined): void {
  if (memory !== true && dataDir === undefined) {
    throw new ConfigError('Etcd.start: either { memory: true } or { dataDir: "..." } is required');
  }
  if (memory === true && dataDir !== undefined) {
    throw new ConfigError(
      "memory and dataDir cannot both be set: remove memory to keep the data, or else dataDir",
    );
  }
  if (dataDir === "") throw new ConfigError('dataDir is "", but must be the path of a directory');
}
