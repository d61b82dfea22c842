/** CompactionRequest. CompactionResponse contains only a header, so `encodeHeader` encodes it. */
import type { CompactionRequest } from "./kv.ts";
import { type Mutable, Reader } from "./protowire-read.ts";
import { checkFilled, numberFieldSize, writeNumberField } from "./protowire-write.ts";

export function decodeCompactionRequest(bytes: Uint8Array): CompactionRequest {
  const reader = new Reader(bytes);
  const request: Mutable<CompactionRequest> = { revision: 0, physical: false };
  while (reader.more()) {
    const tag = reader.tag();
    if (tag === 0x08) request.revision = reader.int();
    else if (tag === 0x10) request.physical = reader.bool();
    else reader.skip(tag);
  }
  return request;
}

export function encodeCompactionRequest(revision: number): Uint8Array {
  const buffer = new Uint8Array(numberFieldSize(revision));
  return checkFilled(buffer, writeNumberField(buffer, 0, 0x08, revision));
}
