/** The etcd RPCs that the crash suite uses, over a single connection. */
import {
  create,
  type DescMessage,
  fromBinary,
  type MessageInitShape,
  type MessageShape,
  toBinary,
} from "@bufbuild/protobuf";
import * as rpc from "../../../src/gen/etcdserverpb/rpc_pb.ts";
import { Event_EventType } from "../../../src/gen/mvccpb/kv_pb.ts";
import { type GrpcCall, GrpcClient } from "../../support/grpc-client.ts";

/** A change to one key. An undefined `value` means a delete. */
export interface Change {
  readonly key: string;
  readonly value: string | undefined;
  /** Lease ID, or 0n for no lease. */
  readonly lease: bigint;
}

/** A change as reported by a watch. */
export interface Event extends Change {
  readonly revision: number;
}

export interface Row {
  readonly key: string;
  readonly value: string;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  readonly lease: bigint;
}

const utf8 = new TextEncoder();
const fromUtf8 = new TextDecoder();
export const bytes = (text: string): Uint8Array => utf8.encode(text);
export const text = (data: Uint8Array): string => fromUtf8.decode(data);

/** The range of all keys. */
const everything = { key: bytes("\0"), rangeEnd: bytes("\0") };

export class Api {
  readonly #client: GrpcClient;

  constructor(url: string) {
    this.#client = new GrpcClient(url);
  }

  close(): void {
    this.#client.close();
  }

  async #call<In extends DescMessage, Out extends DescMessage>(
    path: string,
    input: In,
    output: Out,
    message: MessageInitShape<In>,
  ): Promise<MessageShape<Out>> {
    const request = toBinary(input, create(input, message));
    return fromBinary(output, await this.#client.unary(`/etcdserverpb.${path}`, request));
  }

  /** Applies the changes in order in a single revision and returns that revision. */
  async change(changes: readonly Change[]): Promise<number> {
    const [only] = changes;
    if (changes.length === 1 && only?.value !== undefined) {
      const put = { key: bytes(only.key), value: bytes(only.value), lease: only.lease };
      const response = await this.#call("KV/Put", rpc.PutRequestSchema, rpc.PutResponseSchema, put);
      return Number(response.header?.revision);
    }
    const success = changes.map((c) => ({
      request:
        c.value === undefined
          ? { case: "requestDeleteRange" as const, value: { key: bytes(c.key) } }
          : {
              case: "requestPut" as const,
              value: { key: bytes(c.key), value: bytes(c.value), lease: c.lease },
            },
    }));
    const response = await this.#call("KV/Txn", rpc.TxnRequestSchema, rpc.TxnResponseSchema, { success });
    return Number(response.header?.revision);
  }

  /** Deletes all keys with the prefix. Returns the revision and the number of deleted keys. */
  async deletePrefix(prefix: string): Promise<{ revision: number; deleted: number }> {
    const range = { key: bytes(prefix), rangeEnd: bytes(`${prefix.slice(0, -1)}${next(prefix.slice(-1))}`) };
    const schema = rpc.DeleteRangeRequestSchema;
    const response = await this.#call("KV/DeleteRange", schema, rpc.DeleteRangeResponseSchema, range);
    return { revision: Number(response.header?.revision), deleted: Number(response.deleted) };
  }

  async get(key: string): Promise<Row | undefined> {
    const response = await this.#call("KV/Range", rpc.RangeRequestSchema, rpc.RangeResponseSchema, {
      key: bytes(key),
    });
    const [kv] = response.kvs;
    return kv && rowOf(kv);
  }

  /** Returns the current revision, using a linearizable read. */
  async revision(): Promise<number> {
    const request = { key: bytes("none"), countOnly: true };
    const response = await this.#call("KV/Range", rpc.RangeRequestSchema, rpc.RangeResponseSchema, request);
    return Number(response.header?.revision);
  }

  /** Reads all keys at a revision, with pagination. */
  async all(revision: number): Promise<Row[]> {
    const rows: Row[] = [];
    let from = everything.key;
    for (;;) {
      const request = { key: from, rangeEnd: everything.rangeEnd, revision: BigInt(revision), limit: 1000n };
      const response = await this.#call("KV/Range", rpc.RangeRequestSchema, rpc.RangeResponseSchema, request);
      rows.push(...response.kvs.map(rowOf));
      const last = response.kvs.at(-1);
      if (!response.more || !last) return rows;
      from = Uint8Array.of(...last.key, 0);
    }
  }

  async compact(revision: number): Promise<void> {
    const request = { revision: BigInt(revision) };
    await this.#call("KV/Compact", rpc.CompactionRequestSchema, rpc.CompactionResponseSchema, request);
  }

  async defragment(): Promise<void> {
    await this.#call("Maintenance/Defragment", rpc.DefragmentRequestSchema, rpc.DefragmentResponseSchema, {});
  }

  async hash(revision: number): Promise<{ hash: number; compactRevision: number }> {
    const request = { revision: BigInt(revision) };
    const response = await this.#call(
      "Maintenance/HashKV",
      rpc.HashKVRequestSchema,
      rpc.HashKVResponseSchema,
      request,
    );
    return { hash: response.hash, compactRevision: Number(response.compactRevision) };
  }

  async grant(id: bigint, ttl: number): Promise<number> {
    const request = { ID: id, TTL: BigInt(ttl) };
    const response = await this.#call(
      "Lease/LeaseGrant",
      rpc.LeaseGrantRequestSchema,
      rpc.LeaseGrantResponseSchema,
      request,
    );
    return Number(response.TTL);
  }

  async revoke(id: bigint): Promise<void> {
    const schema = rpc.LeaseRevokeRequestSchema;
    await this.#call("Lease/LeaseRevoke", schema, rpc.LeaseRevokeResponseSchema, { ID: id });
  }

  /** Renews a lease. Returns the new TTL in seconds, or 0 if the lease does not exist. */
  async keepAlive(id: bigint): Promise<number> {
    // The RPC is a stream, but works as a unary call: the server responds and ends the stream once the client
    // half-closes.
    const path = "Lease/LeaseKeepAlive";
    const schema = rpc.LeaseKeepAliveRequestSchema;
    const response = await this.#call(path, schema, rpc.LeaseKeepAliveResponseSchema, { ID: id });
    return Number(response.TTL);
  }

  /** Returns the remaining TTL in seconds (-1 if the lease does not exist) and the attached keys. */
  async timeToLive(id: bigint): Promise<{ ttl: number; grantedTtl: number; keys: string[] }> {
    const schema = rpc.LeaseTimeToLiveRequestSchema;
    const request = { ID: id, keys: true };
    const response = await this.#call(
      "Lease/LeaseTimeToLive",
      schema,
      rpc.LeaseTimeToLiveResponseSchema,
      request,
    );
    return {
      ttl: Number(response.TTL),
      grantedTtl: Number(response.grantedTTL),
      keys: response.keys.map(text).sort(),
    };
  }

  async leases(): Promise<bigint[]> {
    const schema = rpc.LeaseLeasesRequestSchema;
    const response = await this.#call("Lease/LeaseLeases", schema, rpc.LeaseLeasesResponseSchema, {});
    return response.leases.map((lease) => lease.ID);
  }

  /**
   * Watches all keys starting at revision `from`. If that revision is compacted, `onCompacted` receives the
   * compaction revision.
   */
  watch(
    from: number,
    onEvents: (events: Event[]) => void,
    onCompacted: (revision: number) => void = () => undefined,
    onCreated: () => void = () => undefined,
  ): GrpcCall {
    const call = this.#client.call("/etcdserverpb.Watch/Watch", (message) => {
      const response = fromBinary(rpc.WatchResponseSchema, message);
      if (response.canceled) onCompacted(Number(response.compactRevision));
      else if (response.created) onCreated();
      if (response.events.length > 0) onEvents(response.events.map(eventOf));
    });
    const value = { ...everything, startRevision: BigInt(from) };
    const request = { requestUnion: { case: "createRequest" as const, value } };
    call.send(toBinary(rpc.WatchRequestSchema, create(rpc.WatchRequestSchema, request)));
    return call;
  }
}

type Kv = MessageShape<typeof rpc.RangeResponseSchema>["kvs"][number];
type WatchEvent = MessageShape<typeof rpc.WatchResponseSchema>["events"][number];

function rowOf(kv: Kv): Row {
  return {
    key: text(kv.key),
    value: text(kv.value),
    createRevision: Number(kv.createRevision),
    modRevision: Number(kv.modRevision),
    version: Number(kv.version),
    lease: kv.lease,
  };
}

function eventOf(event: WatchEvent): Event {
  const kv = event.kv;
  if (!kv) throw new Error("watch event has no key-value pair");
  const isDelete = event.type === Event_EventType.DELETE;
  return {
    key: text(kv.key),
    value: isDelete ? undefined : text(kv.value),
    lease: kv.lease,
    revision: Number(kv.modRevision),
  };
}

const next = (character: string): string => String.fromCharCode(character.charCodeAt(0) + 1);
