/**
 * A single member whose WAL does not start at the first entry, and the keys that it has after each way to
 * recover it.
 */
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type Etcd, type EtcdOptions, StartError } from "../../../src/embed/index.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { SkippingClock } from "./injected-host.ts";
import { attemptMessage, MemberWithBackup, stayMessage, utl } from "./member-with-backup.ts";

/**
 * Each batch is one transaction, and so one frame of the WAL. The WAL lacks the first batch. A lagging backup
 * has the first three.
 */
const batches = ["oldest", "early", "uploaded", "recent", "late", "later", "last"] as const;
type Batch = (typeof batches)[number];

const keysPerBatch = 12;

/** The padding spreads the tables `cur` and `log` over several pages each. */
export const keyOf = (batch: Batch, index = 0): string =>
  `/${batches.indexOf(batch)}/${batch}/${index.toString(16)}/`.padEnd(80, ".");
export const valueOfKey = (key: string): string => `value of ${key}`;

const keysIn = (batch: Batch) => Array.from({ length: keysPerBatch }, (_, index) => keyOf(batch, index));

/** In the order of their writes, and in ascending order. */
export const allKeys: readonly string[] = batches.flatMap(keysIn);

export const backupStates = ["none", "lagging", "current"] as const;
export type BackupState = (typeof backupStates)[number];

export class AgedMember {
  /** The content of the database after the batch "uploaded". */
  earlierDatabase = Buffer.alloc(0);
  readonly #site: MemberWithBackup;
  readonly #resets = new Map<BackupState, () => void>();
  #backupTo = "";

  private constructor(root: string) {
    this.#site = new MemberWithBackup(root);
  }

  static async create(root: string): Promise<AgedMember> {
    const member = new AgedMember(root);
    const site = member.#site;

    // The WAL of a restored member starts after the data that it has restored.
    await member.#write(["oldest"], "uploaded");
    rmSync(site.dataDir, { recursive: true });
    await member.#write(["early", "uploaded"], "uploaded");
    member.earlierDatabase = readFileSync(site.database);

    const remount = site.unmountBackup();
    await member.#write(["recent", "late", "later", "last"], "local");
    remount();
    const lagging = member.saveFiles();
    member.#resets.set("none", lagging).set("lagging", lagging);

    await member.#write([], "uploaded");
    member.#resets.set("current", member.saveFiles());
    return member;
  }

  async #write(written: readonly Batch[], until: "uploaded" | "local"): Promise<void> {
    // A corrupt frame that was written without a sync would count as a torn write.
    await using etcd = await this.#site.start({ unsafeNoFsync: false });
    const encode = (text: string) => new TextEncoder().encode(text);
    const putOf = (key: string) => ({ request_put: { key: encode(key), value: encode(valueOfKey(key)) } });
    for (const batch of written) await etcd.client.kv.txn({ success: keysIn(batch).map(putOf) });

    const { header } = await etcd.client.kv.txn({});
    if (until === "uploaded") await this.#site.uploaded(Number(header!.revision));
  }

  /** Returns a function that puts the current data directory and backup back. */
  saveFiles(): () => void {
    const { dir, backupTo } = this.#site;
    const resetData = this.#site.saveImage();
    const image = mkdtempSync(join(dir, "backup-image-"));
    cpSync(backupTo, image, { recursive: true });

    return () => {
      resetData();
      rmSync(backupTo, { recursive: true });
      cpSync(image, backupTo, { recursive: true });
    };
  }

  get dataDir(): string {
    return this.#site.dataDir;
  }

  /** Puts the intact files back. */
  reset(backup: BackupState): void {
    this.#resets.get(backup)!();
    this.#backupTo = backup === "none" ? "" : this.#site.backupTo;
  }

  /**
   * Starts the member with `recovery: automatic`, and resolves with the keys that a client can read once it
   * has tried to heal itself, or has found that hopeless. There are none if it does not start.
   */
  async keysAfterLoop(): Promise<string[]> {
    using clock = new SkippingClock();
    let hasTriedHealing = false;
    const onLog = (line: string) => {
      hasTriedHealing ||= line.includes(attemptMessage) || line.includes(stayMessage);
    };

    await using etcd = await this.#start({ backupTo: this.#backupTo, onLog, onFatal() {} });
    if (etcd === undefined) return [];

    // An attempt during the start may not have met the rows that a client reads.
    hasTriedHealing = false;
    const listed = await listKeys(etcd, allKeys);
    if (listed !== undefined) return listed;

    // A running member heals itself only when a read has been failing for several seconds.
    await eventually("the member tries to heal itself", () => {
      if (!hasTriedHealing) clock.skip(2_000);
      return hasTriedHealing;
    });

    // Requests wait during a recovery.
    return await readableKeys(etcd, allKeys);
  }

  /**
   * Runs `utl repair --config-file`, and resolves with the keys that a client can then read. There are
   * none if the command fails.
   */
  async keysAfterUtl(): Promise<string[]> {
    const file = join(this.#site.dir, "etclite.yml");
    writeFileSync(file, JSON.stringify({ "data-dir": this.dataDir, "backup-to": this.#backupTo }));
    try {
      await utl("repair", "--config-file", file);
    } catch {
      return [];
    }

    // The member must add nothing to the result of the command.
    await using etcd = await this.#site.start({ backupTo: "", recovery: "off" });
    return await readableKeys(etcd, allKeys);
  }

  /** Resolves with undefined if the member rejects its data. */
  #start(options: EtcdOptions): Promise<Etcd | undefined> {
    return this.#site.start(options).catch((error: unknown) => {
      if (error instanceof StartError) return undefined;
      throw error;
    });
  }
}

interface RangeResponse {
  readonly kvs?: readonly { readonly key: string; readonly value?: string }[];
}

/** Returns those of `keys` that can be read, together or one by one, and have the right value. */
async function readableKeys(etcd: Etcd, keys: readonly string[]): Promise<string[]> {
  const listed = await listKeys(etcd, keys);
  if (listed !== undefined) return listed;
  if (keys.length === 1) return [];

  const middle = keys.length >> 1;
  const lower = await readableKeys(etcd, keys.slice(0, middle));
  const upper = await readableKeys(etcd, keys.slice(middle));
  return [...lower, ...upper];
}

/**
 * Reads consecutive keys in one request, and returns those that have the right value, or undefined if the
 * request fails. It uses the gateway, because `etcd.client` would retry the request.
 */
async function listKeys(etcd: Etcd, keys: readonly string[]): Promise<string[] | undefined> {
  const end = keys.length === 1 ? "" : `${keys.at(-1)}\0`;
  const body = JSON.stringify({ key: btoa(keys[0]!), range_end: btoa(end) });
  const response = await etcd.fetch(new Request("http://localhost/v3/kv/range", { method: "POST", body }));
  const { kvs = [] } = (await response.json()) as RangeResponse;
  if (!response.ok) return undefined;

  const values = new Map(kvs.map(({ key, value = "" }) => [atob(key), atob(value)]));
  return keys.filter((key) => values.get(key) === valueOfKey(key));
}
