/**
 * The part of `decide` that keeps an ignored `--force-new-cluster` from ending in an outage that nothing
 * reports. Pure.
 */
import type { Serving } from "./facts.ts";
import type { Step } from "./steps.ts";

/** Members that were restored together, and are started together, connect within this time. */
const restoredWaitMs = 5_000;
export const forcedAgainWaitMs = 15_000;
export const peerPollMs = 500;

/**
 * Whether the member has ignored the flag, and has yet to show that it can do without it. A sole voter needs
 * no peer.
 */
export const mayNeedForce = ({ data, isReady }: Serving): boolean =>
  data?.ignoredForce !== undefined && !data.isSoleVoter && !isReady;

/** Returns undefined while a peer responds, or may still do so. */
export function decideIgnoredForce(member: Serving, nowMs: number): Step | undefined {
  if (!mayNeedForce(member) || member.hasLeader) return undefined;

  if (member.data!.ignoredForce === "after a restore") {
    return nowMs - member.peerSeenMs >= restoredWaitMs ? { action: "force" } : undefined;
  }

  // An exit before the witness may vote would repeat at every start, and so prevent the takeover.
  const waitMs = forcedAgainWaitMs + (member.data!.witnessDelayMs ?? 0);

  // A learner cannot restore the quorum, so it is no reason to wait.
  const silentMs = nowMs - member.voterSeenMs;

  // The peers may have writes that this member lacks, so only an operator can remove them again.
  return silentMs >= waitMs ? { action: "reject force" } : undefined;
}
