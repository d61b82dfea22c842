/** etcdserverpb.SnapshotResponse. Like etcd, the encoder omits the header. */
import {
  bytesFieldSize,
  numberFieldSize,
  writeBytesField,
  writeLength,
  writeNumberField,
} from "./protowire-write.ts";

/** The most that the tag and length of a field take. */
const fieldHeadBytesMax = 6;

/**
 * Returns the message in three parts, of which the second is `blob` itself. `version` is the UTF-8 encoded
 * storage version.
 */
export function encodeSnapshotResponse(
  remainingBytes: number,
  blob: Uint8Array,
  version: Uint8Array,
): [head: Uint8Array, blob: Uint8Array, tail: Uint8Array] {
  const head = new Uint8Array(numberFieldSize(remainingBytes) + fieldHeadBytesMax);
  let headEnd = writeNumberField(head, 0, 0x10, remainingBytes);
  if (blob.length > 0) headEnd = writeLength(head, headEnd, 0x1a, blob.length);

  const tail = new Uint8Array(bytesFieldSize(version));
  writeBytesField(tail, 0, 0x22, version);
  return [head.subarray(0, headEnd), blob, tail];
}
