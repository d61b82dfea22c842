/** etcdserverpb.SnapshotResponse. Like etcd, the encoder omits the header. */
import { unclearedBytes } from "../lib/arena.ts";
import {
  bytesFieldSize,
  checkFilled,
  numberFieldSize,
  writeBytesField,
  writeNumberField,
} from "./protowire-write.ts";

/** `version` is the UTF-8 encoded storage version. */
export function encodeSnapshotResponse(
  remainingBytes: number,
  blob: Uint8Array,
  version: Uint8Array,
): Uint8Array {
  const size = numberFieldSize(remainingBytes) + bytesFieldSize(blob) + bytesFieldSize(version);
  const buffer = unclearedBytes(size);
  let at = writeNumberField(buffer, 0, 0x10, remainingBytes);
  at = writeBytesField(buffer, at, 0x1a, blob);
  return checkFilled(buffer, writeBytesField(buffer, at, 0x22, version));
}
