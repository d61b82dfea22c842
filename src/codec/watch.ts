/**
 * WatchRequest and WatchResponse. An event is encoded once (`encodeWatchEvents`), however many watchers
 * receive it. A response consists of a few fields of its own, followed by the encoded events.
 */

import { noBytes } from "../lib/bytes.ts";
import { encodeUtf8 } from "../lib/utf8.ts";
import { type HeaderFields, headerSize, writeHeader } from "./header.ts";
import { keyValueFieldSize, keyValueSize, type WireForm, writeKeyValueHead } from "./key-value.ts";
import type { KeyValue } from "./kv.ts";
import { type Mutable, Reader } from "./protowire-read.ts";
import {
  bigFieldSize,
  boolFieldSize,
  bytesFieldSize,
  checkFilled,
  lengthFieldSize,
  numberFieldSize,
  writeBigField,
  writeBoolField,
  writeBytes,
  writeBytesField,
  writeLength,
  writeNumberField,
} from "./protowire-write.ts";

/** WatchCreateRequest.FilterType. */
export const WatchFilter = { noPut: 0, noDelete: 1 } as const;

export interface WatchCreateRequest {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
  readonly startRevision: number;
  readonly progressNotify: boolean;
  readonly filters: readonly number[];
  readonly prevKv: boolean;
  /** A signed 64-bit ID chosen by the client; 0n lets the server choose. */
  readonly watchId: bigint;
  readonly fragment: boolean;
}

export type WatchRequest =
  | { readonly kind: "create"; readonly create: WatchCreateRequest }
  | { readonly kind: "cancel"; readonly watchId: bigint }
  | { readonly kind: "progress" }
  /** A request of an unknown kind, which etcd ignores. */
  | { readonly kind: "none" };

export function decodeWatchRequest(bytes: Uint8Array): WatchRequest {
  const reader = new Reader(bytes);
  let request: WatchRequest = { kind: "none" };
  while (reader.more()) {
    const tag = reader.tag();
    if (tag === 0x0a || tag === 0x12 || tag === 0x1a) {
      const outer = reader.enter();
      request = readWatchUnion(reader, tag, request);
      reader.leave(outer);
    } else {
      reader.skip(tag);
    }
  }
  return request;
}

function readWatchUnion(reader: Reader, tag: number, previous: WatchRequest): WatchRequest {
  if (tag === 0x0a) {
    const into = previous.kind === "create" ? previous.create : emptyWatchCreateRequest();
    return { kind: "create", create: readWatchCreateRequest(reader, into) };
  }

  if (tag === 0x12) {
    let watchId = previous.kind === "cancel" ? previous.watchId : 0n;
    while (reader.more()) {
      const field = reader.tag();
      if (field === 0x08) watchId = reader.bigInt();
      else reader.skip(field);
    }
    return { kind: "cancel", watchId };
  }

  // A progress request has no fields, but malformed ones are still an error.
  while (reader.more()) reader.skip(reader.tag());
  return { kind: "progress" };
}

function emptyWatchCreateRequest(): WatchCreateRequest {
  return {
    key: noBytes,
    rangeEnd: noBytes,
    startRevision: 0,
    progressNotify: false,
    filters: [],
    prevKv: false,
    watchId: 0n,
    fragment: false,
  };
}

function readWatchCreateRequest(reader: Reader, into: WatchCreateRequest): WatchCreateRequest {
  const create: Mutable<WatchCreateRequest> = into;
  while (reader.more()) {
    const tag = reader.tag();
    switch (tag) {
      case 0x0a:
        create.key = reader.bytesField();
        break;
      case 0x12:
        create.rangeEnd = reader.bytesField();
        break;
      case 0x18:
        create.startRevision = reader.int();
        break;
      case 0x20:
        create.progressNotify = reader.bool();
        break;
      case 0x28:
        create.filters = [...create.filters, reader.enum()];
        break;
      case 0x2a:
        create.filters = [...create.filters, ...readPackedEnums(reader)];
        break;
      case 0x30:
        create.prevKv = reader.bool();
        break;
      case 0x38:
        create.watchId = reader.bigInt();
        break;
      case 0x40:
        create.fragment = reader.bool();
        break;
      default:
        reader.skip(tag);
    }
  }
  return create;
}

function readPackedEnums(reader: Reader): number[] {
  const values: number[] = [];
  const outer = reader.enter();
  while (reader.more()) values.push(reader.enum());
  reader.leave(outer);
  return values;
}

/** mvccpb.Event. For a delete, only `key` and `modRevision` are set in `kv`. */
export interface WatchEvent {
  readonly kind: "put" | "delete";
  readonly kv: KeyValue;
  readonly prevKv: KeyValue | undefined;
  /** `kv` as the store holds it, which is cheaper to encode. Set only for a put with a small value. */
  readonly wireForm?: Required<WireForm> | undefined;
}

/** Consecutive events, each encoded as a field of a WatchResponse, including the tag and length prefix. */
export interface EventRun {
  /** The encoded size of each event in bytes. */
  readonly sizes: readonly number[];
  /** Chunks that form the events when concatenated. They are shared and must not be modified. */
  readonly parts: readonly Uint8Array[];
}

/** From this size on, a view of a value costs less than a copy. */
export const sharedValueBytesMin = 2048;

/**
 * Encodes events into one buffer. A value of at least `sharedBytesMin` bytes is not copied: it becomes a part
 * of its own.
 */
export function encodeWatchEvents(
  events: readonly WatchEvent[],
  withPrevKv: boolean,
  sharedBytesMin = sharedValueBytesMin,
): EventRun {
  const sizes: number[] = [];
  let copiedBytes = 0;
  for (const event of events) {
    const wireForm = wireFormOf(event, withPrevKv);
    if (wireForm !== undefined) {
      const size = lengthFieldSize(lengthFieldSize(wireForm.keyValueSize(true)));
      sizes.push(size);
      copiedBytes += size;
      continue;
    }

    const { kind, kv } = event;
    const prevKv = withPrevKv ? event.prevKv : undefined;
    const size = lengthFieldSize(eventBodySize(kind, kv, prevKv));
    sizes.push(size);
    copiedBytes += size - sharedBytesOf(kv, sharedBytesMin) - sharedBytesOf(prevKv, sharedBytesMin);
  }

  const writer = new EventWriter(copiedBytes, sharedBytesMin);
  for (const event of events) {
    const wireForm = wireFormOf(event, withPrevKv);
    if (wireForm !== undefined) writer.copyPut(wireForm);
    else writer.write(event.kind, event.kv, withPrevKv ? event.prevKv : undefined);
  }
  return { sizes, parts: writer.finish() };
}

function wireFormOf(event: WatchEvent, withPrevKv: boolean): Required<WireForm> | undefined {
  return withPrevKv ? undefined : event.wireForm;
}

/** The length of the value if it is not copied, and otherwise 0. */
function sharedBytesOf(kv: KeyValue | undefined, sharedBytesMin: number): number {
  return kv !== undefined && kv.value.length >= sharedBytesMin ? kv.value.length : 0;
}

function eventBodySize(kind: WatchEvent["kind"], kv: KeyValue, prevKv: KeyValue | undefined): number {
  return (
    (kind === "delete" ? 2 : 0) +
    keyValueFieldSize(kv) +
    (prevKv === undefined ? 0 : keyValueFieldSize(prevKv))
  );
}

class EventWriter {
  readonly #buffer: Uint8Array;
  readonly #sharedBytesMin: number;
  readonly #parts: Uint8Array[] = [];
  /** The bytes in [#partStart, #at) are written but not in a part yet. */
  #partStart = 0;
  #at = 0;

  constructor(copiedBytes: number, sharedBytesMin: number) {
    this.#buffer = new Uint8Array(copiedBytes);
    this.#sharedBytesMin = sharedBytesMin;
  }

  write(kind: WatchEvent["kind"], kv: KeyValue, prevKv: KeyValue | undefined): void {
    const at = writeLength(this.#buffer, this.#at, 0x5a, eventBodySize(kind, kv, prevKv));
    this.#at = writeNumberField(this.#buffer, at, 0x08, kind === "delete" ? 1 : 0);
    this.#writeKeyValue(0x12, kv);
    if (prevKv !== undefined) this.#writeKeyValue(0x1a, prevKv);
  }

  copyPut(kv: Required<WireForm>): void {
    const buffer = this.#buffer;
    const size = kv.keyValueSize(true);
    const at = writeLength(buffer, this.#at, 0x5a, lengthFieldSize(size));
    this.#at = kv.writeKeyValue(buffer, writeLength(buffer, at, 0x12, size), true);
  }

  finish(): Uint8Array[] {
    const buffer = checkFilled(this.#buffer, this.#at);
    if (this.#partStart === 0) return [buffer];
    if (this.#partStart < buffer.length) this.#parts.push(buffer.subarray(this.#partStart));
    return this.#parts;
  }

  #writeKeyValue(tag: number, kv: KeyValue): void {
    const buffer = this.#buffer;
    let at = writeKeyValueHead(buffer, writeLength(buffer, this.#at, tag, keyValueSize(kv)), kv);
    if (kv.value.length < this.#sharedBytesMin) {
      at = writeBytesField(buffer, at, 0x2a, kv.value);
    } else {
      at = writeLength(buffer, at, 0x2a, kv.value.length);
      this.#parts.push(buffer.subarray(this.#partStart, at), kv.value);
      this.#partStart = at;
    }
    this.#at = writeBigField(buffer, at, 0x30, kv.lease);
  }
}

export interface WatchResponse {
  readonly watchId: bigint;
  readonly created: boolean;
  readonly canceled: boolean;
  readonly compactRevision: number;
  readonly cancelReason: string;
  readonly fragment: boolean;
  /** The parts from `encodeWatchEvents`. */
  readonly events: readonly Uint8Array[];
}

/** A response with all fields at their defaults, for use as a template. */
export const emptyWatchResponse: WatchResponse = {
  watchId: 0n,
  created: false,
  canceled: false,
  compactRevision: 0,
  cancelReason: "",
  fragment: false,
  events: [],
};

function watchHeadSize(header: HeaderFields, response: WatchResponse, cancelReason: Uint8Array): number {
  return (
    headerSize(header) +
    bigFieldSize(response.watchId) +
    boolFieldSize(response.created) +
    boolFieldSize(response.canceled) +
    numberFieldSize(response.compactRevision) +
    bytesFieldSize(cancelReason) +
    boolFieldSize(response.fragment)
  );
}

/**
 * Encodes the fields of a WatchResponse that precede its events. Events are the last field, so watchers can
 * share their encoding.
 */
export function encodeWatchHead(header: HeaderFields, watchId: bigint, fragment: boolean): Uint8Array {
  // This runs for every response, and numbers are encoded several times faster than bigints.
  const id = Number(watchId);
  if (id < 0 || !Number.isSafeInteger(id)) {
    return encodeWatchResponse(header, { ...emptyWatchResponse, watchId, fragment });
  }
  const buffer = new Uint8Array(headerSize(header) + numberFieldSize(id) + boolFieldSize(fragment));
  const at = writeNumberField(buffer, writeHeader(buffer, 0, header), 0x10, id);
  return checkFilled(buffer, writeBoolField(buffer, at, 0x38, fragment));
}

export function encodeWatchResponse(header: HeaderFields, response: WatchResponse): Uint8Array {
  const cancelReason = response.cancelReason === "" ? noBytes : encodeUtf8(response.cancelReason);
  let size = watchHeadSize(header, response, cancelReason);
  for (const event of response.events) size += event.length;
  const buffer = new Uint8Array(size);
  let at = writeHeader(buffer, 0, header);
  at = writeBigField(buffer, at, 0x10, response.watchId);
  at = writeBoolField(buffer, at, 0x18, response.created);
  at = writeBoolField(buffer, at, 0x20, response.canceled);
  at = writeNumberField(buffer, at, 0x28, response.compactRevision);
  at = writeBytesField(buffer, at, 0x32, cancelReason);
  at = writeBoolField(buffer, at, 0x38, response.fragment);
  for (const event of response.events) at = writeBytes(buffer, at, event);
  return checkFilled(buffer, at);
}
