/**
 * Splits a request body into JSON values incrementally and validates their syntax. Errors use the texts of
 * Go's encoding/json, which etcd's gateway uses.
 */
import { EtcdError, GrpcCode } from "../../errors/etcd-error.ts";
import { goQuote } from "../../lib/go-quote.ts";

/** Maximum nesting depth, the same as Go's. */
const depthMax = 10_000;
const bytesPerStep = 16 * 1024;

/** Scanner states, named after what the next character may be. */
const Expect = {
  value: 0,
  valueOrClose: 1,
  keyOrClose: 2,
  key: 3,
  colon: 4,
  afterValue: 5,
  string: 6,
  escape: 7,
  hex: 8,
  literal: 9,
  minus: 10,
  zero: 11,
  integer: 12,
  dot: 13,
  fraction: 14,
  exponent: 15,
  exponentSign: 16,
  exponentDigits: 17,
} as const;
type Expect = (typeof Expect)[keyof typeof Expect];

const quote = 0x22;
const backslash = 0x5c;
const openObject = 0x7b;
const closeObject = 0x7d;
const openArray = 0x5b;
const closeArray = 0x5d;
const comma = 0x2c;

const isSpace = (code: number): boolean => code === 0x20 || code === 0x0a || code === 0x0d || code === 0x09;
const isDigit = (code: number): boolean => code >= 0x30 && code <= 0x39;
const isHex = (code: number): boolean =>
  isDigit(code) || (code >= 0x41 && code <= 0x46) || (code >= 0x61 && code <= 0x66);
const isE = (code: number): boolean => code === 0x45 || code === 0x65;

/** Whether a byte stands for itself in a string. */
const isPlain = (code: number): boolean => code !== quote && code !== backslash && code >= 0x20;

function skipPlain(chunk: Uint8Array, at: number): number {
  while (at < chunk.length && isPlain(chunk[at]!)) at++;
  return at;
}

export class ValueSplitter {
  readonly #valueBytesMax: number;
  #expect: Expect = Expect.value;
  /** For each open bracket, whether it opens an object rather than an array. */
  #open: boolean[] = [];
  #inKey = false;
  #literal = "";
  #left = 0;
  #isInValue = false;
  /** The bytes of the current value that arrived in earlier chunks. */
  #buffered: Uint8Array[] = [];
  #bufferedBytes = 0;

  /** A value longer than `valueBytesMax` is rejected with ResourceExhausted. */
  constructor(valueBytesMax: number) {
    this.#valueBytesMax = valueBytesMax;
  }

  /** The number of buffered bytes of the incomplete value. */
  get partialBytes(): number {
    return this.#bufferedBytes;
  }

  /**
   * Yields the values that end in `chunk`.
   * @throws EtcdError for invalid or oversized input. The splitter cannot be used afterwards.
   */
  *push(chunk: Uint8Array): Generator<Uint8Array, void, undefined> {
    let start = 0;
    let at = 0;
    while (at < chunk.length) {
      const code = chunk[at]!;
      if (!this.#isInValue) {
        if (isSpace(code)) {
          at++;
          continue;
        }
        this.#isInValue = true;
        start = at;
      }
      if (this.#expect === Expect.string && isPlain(code)) {
        at = skipPlain(chunk, at);
        continue;
      }
      const isConsumed = this.#step(code);
      if (isConsumed) at++;
      if (this.#expect === Expect.afterValue && this.#open.length === 0) {
        yield this.#take(chunk.subarray(start, at));
      }
    }
    if (this.#isInValue) this.#buffer(chunk.subarray(start));
  }

  /** Like `push`, but also yields undefined wherever a caller may pause in a large chunk. */
  *pushInSteps(chunk: Uint8Array): Generator<Uint8Array | undefined, void, undefined> {
    for (let at = 0; at < chunk.length; at += bytesPerStep) {
      if (at > 0) yield undefined;
      yield* this.push(chunk.subarray(at, at + bytesPerStep));
    }
  }

  /**
   * Call at the end of the body. Returns a trailing top-level number, which has no terminator, if there is
   * one.
   * @throws EtcdError InvalidArgument if a value is incomplete.
   */
  end(): Uint8Array | undefined {
    if (!this.#isInValue) return undefined;
    if (this.#open.length === 0 && this.#isCompleteNumber) return this.#take(new Uint8Array(0));
    throw invalid("unexpected EOF");
  }

  get #isCompleteNumber(): boolean {
    const expect = this.#expect;
    return (
      expect === Expect.zero ||
      expect === Expect.integer ||
      expect === Expect.fraction ||
      expect === Expect.exponentDigits
    );
  }

  #buffer(bytes: Uint8Array): void {
    this.#bufferedBytes += bytes.length;
    if (this.#bufferedBytes > this.#valueBytesMax) {
      throw new EtcdError(
        GrpcCode.resourceExhausted,
        `a JSON value is larger than ${this.#valueBytesMax} bytes`,
      );
    }
    this.#buffered.push(bytes);
  }

  #take(last: Uint8Array): Uint8Array {
    this.#buffer(last);
    const value = this.#buffered.length === 1 ? last : Buffer.concat(this.#buffered);
    this.#buffered = [];
    this.#bufferedBytes = 0;
    this.#isInValue = false;
    this.#expect = Expect.value;
    return value;
  }

  /** Processes one byte. Returns false if the byte was not consumed because it only terminates a number. */
  #step(code: number): boolean {
    switch (this.#expect) {
      case Expect.value:
      case Expect.valueOrClose:
        return this.#beginValue(code);
      case Expect.keyOrClose:
      case Expect.key:
        return this.#beginKey(code);
      case Expect.colon:
        if (isSpace(code)) return true;
        if (code !== 0x3a) throw unexpected(code, "after object key");
        this.#expect = Expect.value;
        return true;
      case Expect.afterValue:
        return this.#afterValue(code);
      case Expect.string:
      case Expect.escape:
      case Expect.hex:
        return this.#string(code);
      case Expect.literal:
        return this.#continueLiteral(code);
      default:
        return this.#number(code);
    }
  }

  #beginValue(code: number): boolean {
    if (isSpace(code)) return true;
    if (code === closeArray && this.#expect === Expect.valueOrClose) return this.#close();
    if (code === openObject) this.#push(true, Expect.keyOrClose);
    else if (code === openArray) this.#push(false, Expect.valueOrClose);
    else if (code === quote) {
      this.#inKey = false;
      this.#expect = Expect.string;
    } else if (code === 0x2d) this.#expect = Expect.minus;
    else if (code === 0x30) this.#expect = Expect.zero;
    else if (isDigit(code)) this.#expect = Expect.integer;
    else if (code === 0x74) this.#beginLiteral("true");
    else if (code === 0x66) this.#beginLiteral("false");
    else if (code === 0x6e) this.#beginLiteral("null");
    else throw unexpected(code, "looking for beginning of value");
    return true;
  }

  #beginKey(code: number): boolean {
    if (isSpace(code)) return true;
    if (code === closeObject && this.#expect === Expect.keyOrClose) return this.#close();
    if (code !== quote) throw unexpected(code, "looking for beginning of object key string");
    this.#inKey = true;
    this.#expect = Expect.string;
    return true;
  }

  #push(isObject: boolean, expect: Expect): void {
    if (this.#open.length >= depthMax) throw invalid("exceeded max depth");
    this.#open.push(isObject);
    this.#expect = expect;
  }

  #close(): boolean {
    this.#open.pop();
    this.#expect = Expect.afterValue;
    return true;
  }

  #afterValue(code: number): boolean {
    if (isSpace(code)) return true;
    const isObject = this.#open.at(-1);
    if (code === comma) this.#expect = isObject ? Expect.key : Expect.value;
    else if (code === (isObject ? closeObject : closeArray)) return this.#close();
    else throw unexpected(code, isObject ? "after object key:value pair" : "after array element");
    return true;
  }

  #string(code: number): boolean {
    if (this.#expect === Expect.escape) {
      if (code === 0x75) {
        this.#left = 4;
        this.#expect = Expect.hex;
      } else if (`"\\/bfnrt`.includes(String.fromCharCode(code))) this.#expect = Expect.string;
      else throw unexpected(code, "in string escape code");
    } else if (this.#expect === Expect.hex) {
      if (!isHex(code)) throw unexpected(code, "in \\u hexadecimal character escape");
      if (--this.#left === 0) this.#expect = Expect.string;
    } else if (code === quote) this.#expect = this.#inKey ? Expect.colon : Expect.afterValue;
    else if (code === backslash) this.#expect = Expect.escape;
    else throw unexpected(code, "in string literal");
    return true;
  }

  #beginLiteral(literal: string): void {
    this.#literal = literal;
    this.#left = 1;
    this.#expect = Expect.literal;
  }

  #continueLiteral(code: number): boolean {
    const expected = this.#literal[this.#left]!;
    if (code !== expected.charCodeAt(0)) {
      throw unexpected(code, `in literal ${this.#literal} (expecting '${expected}')`);
    }
    if (++this.#left === this.#literal.length) this.#expect = Expect.afterValue;
    return true;
  }

  #number(code: number): boolean {
    const expect = this.#expect;
    if (isDigit(code)) {
      if (expect === Expect.minus) this.#expect = code === 0x30 ? Expect.zero : Expect.integer;
      else if (expect === Expect.dot) this.#expect = Expect.fraction;
      else if (expect === Expect.exponent || expect === Expect.exponentSign)
        this.#expect = Expect.exponentDigits;
      else if (expect === Expect.zero) return this.#endNumber();
      return true;
    }
    if (expect === Expect.minus) throw unexpected(code, "in numeric literal");
    if (expect === Expect.dot) throw unexpected(code, "after decimal point in numeric literal");
    if (expect === Expect.exponent && (code === 0x2b || code === 0x2d)) {
      this.#expect = Expect.exponentSign;
      return true;
    }
    if (expect === Expect.exponent || expect === Expect.exponentSign)
      throw unexpected(code, "in exponent of numeric literal");
    const isInteger = expect === Expect.zero || expect === Expect.integer;
    if (code === 0x2e && isInteger) this.#expect = Expect.dot;
    else if (isE(code) && (isInteger || expect === Expect.fraction)) this.#expect = Expect.exponent;
    else return this.#endNumber();
    return true;
  }

  #endNumber(): boolean {
    this.#expect = Expect.afterValue;
    return false;
  }
}

function unexpected(code: number, where: string): EtcdError {
  const character = String.fromCharCode(code);
  let quoted = `'${goQuote(character).slice(1, -1)}'`;
  if (character === "'") quoted = "'\\''";
  else if (character === '"') quoted = "'\"'";
  return invalid(`invalid character ${quoted} ${where}`);
}

function invalid(message: string): EtcdError {
  return new EtcdError(GrpcCode.invalidArgument, message);
}
