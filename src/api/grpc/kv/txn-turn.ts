/** The turn of a transaction that is not small. It lasts while its decoded form is in memory. */

import { type EtcdError, GrpcCode } from "../../../codec/errors/etcd-error.ts";
import type { Clock } from "../../../lib/clock.ts";
import type { Steps } from "../../../lib/steps.ts";
import type { GrpcCall } from "../../../transport/grpc.ts";

/** The codes of a wait that the log has not completed. */
const stalledCodes: readonly GrpcCode[] = [
  GrpcCode.unavailable,
  GrpcCode.deadlineExceeded,
  GrpcCode.canceled,
];

export class TxnTurn {
  readonly #clock: Clock;
  #release: ((hasProgressed: boolean) => void) | undefined;
  #isOver = false;
  #isWaiting = false;
  #hasStalled = false;

  constructor(clock: Clock, call: GrpcCall, release: (hasProgressed: boolean) => void) {
    this.#clock = clock;
    this.#release = release;
    // A call that fails is cancelled too.
    call.onCancel(() => this.end());
  }

  /** Call before a proposal or a linearizable read. The log keeps the request of a cancelled call. */
  startWait(): void {
    this.#isWaiting = true;
  }

  endWait(error?: EtcdError): void {
    this.#isWaiting = false;
    this.#hasStalled = error !== undefined && stalledCodes.includes(error.code);
    if (this.#isOver) this.end();
  }

  /** Ends the turn once `encoding` is complete. */
  *endAfter<T>(encoding: Steps<T>): Steps<T> {
    const encoded = yield* encoding;
    this.end();
    return encoded;
  }

  /** Idempotent. */
  end(): void {
    this.#isOver = true;
    const release = this.#release;
    if (this.#isWaiting || release === undefined) return;

    this.#release = undefined;
    // The caller may be apply, which must not decode the next transaction.
    this.#clock.nextIteration(() => release(!this.#hasStalled));
  }
}
