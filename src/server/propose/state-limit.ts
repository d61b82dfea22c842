/**
 * The limit on leases, users, roles and permissions, which every member holds in memory. Only the member that
 * receives a request checks it, before it is proposed, so members with different limits apply the same
 * entries.
 */

import { EtcdError, GrpcCode, NotAppliedError } from "../../codec/errors/etcd-error.ts";
import { formatMebibytes } from "../../config/memory-budget.ts";
import { type ByteLimit, currentBytes } from "../../lib/byte-limit.ts";
import type { AuthState } from "../../state/auth/auth-state.ts";
import { leaseFootprint } from "../../state/lease/lease.ts";
import type { Lessor } from "../../state/lease/lessor.ts";
import type { ProposalDone, ProposedRequest } from "../../state/requests/request-kind.ts";

const nearFraction = 0.95;

export interface LimitedState {
  readonly lessor: Pick<Lessor, "size">;
  readonly auth: AuthState;
}

export class StateLimit {
  readonly #state: LimitedState;
  readonly #bytesMax: ByteLimit;
  /** What the admitted requests add once they are applied. */
  #pendingBytes = 0;

  constructor(state: LimitedState, bytesMax: ByteLimit = Number.POSITIVE_INFINITY) {
    this.#state = state;
    this.#bytesMax = bytesMax;
  }

  /** The estimated memory of the state. */
  get usedBytes(): number {
    const { lessor, auth } = this.#state;
    return lessor.size * leaseFootprint + auth.footprint;
  }

  /** Possible only after the limit was lowered, or through a member with more memory. */
  get isExceeded(): boolean {
    return this.usedBytes > currentBytes(this.#bytesMax);
  }

  /** Describes state that is near or above its limit. */
  problem(): string | undefined {
    const bytesMax = currentBytes(this.#bytesMax);
    if (this.usedBytes < bytesMax * nearFraction) return undefined;

    return `its leases, users and roles take ${formatMebibytes(this.usedBytes)}, and new ones fail above ${formatMebibytes(bytesMax)}`;
  }

  /**
   * Returns the callback with which to propose `request`. If the request exceeds the limit, fails it through
   * `done`, and returns undefined. The member's own requests always pass.
   */
  admit<Request, Result>(
    { kind, request, origin }: ProposedRequest<Request, Result>,
    done: ProposalDone<Result>,
  ): ProposalDone<Result> | undefined {
    const bytes = origin === undefined ? 0 : (kind.addedMemory?.(request, this.#state.auth) ?? 0);
    if (bytes <= 0) return done;

    if (this.usedBytes + this.#pendingBytes + bytes > currentBytes(this.#bytesMax)) {
      done(this.#error());
      return undefined;
    }

    this.#pendingBytes += bytes;
    return (error, result) => {
      this.#pendingBytes -= bytes;
      done(error, result);
    };
  }

  #error(): EtcdError {
    const size = formatMebibytes(currentBytes(this.#bytesMax));
    const text = `etclite: leases, users, roles and permissions would take more than ${size} of memory; revoke or delete some, or raise --memory-limit (or the limit of the cgroup) on every member`;
    return new NotAppliedError(new EtcdError(GrpcCode.resourceExhausted, text));
  }
}
