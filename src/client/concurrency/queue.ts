/** A queue made of the keys under a prefix, ordered by create revision. */
import type { TxnResponse } from "../../gen/tables/etcdserverpb/rpc.ts";
import type { KeyValue } from "../../gen/tables/mvccpb/kv.ts";
import type { Client, RequestOptions } from "../client.ts";
import { deleteRange, range, txn } from "../methods/kv.ts";
import { Watcher } from "../watcher.ts";
import type { Session } from "./session.ts";
import { before, createdAt, keyOf, oldest, prefixOf } from "./waiter-keys.ts";

const utf8 = (text: string): Uint8Array => Buffer.from(text);

export class QueueEntry {
  readonly key: string;
  readonly #prefix: Uint8Array;
  readonly #session: Session;
  /** The key's create revision; 0 while it is not in the queue. */
  createRevision = 0n;

  constructor(session: Session, name: string) {
    this.#session = session;
    this.#prefix = prefixOf(utf8(name));
    this.key = Buffer.from(keyOf(this.#prefix, session.lease)).toString();
  }

  /** Creates the key unless it exists, and reads the head of the queue. */
  async enter(
    value: string,
    options: RequestOptions,
  ): Promise<{ response: TxnResponse; head: KeyValue | undefined }> {
    const key = utf8(this.key);
    const head = { request_range: oldest(this.#prefix) };
    const response = await this.#session.client.unary(
      txn,
      {
        compare: [createdAt(key, 0n)],
        success: [{ request_put: { key, value: utf8(value), lease: this.#session.lease } }, head],
        failure: [{ request_range: { key } }, head],
      },
      options,
    );
    this.createRevision = response.succeeded
      ? (response.header?.revision ?? 0n)
      : (response.responses[0]?.response_range?.kvs[0]?.create_revision ?? 0n);
    return { response, head: response.responses[1]?.response_range?.kvs[0] };
  }

  /** Waits until all earlier keys are deleted, watching only the immediate predecessor. */
  async waitForTurn(options: RequestOptions): Promise<void> {
    const { client } = this.#session;
    for (;;) {
      const earlier = before(this.#prefix, this.createRevision);
      const { kvs, header } = await client.unary(range, earlier, options);
      const [last] = kvs;
      if (last === undefined) return;
      await waitForDeletion(client, last.key, header?.revision ?? 0n, options.signal);
    }
  }

  /** Deletes the key. */
  async leave(): Promise<void> {
    if (this.createRevision === 0n) return;
    await this.#session.client.unary(deleteRange, { key: utf8(this.key) });
    this.createRevision = 0n;
  }

  /** Like `leave`, but only if the key still has the same create revision. */
  async leaveIfOwned(): Promise<void> {
    if (this.createRevision === 0n) return;
    const key = utf8(this.key);
    const compare = [createdAt(key, this.createRevision)];
    await this.#session.client.unary(txn, { compare, success: [{ request_delete_range: { key } }] });
    this.createRevision = 0n;
  }
}

async function waitForDeletion(
  client: Client,
  key: Uint8Array,
  startRevision: bigint,
  signal: AbortSignal | undefined,
): Promise<void> {
  const watcher = new Watcher(client, { requireLeader: false });
  const stop = (): void => watcher.close();
  signal?.addEventListener("abort", stop, { once: true });
  try {
    for await (const { events, error } of watcher.watch({ key, startRevision })) {
      if (error !== undefined) throw new Error(error);
      if (events.some(({ type }) => type === 1)) return;
    }
    throw new Error(signal?.aborted ? "context canceled" : "lost watcher waiting for delete");
  } finally {
    signal?.removeEventListener("abort", stop);
    watcher.close();
  }
}
