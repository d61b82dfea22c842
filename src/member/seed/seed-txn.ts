/** Encodes the keys of a seed as one transaction, which is nested if they exceed `--max-txn-ops`. */
import { toBinary } from "../../codec/messages.ts";
import { lengthFieldSize, writeBytes, writeLength } from "../../codec/protowire-write.ts";
import { fromBinaryKey } from "../../lib/binary-key.ts";
import type { KeyAndValue } from "../../provision/file/key-list.ts";

const keyTag = 0x0a;
const valueTag = 0x12;
const successTag = 0x12;
const putTag = 0x12;
const nestedTxnTag = 0x22;

/** True if every key has the version 0, and so only if there is none. */
const storeIsEmpty = {
  key: Uint8Array.of(0),
  rangeEnd: Uint8Array.of(0),
  targetUnion: { case: "version", value: 0n },
} as const;

/**
 * Returns the lengths of the lists at each depth of the shallowest transaction that has `keyCount` puts, or
 * undefined if there is none. `maxTxnOps` limits their sum, as in `checkTxn`.
 */
export function listLengthsFor(keyCount: number, maxTxnOps: number): number[] | undefined {
  // Each further level has at least two operations, and so at least doubles the capacity.
  const depthMax = Math.max(1, Math.floor(maxTxnOps / 2));
  for (let depth = 1; depth <= depthMax; depth++) {
    const lengths = Array.from({ length: depth }, (_, level) => Math.floor((maxTxnOps + level) / depth));
    const capacity = lengths.reduce((product, length) => product * length);
    if (capacity >= keyCount) return lengths;
  }
  return undefined;
}

/** Returns a TxnRequest that puts `keys` in their order, unless the store has any key. */
export function encodeSeedTxn(keys: readonly KeyAndValue[], listLengths: readonly number[]): Uint8Array {
  let operations = keys.map(putOf);
  for (const length of listLengths.slice(1).reverse()) operations = nest(operations, length);
  return Buffer.concat([toBinary("TxnRequest", { compare: [storeIsEmpty] }), ...operations]);
}

function putOf({ key, value }: KeyAndValue): Uint8Array {
  const put = [field(keyTag, fromBinaryKey(key)), field(valueTag, fromBinaryKey(value))];
  return field(successTag, field(putTag, Buffer.concat(put)));
}

/** Groups the operations into transactions of `length` each. */
function nest(operations: readonly Uint8Array[], length: number): Uint8Array[] {
  const nested: Uint8Array[] = [];
  for (let from = 0; from < operations.length; from += length) {
    const txn = Buffer.concat(operations.slice(from, from + length));
    nested.push(field(successTag, field(nestedTxnTag, txn)));
  }
  return nested;
}

function field(tag: number, body: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(lengthFieldSize(body.length));
  writeBytes(bytes, writeLength(bytes, 0, tag, body.length), body);
  return bytes;
}
