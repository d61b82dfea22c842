/** What the cross-member corruption checks need from the server. */

import type { MemberId } from "../../lib/ids.ts";
import type { Logger } from "../../lib/logger.ts";
import type { RevisionHash } from "../../mvcc/types.ts";
import type { CompactionHash } from "../../state/store/compaction-hashes.ts";
import type { PeerHashResult } from "./peer-hashes.ts";

export interface CheckDependencies {
  readonly localId: MemberId;
  readonly logger: Logger;
  /** Timeout of a request to a peer. */
  readonly timeoutMs: number;
  /** Hashes the local data at the current revision. */
  readonly hashNow: () => Promise<RevisionHash>;
  /** Hashes of the most recent local compactions, latest first. */
  readonly compactionHashes: () => readonly CompactionHash[];
  readonly fetchPeerHashes: (revision: number) => Promise<readonly PeerHashResult[]>;
  /** Resolves when this member has applied everything that was committed at the time of the call. */
  readonly linearize: () => Promise<void>;
  /** Proposes a CORRUPT alarm for a member, or for `noMember` if the corrupt member cannot be identified. */
  readonly raiseAlarm: (id: MemberId) => void;
}
