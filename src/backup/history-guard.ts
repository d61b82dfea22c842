/** Compares a sole or forced voter with its backup, and tells the backup about breaks. Loaded only with `--backup-to`. */

import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseInitialCluster } from "../config/bootstrap.ts";
import type { Config } from "../config/config.ts";
import { messageOf } from "../lib/caught.ts";
import { replaceFile } from "../lib/disk.ts";
import type { Logger } from "../lib/logger.ts";
import { nodeDisk } from "../lib/runtime/disk.ts";
import { readState } from "../lib/runtime/read-state.ts";
import { tokenDigest } from "../replication/raft/auto/protocol.ts";
import type { BackupCheck, VoterData } from "../replication/raft/bootstrap.ts";
import { isFarAbove } from "../replication/raft/break-history.ts";
import {
  type HistoryRecord,
  isChosen,
  newEpochId,
  readHistoryRecord,
  recordBreak,
  recordUncompared,
  StaleDataError,
  writeHistoryRecord,
} from "../server/datadir/history-record.ts";
import { dirsOf, memberDirOf, names } from "../server/datadir/layout.ts";
import { planCatchUp } from "../server/datadir/plan-start.ts";
import type { EtcdServer } from "../server/etcd-server.ts";
import { formatId } from "../state/membership/member.ts";
import { listErrorsOf, readCatalog } from "./catalog.ts";
import { type Checkpoint, decodeCheckpoint, encodeCheckpoint } from "./checkpoint.ts";
import { type Comparison, compareWithBackup, endOf, revisionOf } from "./compare.ts";
import { fingerprintOf } from "./fingerprint.ts";
import { type OfflineServer, type OfflineWrites, trackOfflineWrites } from "./offline-writes.ts";
import type { BackupTarget } from "./target.ts";

/** An offline device serves its own data after this long. The comparison then precedes its first upload. */
const offlineAfterMs = 3_000;
/** A start that is rare, and likely to lack writes, waits longer for a slow link. */
const recoveryOfflineAfterMs = 15_000;

type Position = Pick<VoterData, "index" | "revision" | "memberNames" | "clusterId"> & Partial<VoterData>;

export class HistoryGuard {
  readonly #config: Config;
  readonly #target: BackupTarget;
  readonly #logger: Logger;
  readonly #member: string;
  /** Whether this is the first start in a row without a comparison. */
  #isFirstOffline = false;
  #offlineWrites: OfflineWrites | undefined;
  /** Once set, the record belongs to the next start. */
  #restart: StaleDataError | undefined;

  constructor(config: Config, target: BackupTarget, logger: Logger) {
    this.#config = config;
    this.#target = target;
    this.#logger = logger.at("backup");
    this.#member = memberDirOf(dirsOf(config).dataDir);
  }

  /** Changes nothing. `found` is undefined, and `silence` the reason, if the target gives no usable response in time. */
  async inspect(data: Position) {
    const record = await readHistoryRecord(this.#member);
    if (record.forkedBelow !== undefined) return { record };
    const timeoutMs = data.isForced || record.staleness ? recoveryOfflineAfterMs : offlineAfterMs;
    const done = new AbortController();
    const { signal } = done;
    const result = await Promise.race([
      this.#compare(data, record, signal).catch(messageOf),
      sleep(timeoutMs, `no response within ${timeoutMs / 1000} s`, { signal }),
    ]).finally(() => done.abort());
    if (typeof result === "string") return { record, silence: result, staleness: record.staleness };
    // After a break, writes have revisions of their own, and are as acknowledged as those that they lack.
    const hasMovedOn =
      record.epochId !== undefined &&
      !isChosen(record) &&
      data.revision > (record.uncompared?.idleRevision ?? Infinity);
    return { record, found: result, staleness: hasMovedOn ? undefined : result.staleness };
  }

  /**
   * Runs before Raft starts.
   * @throws StaleDataError if the backup has writes that the member lacks.
   */
  async beforeStart(data: VoterData): Promise<BackupCheck> {
    const { record, found, silence, staleness } = await this.inspect(data);
    const { forkedBelow } = record;
    // This break starts no epoch, because the history that it would replace, and so expire, may be the better one.
    if (forkedBelow !== undefined)
      return {
        issuedRevision: forkedBelow,
        onBreak: undefined,
        mustBreak: !isFarAbove(data.revision, forkedBelow),
      };
    const target = this.#target.location;
    // A member with a full disk must still start.
    const save = (changes: HistoryRecord) =>
      writeHistoryRecord(this.#member, { ...record, ...changes }).catch(() => {});
    if (staleness && planCatchUp(staleness, this.#config) !== "keep") {
      await save({ staleness });
      const revision = record.uncompared?.revision ?? data.appliedRevision;
      throw new StaleDataError(this.#member, staleness, { ...data, revision });
    }
    if (staleness) {
      this.#logger.warn("keeping this data although the backup has other writes", {
        target,
        reason: staleness.reason,
      });
    } else if (found === undefined) {
      this.#logger.warn("starting without a comparison with the backup", { target, error: silence });
      this.#isFirstOffline = !record.uncompared;
      await recordUncompared(this.#member, record, data);
      return {};
    } else if (record.staleness) await save({ staleness: undefined });
    const issuedRevision = Math.max(0, ...(found?.related ?? []).map(revisionOf));
    const isAbove = issuedRevision > 0 && isFarAbove(data.revision, issuedRevision);
    const mustBreak =
      !isAbove && (staleness !== undefined || (record.epochId !== undefined && issuedRevision > 0));
    if (staleness && isAbove) await writeHistoryRecord(this.#member, { epochId: newEpochId() });
    const needsEpoch = staleness !== undefined || !isChosen(record);
    const onBreak: BackupCheck["onBreak"] = (made) => recordBreak(this.#member, made, needsEpoch);
    return { issuedRevision, onBreak, mustBreak };
  }

  /** Call it before the server starts. */
  async watch(server: OfflineServer): Promise<void> {
    const record = await readHistoryRecord(this.#member);
    if (record.uncompared)
      this.#offlineWrites = trackOfflineWrites(server, this.#member, record, this.#isFirstOffline);
  }

  /**
   * Runs before the leader starts a timeline. Resolves with true if it has replaced the checkpoint.
   * @throws StaleDataError after a call of `restart`, if the member must catch up or raise its revision; otherwise the target's error.
   */
  async beforeUpload(
    { cluster, store }: Pick<EtcdServer, "cluster" | "store">,
    restart: (error: Error) => void,
  ): Promise<boolean> {
    if (this.#restart) throw this.#restart;
    await this.#offlineWrites?.flush();
    const record = await readHistoryRecord(this.#member);
    const { epochId, uncompared } = record;
    if (record.forkedBelow !== undefined) await this.clear();
    if (epochId === undefined && uncompared === undefined) return false;
    const { appliedIndex: index, revision } = store.position;
    const memberNames = cluster.members().map(({ name }) => name);
    const found = await this.#compare({ index, revision, memberNames, clusterId: cluster.id }, record);
    const { staleness, related = [] } = typeof found === "string" ? {} : found;
    if (staleness) {
      const restartWith = async (next: HistoryRecord) => {
        await writeHistoryRecord(this.#member, next);
        this.#restart = new StaleDataError(this.#member, staleness);
        restart(this.#restart);
        throw this.#restart;
      };
      const isSoleVoter = cluster.voters().length === 1;
      await this.#offlineWrites?.stop();
      const latest = await readHistoryRecord(this.#member);
      if (isSoleVoter && store.revision === latest.uncompared?.idleRevision)
        await restartWith({ ...latest, staleness });
      this.#logger.error("this member has accepted writes although the backup has others; both are kept", {
        target: this.#target.location,
        reason: staleness.reason,
        action: "read the other writes with `etclite utl restore --timeline` into another directory",
      });
      const forkedBelow = Math.max(...related.map(revisionOf));
      if (isSoleVoter && !isFarAbove(revision, forkedBelow)) await restartWith({ forkedBelow });
    }
    if (epochId !== undefined) {
      const replaces = related
        .filter((history) => (isChosen(record) && !staleness) || revisionOf(history) < revision)
        .map(endOf);
      const { target } = await this.#readCheckpoint();
      const checkpoint = encodeCheckpoint({ target, epoch: { id: epochId, replaces } });
      await replaceFile(nodeDisk, this.#member, names.checkpoint, checkpoint);
    }
    await this.clear();
    return epochId !== undefined;
  }

  /** Call it before the data directory is closed. */
  async stop(): Promise<void> {
    await this.#offlineWrites?.stop();
  }

  /** Call it when the backup is known to continue this member's data. */
  async clear(): Promise<void> {
    await this.#offlineWrites?.stop();
    return writeHistoryRecord(this.#member, {});
  }

  async #readCheckpoint(): Promise<Checkpoint> {
    return (await readState(nodeDisk, join(this.#member, names.checkpoint), decodeCheckpoint)).value ?? {};
  }

  /** Resolves with the reason if the target's contents prove nothing. `signal` is set before a start. */
  async #compare(data: Position, record: HistoryRecord, signal?: AbortSignal): Promise<Comparison | string> {
    const { name, initialCluster, initialClusterToken } = this.#config;
    const checkpoint = await this.#readCheckpoint();
    const { histories } = await readCatalog(this.#target, {
      skipSizes: true,
      // An epoch must name every history that it replaces.
      endsOnly: signal !== undefined || record.epochId === undefined,
      ...(signal && { signal }),
    });
    // An unmounted share looks like this.
    if (histories.length === 0 && (checkpoint.written || checkpoint.epoch)) return "the target is empty";
    const memberNames = [name, ...parseInitialCluster(initialCluster).keys(), ...data.memberNames];
    const site = { memberNames, tokenDigest: tokenDigest("backup", initialClusterToken) };
    const uniqueClusterId =
      this.#config.initialClusterState === "auto" ? formatId(data.clusterId) : undefined;
    const forcedRevision = data.isForced ? data.appliedRevision : undefined;
    const compare = ({ index, revision }: Pick<Position, "index" | "revision">) =>
      compareWithBackup(histories, {
        site,
        checkpoint,
        uniqueClusterId,
        record,
        index,
        revision,
        forcedRevision,
      });
    const result = compare(data);
    if (result.staleness) return result;
    const [listError] = listErrorsOf(result.related.map(({ tip }) => tip));
    if (listError !== undefined && signal) return listError;
    // A longer log of an earlier term ends with entries that were never committed.
    for (const history of data.isForced ? result.own : []) {
      const last = (await fingerprintOf(this.#target, history)).entries.at(-1);
      if (last && last.term > data.term!)
        return compare({ index: last.index - 1, revision: data.appliedRevision! });
    }
    return result;
  }
}
