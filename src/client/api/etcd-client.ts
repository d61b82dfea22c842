/** The public client. The same class serves embedded servers, remote clusters and browsers. */
import type { RpcClient } from "../rpc-client.ts";
import type { Bytes } from "../text.ts";
import { Connection, type Embedding, Keyspace } from "./keyspace.ts";
import { KeyValues } from "./kv.ts";
import { Leases } from "./leases.ts";
import { acquire, Election, HeldLock, type LockOptions, queueOf } from "./lock.ts";
import { type RegisterOptions, Registration } from "./registration.ts";
import { View, type ViewOptions } from "./view.ts";
import { Watcher, type WatchOptions } from "./watcher.ts";

/**
 * The keys under one prefix, with every operation on them. A client is the namespace with the empty prefix.
 */
export class Namespace {
  /** Reads, writes and transactions. */
  readonly kv: KeyValues;
  /** Leases. They belong to the cluster, so one lease can have keys in several namespaces. */
  readonly lease: Leases;
  readonly #space: Keyspace;

  /** Use `client.namespace()`. */
  constructor(space: Keyspace) {
    this.#space = space;
    this.kv = new KeyValues(space);
    this.lease = new Leases(space);
  }

  /**
   * Returns a view that adds `prefix` to every key, lock name and election name, and removes it from results.
   * No range reaches outside the prefix. The view shares the client's connections and needs no cleanup.
   */
  namespace(prefix: Bytes): Namespace {
    return new Namespace(this.#space.nested(prefix));
  }

  /**
   * Watches a key or range. Resolves once the server has created the watch; all later changes are reported.
   * @throws ClientError if the server rejects the watch, for example with `permissionDenied`.
   */
  watch(key: Bytes, options?: WatchOptions): Promise<Watcher> {
    return Watcher.open(this.#space, key, options);
  }

  /**
   * Loads the keys that start with `prefix`, and keeps them up to date until the view is closed.
   * @throws ClientError if the first load fails. Later failures are retried.
   */
  view(prefix: Bytes, options?: ViewOptions): Promise<View> {
    return View.open(this.#space, prefix, options);
  }

  /**
   * Writes a key that exists until it is released or this process fails, and writes it again after any
   * outage.
   * @throws ClientError if the first write fails. Later failures are retried.
   */
  register(key: Bytes, value: Bytes, options?: RegisterOptions): Promise<Registration> {
    return Registration.open(this.#space, key, value, options);
  }

  /**
   * Acquires a cluster-wide lock. Waiters acquire it in the order of their arrival, but only 32 of each
   * client are queued in the cluster at a time. It is not reentrant.
   * @throws LeaseLostError if the waiter's lease is lost while it waits.
   */
  async lock(name: Bytes, options: LockOptions = {}): Promise<HeldLock> {
    const space = this.#space;
    return new HeldLock((await acquire(space, queueOf(space, name), { value: "", waits: true }, options))!);
  }

  /** Like `lock`, but returns undefined instead of waiting if the lock is held. */
  async tryLock(name: Bytes, options: LockOptions = {}): Promise<HeldLock | undefined> {
    const space = this.#space;
    const acquired = await acquire(space, queueOf(space, name), { value: "", waits: false }, options);
    return acquired && new HeldLock(acquired);
  }

  /** Returns the election with this name. Nothing is sent until one of its methods is called. */
  election(name: Bytes): Election {
    return new Election(this.#space, name);
  }
}

/** "connected" means that at least one endpoint is reachable. Its member may still lack a leader. */
export type ConnectionState = "connected" | "disconnected" | "closed";

export class EtcdClient extends Namespace implements AsyncDisposable {
  /**
   * Calls any etcd RPC, using the descriptors from "etclite/methods": `raw.unary(cluster.memberList, {})`.
   * These calls have no default timeout.
   */
  readonly raw: RpcClient;
  readonly #connection: Connection;

  /** Use `connect()`, or the `client` of an embedded server. */
  constructor(raw: RpcClient, timeoutMs?: number, embedding?: Embedding) {
    const connection = new Connection(raw, timeoutMs, embedding);
    super(new Keyspace(connection));
    this.raw = raw;
    this.#connection = connection;
  }

  /** The client reconnects by itself until it is closed. */
  get state(): ConnectionState {
    if (this.#connection.closing.aborted) return "closed";
    return this.raw.channel.isConnected ? "connected" : "disconnected";
  }

  /**
   * Releases the held leases, locks, leaderships and registrations, ends all watches and calls, and closes
   * the connections. Waits at most 5 s for the cluster; what it could not release expires. Idempotent, and
   * never rejects. Inside the work of `lead`, it resolves early, and the leader resigns when the work has
   * returned. The client of an embedded server first lets its calls complete, as `Etcd.close` does.
   */
  close(): Promise<void> {
    return this.#connection.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
