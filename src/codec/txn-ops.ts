/**
 * Measures an encoded TxnRequest. An operation or a compare takes as little as 2 bytes of the request, and
 * about 1 KiB once it is decoded and applied.
 */

import { Reader } from "./protowire-read.ts";

export const bytesPerTxnOp = 1024;

/** The operations of one transaction that a member with the smallest memory limit can apply. */
export const txnOpsDefault = 16_384;

const compareTag = 0x0a;
const successTag = 0x12;
const failureTag = 0x1a;
const nestedTxnTag = 0x22;

/**
 * Counts the compares and operations at all depths, including nested transactions, without decoding them.
 * @throws DecodeError
 */
export function countTxnOps(bytes: Uint8Array): number {
  return countInTxn(new Reader(bytes));
}

function countInTxn(reader: Reader): number {
  let count = 0;
  while (reader.more()) {
    const tag = reader.tag();
    if (tag === successTag || tag === failureTag) {
      count += 1 + countInOp(reader);
      continue;
    }

    if (tag === compareTag) count++;
    reader.skip(tag);
  }
  return count;
}

function countInOp(reader: Reader): number {
  let count = 0;
  const outer = reader.enter();
  while (reader.more()) {
    const tag = reader.tag();
    if (tag !== nestedTxnTag) {
      reader.skip(tag);
      continue;
    }

    const opEnd = reader.enter();
    count += countInTxn(reader);
    reader.leave(opEnd);
  }
  reader.leave(outer);
  return count;
}
