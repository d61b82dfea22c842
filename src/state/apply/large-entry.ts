/** Leaves the cause in the server log, in case the kernel kills the member while it applies an entry. */

import { bytesPerTxnOp } from "../../codec/txn-ops.ts";
import type { Clock } from "../../lib/clock.ts";
import type { RaftIndex } from "../../lib/ids.ts";
import type { Logger } from "../../lib/logger.ts";
import { waitAtMost } from "../../lib/wait-at-most.ts";

/** A log that nobody reads must not stop apply. */
const writeMsMax = 500;

/** Resolves when the line has been written, because a kill would lose a buffered one. Never rejects. */
export async function reportLargeEntry(
  logger: Logger,
  clock: Pick<Clock, "after">,
  index: RaftIndex,
  ops: number,
): Promise<void> {
  logger.warn("applying a very large transaction; if the member is killed, start it once with more memory", {
    index,
    operations: ops,
    "estimated-memory-bytes": ops * bytesPerTxnOp,
  });

  const written = logger.written?.();
  if (written !== undefined) await waitAtMost(clock, writeMsMax, written);
}
