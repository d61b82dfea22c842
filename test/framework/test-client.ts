/**
 * The tests' typed gRPC client. It shares no code with the product's client, and never retries, because the
 * checks need the outcome of each call.
 */
import {
  create,
  type DescMethod,
  fromBinary,
  type MessageInitShape,
  type MessageShape,
  toBinary,
} from "@bufbuild/protobuf";
import {
  Auth,
  Cluster,
  KV,
  Lease,
  Maintenance,
  Watch,
  type WatchResponse,
} from "../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import { Event_EventType, type KeyValue, type Event as WireEvent } from "../../src/codec/gen/mvccpb/kv_pb.ts";
import { type GrpcCall, GrpcClient } from "./grpc-client.ts";

type Metadata = Readonly<Record<string, string>>;
export type RequestOf<Method extends DescMethod> = MessageInitShape<Method["input"]>;
type ResponseOf<Method extends DescMethod> = MessageShape<Method["output"]>;

export interface CallOptions {
  /** Defaults to 30 s, which exceeds the server's own time limit even on a busy host. */
  readonly timeoutMs?: number | undefined;
  readonly metadata?: Metadata | undefined;
}

export interface Login {
  readonly name: string;
  readonly password: string;
}

export interface Row {
  readonly key: string;
  readonly value: string;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  readonly lease: bigint;
}

/** A change as reported by a watch. An undefined `value` means a delete. */
export interface Event {
  readonly key: string;
  readonly value: string | undefined;
  readonly lease: bigint;
  readonly revision: number;
}

export interface Status {
  readonly memberId: bigint;
  readonly leader: bigint;
  readonly raftTerm: number;
  readonly revision: number;
  readonly isLearner: boolean;
}

type ReadOptions = CallOptions & { readonly serializable?: boolean };

const [encoder, decoder] = [new TextEncoder(), new TextDecoder()];
export const bytesOf = (text: string): Uint8Array => encoder.encode(text);
export const textOf = (bytes: Uint8Array): string => decoder.decode(bytes);

export const pathOf = (method: DescMethod): string => `/${method.parent.typeName}/${method.name}`;
export const encodeRequest = <Method extends DescMethod>(
  method: Method,
  request: RequestOf<Method>,
): Uint8Array => toBinary(method.input, create(method.input, request));
const decodeResponse = <Method extends DescMethod>(method: Method, bytes: Uint8Array) =>
  fromBinary(method.output, bytes) as ResponseOf<Method>;

const allKeys = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) };

/** All calls reject with a `GrpcError`. */
export class TestClient {
  readonly #target: string | GrpcClient;
  #login: Metadata = {};

  /**
   * With a URL, each call has its own connection, so the client outlives restarts of the server and need not
   * be closed.
   */
  constructor(target: string | GrpcClient) {
    this.#target = target;
  }

  close(): void {
    if (typeof this.#target !== "string") this.#target.close();
  }

  #connect(): { connection: GrpcClient; release: () => void } {
    if (typeof this.#target !== "string") return { connection: this.#target, release: () => {} };
    const connection = new GrpcClient(this.#target);
    return { connection, release: () => connection.close() };
  }

  /** Sends one request, half-closes the stream, and resolves to the last response. */
  async call<Method extends DescMethod>(
    method: Method,
    request: RequestOf<Method>,
    { timeoutMs, metadata = this.#login }: CallOptions = {},
  ): Promise<ResponseOf<Method>> {
    const { connection, release } = this.#connect();
    const response = connection.unary(pathOf(method), encodeRequest(method, request), timeoutMs, metadata);
    return decodeResponse(method, await response.finally(release));
  }

  /** Sends `requests` and leaves the stream open. */
  stream<Method extends DescMethod>(
    method: Method,
    requests: readonly RequestOf<Method>[],
    onResponse: (response: ResponseOf<Method>) => void,
    metadata = this.#login,
  ): GrpcCall {
    const { connection, release } = this.#connect();
    const call = connection.call(
      pathOf(method),
      (bytes) => onResponse(decodeResponse(method, bytes)),
      metadata,
    );
    call.ended.then(release, release);
    for (const request of requests) call.send(encodeRequest(method, request));
    return call;
  }

  /** Later calls send the user's token. */
  async login(login: Login): Promise<void> {
    this.#login = { token: (await this.call(Auth.method.authenticate, login)).token };
  }

  /** Resolves to the put's revision. */
  async put(key: string, value: string, options: CallOptions & { lease?: bigint } = {}): Promise<number> {
    const request = { key: bytesOf(key), value: bytesOf(value), lease: options.lease ?? 0n };
    return Number((await this.call(KV.method.put, request, options)).header!.revision);
  }

  async getRow(
    key: string,
    { serializable = false, ...options }: ReadOptions = {},
  ): Promise<Row | undefined> {
    const { kvs } = await this.call(KV.method.range, { key: bytesOf(key), serializable }, options);
    return kvs[0] && rowOf(kvs[0]);
  }

  async get(key: string, options?: ReadOptions): Promise<string | undefined> {
    return (await this.getRow(key, options))?.value;
  }

  /** Reads all keys in pages. Revision 0 means the current one, read linearizably. */
  async readAll(revision: number): Promise<{ rows: Row[]; revision: number }> {
    const rows: Row[] = [];
    for (let [key, at] = [allKeys.key, BigInt(revision)]; ;) {
      const page = await this.call(KV.method.range, { ...allKeys, key, revision: at, limit: 1_000n });
      at ||= page.header!.revision;
      rows.push(...page.kvs.map(rowOf));
      const last = page.kvs.at(-1);
      if (!page.more || !last) return { rows, revision: Number(at) };
      key = Uint8Array.of(...last.key, 0);
    }
  }

  async compact(revision: number, timeoutMs?: number): Promise<void> {
    await this.call(KV.method.compact, { revision: BigInt(revision) }, { timeoutMs });
  }

  /** Watches all keys from `revision`, or from now if that is 0. */
  watchAll(revision: number, onResponse: (response: WatchResponse) => void, metadata?: Metadata): GrpcCall {
    const value = { ...allKeys, startRevision: BigInt(revision) };
    return this.stream(
      Watch.method.watch,
      [{ requestUnion: { case: "createRequest", value } }],
      onResponse,
      metadata,
    );
  }

  /** Resolves to the lease's ID, which the server chooses if `ID` is 0. */
  async grant(ttlSeconds: number, ID = 0n): Promise<bigint> {
    return (await this.call(Lease.method.leaseGrant, { ID, TTL: BigInt(ttlSeconds) })).ID;
  }

  /** Resolves to the lease's TTL in seconds, or to 0 if it no longer exists. */
  async renew(ID: bigint, timeoutMs?: number): Promise<number> {
    return Number((await this.call(Lease.method.leaseKeepAlive, { ID }, { timeoutMs })).TTL);
  }

  async status(timeoutMs?: number): Promise<Status> {
    const { header, leader, raftTerm, isLearner } = await this.call(
      Maintenance.method.status,
      {},
      { timeoutMs },
    );
    const { memberId, revision } = header!;
    return { memberId, leader, raftTerm: Number(raftTerm), revision: Number(revision), isLearner };
  }

  /**
   * Resolves to the hash of the member's history up to `revision`, formatted together with the compaction
   * revision.
   */
  async hashKv(revision: number): Promise<string> {
    const request = { revision: BigInt(revision) };
    const { hash, compactRevision } = await this.call(Maintenance.method.hashKV, request, {
      timeoutMs: 60_000,
    });
    return `${hash.toString(16)} from ${compactRevision}`;
  }

  async memberList(): Promise<{ id: bigint; name: string; isLearner: boolean }[]> {
    const { members } = await this.call(Cluster.method.memberList, {});
    return members.map(({ ID, name, isLearner }) => ({ id: ID, name, isLearner }));
  }

  /** Resolves to the new member's ID. */
  async memberAdd(peerUrl: string, isLearner: boolean): Promise<bigint> {
    return (await this.call(Cluster.method.memberAdd, { peerURLs: [peerUrl], isLearner })).member!.ID;
  }

  async memberPromote(ID: bigint): Promise<void> {
    await this.call(Cluster.method.memberPromote, { ID });
  }

  async memberRemove(ID: bigint): Promise<void> {
    await this.call(Cluster.method.memberRemove, { ID });
  }

  async moveLeader(targetID: bigint): Promise<void> {
    await this.call(Maintenance.method.moveLeader, { targetID });
  }
}

const rowOf = (kv: KeyValue): Row => ({
  key: textOf(kv.key),
  value: textOf(kv.value),
  createRevision: Number(kv.createRevision),
  modRevision: Number(kv.modRevision),
  version: Number(kv.version),
  lease: kv.lease,
});

export function eventOf({ type, kv }: WireEvent): Event {
  if (!kv) throw new Error("watch event has no key-value pair");
  const { key, value, lease, modRevision } = rowOf(kv);
  return { key, value: type === Event_EventType.DELETE ? undefined : value, lease, revision: modRevision };
}
