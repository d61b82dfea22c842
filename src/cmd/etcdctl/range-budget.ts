/**
 * Rejects a range before it would exceed the memory of the command. The costs are in bytes, and are measured
 * on Bun from the largest ranges that a cgroup admits.
 */
import { ReceiveLimitError } from "../../client/client-error.ts";
import type { KeyValue } from "../../codec/gen/plain.ts";
import { Reader } from "../../codec/protowire-read.ts";
import { describeShortage } from "../../runtime/spare-memory.ts";
import type { Format } from "./print/results.ts";

/** For each byte of a message, whose buffer grows by copying. */
const receivingCost = 2;
/** A decoded `KeyValue`, without the bytes of its message. */
const keyCost = 390;
/** A `KeyValue` of a stream, without its key and value. */
const streamedKeyCost = 430;
/** For each byte of a stream's keys and values, with the garbage of receiving it. */
const streamedByteCost = 1.1;
/** JSON converts all keys before it prints the first. */
const jsonKeyCost = 170;
/** The garbage that a format leaves, for each byte that is held. */
const formattingCosts: Partial<Record<Format, number>> = { fields: 0.08, json: 0.2, protobuf: 0.2 };

const remedy = "use --stream with the simple format, a smaller --limit, or `etclite ctl export`";

export class RangeBudget {
  /** What was spare before the range was read. */
  readonly #spareBytes: number;
  readonly #format: Format;
  #usedBytes = 0;

  constructor(spareBytes: number, format: Format) {
    this.#spareBytes = spareBytes;
    this.#format = format;
  }

  /** The client rejects a larger message by its length prefix, without receiving it. */
  get messageBytesMax(): number {
    return Math.floor(this.#spareBytes / receivingCost);
  }

  get isHalfUsed(): boolean {
    return 2 * this.#usedBytes > this.#spareBytes;
  }

  /** @throws Error unless the encoded `RangeResponse` can be decoded and printed. */
  admitMessage(message: Uint8Array): void {
    const keyCount = countFields(message);
    this.#admit(message.length + keyCost * keyCount, keyCount);
  }

  /** @throws Error unless these keys can be held and printed with the earlier ones. */
  admitKeys(kvs: readonly KeyValue[]): void {
    const bytes = kvs.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
    this.#admit(streamedByteCost * bytes + streamedKeyCost * kvs.length, kvs.length);
  }

  /** Adds the remedy to the error of a message above `messageBytesMax`. Returns any other as it is. */
  explain(error: unknown): unknown {
    const { cause } = error as Error;
    const isOwnLimit = cause instanceof ReceiveLimitError && cause.bytesMax === this.messageBytesMax;
    return isOwnLimit ? this.#error() : error;
  }

  #admit(heldBytes: number, keyCount: number): void {
    const convertedBytes = this.#format === "json" ? jsonKeyCost * keyCount : 0;
    const garbageBytes = (formattingCosts[this.#format] ?? 0) * heldBytes;
    this.#usedBytes += heldBytes + Math.max(convertedBytes, garbageBytes);
    if (this.#usedBytes > this.#spareBytes) throw this.#error();
  }

  #error(): Error {
    return new Error(`the range ${describeShortage(this.#spareBytes)}: ${remedy}`);
  }
}

/** Every field of a response is a key, apart from the header, `more` and `count`. */
function countFields(message: Uint8Array): number {
  const reader = new Reader(message);
  let count = 0;
  for (; reader.more(); count++) reader.skip(reader.tag());
  return count;
}
