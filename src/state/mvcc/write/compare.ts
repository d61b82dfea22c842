/** Evaluates one comparison of a transaction. */

import { type Compare, CompareResult, CompareTarget } from "../../../codec/kv.ts";
import { compareBytes, noBytes } from "../../../lib/bytes.ts";
import { type LeaseId, noLease, type Revision } from "../../../lib/ids.ts";
import type { Steps } from "../../../lib/steps.ts";
import type { KeySpan, Version } from "../../../storage/backend/backend.ts";
import { keysPerStep, MergedScan } from "../read/merged-scan.ts";
import type { ReadView } from "../read/read-view.ts";

/** One step reads keys and values of about this size. */
const stepBytes = 512 * 1024;
/** Reading this many bytes costs about as much as a further row. */
export const bytesPerRow = 1024;

/** The fields that a missing key compares as. A value comparison with a missing key always fails. */
const missing = {
  createRevision: 0 as Revision,
  modRevision: 0 as Revision,
  version: 0,
  lease: noLease as LeaseId,
  value: noBytes,
};

export interface Comparable {
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  readonly lease: bigint;
  readonly value?: Uint8Array | undefined;
}

/**
 * Passes the rows of a span to `visit` until that returns false. They have values only if `target` needs
 * them. Returns the cost of the scan, in rows.
 */
export function* visitRows(
  view: ReadView,
  span: KeySpan,
  target: number,
  visit: (row: Version) => boolean,
): Steps<number> {
  const scan = new MergedScan(view, span, { keysOnly: target !== CompareTarget.value, bytes: stepBytes });
  let cost = 0;
  for (;;) {
    const rows: Version[] = [];
    const bytes = scan.fill(rows, keysPerStep, stepBytes);
    // A step that does not end the scan may have skipped deleted keys instead of returning rows.
    cost += (scan.done ? rows.length : keysPerStep) + Math.floor(bytes / bytesPerRow);
    if (!rows.every(visit) || scan.done) return cost;
    yield;
  }
}

export function holdsForMissingKey(compare: Compare): boolean {
  return compare.target !== CompareTarget.value && holdsFor(compare, missing);
}

export function holdsFor(compare: Compare, version: Comparable): boolean {
  const order = orderOf(compare, version);
  switch (compare.result) {
    case CompareResult.equal:
      return order === 0;
    case CompareResult.notEqual:
      return order !== 0;
    case CompareResult.greater:
      return order > 0;
    case CompareResult.less:
      return order < 0;
    default:
      return true;
  }
}

/**
 * Returns a negative number, 0 or a positive number if the version's field is less than, equal to or greater
 * than the operand. An omitted operand is zero or empty.
 */
function orderOf(compare: Compare, version: Comparable): number {
  const { operand } = compare;
  switch (compare.target) {
    case CompareTarget.value:
      return compareBytes(version.value ?? noBytes, operand instanceof Uint8Array ? operand : noBytes);
    case CompareTarget.create:
      return version.createRevision - numberOperand(compare);
    case CompareTarget.mod:
      return version.modRevision - numberOperand(compare);
    case CompareTarget.version:
      return version.version - numberOperand(compare);
    case CompareTarget.lease: {
      const other = leaseOperand(compare);
      if (version.lease === other) return 0;
      return version.lease < other ? -1 : 1;
    }
    default:
      return 0;
  }
}

export function leaseOperand(compare: Compare): bigint {
  return typeof compare.operand === "bigint" ? compare.operand : BigInt(numberOperand(compare));
}

export function numberOperand({ operand }: Compare): number {
  return typeof operand === "number" || typeof operand === "bigint" ? Number(operand) : 0;
}
