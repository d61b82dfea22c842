/**
 * Admission control for large client writes. Only a few are proposed at a time. The request timeout of a
 * waiting write has not started, so a burst takes longer instead of failing, and small writes do not queue
 * behind it.
 */

import { type ByteLimit, scaledLimit } from "../../lib/byte-limit.ts";
import type { Clock } from "../../lib/clock.ts";
import { MiB } from "../../lib/scales.ts";
import { Turns } from "../turns.ts";

/** Requests up to this size are proposed at once. */
export const smallWriteBytesMax = 16 * 1024;

export interface LargeWriteLimits {
  /**
   * The size of the proposal window. Large writes use half of it, which leaves capacity for small ones.
   * Default: 32 MiB.
   */
  readonly proposalBytesMax?: ByteLimit | undefined;
}

export function largeWriteTurns(clock: Pick<Clock, "monotonicMs">, limits: LargeWriteLimits): Turns {
  return new Turns(clock, scaledLimit(limits.proposalBytesMax ?? 32 * MiB, 1 / 2));
}
