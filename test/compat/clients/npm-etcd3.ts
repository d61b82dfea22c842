/** Loads npm's etcd3, which is installed into the tools directory on first use. */
import type { EventEmitter } from "node:events";
import { createRequire } from "node:module";
import { join } from "node:path";
import { etcd3Installation } from "../../framework/tools.ts";

interface Watcher extends EventEmitter {
  /** `Etcd3.close` does not stop a watcher, whose attempts to reconnect keep the process alive. */
  cancel(): Promise<void>;
}

interface WatchBuilder {
  prefix(prefix: string): WatchBuilder;
  startRevision(revision: string): WatchBuilder;
  watcher(): Watcher;
  create(): Promise<Watcher>;
}

/** The methods that the checks use. */
export interface Etcd3 {
  readonly kv: { txn(request: object): Promise<unknown> };
  put(key: string): { value(value: string | Buffer): PromiseLike<unknown> };
  watch(): WatchBuilder;
  close(): void;
}

export async function loadEtcd3(): Promise<new (options: object) => Etcd3> {
  return createRequire(join(await etcd3Installation(), "index.js"))("etcd3").Etcd3;
}
