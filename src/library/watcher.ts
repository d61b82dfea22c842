/** The library's watch API. */

import type { Client, RequestOptions } from "../client/client.ts";
import { ClientError } from "../client/client-error.ts";
import type { MessageStream } from "../client/message-stream.ts";
import { watch } from "../client/methods/watch.ts";
import { EtcdError, GrpcCode } from "../errors/etcd-error.ts";
import { parseReason } from "../errors/reasons.ts";
import { errors } from "../errors/table.ts";
import type * as wire from "../gen/tables/etcdserverpb/rpc.ts";
import { type KeyRange, KeyValue, keysOf } from "./kv.ts";
import type { Bytes } from "./text.ts";

export interface WatchOptions extends RequestOptions, KeyRange {
  /** The first revision to report, which may be in the past. By default, only future changes are reported. */
  readonly startRevision?: bigint;
  /** Includes the previous key-value pair in each event. */
  readonly previous?: boolean;
}

export interface WatchEvent {
  readonly type: "put" | "delete";
  readonly kv: KeyValue;
  readonly previous: KeyValue | undefined;
}

/** The DELETE value of `mvccpb.Event.type`. */
const deleted = 1;

function failure(message: string, compactRevision: bigint): ClientError {
  const error =
    compactRevision > 0n
      ? errors.compacted()
      : new EtcdError(GrpcCode.canceled, message, { reason: parseReason(message) });
  return new ClientError(error, message);
}

/**
 * An async iterable of watch events. The watch ends when the loop exits, or when the watcher, its client or
 * the embedded server is closed.
 */
export class Watcher implements AsyncIterable<WatchEvent>, AsyncDisposable {
  readonly #client: Client;
  readonly #stream: MessageStream<wire.WatchRequest, wire.WatchResponse>;

  private constructor(client: Client, stream: MessageStream<wire.WatchRequest, wire.WatchResponse>) {
    this.#client = client;
    this.#stream = stream;
  }

  /**
   * Resolves once the server has created the watch; all later changes are reported.
   * @throws ClientError if the server rejects the watch.
   */
  static async open(client: Client, key: Bytes, options: WatchOptions = {}): Promise<Watcher> {
    const { startRevision = 0n, previous = false, ...others } = options;
    const stream = await client.duplex(watch, others);
    stream.send({
      create_request: { ...keysOf(key, options), start_revision: startRevision, prev_kv: previous },
    });
    const created = await stream.next();
    if (created === undefined || created.canceled) {
      stream.cancel();
      throw failure(created?.cancel_reason || "failed to create the watch", created?.compact_revision ?? 0n);
    }
    return new Watcher(client, stream);
  }

  close(): void {
    this.#stream.cancel();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.close();
  }

  /**
   * Yields each event in order.
   * @throws ClientError if the server cancels the watch, for example after a compaction.
   */
  async *[Symbol.asyncIterator](): AsyncGenerator<WatchEvent, void, undefined> {
    try {
      yield* this.#events();
    } catch (error) {
      // End silently if the application closed the client: a background loop has no caller to catch the
      // error.
      if (!this.#client.closed.aborted) throw error;
    }
  }

  async *#events(): AsyncGenerator<WatchEvent, void, undefined> {
    for await (const { events, canceled, cancel_reason, compact_revision } of this.#stream) {
      if (canceled) {
        const reason = compact_revision > 0n ? `compacted up to revision ${compact_revision}` : cancel_reason;
        throw failure(`the watch was cancelled: ${reason}`, compact_revision);
      }
      for (const { type, kv, prev_kv } of events) {
        if (kv === undefined) continue;
        const previous = prev_kv && new KeyValue(prev_kv);
        yield { type: type === deleted ? "delete" : "put", kv: new KeyValue(kv), previous };
      }
    }
  }
}
