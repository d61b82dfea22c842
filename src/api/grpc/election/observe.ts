/** Election.Observe: streams the current leader and every change until the client cancels. */
import { oldest, prefixOf } from "../../../client/concurrency/waiter-keys.ts";
import type { KeyValue, ResponseHeader } from "../../../codec/gen/plain.ts";
import { decode, encode } from "../../../codec/messages.ts";
import { prefixEnd } from "../../../lib/bytes.ts";
import type { StoreEvent } from "../../../state/mvcc/types.ts";
import type { GrpcCall, SingleRequestHandler } from "../../../transport/grpc.ts";
import { serverStreaming } from "../handler.ts";
import type { RpcMethod } from "../method.ts";
import type { ClusterSource } from "../server-view.ts";
import type { InternalClient } from "../waiters/internal-client.ts";
import type { KeyWatch } from "../waiters/key-watch.ts";
import { firstOf } from "../waiters/waiter.ts";
import { asUnknown, type WaiterQueue, waiterBytes } from "../waiters/waiter-queue.ts";

export const observeMethod: RpcMethod<ClusterSource> = {
  path: "/v3electionpb.Election/Observe",
  access: "in its own calls",
  keptBytes: waiterBytes,
  learnerServes: "none",
  handler: (server, { waiters }) => observeHandler(server, waiters),
};

function observeHandler(server: ClusterSource, waiters: WaiterQueue): SingleRequestHandler {
  return serverStreaming((call, message) => {
    const { name } = decode("LeaderRequest", message);
    new Observer(server, waiters, call, prefixOf(name)).run().catch((error: unknown) => {
      call.fail(asUnknown(error));
    });
  });
}

interface ObservedLeader {
  readonly header: ResponseHeader;
  readonly kv: KeyValue;
  /** The key has been observed up to this revision. */
  readonly revision: number;
}

class Observer {
  readonly #server: ClusterSource;
  readonly #waiters: WaiterQueue;
  readonly #call: GrpcCall;
  readonly #prefix: Uint8Array;
  readonly #watch: KeyWatch;
  #client: InternalClient | undefined;
  #drained = () => {};

  constructor(server: ClusterSource, waiters: WaiterQueue, call: GrpcCall, prefix: Uint8Array) {
    this.#server = server;
    this.#waiters = waiters;
    this.#call = call;
    this.#prefix = prefix;
    this.#watch = waiters.watchFor(call);
    call.onDrain(() => this.#drained());
    call.onCancel(() => this.#drained());
  }

  async run(): Promise<void> {
    try {
      while (!this.#call.cancelled) {
        const leader = await this.#nextLeader();
        if (leader) await this.#follow(leader);
      }
    } finally {
      this.#watch.close();
    }
  }

  /**
   * Returns the current leader, or waits for the first candidate. Undefined means that the caller should
   * retry.
   */
  async #nextLeader(): Promise<ObservedLeader | undefined> {
    const prefix = this.#prefix;
    const client = this.#client ?? this.#waiters.clientFor(this.#call);
    const { responses, header } = await client.txn({ success: [{ request_range: oldest(prefix) }] });
    this.#client ??= (await this.#waiters.pinnedClientFor(this.#call, prefix)).client;
    const revision = Number(header!.revision);
    const kv = firstOf(responses[0]);
    if (kv) return { header: header!, kv, revision };
    if (this.#call.cancelled) return undefined;
    this.#watch.watch([
      { key: prefix, rangeEnd: prefixEnd(prefix), startRevision: revision + 1, noDelete: true },
    ]);
    const first = (await this.#watch.next())?.events[0];
    return first && this.#leaderFromEvent(first, first.modRevision);
  }

  /** Streams this leader's values until its key is deleted or the watch is lost. */
  async #follow(leader: ObservedLeader): Promise<void> {
    await this.#send(leader);
    if (this.#call.cancelled) return;
    this.#watch.watch([{ key: leader.kv.key, startRevision: leader.revision + 1 }]);
    for (;;) {
      const batch = await this.#watch.next();
      if (!batch) return;
      for (const event of batch.events) {
        if (event.kind === "delete") return;
        await this.#send(this.#leaderFromEvent(event, batch.revision));
      }
    }
  }

  #leaderFromEvent({ kv, modRevision }: StoreEvent, revision: number): ObservedLeader {
    const { cluster } = this.#server;
    const header = {
      cluster_id: cluster.id,
      member_id: cluster.localId,
      revision: BigInt(revision),
      raft_term: BigInt(this.#server.log.term),
    };
    return { header, kv: asMessage(kv), revision: modRevision };
  }

  /** Sends a response and resolves when the stream can accept another. */
  async #send({ header, kv }: ObservedLeader): Promise<void> {
    const message = encode("LeaderResponse", { header, kv });
    if (this.#call.cancelled || this.#call.write(message)) return;
    await new Promise<void>((resolve) => {
      this.#drained = resolve;
      if (this.#call.cancelled) resolve();
    });
  }
}

function asMessage({ key, createRevision, modRevision, version, value, lease }: StoreEvent["kv"]): KeyValue {
  return {
    key,
    create_revision: BigInt(createRevision),
    mod_revision: BigInt(modRevision),
    version: BigInt(version),
    value,
    lease,
  };
}
