/**
 * Reports to Raft the peers for which messages were lost. Reports are deferred, because losses occur inside
 * `send`, which the Raft loop calls, and are coalesced into one per peer.
 */
import type { MemberId } from "../lib/ids.ts";

export class LostMessages {
  readonly #report: (id: MemberId) => void;
  readonly #members = new Set<MemberId>();

  constructor(report: (id: MemberId) => void) {
    this.#report = report;
  }

  add(id: MemberId): void {
    if (this.#members.size === 0) queueMicrotask(() => this.#notify());
    this.#members.add(id);
  }

  #notify(): void {
    const members = [...this.#members];
    this.#members.clear();
    for (const id of members) this.#report(id);
  }
}
