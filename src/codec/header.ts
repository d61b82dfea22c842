/**
 * ResponseHeader, the first field of every response. The cluster ID and member ID do not change while a
 * server runs, so they are encoded once.
 */
import {
  bigFieldSize,
  checkFilled,
  numberFieldSize,
  writeBigField,
  writeBytes,
  writeLength,
  writeNumberField,
} from "./protowire-write.ts";

/** The input for encoding a ResponseHeader. */
export interface HeaderFields {
  /** The encoded cluster_id and member_id, from `headerPrefix`. */
  readonly prefix: Uint8Array;
  readonly revision: number;
  readonly raftTerm: number;
}

export function headerPrefix(ids: { readonly clusterId: bigint; readonly memberId: bigint }): Uint8Array {
  const prefix = new Uint8Array(bigFieldSize(ids.clusterId) + bigFieldSize(ids.memberId));
  writeBigField(prefix, writeBigField(prefix, 0, 0x08, ids.clusterId), 0x10, ids.memberId);
  return prefix;
}

/** Size in bytes of the header as field 1 of a response. The field is always written, even when empty. */
export function headerSize(header: HeaderFields): number {
  return 2 + headerBodySize(header);
}

/** Always less than 128 bytes: the two IDs, the revision and the term take at most 11 bytes each. */
function headerBodySize(header: HeaderFields): number {
  return header.prefix.length + numberFieldSize(header.revision) + numberFieldSize(header.raftTerm);
}

export function writeHeader(buffer: Uint8Array, at: number, header: HeaderFields): number {
  at = writeLength(buffer, at, 0x0a, headerBodySize(header));
  at = writeBytes(buffer, at, header.prefix);
  at = writeNumberField(buffer, at, 0x18, header.revision);
  return writeNumberField(buffer, at, 0x20, header.raftTerm);
}

/**
 * Encodes a response that contains only a header (such as CompactionResponse or LeaseRevokeResponse), or the
 * first chunk of a chunked response.
 */
export function encodeHeader(header: HeaderFields): Uint8Array {
  const buffer = new Uint8Array(headerSize(header));
  return checkFilled(buffer, writeHeader(buffer, 0, header));
}
