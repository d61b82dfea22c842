import assert from "node:assert/strict";
import { type MemberOptions, openMember, type RunningMember } from "../member.ts";

/** Starts a member without the recovery loop. */
export async function startUnsupervised(options: MemberOptions): Promise<RunningMember> {
  const loaded = await openMember(options);
  assert.ok(loaded !== "empty");
  return loaded.serve({}, { beforeUpload: async () => undefined });
}
