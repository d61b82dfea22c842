/**
 * An embedded etcd server:
 *
 * await using etcd = await Etcd.start({ memory: true });
 *     await etcd.client.kv.put("greeting", "hello");
 *     etcd.endpoint;   // "http://127.0.0.1:41234", for any other client
 */

import type { EtcdClient } from "../client/api/etcd-client.ts";
import type { User } from "../client/rpc-client.ts";
import { errors } from "../codec/errors/table.ts";
import type { SettingsInput } from "../config/from-object.ts";
import type { LogLevel } from "../lib/logger.ts";
import { holdProcess } from "../runtime/process/lifetime.ts";
import { checkRuntimeVersion } from "../runtime/runtime-version.ts";
import { unavailableResponse } from "../transport/http/standard-responses.ts";
import { EmbeddedStore, type StoreUser, type ThreadStore } from "./embedded-store.ts";
import { inProcessClient } from "./local-channel.ts";
import { anyPort, storeSettingsOf } from "./store-settings.ts";

export interface EtcdOptions extends Omit<SettingsInput, "logLevel"> {
  /** Keeps all data in memory, so it is lost on close. Set either this or `dataDir`. */
  readonly memory?: boolean;
  /**
   * URLs to listen on for clients; `[]` opens no port. By default, only a server with `memory` or
   * `listenPeerUrls` opens one: a free port on the loopback interface. If all are on loopback, they serve
   * only loopback origins and host names, and those in `cors` and `hostWhitelist`. Otherwise, etcd's
   * defaults apply.
   */
  readonly listenClientUrls?: string | readonly string[];
  /**
   * Set this together with `initialCluster` for a multi-member cluster. Without it, the server is a single
   * member.
   */
  readonly listenPeerUrls?: string | readonly string[];
  /**
   * Receives each server log line as JSON. Without it, stderr gets only the first loss of writes or repair,
   * each setting that has no effect, and the first failure of the backup, the audit log and the witness. A
   * guest does not get the holder's lines.
   */
  readonly onLog?: (line: string) => void;
  readonly logLevel?: LogLevel;
  /**
   * Lets `start` wait without a limit for a data directory that is in use, and, as the binary does, for an
   * operator or an unreachable backup. It also cancels that wait. Without it, `start` rejects with the
   * reason.
   */
  readonly signal?: AbortSignal;
  /**
   * Called when the server has stopped because of an error that it cannot recover from, or was removed from
   * its cluster, and when a takeover finds unusable data or a server that it cannot share. The error is also
   * the `cause` of later call failures. Default: the error is printed with `console.error`.
   */
  readonly onFatal?: (error: Error) => void;
}

/** The store refers to its users weakly. This keeps the callbacks while any part of a client is in use. */
const storeUsers = new WeakMap<object, StoreUser>();

export class Etcd implements AsyncDisposable {
  /** A client that bypasses the network. */
  readonly client: EtcdClient;
  readonly #store: ThreadStore;
  readonly #user: StoreUser;
  /** Open clients created by `clientAs`. */
  readonly #userClients = new Set<EtcdClient>();
  #closed: Promise<void> | undefined;
  /** The store may still serve other instances. */
  #hasLeftStore = false;

  private constructor(store: ThreadStore, user: StoreUser) {
    this.#store = store;
    this.#user = user;
    this.client = this.#createClient(undefined);
  }

  /**
   * Starts a server and resolves when it is ready. Unlike the binary, it compacts by default: it keeps an
   * hour of history, and less if the quota or the disk is nearly full.
   *
   * Without listeners or a cluster, all processes and threads of one user that pass the same `dataDir` and
   * settings share one server. The holder of the directory runs it, and one of its guests takes over when it
   * ends. If the holder cannot be shared, the start waits up to 15 s for it to end. For a holder that is
   * starting, as during a restore, it waits as long as that takes.
   * @throws ConfigError for invalid options, DirInUseError, StartError, or the signal's abort reason.
   */
  static async start(options: EtcdOptions = {}): Promise<Etcd> {
    checkRuntimeVersion();
    const { memory, onLog, logLevel = "info", onFatal, signal, ...input } = options;
    const settings = storeSettingsOf(memory, input);
    const user = { onLog, logLevel, onFatal };

    const releaseProcess = holdProcess();
    const store = await EmbeddedStore.open(settings, user, signal).finally(releaseProcess);
    return new Etcd(store, user);
  }

  /**
   * The URL for network clients, such as `http://127.0.0.1:PORT`.
   * @throws Error if the server has no client port: see `listenClientUrls`.
   */
  get endpoint(): string {
    const endpoint = this.#store.member?.endpoint;
    if (endpoint !== undefined) return endpoint;
    throw new Error(
      `this server has no client port: use etcd.client or etcd.fetch, or set listenClientUrls, such as "${anyPort}"`,
    );
  }

  /**
   * A standard fetch handler for the JSON gateway, gRPC-web, Connect, health checks, metrics and the console,
   * as in `app.all("/etcd/*", mount(etcd.fetch))` with `hono/mount`. It grants whatever the store grants, so
   * put authentication in front of it. It accepts any host name, and pages only from its own origin and those
   * named in `cors`.
   * A request waits during a recovery or a takeover, and gets status 503 once the server has stopped, or
   * while takeovers fail.
   * @throws TypeError if the request's body has been read.
   */
  readonly fetch = (request: Request): Promise<Response> => {
    if (this.#hasLeftStore) return Promise.resolve(unavailableResponse(errors.stopped.text));
    return this.#store.fetch(request);
  };

  /**
   * Returns a client that authenticates as `user`. It is closed with the server unless the caller
   * closes it first.
   */
  clientAs(user: User): EtcdClient {
    const client = this.#createClient(user);
    this.#userClients.add(client);
    client.raw.closed.addEventListener("abort", () => this.#userClients.delete(client), { once: true });
    // `close` has missed this client, whose retries would keep the process alive.
    if (this.#closed !== undefined) void client.close();
    return client;
  }

  #createClient(user: User | undefined): EtcdClient {
    const client = inProcessClient(this.#store, user);
    storeUsers.set(client.raw, this.#user);
    return client;
  }

  /**
   * Returns the metrics in the Prometheus text format.
   * @throws Error in a guest, which must request `/metrics` from `fetch` instead.
   */
  metrics(): string {
    const { member } = this.#store;
    if (member !== undefined) return member.metrics.expose();
    throw new Error(
      'the server runs in another process or thread: use `await etcd.fetch(new Request("http://localhost/metrics"))`',
    );
  }

  /**
   * Stops the server and releases all resources. Calls that have begun get 500 ms to complete, and new ones
   * are rejected. Watches end, waits for a lock are canceled, and held locks and leases are released.
   * A holder first serves its guests for up to 1 s more, and fails none of their calls.
   * Idempotent. The server also closes when its process ends by itself: without a port, only its calls and
   * what the application holds, such as a watch or a lock, keep the process alive.
   */
  close(): Promise<void> {
    this.#closed ??= this.#close();
    return this.#closed;
  }

  async #close(): Promise<void> {
    const releaseProcess = holdProcess();
    try {
      await Promise.all([this.client, ...this.#userClients].map((client) => client.close()));
      this.#hasLeftStore = true;
      await this.#store.leave(this.#user);
    } finally {
      releaseProcess();
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
