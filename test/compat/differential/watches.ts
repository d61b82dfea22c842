/** Runs the same watches on both servers and compares their responses. */
import { create, fromBinary, type MessageInitShape, toBinary } from "@bufbuild/protobuf";
import {
  WatchRequestSchema,
  type WatchResponse,
  WatchResponseSchema,
} from "../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import type { GrpcCall } from "../../framework/grpc-client.ts";
import type { Random } from "../../framework/random.ts";
import type { ComparedServers, Two } from "./compared-servers.ts";
import { numbered, type RandomRequests, textOf } from "./requests.ts";

type WatchInit = MessageInitShape<typeof WatchRequestSchema>;

const settledWithinMs = 30_000;
/** etcd syncs lagging watchers every 100 ms. */
export const caughtUpMs = 150;
/** Time to wait for a response that may never come. */
const optionalResponseMs = 50;

/** One stream to each server. */
export class WatchStreams {
  readonly #received: Two<WatchResponse[]> = [[], []];
  readonly #calls: Two<GrpcCall>;
  readonly #ends: string[] = ["", ""];
  #violation: string | undefined;
  /** After reporting a compacted revision on a stream, etcd ignores progress requests on that stream. */
  progressWorks = true;
  /** The requests sent on these streams, for error messages. */
  readonly sentRequests: string[] = [];

  constructor(pair: ComparedServers) {
    const open = (side: 0 | 1): GrpcCall => {
      const call = pair.clients[side].call("/etcdserverpb.Watch/Watch", (bytes) => {
        const response = fromBinary(WatchResponseSchema, bytes);
        this.#received[side].push(response);
        this.#violation ??= findViolation(response);
        if (response.compactRevision !== 0n) this.progressWorks = false;
      });
      call.ended.then(
        () => {
          this.#ends[side] = "ended";
        },
        (error: Error) => {
          this.#ends[side] = error.message;
        },
      );
      return call;
    };
    this.#calls = [open(0), open(1)];
  }

  send(init: WatchInit): void {
    const message = toBinary(WatchRequestSchema, create(WatchRequestSchema, init));
    this.sentRequests.push(textOf(init));
    for (const call of this.#calls) call.send(message);
  }

  /**
   * Waits until both servers have sent the same responses, at least `least` of them, and then discards them.
   * With `ignoreBatching`, a lagging watch may receive the same events in different batches.
   */
  async settle({ least = 0, ignoreBatching = false } = {}): Promise<void> {
    const deadlineMs = performance.now() + settledWithinMs;
    for (;;) {
      const [etcd, etclite] = this.#received.map((list) => byWatch(list, ignoreBatching));
      const enough =
        this.#received.every((list) => list.length >= least) || this.#ends.every((end) => end !== "");
      if (enough && etcd === etclite && this.#ends[0] === this.#ends[1] && this.#violation === undefined)
        break;
      if (performance.now() > deadlineMs || this.#violation !== undefined)
        throw new Error(
          `watch stream received\n${etcd}\nfrom etcd (${this.#ends[0]}), and\n${etclite}\nfrom the server under test (${this.#ends[1]})\n${this.#violation ?? ""}\nrequests: ${this.sentRequests.join("\n")}`,
        );
      await new Promise((resolve) => setTimeout(resolve, 1));
    }
    for (const list of this.#received) list.length = 0;
  }

  close(): void {
    for (const call of this.#calls) call.cancel();
  }
}

/**
 * Checks etcd's guarantees for a watch response: events are in order, and none is newer than the header
 * revision.
 */
function findViolation({ events, header, canceled }: WatchResponse): string | undefined {
  let last = 0n;
  for (const { kv } of events) {
    if (kv!.modRevision < last) return `an event of revision ${kv!.modRevision} after one of ${last}`;
    last = kv!.modRevision;
  }
  if (!canceled && header!.revision < last)
    return `a header of revision ${header!.revision} with an event of ${last}`;
  return undefined;
}

/** Groups responses by watch, because watches on one stream are not ordered relative to each other. */
function byWatch(list: readonly WatchResponse[], ignoreBatching: boolean): string {
  const lines = new Map<bigint, string[]>();
  for (const response of list) {
    const own = lines.get(response.watchId) ?? [];
    lines.set(response.watchId, own);
    if (ignoreBatching && response.events.length > 0) own.push(...response.events.map(textOf));
    else own.push(textOf(response));
  }
  return [...lines]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([id, own]) => `${id}: ${own.join("\n   ")}`)
    .join("\n");
}

/** Randomly opens and closes watch streams and sends requests on them. */
export class RandomWatches {
  readonly #random: Random;
  readonly #requests: RandomRequests;
  readonly #pair: ComparedServers;
  #streams: WatchStreams[] = [];

  constructor(random: Random, requests: RandomRequests, pair: ComparedServers) {
    this.#random = random;
    this.#requests = requests;
    this.#pair = pair;
  }

  async step(): Promise<void> {
    const random = this.#random;
    if (this.#streams.length === 0 || (this.#streams.length < 3 && random.chance(0.1)))
      this.#streams.push(new WatchStreams(this.#pair));
    const stream = random.pick(this.#streams);
    const roll = random.below(100);
    if (roll < 4) {
      stream.close();
      this.#streams = this.#streams.filter((other) => other !== stream);
    } else if (roll < 20) {
      stream.send({ requestUnion: { case: "cancelRequest", value: { watchId: this.#watchId() } } });
      // Cancelling an unknown watch ID gets no response.
      await new Promise((resolve) => setTimeout(resolve, optionalResponseMs));
    } else if (roll < 30) {
      await new Promise((resolve) => setTimeout(resolve, caughtUpMs));
      if (!stream.progressWorks) return;
      stream.send({ requestUnion: { case: "progressRequest", value: {} } });
      // There is no response if a watch on the stream starts at a future revision, so do not wait for one.
      await new Promise((resolve) => setTimeout(resolve, optionalResponseMs));
    } else if (roll < 31) stream.send({ requestUnion: { case: undefined } });
    else await this.#create(stream);
  }

  async #create(stream: WatchStreams): Promise<void> {
    const random = this.#random;
    const key = this.#requests.key();
    const startRevision = random.chance(0.5) ? 0n : this.#requests.revision();
    stream.send({
      requestUnion: {
        case: "createRequest",
        value: {
          key,
          rangeEnd: this.#requests.rangeEnd(key, 0.3),
          startRevision,
          progressNotify: random.chance(0.2),
          filters: random.chance(0.6)
            ? []
            : Array.from({ length: random.below(3) }, () => numbered(random.pick([0, 1, 1, 2]))),
          prevKv: random.chance(0.5),
          watchId: random.chance(0.8) ? 0n : this.#watchId(),
          fragment: random.chance(0.4),
        },
      },
    });
    await stream.settle({ least: 1, ignoreBatching: true });
    if (startRevision === 0n) return;
    await new Promise((resolve) => setTimeout(resolve, caughtUpMs));
    await stream.settle({ ignoreBatching: true });
  }

  #watchId(): bigint {
    return this.#random.chance(0.1)
      ? this.#random.pick([-1n, -5n, 2n ** 40n])
      : BigInt(this.#random.below(12));
  }

  async settle(): Promise<void> {
    for (const stream of this.#streams) await stream.settle();
  }

  closeAll(): void {
    for (const stream of this.#streams) stream.close();
    this.#streams = [];
  }
}
