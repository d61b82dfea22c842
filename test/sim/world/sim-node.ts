/** The Raft core of a simulated member, with hooks for the checkers. */

import type { Entry } from "../../../src/codec/raftpb/entry.ts";
import type { RaftIndex } from "../../../src/lib/ids.ts";
import type { RaftConfig } from "../../../src/raft/config.ts";
import type { RaftStart } from "../../../src/raft/log/start.ts";
import type { RawNode } from "../../../src/raft/raw-node.ts";
import type { Ready } from "../../../src/raft/ready.ts";

export type NodeClass = new (config: RaftConfig, start: RaftStart) => RawNode;

export interface NodeWatcher {
  onReady(node: RawNode, ready: Ready): void;
  /** Called before the entries are applied. */
  onCommitted(entries: readonly Entry[]): void;
  onApplied(index: RaftIndex): void;
}

/** Creates a node of class `Base`. `watcher` observes its output and the actual contents of its log. */
export function makeWatchedNode(
  Base: NodeClass,
  config: RaftConfig,
  start: RaftStart,
  watcher: NodeWatcher,
): RawNode {
  class WatchedNode extends Base {
    constructor(...args: ConstructorParameters<NodeClass>) {
      super(...args);
      const { log } = this.raft;
      const takeCommitted = log.takeCommitted.bind(log);
      log.takeCommitted = () => {
        const entries = takeCommitted();
        watcher.onCommitted(entries);
        return entries;
      };
    }

    override ready(): Ready {
      const ready = super.ready();
      watcher.onReady(this, ready);
      return ready;
    }

    override applied(index: RaftIndex): void {
      watcher.onApplied(index);
      super.applied(index);
    }
  }
  return new WatchedNode(config, start);
}
