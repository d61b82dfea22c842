/** A member's IDs and the membership that it starts with. */
import type { ClusterId, MemberId } from "../../lib/ids.ts";
import type { Member } from "../../state/membership/member.ts";

export interface Identity {
  readonly localId: MemberId;
  readonly clusterId: ClusterId;
  /** The initial members of a new cluster; empty when joining an existing one. */
  readonly initialMembers: readonly Member[];
  /** The members that the existing cluster reported to a joining member. */
  readonly remotes: readonly Member[];
}
