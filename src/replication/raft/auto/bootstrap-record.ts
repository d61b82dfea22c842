/** What `--initial-cluster-state auto` stores in a data directory. */

import { type Disk, replaceFile } from "../../../lib/disk.ts";
import { encodeState } from "../../../lib/state-file.ts";
import { readState } from "../../../runtime/files/read-state.ts";
import type { BootstrapDecision } from "./protocol.ts";

export interface BootstrapRecord {
  /** Random text that identifies this data directory. */
  readonly nonce: string;
  readonly decision?: BootstrapDecision | undefined;
  /**
   * Why the cluster rejected this data. Persisted because the peer that reported it may be down at the next
   * start.
   */
  readonly rejection?: string | undefined;
  /** Whether this member has ever delayed its start because a peer was serving different data. */
  readonly hasYielded?: boolean | undefined;
  /** Whether a server has run with this record. Its decision must then not bootstrap another empty store. */
  readonly hasRun?: boolean | undefined;
}

export interface RecordStore {
  /** Undefined until the first `update`. */
  read(): Promise<BootstrapRecord | undefined>;
  /** Creates the record if there is none. Resolves with the result once it is durable. */
  update(changes: Partial<BootstrapRecord>): Promise<BootstrapRecord>;
}

/**
 * Stores the record as JSON, so its field names are part of the data directory format. A corrupt file counts
 * as missing: one power failure can corrupt it on all members, and the peers repeat a rejection.
 */
export function recordFile(
  disk: () => Disk,
  dir: string,
  name: string,
  createNonce: () => string,
): RecordStore {
  const read = async (from = disk()) => (await readState<BootstrapRecord>(from, `${dir}/${name}`)).value;
  return {
    read,
    async update(changes) {
      const current = disk();
      const record = { ...((await read(current)) ?? { nonce: createNonce() }), ...changes };
      await replaceFile(current, dir, name, encodeState(record));
      return record;
    },
  };
}

/** Returns an in-memory `RecordStore`, for a member without a data directory. */
export function memoryRecord(nonce: string): RecordStore {
  let record: BootstrapRecord = { nonce };
  return {
    read: async () => record,
    update: async (changes) => {
      record = { ...record, ...changes };
      return record;
    },
  };
}
