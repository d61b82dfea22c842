/**
 * Admits transactions by their number of operations and compares, before they are decoded. The budgets that
 * count bytes do not bound that number. See docs/internals/admission.md.
 */

import { errors } from "../codec/errors/table.ts";
import { bytesPerTxnOp, txnOpsDefault } from "../codec/txn-ops.ts";
import { type ByteLimit, scaledLimit } from "../lib/byte-limit.ts";
import type { Clock } from "../lib/clock.ts";
import type { Logger } from "../lib/logger.ts";
import { type EtcdServerSettings, heldResponseBytesMax } from "./server-options.ts";
import { type TurnRequest, Turns } from "./turns.ts";

/** A transaction up to this size takes no turn. The request budget covers it. */
export const smallTxnOpsMax = 16;
/** Covers what clients send with the default `--max-txn-ops`, which must not wait behind far larger ones. */
export const mediumTxnOpsMax = 512;

export type TxnLimitSettings = Pick<EtcdServerSettings, "maxTxnOps" | "heldResponseBytesMax">;

/** Every member applies what one has admitted, so more memory alone must not raise the limit. */
const flagOpsMax = ({ maxTxnOps }: TxnLimitSettings): number => Math.max(txnOpsDefault, 128 * maxTxnOps);

const memoryOpsMax = (settings: TxnLimitSettings): number =>
  Math.floor(heldResponseBytesMax(settings) / bytesPerTxnOp);

/** The limit on the operations and compares of a transaction, at all depths together. */
export const txnOpsMax = (settings: TxnLimitSettings): number =>
  Math.min(flagOpsMax(settings), memoryOpsMax(settings));

export class TxnAdmission {
  readonly #settings: TxnLimitSettings;
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #logger: Logger;
  readonly #large: Turns;
  readonly #medium: Turns;
  /** A client that does not read its responses keeps its turns, so it must not get all of `#medium`. */
  readonly #byConnection = new Map<object, Turns>();
  readonly #connectionBytesMax: ByteLimit;

  constructor(settings: TxnLimitSettings, clock: Pick<Clock, "monotonicMs">, logger: Logger) {
    this.#settings = settings;
    this.#clock = clock;
    this.#logger = logger;

    const share = (fraction: number) => scaledLimit(() => heldResponseBytesMax(settings), fraction);
    this.#large = new Turns(clock, share(1 / 16), share(1 / 8));
    this.#medium = new Turns(clock, share(1 / 4), share(1 / 16));
    this.#connectionBytesMax = share(1 / 8);
  }

  /** @throws EtcdError `tooManyOps`, whose text clients match. Only the server log has the figures. */
  checkOps(ops: number): void {
    const settings = this.#settings;
    const limit = txnOpsMax(settings);
    if (ops <= limit) return;

    const remedies = [
      ...(ops > flagOpsMax(settings) ? [`--max-txn-ops to ${Math.ceil(ops / 128)}`] : []),
      ...(ops > memoryOpsMax(settings) ? ["--memory-limit, or the limit of the cgroup,"] : []),
    ];
    this.#logger.warn("rejected a transaction with too many operations and compares", {
      operations: ops,
      limit,
      remedy: `split the transaction, or raise ${remedies.join(" and ")} on every member`,
    });
    throw errors.tooManyOps();
  }

  /** Starts a transaction of more than `smallTxnOpsMax` operations when it has its turn. */
  add(ops: number, txn: Omit<TurnRequest, "bytes">): void {
    const request = { ...txn, bytes: ops * bytesPerTxnOp };
    const { account } = txn.sender.peer;
    if (ops > mediumTxnOpsMax) this.#large.add(request);
    else if (account === undefined) this.#medium.add(request);
    else this.#turnsOf(account).add({ ...request, start: (end) => this.#addMedium(request, end) });
  }

  /** @see Turns.tick */
  tick(timeoutMs: number): void {
    // A turn that ends in `#medium` starts the connection's next transaction, which may be due to expire too.
    for (const [account, turns] of this.#byConnection) {
      turns.tick(timeoutMs);
      if (turns.isIdle) this.#byConnection.delete(account);
    }
    this.#medium.tick(timeoutMs);
    this.#large.tick(timeoutMs);
  }

  #turnsOf(account: object): Turns {
    const turns = this.#byConnection.get(account) ?? new Turns(this.#clock, this.#connectionBytesMax);
    this.#byConnection.set(account, turns);
    return turns;
  }

  /** Queues a transaction that has its connection's turn. */
  #addMedium(request: TurnRequest, endConnectionTurn: (hasProgressed: boolean) => void): void {
    this.#medium.add({
      ...request,
      start: (end) =>
        request.start((hasProgressed) => {
          end(hasProgressed);
          endConnectionTurn(hasProgressed);
        }),
      fail(error) {
        request.fail(error);
        endConnectionTurn(false);
      },
    });
  }
}
