/** The library's client API: `kv`, `lease`, `watch` and `lock`, plus `raw` for all other RPCs. */
import { Client } from "../client/client.ts";
import { KeyValues } from "./kv.ts";
import { Leases } from "./leases.ts";
import { LocalChannel, type LocalServer } from "./local-channel.ts";
import type { HeldLock, LockOptions } from "./lock.ts";
import type { Bytes } from "./text.ts";
import { Watcher, type WatchOptions } from "./watcher.ts";

export interface User {
  readonly name: string;
  readonly password: string;
}

export class EtcdClient {
  readonly kv: KeyValues;
  readonly lease: Leases;
  /**
   * Calls any etcd RPC, using the descriptors from "etclite/methods": `raw.unary(cluster.memberList, {})`.
   */
  readonly raw: Client;

  constructor(raw: Client) {
    this.raw = raw;
    this.kv = new KeyValues(raw);
    this.lease = new Leases(raw);
  }

  /** Creates a client for a server in this process. */
  static inProcess(server: LocalServer, user: User | undefined): EtcdClient {
    return new EtcdClient(new Client({ endpoints: [], channel: new LocalChannel(server), user }));
  }

  /** Watches a key or range. Resolves once the server has created the watch. */
  watch(key: Bytes, options?: WatchOptions): Promise<Watcher> {
    return Watcher.open(this.raw, key, options);
  }

  /** Acquires a cluster-wide lock, waiting until it is free. */
  async lock(name: string, options: LockOptions = {}): Promise<HeldLock> {
    const { HeldLock } = await import("./lock.ts");
    return HeldLock.get(this.raw, name, options);
  }

  /** Cancels all in-flight calls. */
  close(): void {
    this.raw.close();
  }
}
