/**
 * The leader compares the compaction hashes stored by the members (CompactHashCheck). If a majority has the
 * same hash, the other members are corrupt. Without a majority the corrupt member cannot be identified, and
 * the alarm has member ID 0.
 */
import { formatGoDuration } from "../../lib/go-duration.ts";
import type { Revision } from "../../lib/ids.ts";
import { compareIds, formatId } from "../../state/membership/member.ts";
import type { CompactionHash } from "../../state/persistence/compaction-hashes.ts";
import { type ComparedHashes, groupByHash } from "./compare-hashes.ts";
import type { CheckDependencies, PeerHashResult } from "./peer-hashes.ts";

export class CompactHashCheck {
  readonly #deps: CheckDependencies;
  /** The latest revision at which all members were found to agree. */
  #checked = 0 as Revision;

  constructor(deps: CheckDependencies) {
    this.#deps = deps;
  }

  /** Checks compactions from the latest backwards, until it finds one for which all members have a hash. */
  async run(): Promise<void> {
    const { logger, localId, timeoutMs } = this.#deps;
    const ids = { "local-member-id": formatId(localId), timeout: formatGoDuration(timeoutMs) };
    logger.info("starting compact hash check", ids);
    let count = 0;
    for (const hash of this.#deps.compactionHashes()) {
      if (hash.hashRevision <= this.#checked) break;
      count++;
      const results = await this.#deps.fetchPeerHashes(hash.hashRevision, "quick");
      if (results.length > 0 && this.#compare(hash, results)) break;
    }
    logger.info("finished compaction hash check", { "number-of-hashes-checked": count });
  }

  /** Returns true if older hashes need no check: all members were compared, or an alarm was raised. */
  #compare(hash: CompactionHash, results: readonly PeerHashResult[]): boolean {
    const compared = results.filter((result) => this.#isComparable(hash, result, results.length));
    const found = groupByHash(this.#deps.localId, hash.hash, compared, results.length);
    if (found.corrupt.length === 0) return this.#recordMatch(hash, compared.length, results.length);
    this.#reportMismatch(hash, found);
    return true;
  }

  #isComparable(hash: CompactionHash, { member, hash: remote }: PeerHashResult, peers: number): boolean {
    if (remote?.compactRevision === hash.compactRevision) return true;
    this.#deps.logger.warn("Skipped peer's hash", {
      "number-of-peers": peers,
      "leader-id": formatId(this.#deps.localId),
      "peer-id": formatId(member.id),
      reason:
        remote === undefined
          ? "no response"
          : `the peer's CompactRevision ${remote.compactRevision} doesn't match leader's CompactRevision ${hash.compactRevision}`,
    });
    return false;
  }

  #recordMatch({ hashRevision, compactRevision }: CompactionHash, compared: number, peers: number): boolean {
    const { logger } = this.#deps;
    const fields = { revision: hashRevision, compactRevision };
    if (compared === peers) {
      logger.info("successfully checked hash on whole cluster", {
        "number-of-peers-checked": compared,
        ...fields,
      });
      this.#checked = hashRevision;
      return true;
    }
    logger.warn("skipped revision in compaction hash check; was not able to check all peers", {
      "number-of-peers-checked": compared,
      "number-of-peers": peers,
      ...fields,
    });
    return false;
  }

  #reportMismatch(hash: CompactionHash, { membersByHash, majority, corrupt }: ComparedHashes): void {
    const { logger, localId, raiseAlarm } = this.#deps;
    const leader = {
      "leader-id": formatId(localId),
      "leader-revision": hash.hashRevision,
      "leader-compact-revision": hash.compactRevision,
      "leader-hash": hash.hash,
    };
    if (majority === undefined) {
      logger.error(
        "Detected compaction hash mismatch but cannot identify the corrupted members, so intentionally set the memberID as 0",
        leader,
      );
    }
    for (const id of corrupt) raiseAlarm(id);
    for (const [value, ids] of membersByHash) {
      if (value === majority) continue;
      logger.error("Detected compaction hash mismatch", {
        ...leader,
        "peer-hash": value,
        "peer-ids": ids.toSorted(compareIds).map(formatId).join(","),
        "quorum-exist": majority !== undefined,
      });
    }
  }
}
