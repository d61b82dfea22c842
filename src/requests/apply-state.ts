/** The replicated state, and who is told of changes. */
import type { AuthState } from "../auth/auth-state.ts";
import type { Lessor } from "../lease/lessor.ts";
import type { LeaseId, Revision } from "../lib/ids.ts";
import type { Logger } from "../lib/logger.ts";
import type { Cluster } from "../membership/cluster.ts";
import type { KeyValueStore } from "../mvcc/types.ts";
import type { Alarms } from "./alarm/alarms.ts";
import type { TokenGrant } from "./auth/authenticate.ts";

export interface ApplyState extends MembershipState {
  readonly store: KeyValueStore;
  readonly lessor: Lessor;
  readonly alarms: Alarms;
  readonly auth: {
    readonly state: AuthState;
    /** Authentication was turned on. */
    turnedOn(): void;
    /** Ends the open streams that the current users and roles no longer permit. */
    readonly streams: { recheck(): void };
    readonly tokens: {
      assign(grant: TokenGrant): void;
      forgetUser(username: string): void;
      /** Authentication was turned off. */
      disable(): void;
    };
  };
  /** The leader's clock when it appended is not in the entry; leases count from when they are applied, in local time. */
  readonly leaseClockMs: () => number;
  /** False when so many bytes would take the store past its quota: the request is applied all the same, as on members that
   * have space, and answered with ErrNoSpace. */
  readonly hasSpaceFor: (bytes: number) => boolean;
  /** Versions are still there. */
  readonly onCompaction: (revision: Revision, previous: Revision) => void;
  readonly onLeaseRevoked: (id: LeaseId) => void;
}

/** The part of it that says who the members are. */
export interface MembershipState {
  readonly store: Pick<KeyValueStore, "applyMeta" | "applyNothing">;
  readonly cluster: Cluster;
  readonly logger: Logger;
  /** A member was added, changed or removed, or the cluster's version was. */
  readonly onMembershipChange: () => void;
}
