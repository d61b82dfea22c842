/**
 * Admission control for large client writes. Only a few are proposed at a time. The request timeout of a
 * waiting write has not started, so a burst takes longer instead of failing, and small writes do not queue
 * behind it.
 */

import { type ByteLimit, scaledLimit } from "../../lib/byte-limit.ts";
import type { Clock } from "../../lib/clock.ts";
import { MiB } from "../../lib/scales.ts";
import type { ProposalDone, ProposedRequest } from "../../state/requests/request-kind.ts";
import { type HeavyWork, smallWorkBytesMax } from "../memory/heavy-work.ts";
import type { Sender } from "../sender.ts";
import { type TurnRequest, Turns } from "../turns.ts";

/** Requests up to this size take no turn. */
const smallWriteBytesMax = 16 * 1024;
/** What a proposal adds to its request: the entry, the WAL's frame, the overlay's copy and the flush. */
const copiesPerWrite = 4;

/** Whether a write may be proposed at once. */
export const isSmallWrite = ({ bytes, applyBytes = 0 }: ProposedRequest): boolean =>
  bytes.length <= smallWriteBytesMax && applyBytes === 0;

/** The memory that a write reserves, given its encoded request and its `applyBytes`. */
export function reservedBytesOf(request: Uint8Array, applyBytes = 0): number {
  // The turns alone bound the copies of smaller writes.
  const copyBytes = copiesPerWrite * request.length;
  return (copyBytes > smallWorkBytesMax ? copyBytes : 0) + applyBytes;
}

export interface LargeWriteLimits {
  /**
   * The size of the proposal window. Large writes use half of it, which leaves capacity for small ones.
   * Default: 32 MiB.
   */
  readonly proposalBytesMax?: ByteLimit | undefined;
}

type Propose = <Request, Result>(
  request: ProposedRequest<Request, Result>,
  done: ProposalDone<Result>,
) => void;

export class LargeWrites {
  readonly #turns: Turns;
  readonly #heavyWork: Pick<HeavyWork, "reserve">;
  readonly #propose: Propose;

  constructor(
    clock: Pick<Clock, "monotonicMs">,
    limits: LargeWriteLimits,
    heavyWork: Pick<HeavyWork, "reserve">,
    propose: Propose,
  ) {
    this.#turns = new Turns(clock, scaledLimit(limits.proposalBytesMax ?? 32 * MiB, 1 / 2));
    this.#heavyWork = heavyWork;
    this.#propose = propose;
  }

  /** The number of writes that wait for their turn. */
  get waiting(): number {
    return this.#turns.waiting;
  }

  /** @see Turns.tick */
  tick(timeoutMs: number): void {
    this.#turns.tick(timeoutMs);
  }

  /**
   * Apply can neither wait nor fail, so the write first reserves its memory. It keeps that even if its call
   * is cancelled, because the log may still commit it. A write that waits for memory has no turn, and so
   * blocks no smaller one.
   */
  add<Request, Result>(
    request: ProposedRequest<Request, Result>,
    done: ProposalDone<Result>,
    sender: Sender,
  ): void {
    const bytes = reservedBytesOf(request.bytes, request.applyBytes);
    const propose = (release: () => void): void =>
      this.#proposeInTurn(request, sender, (error, result) => {
        // The reservation covers the encoding of a short response too.
        done(error, result);
        release();
      });
    this.#heavyWork.reserve(sender, bytes, propose, done);
  }

  #proposeInTurn<Request, Result>(
    request: ProposedRequest<Request, Result>,
    sender: Sender,
    done: ProposalDone<Result>,
  ): void {
    const bytes = request.bytes.length;
    if (bytes <= smallWriteBytesMax) {
      this.#propose(request, done);
      return;
    }

    const start: TurnRequest["start"] = (end) =>
      this.#propose(request, (error, result) => {
        end(error === undefined);
        done(error, result);
      });
    this.#turns.add({ bytes, sender, start, fail: done });
  }
}
