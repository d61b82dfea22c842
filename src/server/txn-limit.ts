/**
 * The limit on a transaction's operations and compares, which applies before it is decoded. The budgets that
 * count bytes do not bound that number. See docs/internals/admission.md.
 */

import { errors } from "../codec/errors/table.ts";
import { bytesPerTxnOp, txnOpsDefault } from "../codec/txn-ops.ts";
import type { Logger } from "../lib/logger.ts";
import { type EtcdServerSettings, heldResponseBytesMax } from "./server-options.ts";

export type TxnLimitSettings = Pick<EtcdServerSettings, "maxTxnOps" | "heldResponseBytesMax">;

/** Every member applies what one has admitted, so more memory alone must not raise the limit. */
const flagOpsMax = ({ maxTxnOps }: TxnLimitSettings): number => Math.max(txnOpsDefault, 128 * maxTxnOps);

const memoryOpsMax = (settings: TxnLimitSettings): number =>
  Math.floor(heldResponseBytesMax(settings) / bytesPerTxnOp);

/** The limit on the operations and compares of a transaction, at all depths together. */
export const txnOpsMax = (settings: TxnLimitSettings): number =>
  Math.min(flagOpsMax(settings), memoryOpsMax(settings));

/** @throws EtcdError `tooManyOps`, whose text clients match. Only the server log has the figures. */
export function checkTxnOps(ops: number, settings: TxnLimitSettings, logger: Logger): void {
  const limit = txnOpsMax(settings);
  if (ops <= limit) return;

  const remedies = [
    ...(ops > flagOpsMax(settings) ? [`--max-txn-ops to ${Math.ceil(ops / 128)}`] : []),
    ...(ops > memoryOpsMax(settings) ? ["--memory-limit, or the limit of the cgroup,"] : []),
  ];
  logger.warn("rejected a transaction with too many operations and compares", {
    operations: ops,
    limit,
    remedy: `split the transaction, or raise ${remedies.join(" and ")} on every member`,
  });
  throw errors.tooManyOps();
}
