/**
 * Reads that await confirmation of leadership (dissertation 6.4). Each records the commit index at its
 * arrival, and completes once a quorum responds to a later heartbeat. Reads are numbered sequentially. A
 * heartbeat carries the latest number, and its response confirms all reads up to that number.
 */
import type { MemberId, RaftIndex } from "../lib/ids.ts";

export interface PendingRead {
  /** The requester: this member or a follower that forwarded the read. */
  readonly from: MemberId;
  /** An opaque request ID, returned with the result. */
  readonly context: Uint8Array;
  readonly index: RaftIndex;
}

export class ReadOnly {
  #unconfirmed: PendingRead[] = [];
  #confirmedCount = 0;
  readonly #acks = new Map<MemberId, number>();

  get pending(): number {
    return this.#unconfirmed.length;
  }

  /** The sequence number of the latest pending read, or 0 if none is pending. */
  get latest(): number {
    return this.#unconfirmed.length === 0 ? 0 : this.#confirmedCount + this.#unconfirmed.length;
  }

  add(read: PendingRead): void {
    this.#unconfirmed.push(read);
  }

  /** Records that `id` responded to a heartbeat carrying `latest`. */
  acknowledge(id: MemberId, latest: number): void {
    if (latest > (this.#acks.get(id) ?? 0)) this.#acks.set(id, latest);
  }

  ackOf(id: MemberId): number {
    return this.#acks.get(id) ?? 0;
  }

  /** Removes and returns the reads up to sequence number `confirmed`. */
  take(confirmed: number): PendingRead[] {
    const count = Math.min(confirmed - this.#confirmedCount, this.#unconfirmed.length);
    if (count <= 0) return [];
    this.#confirmedCount += count;
    return this.#unconfirmed.splice(0, count);
  }
}
