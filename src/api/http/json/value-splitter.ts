/**
 * Splits a request body into JSON objects as it arrives. It only tracks strings and brackets, and enforces
 * the limits that bound the cost of `JSON.parse`, which validates the syntax.
 */
import { EtcdError, GrpcCode } from "../../../codec/errors/etcd-error.ts";
import { goQuote } from "../../../lib/go-quote.ts";
import type { GrpcRoutes, SingleRequestHandler } from "../../../transport/grpc.ts";

/** Maximum nesting depth, the same as Go's. */
const depthMax = 10_000;
/**
 * A parsed value takes far more memory than its text, so an object may contain one value per this many bytes
 * of its size limit. By default, that allows a transaction of 65,000 puts.
 */
const bytesPerValue = 16;
const bytesPerStep = 16 * 1024;

const quote = 0x22;
const comma = 0x2c;
const colon = 0x3a;
const backslash = 0x5c;
const openObject = 0x7b;
const closeObject = 0x7d;
const openArray = 0x5b;
const closeArray = 0x5d;

const isSpace = (code: number): boolean => code === 0x20 || code === 0x0a || code === 0x0d || code === 0x09;

/** The text of a JSON object whose brackets are balanced. */
export interface JsonText {
  readonly bytes: Uint8Array;
  /** The number of object members at any depth, including the duplicates that `JSON.parse` discards. */
  readonly memberCount: number;
  readonly valueCount: number;
}

/** @see SingleRequestHandler.checkElements */
export type ElementCheck = SingleRequestHandler["checkElements"];

export function elementCheckOf(routes: GrpcRoutes, path: string): ElementCheck {
  const handler = routes.get(path);
  return handler?.kind === "single" ? handler.checkElements : undefined;
}

export class ValueSplitter {
  readonly #bytesMax: number;
  readonly #checkElements: ElementCheck;
  #depth = 0;
  #isInString = false;
  #isEscaped = false;
  #memberCount = 0;
  #valueCount = 0;
  /** The number of objects that are items of arrays. */
  #elementCount = 0;
  /** Whether the last bracket, comma or colon was a colon, so that an object which starts is no item. */
  #isAfterColon = false;
  /** The bytes of the current object that arrived in earlier chunks. */
  #buffered: Uint8Array[] = [];
  #bufferedBytes = 0;

  /** An object longer than `bytesMax` is rejected with ResourceExhausted. */
  constructor(bytesMax: number, checkElements?: ElementCheck) {
    this.#checkElements = checkElements;
    this.#bytesMax = bytesMax;
  }

  /** The number of buffered bytes of the incomplete object. */
  get partialBytes(): number {
    return this.#bufferedBytes;
  }

  /**
   * Yields the objects that end in `chunk`, and undefined wherever a caller may pause in a large chunk.
   * @throws EtcdError for invalid or oversized input. The splitter cannot be used afterwards.
   */
  *push(chunk: Uint8Array): Generator<JsonText | undefined, void, undefined> {
    let pauseAt = bytesPerStep;
    let at = 0;
    while (at < chunk.length) {
      if (at >= pauseAt) {
        pauseAt = at + bytesPerStep;
        yield undefined;
      }

      // Only white space may separate objects.
      const code = chunk[at]!;
      if (this.#depth === 0 && code !== openObject) {
        if (!isSpace(code)) throw notAnObject(code);
        at++;
        continue;
      }

      const start = at;
      at = this.#scan(chunk, start, Math.min(pauseAt, chunk.length));
      this.#buffer(at - start === chunk.length ? chunk : chunk.subarray(start, at));
      if (this.#depth === 0) yield this.#take();
    }
  }

  /**
   * Call at the end of the body.
   * @throws EtcdError InvalidArgument if an object is incomplete.
   */
  end(): void {
    if (this.#depth > 0) throw invalidJson("unexpected EOF");
  }

  /** Returns the offset after the current object, or `end` if the object continues. */
  #scan(chunk: Uint8Array, start: number, end: number): number {
    for (let at = start; at < end; at++) {
      if (this.#isEscaped) {
        this.#isEscaped = false;
        continue;
      }
      if (this.#isInString) {
        at = this.#scanString(chunk, at, end);
        continue;
      }

      switch (chunk[at]) {
        case quote:
          this.#isInString = true;
          break;
        case colon:
          this.#memberCount++;
          this.#isAfterColon = true;
          break;
        case comma:
          this.#valueCount++;
          this.#isAfterColon = false;
          break;
        case openObject:
        case openArray:
          this.#open(chunk[at] === openObject);
          break;
        case closeObject:
        case closeArray:
          this.#depth--;
          if (this.#depth === 0) return at + 1;
      }
    }
    return end;
  }

  #open(isObject: boolean): void {
    const isElement = isObject && this.#depth > 0 && !this.#isAfterColon;
    if (isElement) this.#elementCount++;
    this.#isAfterColon = false;

    this.#valueCount++;
    this.#depth++;
    if (this.#depth > depthMax) throw invalidJson("exceeded max depth");
  }

  /** Reads through the next quote or backslash, or up to `end`. Returns the offset of the last byte read. */
  #scanString(chunk: Uint8Array, at: number, end: number): number {
    let code = chunk[at]!;
    while (code !== quote && code !== backslash && at + 1 < end) code = chunk[++at]!;

    this.#isEscaped = code === backslash;
    this.#isInString = code !== quote;
    return at;
  }

  #buffer(bytes: Uint8Array): void {
    this.#buffered.push(bytes);
    this.#bufferedBytes += bytes.length;
    if (this.#bufferedBytes > this.#bytesMax) throw tooLarge(`${this.#bytesMax} bytes`);
    const valuesMax = Math.ceil(this.#bytesMax / bytesPerValue);
    const hasTooManyValues = this.#valueCount > valuesMax;
    // The error of the method tells more, and is the same on every protocol.
    if (hasTooManyValues || this.#depth === 0) this.#checkElements?.(this.#elementCount);
    if (hasTooManyValues) throw tooLarge(`${valuesMax} values`);
  }

  #take(): JsonText {
    const bytes = this.#buffered.length === 1 ? this.#buffered[0]! : Buffer.concat(this.#buffered);
    const text = { bytes, memberCount: this.#memberCount, valueCount: this.#valueCount };
    this.#buffered = [];
    this.#bufferedBytes = 0;
    this.#memberCount = 0;
    this.#valueCount = 0;
    this.#elementCount = 0;
    return text;
  }
}

const notAnObject = (code: number): EtcdError =>
  invalidJson(`expected an object, got ${goQuote(String.fromCharCode(code))}`);

const tooLarge = (limit: string): EtcdError =>
  new EtcdError(GrpcCode.resourceExhausted, `a JSON request is larger than ${limit}`);

/** `problem` is truncated, because it may quote a token that is megabytes long. */
export const invalidJson = (problem: string): EtcdError =>
  new EtcdError(GrpcCode.invalidArgument, `invalid JSON request: ${problem.slice(0, 1024)}`);
