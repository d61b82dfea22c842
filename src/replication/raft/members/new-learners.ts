/**
 * Tracks the learners that have received all their data from this leader: they were added in its term, and
 * are still on their first connection. They hold no entries of another history, so their promotion need not
 * wait for a comparison of all data.
 */
import { type ConfChangeSingle, ConfChangeType } from "../../../codec/conf-change.ts";
import type { MemberId, Term } from "../../../lib/ids.ts";
import type { RawNode } from "../../../raft/raw-node.ts";
import type { RaftPeers } from "../options.ts";

export interface NewLearnersOptions {
  readonly node: Pick<RawNode, "term">;
  readonly peers: Pick<RaftPeers, "activeSinceMs">;
}

export class NewLearners {
  readonly #options: NewLearnersOptions;
  #leaderTerm: Term | undefined;
  /** When each learner first connected, on the monotonic clock; undefined until then. */
  readonly #firstConnectedMs = new Map<MemberId, number | undefined>();

  constructor(options: NewLearnersOptions) {
    this.#options = options;
  }

  /**
   * Call when this member leads and has applied the entries of all earlier terms. Learners that those added
   * are not new.
   */
  leaderReady(): void {
    this.#leaderTerm = this.#options.node.term;
    this.#firstConnectedMs.clear();
  }

  applied({ type, nodeId }: ConfChangeSingle): void {
    if (type === ConfChangeType.addLearnerNode) this.#firstConnectedMs.set(nodeId, undefined);
    else this.#firstConnectedMs.delete(nodeId);
  }

  /** Must be called on every Raft tick. */
  tick(): void {
    for (const [id, firstMs] of this.#firstConnectedMs) {
      if (firstMs === undefined) this.#firstConnectedMs.set(id, this.#options.peers.activeSinceMs(id));
    }
  }

  has(id: MemberId): boolean {
    const { node, peers } = this.#options;
    const firstMs = this.#firstConnectedMs.get(id);
    const isFirstConnection = firstMs !== undefined && firstMs === peers.activeSinceMs(id);
    return isFirstConnection && node.term === this.#leaderTerm;
  }
}
