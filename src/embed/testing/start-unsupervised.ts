import assert from "node:assert/strict";
import type { MemberHooks } from "../../recovery/host.ts";
import { type MemberOptions, type RunningMember, startMember } from "../member.ts";

const hooks: MemberHooks = { beforeRaft: async () => ({}), beforeUpload: async () => undefined };

/** Starts a member without the recovery loop. */
export async function startUnsupervised(options: Omit<MemberOptions, "hooks">): Promise<RunningMember> {
  const member = await startMember({ ...options, hooks });
  assert.ok(member !== "empty");
  return member;
}
