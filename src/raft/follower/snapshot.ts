/** Handles InstallSnapshot from the leader (Raft paper, section 7). */
import type { Message, Snapshot } from "../../codec/raftpb/message.ts";
import { checkConfig } from "../confchange/changer.ts";
import type { Raft } from "../raft.ts";
import { acknowledge } from "./append.ts";

export function handleSnapshot(raft: Raft, message: Message): void {
  const { snapshot } = message;
  const restored = snapshot !== undefined && restore(raft, snapshot);
  const index = restored ? raft.log.last : raft.log.committed;
  acknowledge(raft, message.from, index, snapshot?.metadata.index ?? message.commit);
}

/** Returns false if the snapshot is not needed or is ignored. */
function restore(raft: Raft, snapshot: Snapshot): boolean {
  const { log, config } = raft;
  const { index, term, confState } = snapshot.metadata;
  if (index <= log.committed) return false;
  const { voters, votersOutgoing, learners } = confState;
  if (!voters.includes(raft.id) && !votersOutgoing.includes(raft.id) && !learners.includes(raft.id)) {
    config.logger.warn(`${raft.name} ignored snapshot at ${index}: not in its configuration`);
    return false;
  }
  if (log.matches(index, term)) {
    // The log already has every entry in the snapshot, so only advance the commit index.
    log.commitTo(index);
    return false;
  }
  checkConfig(confState);
  log.restore(snapshot);
  raft.tracker.reconfigure(confState, log.last);
  raft.tracker.resetProgress(log.last);
  config.logger.info(`${raft.name} restores snapshot [index: ${index}, term: ${term}]`);
  return true;
}
