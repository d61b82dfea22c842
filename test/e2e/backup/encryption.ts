/**
 * Executes the failure table of docs/operations/encryption.md, row by row, on one cluster whose backup ages
 * through all of them.
 */

import assert from "node:assert/strict";
import { cpSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { despiteErrors, eventually } from "../../../src/lib/testing/eventually.ts";
import { Cluster } from "../../framework/cluster/cluster.ts";
import type { ClusterMember } from "../../framework/cluster/member.ts";
import { exec, mustExec } from "../../framework/exec.ts";
import { documentedFailures } from "../../framework/failure-table.ts";
import type { Report } from "../../framework/report.ts";
import { ServerProcess } from "../../framework/server-process.ts";
import { keysOf, listBackups } from "./restores.ts";

/** A key, a value and the start of a password hash as entries and as snapshots hold it. */
const markers = ["marker-key", "marker-value", btoa("$2a$04"), "$2a$04$"];

/** Key files are named after their keys: "ba" has B and then A. "" stands for no key file. */
type KeyFile = "" | "a" | "b" | "c" | "ab" | "ba";

class EncryptedBackupCluster {
  readonly binary: string;
  readonly dir: string;
  readonly ids: Record<string, string> = {};
  /** The revisions at which the marker key was written, with its values. */
  readonly writes = new Map<number, string>();
  target: string;
  cluster!: Cluster;
  readonly #keyFiles = new Map<string, KeyFile>();
  #count = 0;

  constructor(binary: string, dir: string) {
    this.binary = binary;
    this.dir = dir;
    this.target = join(dir, "backups");
  }

  async start(): Promise<void> {
    mkdirSync(this.dir, { recursive: true });
    const texts: Record<string, string> = {};
    for (const key of "abc") {
      texts[key] = (await mustExec(this.binary, ["utl", "keygen"])).stdout;
      this.ids[key] = /key (\w+)\n/.exec(texts[key])![1]!;
    }
    for (const file of ["a", "b", "c", "ab", "ba"] as const)
      writeFileSync(this.pathOf(file), [...file].map((key) => texts[key]).join(""));
    const settingsFor = async (name: string) => ({
      "backup-to": this.target,
      "backup-delay": "1s",
      "backup-key-file": this.pathOf(this.#keyFiles.get(name) ?? ""),
      "bcrypt-cost": 4,
    });
    this.cluster = await Cluster.start({ binary: this.binary, dir: this.dir, size: 3, settingsFor });
  }

  pathOf(file: KeyFile): string {
    return file && join(this.dir, `${file}.key`);
  }

  async restart(at: number, file: KeyFile): Promise<void> {
    this.#keyFiles.set(this.cluster.members[at]!.name, file);
    await this.cluster.restart(at, this.binary);
  }

  /** Makes a member the leader, and writes the markers before and after the change. */
  async lead(at: number): Promise<ClusterMember> {
    const member = this.cluster.members[at]!;
    await this.#write(member);
    await eventually(
      `${member.name} is the leader`,
      async () => {
        const leader = await this.cluster.waitForLeader();
        if (leader !== member) await leader.client.moveLeader((await member.client.status()).memberId);
        return leader === member;
      },
      despiteErrors,
    );
    await this.#write(member);
    return member;
  }

  async #write(member: ClusterMember): Promise<void> {
    const name = () => `user-${this.#count++}`;
    await eventually("a user is added", () => member.post("auth/user/add", { name: name(), password: "p" }), {
      retryOnError: true,
    });
    const value = `marker-value ${this.#count++}`;
    this.writes.set(
      await eventually("a put", () => member.client.put("marker-key", value), { retryOnError: true }),
      value,
    );
  }

  get revision(): number {
    return Math.max(...this.writes.keys());
  }

  /** Waits until the backup has the last write, and its latest snapshot has the given key. */
  backedUp(key: KeyFile): Promise<void> {
    return eventually(
      `the backup is current with key "${key}"`,
      async () => {
        const { chains, timelines } = await listBackups(this.binary, this.target);
        const { to, snapshots } = chains.at(-1)!;
        const { keyId } = timelines.find(({ id }) => snapshots.at(-1)!.startsWith(id))!;
        return to.revision >= this.revision && keyId === this.ids[key];
      },
      despiteErrors,
    );
  }

  /** The snapshots and entries files of the timelines that are, or are not, encrypted. */
  async files(isEncrypted: boolean): Promise<string[]> {
    const { timelines } = await listBackups(this.binary, this.target);
    return timelines
      .filter(({ keyId }) => (keyId !== undefined) === isEncrypted)
      .flatMap(({ id }) => readdirSync(join(this.target, id)).map((name) => join(id, name)));
  }

  /** Returns the restored marker value, or the error. */
  async restore(file: KeyFile, ...flags: string[]): Promise<string> {
    const dataDir = join(this.dir, `restored-${this.#count++}`);
    const args = ["--from", this.target, "--key-file", this.pathOf(file), "--data-dir", dataDir, ...flags];
    const { status, stderr } = await exec(this.binary, ["utl", "restore", ...args]);
    const result = status === 0 ? (await keysOf(dataDir)).get("marker-key")! : /^Error: .*/m.exec(stderr)![0];
    rmSync(dataDir, { recursive: true, force: true });
    return result;
  }

  async assertRestores(revision: number, file: KeyFile, ...flags: string[]): Promise<void> {
    const restored = await this.restore(file, ...flags);
    assert.match(restored, new RegExp(`${this.writes.get(revision)}\\b`));
  }

  verify(file: KeyFile, ...flags: string[]) {
    const args = ["--from", this.target, "--all", "--key-file", this.pathOf(file), ...flags];
    return exec(this.binary, ["utl", "drill", ...args]);
  }

  /**
   * Asserts that a member that lacks `key` starts no timeline as the leader, and that the alert's condition
   * holds.
   */
  async assertUploadsNothing(at: number, key: KeyFile): Promise<void> {
    const { name } = this.cluster.members[at]!;
    const timelines = async () =>
      (await listBackups(this.binary, this.target)).timelines.filter(({ memberName }) => memberName === name)
        .length;
    const before = await timelines();
    const leader = await this.lead(at);
    await leader.server!.logged(new RegExp(`"level":"error".*encrypted with key ${this.ids[key]}`));
    const metrics = await (await fetch(`${leader.url}/metrics`)).text();
    assert.match(metrics, /^etclite_backup_newest_timestamp_seconds 0$/m);
    assert.equal(await timelines(), before);
  }
}

const rows: Readonly<Record<string, (site: EncryptedBackupCluster) => Promise<void>>> = {
  async "The key file is missing or invalid"({ binary, dir, target }) {
    writeFileSync(join(dir, "invalid.key"), "not a key\n");
    const errors = {
      missing: /cannot read the backup key file/,
      invalid: /invalid\.key:1: invalid backup key/,
    };
    for (const [name, error] of Object.entries(errors)) {
      const flags = [`--backup-to=${target}`, `--backup-key-file=${join(dir, `${name}.key`)}`];
      await assert.rejects(ServerProcess.ready({ binary, dir: join(dir, name), flags }), error);
    }
  },

  async "Encryption is enabled on an existing backup"(site) {
    // Later rows restore every write, so the first snapshot must precede them.
    await site.backedUp("");
    await site.lead(1);
    await site.backedUp("");
    await site.restart(0, "a");
    const leader = await site.lead(0);
    await site.backedUp("a");
    assert.match(leader.log(), /unencrypted files.*"earliest-expiry":"\d{4}-/);
    await site.assertRestores(site.revision, "a");
  },

  async "A member without a key file becomes the leader"(site) {
    await site.assertUploadsNothing(1, "a");
    await site.lead(0);
    await site.backedUp("a");
  },

  async "The first key changes"(site) {
    await site.restart(2, "a");
    await site.restart(1, "ab");
    await site.restart(0, "ba");
    // In the middle of a rotation, each leader encrypts with its own first key.
    for (const [at, key] of [
      [0, "b"],
      [1, "a"],
      [0, "b"],
    ] as const) {
      await site.lead(at);
      await site.backedUp(key);
    }
    await site.assertRestores(site.revision, "b");
  },

  async "A member without the current key becomes the leader"(site) {
    await site.assertUploadsNothing(2, "b");
    await site.lead(0);
    await site.backedUp("b");
    await site.cluster.stop();
    assert.equal((await listBackups(site.binary, site.target)).chains.length, 1, "a gap or a second history");
    for (const revision of site.writes.keys())
      await site.assertRestores(revision, "ab", "--allow-plaintext", `--to-revision=${revision}`);
    const markersIn = async (isEncrypted: boolean) => {
      const contents = (await site.files(isEncrypted)).map((name) => readFileSync(join(site.target, name)));
      return markers.filter((marker) => contents.some((bytes) => bytes.includes(marker)));
    };
    assert.deepEqual(await markersIn(true), []);
    // The unencrypted snapshot may precede the first user.
    assert.deepEqual((await markersIn(false)).slice(0, 3), markers.slice(0, 3));
  },

  async "A restore lacks a key"(site) {
    const missing = new RegExp(`^Error: timeline \\S+ is encrypted with key ${site.ids["b"]}: `, "m");
    for (const file of ["", "a"] as const)
      assert.match(await site.restore(file, "--allow-plaintext"), missing);
    const { status, stderr } = await site.verify("a", "--allow-plaintext");
    assert.equal(status, 1);
    assert.match(stderr, missing);
    assert.doesNotMatch(stderr, /corrupt/i);
  },

  async "A restore with a key needs an unencrypted file"(site) {
    const first = Math.min(...site.writes.keys());
    assert.match(
      await site.restore("ab", `--to-revision=${first}`),
      /^Error: .* not encrypted.*--allow-plaintext/,
    );
    await site.assertRestores(first, "ab", `--to-revision=${first}`, "--allow-plaintext");
    assert.match((await site.verify("ab")).stderr, /^Error: .* not encrypted/m);
    assert.match((await site.verify("ab", "--allow-plaintext")).stderr, /^All \d+ files are intact/m);
  },

  async "A file is modified or truncated"(site) {
    cpSync(site.target, `${site.target}-modified`, { recursive: true });
    site.target += "-modified";
    const files = await site.files(true);
    const change = (suffix: string, edit: (bytes: Buffer) => Uint8Array) => {
      const order = (name: string) => name.slice(name.indexOf("/"));
      const name = files
        .filter((file) => file.endsWith(suffix))
        .sort((a, b) => order(a).localeCompare(order(b)))
        .at(-1)!;
      writeFileSync(join(site.target, name), edit(readFileSync(join(site.target, name))));
    };
    change(".db", (bytes) => bytes.with(1000, bytes[1000]! ^ 1));
    // The previous snapshot and the entries after it reach the same point.
    await site.assertRestores(site.revision, "ab");
    change(".log", (bytes) => bytes.subarray(0, -1));
    assert.match(await site.restore("ab"), /^Error: .*corrupt.*--to-revision \d+ restores/);
    assert.match(
      (await site.verify("ab", "--allow-plaintext")).stderr,
      /^Error: 2 of \d+ files are corrupt/m,
    );
  },

  async "The key is lost"(site) {
    site.target = join(site.dir, "backups");
    assert.match(await site.restore("c"), /^Error: .* encrypted with key/);
    site.target = join(site.dir, "new-backups");
    await Promise.all([0, 1, 2].map((at) => site.restart(at, "c")));
    await site.lead(0);
    await site.backedUp("c");
    await site.assertRestores(site.revision, "c");
  },
};

export async function checkEncryption(report: Report, binary: string, dir: string): Promise<void> {
  await report.check("every row of the table of encryption failures has a check", () => {
    assert.deepEqual(documentedFailures("docs/operations/encryption.md"), Object.keys(rows));
  });
  const site = new EncryptedBackupCluster(binary, dir);
  await site.start();
  for (const [situation, check] of Object.entries(rows))
    await report.check(situation, () => check(site), 300_000);
  await site.cluster.close();
}
