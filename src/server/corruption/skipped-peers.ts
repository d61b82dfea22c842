/**
 * Keeps track of the peers that a check could not compare, so that checks that prove nothing do not go
 * unnoticed.
 */
import type { MemberId } from "../../lib/ids.ts";
import type { Fault } from "../../lib/problems.ts";
import { formatId } from "../../state/membership/member.ts";
import type { Comparison } from "./compare-with-peer.ts";
import { hasResponded } from "./peer-hashes.ts";

/** A compaction or a burst of writes can spoil one or two checks. */
const problemAfterChecks = 3;

export class SkippedPeers {
  readonly #onSkipped: () => void;
  /**
   * The peers that have responded to the latest checks, without a comparable hash. An unreachable peer is a
   * problem of its own.
   */
  #streaks = new Map<MemberId, { readonly checks: number; readonly reason: string }>();

  constructor(onSkipped: () => void) {
    this.#onSkipped = onSkipped;
  }

  /** Whether the latest check is worth repeating soon. */
  get hasAny(): boolean {
    return this.#streaks.size > 0;
  }

  record({ peers }: Comparison): void {
    const previous = this.#streaks;
    this.#streaks = new Map();

    for (const peer of peers) {
      if (peer.result !== "unknown") continue;
      this.#onSkipped();
      if (!hasResponded(peer)) continue;

      const checks = 1 + (previous.get(peer.member.id)?.checks ?? 0);
      this.#streaks.set(peer.member.id, { checks, reason: peer.reason });
    }
  }

  clear(): void {
    this.#streaks.clear();
  }

  faults(): Fault[] {
    return [...this.#streaks]
      .filter(([, { checks }]) => checks >= problemAfterChecks)
      .map(([id, { checks, reason }]) => ({
        kind: "peer",
        subject: `hash of ${formatId(id)}`,
        text: `could not compare its data with member ${formatId(id)} in the last ${checks} checks: ${reason}`,
        remedy: "check that the member keeps up with the leader, and run `etcdctl endpoint hashkv --cluster`",
      }));
  }
}
