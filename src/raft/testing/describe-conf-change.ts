import { asV2, type ConfChange, type ConfChangeType, type ConfChangeV2 } from "../../codec/conf-change.ts";

const letters: Record<ConfChangeType, string> = { 0: "v", 1: "r", 2: "u", 3: "l" };

/** Formats a change as `v1 l2 r3 u4`, for transcripts. */
export function describeConfChange(change: ConfChange | ConfChangeV2): string {
  const { changes } = asV2(change);
  if (changes.length === 0) return "leave joint";
  return changes.map(({ type, nodeId }) => `${letters[type]}${nodeId.toString(16)}`).join(" ");
}
