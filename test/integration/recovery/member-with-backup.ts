/** An embedded member with a backup directory, and the commands that an operator runs on its files. */
import assert from "node:assert/strict";
import { cpSync, mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { readCatalog } from "../../../src/backup/catalog.ts";
import { revisionOf } from "../../../src/backup/compare.ts";
import { DirectoryTarget } from "../../../src/backup/directory-target.ts";
import { runUtl } from "../../../src/cmd/etcdutl/main.ts";
import { Etcd, type EtcdOptions } from "../../../src/embed/index.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { corruptText, databaseOf, removeSegments, zeroHeader } from "../../framework/corrupt-files.ts";

/** A member logs this when it has stopped to heal itself. */
export const attemptMessage = "tries to repair or restore it";
/** A corrupt member logs this, with the reason, when it does not stop. */
export const stayMessage = "this member is corrupt, but";

export class MemberWithBackup {
  readonly dir: string;
  readonly dataDir: string;
  readonly backupTo: string;
  readonly database: string;

  constructor(root: string) {
    this.dir = mkdtempSync(join(root, "site-"));
    this.dataDir = join(this.dir, "data");
    this.backupTo = join(this.dir, "backup");
    this.database = databaseOf(this.dataDir);
    mkdirSync(this.backupTo);
  }

  /** The WAL of a restored member starts after the key "a". The backup also has "b". */
  static async restored(root: string): Promise<MemberWithBackup> {
    const site = new MemberWithBackup(root);
    await site.write(["a"]);
    rmSync(site.dataDir, { recursive: true });
    await site.write(["b"]);
    return site;
  }

  /** The member restores and heals itself. */
  start(options: EtcdOptions = {}): Promise<Etcd> {
    const { dataDir, backupTo } = this;
    return Etcd.start({
      dataDir,
      backupTo,
      listenClientUrls: "http://127.0.0.1:0",
      recovery: "automatic",
      backupDelayMs: 10,
      unsafeNoFsync: true,
      // Each repair would otherwise print a warning.
      onLog() {},
      ...options,
    });
  }

  /**
   * Starts the member, writes `keys` until they are in the backup, and stops it. Resolves with the last
   * revision.
   */
  async write(keys: readonly string[], options?: EtcdOptions): Promise<number> {
    await using etcd = await this.start(options);
    let revision = 0;
    for (const key of keys) revision = await etcd.client.kv.put(key, `value of ${key}`);
    await this.uploaded(revision);
    return revision;
  }

  uploaded(revision: number): Promise<unknown> {
    return eventually(`revision ${revision} is in the backup`, async () => {
      const { histories } = await readCatalog(new DirectoryTarget(this.backupTo));
      return histories.some((history) => revisionOf(history) === revision && history.chains.length > 0);
    });
  }

  /** Returns a function that puts the current files back. */
  saveImage(): () => void {
    const image = mkdtempSync(join(this.dir, "image-"));
    cpSync(this.dataDir, image, { recursive: true });
    return () => {
      rmSync(this.dataDir, { recursive: true });
      cpSync(image, this.dataDir, { recursive: true });
    };
  }

  /** Returns a function that makes the target reachable again. */
  unmountBackup(): () => void {
    const away = join(this.dir, "unmounted");
    renameSync(this.backupTo, away);
    writeFileSync(this.backupTo, "");
    return () => {
      rmSync(this.backupTo);
      renameSync(away, this.backupTo);
    };
  }

  /** Restores `revision` into another directory, and runs a server with this site's settings on it. */
  async drill(revision: number): Promise<void> {
    const dataDir = join(this.dir, "drill");
    await utl("restore", "--from", this.backupTo, "--data-dir", dataDir, "--to-revision", String(revision));
    await this.write(["drill"], { dataDir });
  }

  zeroDatabaseHeader(): void {
    zeroHeader(this.database);
  }

  /** Makes the stored value of `key` fail its checksum. */
  corruptValue(key: string): void {
    corruptText(this.database, `value of ${key}`);
  }

  removeWalSegments(): void {
    removeSegments(this.dataDir);
  }

  get quarantined(): string[] {
    return readdirSync(this.dataDir).filter((name) => name.startsWith("lost-"));
  }
}

export async function keysOf(etcd: Etcd): Promise<string[]> {
  const response = await fetch(`${etcd.endpoint}/v3/kv/range`, {
    method: "POST",
    body: JSON.stringify({ key: "AA==", range_end: "AA==" }),
  });
  const body = await response.text();
  assert.ok(response.ok, body);

  const { kvs = [] } = JSON.parse(body) as { kvs?: { key: string }[] };
  return kvs.map(({ key }) => atob(key));
}

/** Resolves with the output. @throws Error with the output if the command fails. */
export async function utl(...args: string[]): Promise<string> {
  let text = "";
  const append = (chunk: string) => {
    text += chunk;
  };
  if ((await runUtl(args, { out: append, err: append })) !== 0) throw new Error(text);
  return text;
}

/** Runs the first `etclite utl` command in `text` that starts with `name`. */
export function runPrinted(text: string, name: string): Promise<string> {
  const command = new RegExp(`\`(?:npx )?etclite utl (${name} --[^\`]*)\``).exec(text)?.[1];
  assert.ok(command !== undefined, `no command ${name} in: ${text}`);
  return utl(...command.replaceAll("'", "").split(" "));
}
