/**
 * What a member has yet to settle with its backup. The file exists only from a break in the history, or from a start without a
 * response from the target, until the next upload.
 */
import { rm } from "node:fs/promises";
import { join } from "node:path";
import { replaceFile } from "../../lib/disk.ts";
import { diskForOwner } from "../../lib/runtime/dir-owner.ts";
import { nodeDisk } from "../../lib/runtime/disk.ts";
import { exists } from "../../lib/runtime/exists.ts";
import { randomU64 } from "../../lib/runtime/random.ts";
import { readState } from "../../lib/runtime/read-state.ts";
import { encodeState } from "../../lib/state-file.ts";
import type { VoterData } from "../../replication/raft/bootstrap.ts";
import type { HistoryBreak } from "../../replication/raft/break-history.ts";
import { names } from "./layout.ts";

/** The backup has writes that this member lacks. */
export interface Staleness {
  readonly reason: string;
  /** Whether the backup also has all of this member's writes, so that a restore loses nothing. */
  readonly isContained: boolean;
}

export interface HistoryRecord {
  /** The ID of the epoch that a break has started. The backup does not know yet what it replaces. */
  readonly epochId?: string | undefined;
  /** Where the data ended when the member first ran, or broke its history, without a comparison with the backup. */
  readonly uncompared?: Uncompared | undefined;
  /** The result of the last comparison. It still applies while the target does not respond. */
  readonly staleness?: Staleness | undefined;
  /** The member and the backup each have writes of their own. The next start must rise above this revision of the backup. */
  readonly forkedBelow?: number | undefined;
}

interface Uncompared {
  readonly index: number;
  readonly revision: number;
  /** The revision that the member has for as long as it accepts no write. 0 after a write that has no revision. */
  readonly idleRevision: number;
  /** Set if the data was chosen (`isChosen`). Only a history of its own epoch can then prove it stale. */
  readonly isChosen?: boolean;
}

export const newEpochId = (): string => randomU64().toString(16);

/** A missing or corrupt file gives an empty record. */
export async function readHistoryRecord(member: string): Promise<HistoryRecord> {
  return (await readState<HistoryRecord>(nodeDisk, join(member, names.historyRecord))).value ?? {};
}

/** Durable when it resolves. An empty record removes the file, which needs no disk space. */
export async function writeHistoryRecord(member: string, record: HistoryRecord): Promise<void> {
  if (Object.values(record).some(Boolean)) {
    await replaceFile(diskForOwner(member), member, names.historyRecord, encodeState(record));
  } else {
    await rm(join(member, names.historyRecord), { force: true });
    await nodeDisk.syncDir(member);
  }
}

/** Call it before the break. Unless `isCompared`, the data up to the break is still compared with the backup. */
export async function recordBreak(
  member: string,
  { index, revision, raisedTo }: HistoryBreak,
  isCompared = false,
): Promise<void> {
  if (isCompared) return writeHistoryRecord(member, { epochId: newEpochId() });
  const record = await readHistoryRecord(member);
  const { uncompared = { index, revision, idleRevision: revision }, staleness } = record;
  const idleRevision = revision > uncompared.idleRevision ? uncompared.idleRevision : raisedTo;
  await writeHistoryRecord(member, {
    // By this ID, a copy of chosen data recognizes the history that another copy has written.
    epochId: isChosen(record) ? record.epochId : newEpochId(),
    uncompared: { ...uncompared, idleRevision, isChosen: isChosen(record) },
    staleness,
  });
}

/** Call it when a sole voter starts without `--backup-to`. If it had a backup, its next writes are not part of that one's history. */
export async function recordSkippedBackup(member: string, data: VoterData): Promise<void> {
  if (await exists(join(member, names.checkpoint)))
    await recordUncompared(member, await readHistoryRecord(member), data);
}

/** Adds the end of `data` to `record`, unless that has an earlier start without a comparison. Never rejects. */
export async function recordUncompared(
  member: string,
  record: HistoryRecord,
  data: VoterData,
): Promise<void> {
  if (record.uncompared) return;
  const { index, revision, appliedRevision: idleRevision } = data;
  const uncompared = { index, revision, idleRevision, isChosen: isChosen(record) };
  // A member with a full disk must still start.
  await writeHistoryRecord(member, { ...record, uncompared }).catch(() => {});
}

/** Whether the data is meant to replace whatever the backup has, as after a restore by an operator. */
export const isChosen = ({ epochId, uncompared }: HistoryRecord): boolean =>
  epochId !== undefined && (uncompared === undefined || uncompared.isChosen === true);

/** What a restore must preserve of the data that it replaces. */
export interface ReplacedData {
  /** The backup must reach this revision. */
  readonly revision: number;
  readonly isForced: boolean;
  readonly hasRemovedMembers: boolean;
}

/** The member must not serve its data. `data` is undefined if it was running, and must start again to find out more. */
export class StaleDataError extends Error {
  readonly staleness: Staleness;
  readonly data: ReplacedData | undefined;

  constructor(member: string, staleness: Staleness, data?: ReplacedData) {
    const both = staleness.isContained ? "" : ". This data may also have writes that the backup lacks";
    super(`the backup has writes that ${member} lacks: ${staleness.reason}${both}`);
    this.staleness = staleness;
    this.data = data;
  }
}
