/**
 * Watches all keys across any number of streams and members, and checks that every revision arrives once, in
 * order and complete.
 */
import type { WatchResponse } from "../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import { GrpcClient } from "../../framework/grpc-client.ts";
import { eventOf, TestClient } from "../../framework/test-client.ts";
import type { Change } from "./requests.ts";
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
  #client: TestClient | undefined;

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
    const client = new TestClient(new GrpcClient(this.#options.nextUrl()));
    this.#client = client;
    const timer = setTimeout(() => client.close(), this.#options.streamMs());
    let violation: unknown;
    try {
      const call = client.watchAll(this.next, (response) => {
        try {
          this.#received(response);
        } catch (error) {
          violation = error;
          client.close();
        }
      });
      this.streams++;
      await call.ended;
    } catch (error) {
      throw violation ?? error;
    } finally {
      clearTimeout(timer);
      client.close();
    }
  }

  #received(response: WatchResponse): void {
    if (this.#stopped) return;
    if (response.canceled && response.compactRevision > 0n) {
      throw new ViolationError(
        `${this.name}: revision ${this.next} was reported as compacted (${response.compactRevision})`,
      );
    }
    let changes: Change[] = [];
    let revision = 0;
    for (const event of response.events.map(eventOf)) {
      if (event.revision !== revision && changes.length > 0) {
        this.#take(revision, changes);
        changes = [];
      }
      revision = event.revision;
      changes.push({ key: event.key, value: event.value });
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
