/**
 * 64-bit integers in span attributes. OTLP has them, and etcd sends lease IDs as such, but the OpenTelemetry
 * SDK drops a bigint, and a number would round most IDs. An integer therefore passes through the SDK as an
 * array of its two halves, which is replaced in the encoded request. No other attribute is an array.
 */

import { Reader } from "../../codec/protowire-read.ts";
import {
  bigVarintSize,
  lengthFieldSize,
  writeBigVarint,
  writeBytes,
  writeLength,
} from "../../codec/protowire-write.ts";
import { concatBytes } from "../../lib/bytes.ts";

const messageTag = (field: number): number => (field << 3) | 2;

/**
 * ExportTraceServiceRequest.resource_spans, ResourceSpans.scope_spans, ScopeSpans.spans, Span.attributes,
 * KeyValue.value.
 */
const pathToValues = [1, 2, 2, 9, 2].map(messageTag);

/** Two fields of AnyValue. */
const arrayValueTag = messageTag(5);
const intValueTag = 3 << 3;

/** Returns the signed upper half and the unsigned lower half. */
export function splitInt64(value: bigint): number[] {
  return [Number(value >> 32n), Number(BigInt.asUintN(32, value))];
}

/** Returns an encoded ExportTraceServiceRequest in which each result of `splitInt64` is an integer again. */
export function joinInt64s(request: Uint8Array): Uint8Array {
  return replaceNested(request, pathToValues, joinHalves);
}

/**
 * Returns a copy of `message` in which `replace` was applied to each nested message that the tags of `path`
 * lead to.
 */
function replaceNested(
  message: Uint8Array,
  path: readonly number[],
  replace: (nested: Uint8Array) => Uint8Array,
): Uint8Array {
  if (path.length === 0) return replace(message);

  const fields: Uint8Array[] = [];
  const reader = new Reader(message);
  while (reader.more()) {
    const start = reader.at;
    const tag = reader.tag();
    if (tag === path[0]) {
      const nested = replaceNested(reader.bytesField(), path.slice(1), replace);
      fields.push(encodeMessageField(tag, nested));
    } else {
      reader.skip(tag);
      fields.push(message.subarray(start, reader.at));
    }
  }
  return concatBytes(fields);
}

function encodeMessageField(tag: number, message: Uint8Array): Uint8Array {
  const field = new Uint8Array(lengthFieldSize(message.length));
  const at = writeLength(field, 0, tag, message.length);
  writeBytes(field, at, message);
  return field;
}

/** Converts an encoded AnyValue from an array to an integer. Returns any other value unchanged. */
function joinHalves(anyValue: Uint8Array): Uint8Array {
  if (anyValue[0] !== arrayValueTag) return anyValue;

  const reader = new Reader(anyValue);
  reader.tag();
  reader.enter();
  const high = readElement(reader);
  const low = readElement(reader);
  const value = (high << 32n) | low;

  const joined = new Uint8Array(1 + bigVarintSize(value));
  joined[0] = intValueTag;
  writeBigVarint(joined, 1, value);
  return joined;
}

/** Reads the next element of an ArrayValue, which must be an integer. */
function readElement(array: Reader): bigint {
  array.tag();
  const element = new Reader(array.bytesField());
  element.tag();
  return element.bigInt();
}
