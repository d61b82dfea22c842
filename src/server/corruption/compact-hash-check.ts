/**
 * The leader compares the compaction hashes stored by the members (CompactHashCheck). If a majority has the
 * same hash, the other members are corrupt. Without a majority the corrupt member cannot be identified, and
 * the alarm has member ID 0.
 */
import { formatGoDuration } from "../../lib/go-duration.ts";
import type { Revision } from "../../lib/ids.ts";
import { compareIds, formatId } from "../../membership/member.ts";
import type { CheckParts } from "./check-parts.ts";
import type { CompactionHash } from "./compaction-hashes.ts";
import { type ComparedHashes, compareHashes } from "./compare-hashes.ts";
import type { PeerAnswer } from "./peer-hashes.ts";

export class CompactHashCheck {
  readonly #parts: CheckParts;
  /** The latest revision at which all members were found to agree. */
  #checked = 0 as Revision;

  constructor(parts: CheckParts) {
    this.#parts = parts;
  }

  /** Checks compactions from the latest backwards, until it finds one for which all members have a hash. */
  async run(): Promise<void> {
    const { logger, localId, timeoutMs } = this.#parts;
    const ids = { "local-member-id": formatId(localId), timeout: formatGoDuration(timeoutMs) };
    logger.info("starting compact hash check", ids);
    let count = 0;
    for (const hash of this.#parts.compactionHashes()) {
      if (hash.hashRevision <= this.#checked) break;
      count++;
      const answers = await this.#parts.askPeers(hash.hashRevision);
      if (answers.length > 0 && this.#settle(hash, answers)) break;
    }
    logger.info("finished compaction hash check", { "number-of-hashes-checked": count });
  }

  /** Returns true if older hashes need no check: all members were compared, or an alarm was raised. */
  #settle(hash: CompactionHash, answers: readonly PeerAnswer[]): boolean {
    const compared = answers.filter((answer) => this.#isComparable(hash, answer, answers.length));
    const found = compareHashes(this.#parts.localId, hash, answers);
    if (found.wrong.length === 0) return this.#agreed(hash, compared.length, answers.length);
    this.#disagreed(hash, found);
    return true;
  }

  #isComparable(hash: CompactionHash, { member, hash: remote }: PeerAnswer, peers: number): boolean {
    if (remote?.compactRevision === hash.compactRevision) return true;
    this.#parts.logger.warn("Skipped peer's hash", {
      "number-of-peers": peers,
      "leader-id": formatId(this.#parts.localId),
      "peer-id": formatId(member.id),
      reason:
        remote === undefined
          ? "no response"
          : `the peer's CompactRevision ${remote.compactRevision} doesn't match leader's CompactRevision ${hash.compactRevision}`,
    });
    return false;
  }

  #agreed({ hashRevision, compactRevision }: CompactionHash, compared: number, peers: number): boolean {
    const { logger } = this.#parts;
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

  #disagreed(hash: CompactionHash, { membersByHash, majority, wrong }: ComparedHashes): void {
    const { logger, localId, raiseAlarm } = this.#parts;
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
    for (const id of wrong) raiseAlarm(id);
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
