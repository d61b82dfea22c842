/** What `--initial-cluster-state auto` stores in a data directory. */

import { type Disk, readFile, replaceFile } from "../../../lib/disk.ts";
import { confirmRead } from "../../../lib/runtime/confirm-read.ts";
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
}

export interface RecordStore {
  /** Undefined until the first `update`. */
  read(): Promise<BootstrapRecord | undefined>;
  /** Creates the record if there is none. Resolves with the result once it is durable. */
  update(changes: Partial<BootstrapRecord>): Promise<BootstrapRecord>;
}

/** Holds a `BootstrapRecord` as JSON, so its field names are part of the data directory format. */
const fileName = "bootstrap.json";
/** The record of earlier builds. It applies until the first `update` replaces it. */
const earlierFileName = "founding";

/** The record's files, in an order in which removing them never brings back an outdated record. */
export const recordFileNames: readonly string[] = [earlierFileName, fileName];

interface EarlierRecord {
  readonly ticket: string;
  readonly founding?: readonly { name: string; ticket: string; peerUrls: readonly string[] }[];
  readonly refusal?: string;
  readonly yielded?: boolean;
}

function fromEarlier({ ticket, founding, refusal, yielded }: EarlierRecord): BootstrapRecord {
  const decision = founding?.map(({ name, ticket, peerUrls }) => ({ name, nonce: ticket, peerUrls }));
  return { nonce: ticket, decision, rejection: refusal, hasYielded: yielded };
}

export class RecordFile implements RecordStore {
  readonly #disk: () => Disk;
  readonly #dir: string;
  readonly #createNonce: () => string;

  /** `dir` must exist when a method is called. `createNonce` returns globally unique text. */
  constructor(disk: () => Disk, dir: string, createNonce: () => string) {
    this.#disk = disk;
    this.#dir = dir;
    this.#createNonce = createNonce;
  }

  read(): Promise<BootstrapRecord | undefined> {
    return confirmRead(() => this.#read());
  }

  async #read(): Promise<BootstrapRecord | undefined> {
    const disk = this.#disk();
    const names = await disk.list(this.#dir);
    const name = recordFileNames.findLast((candidate) => names.includes(candidate));
    if (name === undefined) return undefined;
    const stored = JSON.parse(new TextDecoder().decode(await readFile(disk, `${this.#dir}/${name}`)));
    return name === fileName ? stored : fromEarlier(stored);
  }

  async update(changes: Partial<BootstrapRecord>): Promise<BootstrapRecord> {
    const disk = this.#disk();
    const record = { ...((await this.read()) ?? { nonce: this.#createNonce() }), ...changes };
    await replaceFile(disk, this.#dir, fileName, `${JSON.stringify(record)}\n`);
    if ((await disk.list(this.#dir)).includes(earlierFileName))
      await disk.remove(`${this.#dir}/${earlierFileName}`);
    return record;
  }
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
