/** Leader election: the earliest candidate is the leader and publishes a value. */
import type { RangeResponse } from "../../gen/tables/etcdserverpb/rpc.ts";
import type { Client } from "../client.ts";
import { range } from "../methods/kv.ts";
import { prefixEnd } from "../prefix-end.ts";
import { type WatchEvent, Watcher } from "../watcher.ts";
import { QueueEntry } from "./queue.ts";
import type { Session } from "./session.ts";
import { oldest, prefixOf } from "./waiter-keys.ts";

export class Election {
  readonly #entry: QueueEntry;

  constructor(session: Session, name: string) {
    this.#entry = new QueueEntry(session, name);
  }

  get key(): string {
    return this.#entry.key;
  }

  /** Waits until this session is the leader. */
  async campaign(value: string, signal: AbortSignal): Promise<void> {
    await this.#entry.enter(value, { signal });
    try {
      await this.#entry.waitForTurn({ signal });
    } catch (error) {
      if (signal.aborted) await this.resign();
      throw error;
    }
  }

  resign(): Promise<void> {
    return this.#entry.leaveIfOwned();
  }
}

/** Yields the leader's key-value pair whenever the leader or its value changes. Ends when the watch ends. */
export async function* observe(
  client: Client,
  name: string,
  signal: AbortSignal,
): AsyncGenerator<RangeResponse, void, undefined> {
  const prefix = prefixOf(Buffer.from(name));
  while (!signal.aborted) {
    const head = await client.unary(range, oldest(prefix), { signal });
    const leader =
      head.kvs.length > 0
        ? toRangeResponse(head.header, head.kvs[0])
        : await firstPut(client, prefix, head, signal);
    if (leader === undefined) return;
    yield leader;
    const watcher = new Watcher(client, { requireLeader: false });
    const stop = (): void => watcher.close();
    signal.addEventListener("abort", stop, { once: true });
    try {
      const startRevision = (leader.header?.revision ?? 0n) + 1n;
      let isDeleted = false;
      for await (const event of watcher.watch({ key: leader.kvs[0]!.key, startRevision })) {
        for (const { type, kv } of event.events) {
          if (type === 1) isDeleted = true;
          if (isDeleted) break;
          yield toRangeResponse(event.header, kv);
        }
        if (isDeleted) break;
      }
      if (!isDeleted) return;
    } finally {
      signal.removeEventListener("abort", stop);
      watcher.close();
    }
  }
}

/** Waits for the next leader when there is currently none. */
async function firstPut(
  client: Client,
  prefix: Uint8Array,
  head: RangeResponse,
  signal: AbortSignal,
): Promise<RangeResponse | undefined> {
  const watcher = new Watcher(client, { requireLeader: false });
  const stop = (): void => watcher.close();
  signal.addEventListener("abort", stop, { once: true });
  try {
    const watch = watcher.watch({
      key: prefix,
      rangeEnd: prefixEnd(prefix),
      startRevision: head.header?.revision ?? 0n,
    });
    for await (const { error, events, header } of watch) {
      if (error !== undefined) return undefined;
      const put = events.find(({ type }) => type === 0)?.kv;
      if (put && header) return toRangeResponse({ ...header, revision: put.mod_revision }, put);
    }
    return undefined;
  } finally {
    signal.removeEventListener("abort", stop);
    watcher.close();
  }
}

function toRangeResponse(
  header: WatchEvent["header"],
  kv: RangeResponse["kvs"][number] | undefined,
): RangeResponse {
  return { header, kvs: kv === undefined ? [] : [kv], more: false, count: 0n };
}
