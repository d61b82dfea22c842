/** Clients that write continuously and record which writes were acknowledged. */
import type { Client } from "../../../src/client/client.ts";
import { deleteRange, put, range } from "../../../src/client/methods/kv.ts";
import { prefixEnd } from "../../../src/lib/bytes.ts";

/** Connects to the members' current addresses. */
export type Connect = () => Promise<Client>;

const writers = 8;
const callMs = 5_000;
const thinkMs = 20;
export const prefix = "/important/";

export const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
const textOf = (value: Uint8Array): string => new TextDecoder().decode(value);

export class Writers {
  readonly #connect: Connect;
  /** The last acknowledged value of each key. The store may hold a later one. */
  readonly #acknowledged = new Map<string, number>();
  #client: Client | undefined;
  #isStopped = false;
  #running: Promise<unknown> = Promise.resolve();
  writes = 0;
  longestGapMs = 0;
  #lastMs = performance.now();

  constructor(connect: Connect) {
    this.#connect = connect;
  }

  start(): void {
    this.#isStopped = false;
    this.#lastMs = performance.now();
    this.#running = Promise.all(Array.from({ length: writers }, (_, number) => this.#write(number)));
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#running;
    this.#client?.close();
    this.#client = undefined;
  }

  /** Drops the connection, so that the next write uses the members' current addresses. */
  reconnect(): void {
    this.#client?.close();
    this.#client = undefined;
  }

  /** The `performance.now()` time of the last acknowledged write. */
  get lastWriteMs(): number {
    return this.#lastMs;
  }

  async #write(number: number): Promise<void> {
    for (let value = this.#highest(number) + 1; !this.#isStopped; value++) {
      const key = `${prefix}${number}/${value % 500}`;
      try {
        this.#client ??= await this.#connect();
        await this.#client.unary(
          put,
          { key: bytes(key), value: bytes(String(value)) },
          { timeoutMs: callMs },
        );
        this.#acknowledged.set(key, value);
        this.writes++;
        const nowMs = performance.now();
        this.longestGapMs = Math.max(this.longestGapMs, nowMs - this.#lastMs);
        this.#lastMs = nowMs;
      } catch {
        // The outcome is unknown: the key may hold this value or the previous one.
      }
      await new Promise((resolve) => setTimeout(resolve, thinkMs));
    }
  }

  #highest(number: number): number {
    const own = [...this.#acknowledged].filter(([key]) => key.startsWith(`${prefix}${number}/`));
    return Math.max(0, ...own.map(([, value]) => value));
  }

  /** Throws if an acknowledged write is missing. The writers must be stopped. */
  async check(): Promise<void> {
    const client = await this.#connect();
    try {
      const key = bytes(prefix);
      const { kvs } = await client.unary(range, { key, range_end: prefixEnd(key) }, { timeoutMs: 60_000 });
      const found = new Map(kvs.map((kv) => [textOf(kv.key), Number(textOf(kv.value))]));
      const missing = [...this.#acknowledged].filter(([name, value]) => !((found.get(name) ?? -1) >= value));
      if (missing.length > 0) {
        const [name, value] = missing[0]!;
        throw new Error(
          `${missing.length} of ${this.#acknowledged.size} keys lack an acknowledged write: ${name} was ${value} and is ` +
            `${found.get(name) ?? "missing"}`,
        );
      }
    } finally {
      client.close();
    }
  }

  /** Deletes all keys, which only a backup can undo. Returns the revision before the deletion. */
  async deleteAll(): Promise<number> {
    const client = await this.#connect();
    try {
      const key = bytes(prefix);
      const { header } = await client.unary(
        deleteRange,
        { key, range_end: prefixEnd(key) },
        { timeoutMs: 60_000 },
      );
      return Number(header!.revision) - 1;
    } finally {
      client.close();
    }
  }
}
