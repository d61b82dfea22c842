/** A cluster with its disks and its backup, and what its clients have observed. */
import { createHash } from "node:crypto";
import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { basename, dirname, join } from "node:path";
import { parseName } from "../../../src/backup/names.ts";
import { names } from "../../../src/datadir/layout.ts";
import { jumpRevisions } from "../../../src/lib/ids.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { mustExec } from "../../framework/exec.ts";
import { freePort } from "../../framework/ports.ts";
import { ServerProcess } from "../../framework/server-process.ts";

export type Rule =
  | "nothing is deleted"
  | "nothing stale is served"
  | "no revision repeats"
  | "a replaced directory is left alone"
  | "the term never falls"
  | "every refusal has a remedy";

export class Violation extends Error {
  readonly rule: Rule;

  constructor(rule: Rule, detail: string) {
    super(`"${rule}" is violated: ${detail}`);
    this.rule = rule;
  }
}

export interface Shape {
  /** Two members have a witness. */
  readonly size: 1 | 2 | 3;
  readonly state: "new" | "auto";
  /** Whether there is a backup; "restore" also sets `recovery: automatic`. */
  readonly backup: "none" | "default" | "restore";
}

const refusal =
  /^.*(member halted by|split brain|waiting to restore.*utl restore|waiting for an operator|cannot use its data[\s\S]*no member has usable data).*/m;

/** A refusal only while no peer is running. */
const waitForPeers = /^.*(only when all its members respond|a peer that does not respond may be serving).*/m;

type Settings = Record<string, string | number | boolean>;

interface Reply {
  readonly header: { readonly revision: string; readonly cluster_id: string; readonly raft_term: string };
  readonly kvs?: readonly { readonly key: string }[];
  readonly members?: readonly { readonly ID: string; readonly peerURLs: readonly string[] }[];
}

export const remove = (path: string): void => rmSync(path, { recursive: true, force: true });
export const entriesIn = (dir: string): string[] =>
  existsSync(dir) ? readdirSync(dir, { recursive: true, encoding: "utf8" }).sort() : [];
export const filesIn = (path: string): string[] =>
  statSync(path, { throwIfNoEntry: false })?.isFile()
    ? [path]
    : entriesIn(path)
        .map((name) => join(path, name))
        .filter((file) => statSync(file).isFile());
export const digestOf = (file: string): string =>
  createHash("sha256").update(readFileSync(file)).digest("hex");

export function copy(from: string, to: string): void {
  remove(to);
  cpSync(from, to, { recursive: true });
}

export class Member {
  readonly name: string;
  readonly dataDir: string;
  readonly configFile: string;
  readonly url: string;
  readonly peerUrl: string;
  /** Override the site's settings. */
  settings: Settings = {};
  process: ServerProcess | undefined;
  readonly #site: ObservedCluster;
  readonly #ports: { clientPort: number; peerPort: number };
  #logOffset = 0;
  #earlierRepairs: readonly string[] = [];
  /** Paths by the digest of their contents. */
  #precious = new Map<string, string>();

  constructor(site: ObservedCluster, name: string, clientPort: number, peerPort: number) {
    this.name = name;
    this.dataDir = join(site.disks, name);
    this.configFile = join(site.dir, `${name}.yml`);
    this.url = `http://127.0.0.1:${clientPort}`;
    this.peerUrl = `http://127.0.0.1:${peerPort}`;
    this.#site = site;
    this.#ports = { clientPort, peerPort };
  }

  path(name = ""): string {
    return join(this.dataDir, "member", name);
  }

  /** The path of a database or of a small file. */
  storePath(name = ""): string {
    return join(this.path("snap/etclite"), name);
  }

  configure(once: Settings = {}): void {
    const settings = {
      name: this.name,
      "data-dir": this.dataDir,
      "listen-client-urls": this.url,
      "advertise-client-urls": this.url,
      "listen-peer-urls": this.peerUrl,
      "initial-advertise-peer-urls": this.peerUrl,
      ...this.#site.settingsOf(this),
      ...this.settings,
      ...once,
    };
    writeFileSync(
      this.configFile,
      Object.entries(settings)
        .map(([key, value]) => `${key}: ${JSON.stringify(value)}\n`)
        .join(""),
    );
  }

  start(once: Settings = {}, binary = this.#site.binary): void {
    this.configure(once);
    this.#logOffset = this.process?.log().length ?? 0;
    this.process = new ServerProcess({
      binary,
      dir: join(this.#site.dir, this.name),
      configFile: this.configFile,
      ...this.#ports,
    });
  }

  get isRunning(): boolean {
    return this.process !== undefined && this.process.exit === undefined;
  }

  /** The lines since the last start. */
  log(): string[] {
    return (this.process?.log() ?? "").slice(this.#logOffset).trimEnd().split("\n");
  }

  async call(method: string, request: object): Promise<Reply> {
    const response = await fetch(`${this.url}/v3/${method}`, {
      method: "POST",
      body: JSON.stringify(request),
      headers: { connection: "close" },
      signal: AbortSignal.timeout(3_000),
    });
    if (!response.ok) throw new Error(await response.text());
    return (await response.json()) as Reply;
  }

  async keys(): Promise<string[]> {
    const { kvs = [] } = await this.call("kv/range", { key: "AA==", range_end: "AA==" });
    return kvs.map(({ key }) => atob(key));
  }

  /**
   * Resolves with the keys of the first successful read, or with the message with which the member exits,
   * halts or waits.
   */
  async outcome(): Promise<string[] | string> {
    let result: string[] | string | undefined;
    await eventually(
      `${this.name} serves or refuses`,
      async () => {
        const log = this.log().join("\n");
        const isAlone = !this.#site.peers.some(({ isRunning }) => isRunning);
        const match = refusal.exec(log) ?? (isAlone ? waitForPeers.exec(log) : null);
        result = this.isRunning ? (match?.[0] ?? (await this.keys())) : this.log().at(-1);
        return true;
      },
      { retryOnError: true, timeoutMs: 60_000 },
    ).catch(({ message }: Error) => {
      throw new Violation("every refusal has a remedy", message);
    });
    return result!;
  }

  /** Notes the files that an operator or an earlier recovery has set aside. The member must be stopped. */
  notePrecious(): void {
    if (existsSync(this.path()))
      writeFileSync(this.path("notes.old"), `written after revision ${this.#site.issued}`);
    this.#precious = new Map(this.#setAside().map((file) => [digestOf(file), file]));
    this.#earlierRepairs = this.#losslessRepairs();
  }

  /** The directories with the old files of lossless repairs. The next such repair deletes them. */
  #losslessRepairs(): string[] {
    const records = this.#setAside().filter((file) => basename(file) === names.repairRecord);
    const lossless = records.filter((file) => /"lostNothing":\s*true/.test(readFileSync(file, "utf8")));
    return lossless.map((file) => `${dirname(file)}/`);
  }

  #setAside(): string[] {
    return filesIn(this.#site.disks).filter(
      (file) => file.startsWith(this.dataDir) && /\.old|lost-|corrupt-/.test(file.slice(this.dataDir.length)),
    );
  }

  /** They may have moved. */
  async checkPrecious(): Promise<void> {
    const list = async () => ({
      digests: new Set(this.#setAside().map(digestOf)),
      repairs: this.#losslessRepairs(),
    });
    const { digests, repairs } = await eventually("no file moves", list, { retryOnError: true });

    const hasRepaired = repairs.some((dir) => !this.#earlierRepairs.includes(dir));
    const isSuperseded = (file: string) =>
      hasRepaired && this.#earlierRepairs.some((dir) => file.startsWith(dir));

    for (const [digest, file] of this.#precious) {
      const isKept = digests.has(digest) || isSuperseded(file);
      if (!isKept) throw new Violation("nothing is deleted", `${file} is gone`);
    }
    this.#precious.clear();
  }
}

export class ObservedCluster {
  readonly binary: string;
  readonly dir: string;
  readonly shape: Shape;
  /** Holds all data directories and the backup. */
  readonly disks: string;
  readonly backup: string;
  readonly snapshot: string;
  readonly members: Member[] = [];
  witness: Member | undefined;
  /** The keys that clients expect, and the highest revision that they have seen. */
  keys: readonly string[] = [];
  issued = 0;
  #keyCount = 0;
  #lastWrite = { clusterId: "", term: 0, revision: 0 };

  private constructor(binary: string, dir: string, shape: Shape) {
    this.binary = binary;
    this.dir = dir;
    this.shape = shape;
    this.disks = join(dir, "disks");
    this.backup = join(this.disks, "backup");
    this.snapshot = join(dir, "snapshot.db");
  }

  static async create(binary: string, dir: string, shape: Shape): Promise<ObservedCluster> {
    const site = new ObservedCluster(binary, dir, shape);
    const create = async (name: string) => new Member(site, name, await freePort(), await freePort());
    for (let at = 1; at <= shape.size; at++) site.members.push(await create(`n${at}`));
    if (shape.size === 2) site.witness = await create("hub");
    site.reset();
    return site;
  }

  /** Returns to empty disks. The members must be stopped. */
  reset(): void {
    remove(this.disks);
    mkdirSync(this.backup, { recursive: true });
    [this.keys, this.issued, this.#keyCount, this.first.settings] = [[], 0, 0, {}];
    this.first.notePrecious();
  }

  /** The member that faults apply to. */
  get first(): Member {
    return this.members[0]!;
  }

  get peers(): Member[] {
    return this.members.slice(1);
  }

  get all(): Member[] {
    return [...this.members, ...(this.witness ? [this.witness] : [])];
  }

  settingsOf(member: Member): Settings {
    const { state, backup } = this.shape;
    if (member === this.witness) return { "initial-cluster": `hub=${member.peerUrl}` };
    return {
      "initial-cluster": this.members.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join(),
      "initial-cluster-state": state,
      "heartbeat-interval": 50,
      "election-timeout": 500,
      ...(this.witness && { witness: `${this.witness.url}/witness` }),
      ...(backup !== "none" && { "backup-to": this.backup, "backup-delay": "200ms" }),
      ...(backup === "restore" && { recovery: "automatic" }),
    };
  }

  /**
   * Starts the members that are not running, and requires all to serve the expected keys without an operator.
   */
  async serve(members = this.all): Promise<void> {
    for (const member of members) if (!member.isRunning) member.start();
    await Promise.all(
      members
        .filter((member) => member !== this.witness)
        .map(async (member) => {
          const outcome = await member.outcome();
          if (typeof outcome === "string") throw new Error(`${member.name} needs an operator: ${outcome}`);
          this.checkKeys(outcome);
        }),
    );
  }

  checkKeys(served: readonly string[]): void {
    if (served.join() !== this.keys.join())
      throw new Violation("nothing stale is served", `got [${served}], expected [${this.keys}]`);
  }

  async write(count = 3, member = this.first): Promise<void> {
    for (let done = 0; done < count; done++) {
      const key = `k${String(++this.#keyCount).padStart(3, "0")}`;
      const { header } = await eventually(
        "a put succeeds",
        () => member.call("kv/put", { key: btoa(key), value: btoa(key) }),
        { retryOnError: true },
      );
      if (Number(header.revision) <= this.issued)
        throw new Violation("no revision repeats", `revision ${header.revision} follows ${this.issued}`);
      this.#checkTerm(header);
      this.issued = Number(header.revision);
      this.keys = [...this.keys, key];
    }
  }

  /**
   * Compares with the previous write only after a jump, because a test may go back to an image together with
   * `issued`.
   */
  #checkTerm({ revision, cluster_id: clusterId, raft_term: text }: Reply["header"]): void {
    const term = Number(text);
    const last = this.#lastWrite;
    const hasJumped = Number(revision) > last.revision + jumpRevisions / 2;
    const followsLast = last.revision === this.issued && last.clusterId === clusterId;
    if (hasJumped && followsLast && term <= last.term)
      throw new Violation("the term never falls", `term ${term} follows ${last.term}`);

    this.#lastWrite = { clusterId, term, revision: Number(revision) };
  }

  async uploaded(): Promise<void> {
    if (this.shape.backup === "none") return;
    const isLatest = (name: string) => {
      const file = parseName(name);
      return file !== undefined && file.kind !== "metadata" && file.revision >= this.issued;
    };
    await eventually(`the backup has revision ${this.issued}`, () => entriesIn(this.backup).some(isLatest), {
      intervalMs: 100,
      timeoutMs: 90_000,
    });
  }

  async saveSnapshot(): Promise<void> {
    await mustExec(this.binary, [
      "ctl",
      "--endpoints",
      this.first.url,
      "--dial-timeout=30s",
      "snapshot",
      "save",
      this.snapshot,
    ]);
  }

  async kill(): Promise<void> {
    await Promise.all(this.all.map(({ process }) => process?.kill()));
  }

  /** Stops the first member cleanly, so that its database has every write, and kills the others. */
  async stop(): Promise<void> {
    await this.first.process?.stop();
    await this.kill();
  }

  describe(error: unknown): string {
    const tails = this.members.flatMap((member) =>
      member
        .log()
        .filter((line) => !line.includes('"level":"info"'))
        .slice(-3)
        .map((line) => `${member.name}: ${line}`),
    );
    return [String(error), `logs: ${this.dir}`, ...tails].join("\n");
  }
}
