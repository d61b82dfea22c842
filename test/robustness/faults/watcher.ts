/**
 * Watches all keys across any number of streams and members, and checks that every revision arrives once, in
 * order and complete.
 */
import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import { WatchRequestSchema, WatchResponseSchema } from "../../../src/gen/etcdserverpb/rpc_pb.ts";
import { Event_EventType } from "../../../src/gen/mvccpb/kv_pb.ts";
import { GrpcClient } from "../../support/grpc-client.ts";
import { type Change, textOf } from "./requests.ts";
import { type Revisions, ViolationError } from "./revisions.ts";

export interface WatcherOptions {
  readonly name: string;
  readonly revisions: Revisions;
  /** Returns the endpoint for the next stream. */
  readonly nextUrl: () => string;
  /** Returns how long to keep the next stream open. */
  readonly streamMs: () => number;
  readonly onViolation: (error: unknown) => void;
}

const redialMs = 200;

export class Watcher {
  readonly #options: WatcherOptions;
  /** The next expected revision. */
  next = 2;
  streams = 0;
  #stopped = false;
  #client: GrpcClient | undefined;

  constructor(options: WatcherOptions) {
    this.#options = options;
  }

  get name(): string {
    return this.#options.name;
  }

  async run(): Promise<void> {
    while (!this.#stopped) {
      await this.#stream().catch((error: unknown) => {
        if (error instanceof ViolationError) this.#options.onViolation(error);
      });
      await new Promise((resolve) => setTimeout(resolve, redialMs));
    }
  }

  stop(): void {
    this.#stopped = true;
    this.#client?.close();
  }

  async #stream(): Promise<void> {
    const client = new GrpcClient(this.#options.nextUrl());
    this.#client = client;
    const timer = setTimeout(() => client.close(), this.#options.streamMs());
    let violation: unknown;
    try {
      const call = client.call("/etcdserverpb.Watch/Watch", (message) => {
        try {
          this.#received(message);
        } catch (error) {
          violation = error;
          client.close();
        }
      });
      const value = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0), startRevision: BigInt(this.next) };
      const request = { requestUnion: { case: "createRequest" as const, value } };
      call.send(toBinary(WatchRequestSchema, create(WatchRequestSchema, request)));
      this.streams++;
      await call.ended;
    } catch (error) {
      throw violation ?? error;
    } finally {
      clearTimeout(timer);
      client.close();
    }
  }

  #received(message: Uint8Array): void {
    const response = fromBinary(WatchResponseSchema, message);
    if (this.#stopped) return;
    if (response.canceled && response.compactRevision > 0n) {
      throw new ViolationError(
        `${this.name}: revision ${this.next} was reported as compacted (${response.compactRevision})`,
      );
    }
    let changes: Change[] = [];
    let revision = 0;
    for (const { type, kv } of response.events) {
      if (Number(kv!.modRevision) !== revision && changes.length > 0) {
        this.#take(revision, changes);
        changes = [];
      }
      revision = Number(kv!.modRevision);
      const value = type === Event_EventType.PUT ? textOf(kv!.value) : undefined;
      changes.push({ key: textOf(kv!.key), value });
    }
    if (changes.length > 0) this.#take(revision, changes);
  }

  #take(revision: number, changes: readonly Change[]): void {
    if (revision !== this.next) {
      throw new ViolationError(`${this.name} received revision ${revision}, expected ${this.next}`);
    }
    this.#options.revisions.observed(revision, changes, this.name);
    this.next = revision + 1;
  }
}
