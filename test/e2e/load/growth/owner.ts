/**
 * A client that is the only writer of its keys. It can therefore predict every response, including revisions,
 * while other clients grow the store.
 */
import assert from "node:assert/strict";
import type { Client } from "../../../../src/client/client.ts";
import { createdAt } from "../../../../src/client/concurrency/waiter-keys.ts";
import { deleteRange, put, range, txn } from "../../../../src/client/methods/kv.ts";
import type { KeyValue } from "../../../../src/codec/gen/plain.ts";
import type { Random } from "../../../framework/random.ts";
import { bytesOf, textOf } from "../../../framework/test-client.ts";

interface Row {
  readonly value: string;
  readonly version: bigint;
  readonly createRevision: bigint;
  readonly modRevision: bigint;
}

/** Maximum number of keys created by one transaction. */
const keysPerTxnMax = 30;
const valueBytesMax = 300;
/** Number of recently created keys that are accessed more often than the rest. */
const hotKeys = 50;

export class Owner {
  readonly #client: Client;
  readonly #random: Random;
  readonly #prefix: string;
  readonly #rows = new Map<string, Row>();
  /** The keys of `#rows`, sorted. */
  readonly #ordered: string[] = [];
  /** All keys in creation order, including deleted ones. */
  readonly #created: string[] = [];

  constructor(client: Client, random: Random, number: number) {
    this.#client = client;
    this.#random = random;
    this.#prefix = `owner ${String(number).padStart(4, "0")}/`;
  }

  get keys(): number {
    return this.#rows.size;
  }

  /** Performs one random operation. Rejects if the response is wrong. */
  async step(): Promise<void> {
    const random = this.#random;
    const chance = random.below(100);
    if (chance < 35 || this.#created.length === 0) await this.#create();
    else if (chance < 60) await this.#get(this.#someKey());
    else if (chance < 65) await this.#get(this.#newKey());
    else if (chance < 75) await this.#createAgain(this.#someKey());
    else if (chance < 85) await this.#put(this.#someKey());
    else if (chance < 90) await this.#delete(this.#someKey());
    else await this.#range(random.chance(0.4));
  }

  /** Compares all of this client's keys with the model. */
  async checkAll(): Promise<void> {
    const { kvs } = await this.#client.unary(range, {
      key: bytesOf(this.#prefix),
      range_end: bytesOf(`${this.#prefix}~`),
    });
    this.#compareRows(kvs, this.#ordered);
  }

  #newKey(): string {
    return `${this.#prefix}${this.#random.next()}`;
  }

  #someKey(): string {
    const { length } = this.#created;
    const from = this.#random.chance(0.5) ? Math.max(0, length - hotKeys) : 0;
    return this.#created[from + this.#random.below(length - from)]!;
  }

  #newValue(): string {
    return `${this.#random.next()}`.padEnd(this.#random.below(valueBytesMax), "=");
  }

  /** Creates keys in a transaction that requires them to be absent, as Kubernetes does. */
  async #create(): Promise<void> {
    const keys = Array.from({ length: 1 + this.#random.below(keysPerTxnMax) }, () => this.#newKey());
    const values = keys.map(() => this.#newValue());
    const response = await this.#client.unary(txn, {
      compare: keys.map((key) => isMissing(key)),
      success: keys.map((key, at) => ({
        request_put: { key: bytesOf(key), value: bytesOf(values[at]!) },
      })),
    });
    assert.ok(response.succeeded, `new keys already existed: ${keys.join()}`);
    const { revision } = response.header!;
    keys.forEach((key, at) => {
      this.#created.push(key);
      this.#record(key, {
        value: values[at]!,
        version: 1n,
        createRevision: revision,
        modRevision: revision,
      });
    });
  }

  /** Tries to create a key that may exist. If it does, the transaction returns its current state. */
  async #createAgain(key: string): Promise<void> {
    const value = this.#newValue();
    const response = await this.#client.unary(txn, {
      compare: [isMissing(key)],
      success: [{ request_put: { key: bytesOf(key), value: bytesOf(value) } }],
      failure: [{ request_range: { key: bytesOf(key) } }],
    });
    const row = this.#rows.get(key);
    assert.equal(response.succeeded, row === undefined, `whether ${key} was created`);
    if (row === undefined) {
      const { revision } = response.header!;
      this.#record(key, { value, version: 1n, createRevision: revision, modRevision: revision });
      return;
    }
    this.#compareRows(response.responses[0]!.response_range!.kvs, [key]);
  }

  async #get(key: string): Promise<void> {
    const { kvs } = await this.#client.unary(range, { key: bytesOf(key) });
    this.#compareRows(kvs, this.#rows.has(key) ? [key] : []);
  }

  async #put(key: string): Promise<void> {
    const value = this.#newValue();
    const request = { key: bytesOf(key), value: bytesOf(value), prev_kv: true };
    const { header, prev_kv } = await this.#client.unary(put, request);
    const before = this.#rows.get(key);
    this.#compareRows(prev_kv === undefined ? [] : [prev_kv], before === undefined ? [] : [key]);
    const { revision } = header!;
    this.#record(key, {
      value,
      version: (before?.version ?? 0n) + 1n,
      createRevision: before?.createRevision ?? revision,
      modRevision: revision,
    });
  }

  async #delete(key: string): Promise<void> {
    const { deleted, prev_kvs } = await this.#client.unary(deleteRange, { key: bytesOf(key), prev_kv: true });
    const expected = this.#rows.has(key) ? [key] : [];
    assert.equal(deleted, BigInt(expected.length), `number of keys deleted for ${key}`);
    this.#compareRows(prev_kvs, expected);
    if (expected.length === 0) return;
    this.#rows.delete(key);
    this.#ordered.splice(lowerBound(key, this.#ordered), 1);
  }

  async #range(countOnly: boolean): Promise<void> {
    const [from, to] = [this.#newKey(), this.#newKey()].sort() as [string, string];
    const limit = this.#random.chance(0.5) ? 1 + this.#random.below(100) : 0;
    const request = {
      key: bytesOf(from),
      range_end: bytesOf(to),
      limit: BigInt(limit),
      count_only: countOnly,
    };
    const { kvs, count, more } = await this.#client.unary(range, request);
    const expected = this.#ordered.slice(lowerBound(from, this.#ordered), lowerBound(to, this.#ordered));
    assert.equal(count, BigInt(expected.length), `the count from ${from} to ${to}`);
    if (countOnly) return;
    assert.equal(more, limit > 0 && expected.length > limit);
    this.#compareRows(kvs, limit > 0 ? expected.slice(0, limit) : expected);
  }

  #record(key: string, row: Row): void {
    if (!this.#rows.has(key)) this.#ordered.splice(lowerBound(key, this.#ordered), 0, key);
    this.#rows.set(key, row);
  }

  #compareRows(kvs: readonly KeyValue[], keys: readonly string[]): void {
    assert.deepEqual(
      kvs.map(({ key }) => textOf(key)),
      keys,
    );
    for (const { key, value, version, create_revision, mod_revision } of kvs) {
      const found: Row = {
        value: textOf(value),
        version,
        createRevision: create_revision,
        modRevision: mod_revision,
      };
      assert.deepEqual(found, this.#rows.get(textOf(key)), textOf(key));
    }
  }
}

const isMissing = (key: string) => createdAt(bytesOf(key), 0n);

/** Binary search: the index of `key` in `ordered`, or its insertion point. */
function lowerBound(key: string, ordered: readonly string[]): number {
  let [low, high] = [0, ordered.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (ordered[middle]! < key) low = middle + 1;
    else high = middle;
  }
  return low;
}
