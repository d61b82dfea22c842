/** An operator who knows only what a refusal says, and whose first attempt at each command is killed. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, watch } from "node:fs";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { exec, killOnExit } from "../../framework/exec.ts";
import type { Random } from "../../framework/random.ts";
import { type Member, type ObservedCluster, Violation } from "./observed-cluster.ts";

export const forced = { "force-new-cluster": true };

export class Operator {
  /** The remedies that the latest `recover` has followed. */
  followed: string[] = [];
  readonly #site: ObservedCluster;
  readonly #member: Member;
  readonly #random: Random;

  constructor(site: ObservedCluster, random: Random) {
    this.#site = site;
    this.#member = site.first;
    this.#random = random;
  }

  /** Follows remedies until the first member, which has been started, serves. Resolves with its keys. */
  async recover(): Promise<string[]> {
    const member = this.#member;
    this.followed = [];
    for (let failure: string | undefined; ;) {
      const outcome = failure ?? (await member.outcome());
      if (typeof outcome !== "string") return outcome;
      const reject = (problem: string) =>
        new Violation("every refusal has a remedy", `${problem} after [${this.followed}]: ${outcome}`);
      if (failure === undefined && !outcome.includes(member.dataDir)) throw reject("no file is named");
      const remedy = this.#remediesIn(outcome).find(
        ([name, isNamed]) => isNamed && !this.followed.includes(name),
      );
      if (remedy === undefined) throw reject("no further remedy is named");
      await member.process!.kill();
      this.followed.push(remedy[0]);
      failure = await remedy[2]();
      if (failure === undefined && !member.isRunning) member.start();
    }
  }

  /** In order of preference. Each resolves with the message of a command that failed. */
  #remediesIn(text: string): [name: string, isNamed: boolean, follow: () => Promise<string | undefined>][] {
    const { size, backup } = this.#site.shape;
    const command = /`etclite utl restore (--from[^`]*)`/.exec(text)?.[1];
    const runCommand = () => this.utl("restore", ...command!.replaceAll("'", "").split(" "));
    const restore = () => {
      this.moveAside();
      return backup === "none"
        ? this.restoreSnapshot()
        : this.utl("restore", "--config-file", this.#member.configFile);
    };
    const removeFlag = async (): Promise<undefined> => {
      this.#member.settings = {};
    };
    const startPeers = async (): Promise<undefined> => {
      for (const peer of this.#site.peers) peer.start();
    };
    return [
      ["printed command", command !== undefined, runCommand],
      ["start", text.includes("start the server once"), async () => undefined],
      ["remove the flag", text.includes("without --force-new-cluster"), removeFlag],
      ["start the peers", /start the missing members|Start all members/.test(text), startPeers],
      ["join", text.includes("split brain"), async () => void this.moveAside()],
      ["replace", size > 1 && /replace (this|a cluster) member/.test(text), () => this.#replace()],
      [
        "repair",
        size === 1 && text.includes("utl repair"),
        () => this.utl("repair", "--data-dir", this.#member.dataDir),
      ],
      ["force", size === 1 && text.includes("--force-new-cluster"), () => this.force()],
      [
        "restore",
        size === 1 && /restore a (backup|snapshot)|`etclite utl snapshot restore /i.test(text),
        restore,
      ],
    ];
  }

  moveAside(member = this.#member): void {
    renameSync(member.dataDir, mkdtempSync(`${member.dataDir}.aside-`));
  }

  async force(): Promise<undefined> {
    await this.interruptStart(forced);
    this.#member.start(forced);
  }

  async interruptStart(settings = {}): Promise<void> {
    this.#member.start(settings);
    await this.#untilChanged(this.#member.outcome());
    await this.#member.process!.kill();
  }

  /** The bump exceeds every revision that was issued, as the guide requires. */
  restoreSnapshot(...flags: string[]): Promise<string | undefined> {
    const { snapshot, issued } = this.#site;
    return this.utl(
      "snapshot",
      "restore",
      snapshot,
      "--config-file",
      this.#member.configFile,
      `--bump-revision=${issued + 1e9}`,
      "--mark-compacted",
      ...flags,
    );
  }

  /** Kills the command midway and repeats it. Resolves with its message if it fails. */
  async utl(...args: string[]): Promise<string | undefined> {
    const idBefore = this.#storeId();
    const child = spawn(this.#site.binary, ["utl", ...args], { stdio: "ignore" });
    killOnExit(child);
    const exited = once(child, "exit");
    await this.#untilChanged(exited);
    child.kill("SIGKILL");
    if ((await exited)[0] === 0) return undefined;
    // A restore creates `member` with its last step.
    const isRestored = args.includes("restore") && ![undefined, idBefore].includes(this.#storeId());
    if (isRestored && child.signalCode) return undefined;
    const { status, stderr } = await exec(this.#site.binary, ["utl", ...args]);
    return status === 0 ? undefined : stderr;
  }

  #storeId(): string | undefined {
    const path = this.#member.storePath("id");
    return existsSync(path) ? readFileSync(path, "utf8") : undefined;
  }

  /** Resolves after a random number of changes in the data directory, or with `ended`. */
  async #untilChanged(ended: Promise<unknown>): Promise<void> {
    const member = this.#member;
    mkdirSync(member.dataDir, { recursive: true });
    const dirs = [member.dataDir, member.path(), member.storePath(), member.path("wal")].filter((dir) =>
      existsSync(dir),
    );
    let left = this.#random.between(1, dirs.length === 1 ? 2 : 16);
    const { promise, resolve } = Promise.withResolvers<void>();
    const watchers = dirs.map((dir) =>
      watch(dir, () => --left === 0 && resolve()).on("error", () => resolve()),
    );
    await Promise.race([promise, ended.catch(() => {})]);
    for (const watcher of watchers) watcher.close();
  }

  async #replace(): Promise<undefined> {
    const [member, peer] = [this.#member, this.#site.peers[0]!];
    await eventually(
      "the member is replaced",
      async () => {
        const { members = [] } = await peer.call("cluster/member/list", {});
        const old = members.find(({ peerURLs }) => peerURLs.includes(member.peerUrl));
        if (old) await peer.call("cluster/member/remove", { ID: old.ID });
        await peer.call("cluster/member/add", { peerURLs: [member.peerUrl] });
      },
      { retryOnError: true },
    );
    this.moveAside();
    member.start({ "initial-cluster-state": "existing" });
  }
}
