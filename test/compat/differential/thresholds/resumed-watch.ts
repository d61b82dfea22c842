/**
 * A watch that resumes after a lost connection as clientv3 does, and records a digest of each revision's
 * events.
 */
import { createHash } from "node:crypto";
import { type MessageInitShape, toBinary } from "@bufbuild/protobuf";
import {
  Watch,
  type WatchCreateRequestSchema,
  type WatchResponse,
} from "../../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import { type Event, EventSchema } from "../../../../src/codec/gen/mvccpb/kv_pb.ts";
import { eventually } from "../../../../src/lib/testing/eventually.ts";
import type { GrpcCall } from "../../../framework/grpc-client.ts";
import type { TestClient } from "../../../framework/test-client.ts";

export type WatchInit = MessageInitShape<typeof WatchCreateRequestSchema> & { startRevision: bigint };

const retryMs = 100;

export class ResumedWatch {
  /**
   * One line for each revision of each response, so a revision that was divided without `fragment` has two.
   */
  readonly #lines: string[] = [];
  readonly #client: TestClient;
  readonly #request: WatchInit;
  #nextRevision: bigint;
  #call: GrpcCall | undefined;
  #isClosed = false;

  constructor(client: TestClient, request: WatchInit) {
    this.#client = client;
    this.#request = request;
    this.#nextRevision = request.startRevision;
    this.#open();
  }

  /** Waits for the events of `revision` or for a cancellation, ends the watch, and returns its record. */
  async upTo(revision: bigint): Promise<string[]> {
    await eventually(
      `a watch reaches revision ${revision}`,
      () => this.#isClosed || this.#nextRevision > revision,
    );
    this.close();
    return this.#lines;
  }

  close(): void {
    this.#isClosed = true;
    this.#call?.cancel();
  }

  #open(): void {
    if (this.#isClosed) return;

    let events: Event[] = [];
    const receive = (response: WatchResponse) => {
      if (response.canceled) {
        this.#lines.push(`canceled at ${response.compactRevision}: ${response.cancelReason}`);
        this.close();
      }
      if (response.fragment && !this.#request.fragment) this.#lines.push("a fragment that was not requested");

      events = events.concat(response.events);
      if (!response.fragment) this.#record(events.splice(0));
    };

    const value = { ...this.#request, startRevision: this.#nextRevision };
    this.#call = this.#client.stream(
      Watch.method.watch,
      [{ requestUnion: { case: "createRequest", value } }],
      receive,
    );
    const retry = () => setTimeout(() => this.#open(), retryMs);
    this.#call.ended.then(retry, retry);
  }

  #record(events: readonly Event[]): void {
    for (const revision of new Set(events.map(({ kv }) => kv!.modRevision))) {
      const own = events.filter(({ kv }) => kv!.modRevision === revision);
      const hash = createHash("sha256");
      for (const event of own) hash.update(toBinary(EventSchema, event));
      this.#lines.push(`revision ${revision}: ${own.length} events, ${hash.digest("hex")}`);
      this.#nextRevision = revision + 1n;
    }
  }
}
