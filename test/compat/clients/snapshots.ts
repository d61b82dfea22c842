/**
 * Snapshot compatibility in both directions. etcdutl restores a snapshot of the server under test for a real
 * etcd, the binary under test restores that etcd's snapshot, and all must have the same state.
 */
import assert from "node:assert/strict";
import { readFileSync, statSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { exec, mustExec } from "../../framework/exec.ts";
import { freePort } from "../../framework/ports.ts";
import type { Report } from "../../framework/report.ts";
import { ServerProcess } from "../../framework/server-process.ts";
import { tool } from "../../framework/tools.ts";
import { Ctl } from "./etcdctl/ctl.ts";
import { fill, hashKv, put, stateOf } from "./store-state.ts";

export interface SnapshotSuite {
  /** The server binary under test. */
  readonly binary: string;
  readonly dir: string;
  readonly report: Report;
}

interface Tools {
  readonly etcd: string;
  readonly etcdctl: string;
  readonly etcdutl: readonly string[];
  /** The command that runs the binary under test as etcdutl. */
  readonly etcliteUtl: readonly string[];
}

export async function snapshotChecks(suite: SnapshotSuite): Promise<void> {
  const etcdutl = await tool("etcdutl");
  const isEtcd = basename(suite.binary) === "etcd";
  const tools: Tools = {
    etcd: await tool("etcd"),
    etcdctl: await tool("etcdctl"),
    etcdutl: [etcdutl],
    etcliteUtl: isEtcd ? [etcdutl] : [suite.binary, "utl"],
  };
  await new SnapshotExchange(suite, tools).run();
}

class SnapshotExchange {
  readonly #suite: SnapshotSuite;
  readonly #tools: Tools;
  #files = 0;

  constructor(suite: SnapshotSuite, tools: Tools) {
    this.#suite = suite;
    this.#tools = tools;
  }

  async run(): Promise<void> {
    const { binary, dir, report } = this.#suite;
    const { etcd, etcdutl, etcliteUtl: etclite } = this.#tools;
    const server = await ServerProcess.ready({ binary, dir: join(dir, "source") });
    await fill(server, 1);
    const first = this.#newFile();
    await report.check("etcdctl snapshot save", () => this.#save(server, first));
    await report.check("etcdutl and etclite report the same snapshot status", () => this.#sameStatus(first));
    await report.check("etcdutl computes the same key hash as the server", () =>
      this.#sameHash(first, server),
    );
    await report.check("a snapshot saved during writes is consistent", () => this.#saveUnderWrites(server));
    await report.check("an aborted save does not affect the server", () => this.#abortedSave(server));

    const second = this.#newFile();
    await report.check("etcdutl restores the snapshot, and etcd serves the same state", async () => {
      await this.#save(server, first);
      const state = await this.#stateOf(server);
      await this.#onRestored(etcdutl, etcd, first, [], async (restored) => {
        assert.deepEqual(await this.#stateOf(restored), state);
        await fill(restored, 2);
        await this.#save(restored, second);
      });
    });
    await report.check("etclite reports the same status as etcdutl for etcd's snapshot", () =>
      this.#sameStatus(second),
    );
    await report.check("etclite restores etcd's snapshot and serves the same state", async () => {
      const expected = await this.#onRestored(etcdutl, etcd, second, [], (restored) =>
        this.#stateOf(restored),
      );
      await this.#onRestored(etclite, binary, second, [], async (restored) => {
        assert.deepEqual(await this.#stateOf(restored), expected);
        await fill(restored, 3);
      });
    });
    await report.check("etclite bumps revisions as etcdutl does", () => this.#sameBump(second));
    await report.check("etclite rejects a corrupt snapshot", () => this.#rejectsCorruption(second));
    await server.stop();
  }

  #newFile(): string {
    return join(this.#suite.dir, `snapshot-${this.#files++}.db`);
  }

  #ctl(server: ServerProcess): Ctl {
    return new Ctl(this.#tools.etcdctl, `127.0.0.1:${server.clientPort}`);
  }

  async #save(server: ServerProcess, path: string): Promise<void> {
    const output = await this.#ctl(server).ok(["snapshot", "save", path]);
    assert.match(output, /^Snapshot saved at .*\nServer version 3\.7\.0\n$/);
    assert.equal(statSync(path).size % 512, 32);
  }

  async #sameStatus(path: string): Promise<void> {
    const { etcdutl, etcliteUtl: etclite } = this.#tools;
    for (const format of ["json", "simple", "fields", "table"]) {
      const args = ["snapshot", "status", path, "-w", format];
      assert.equal(await output(etclite, args), await output(etcdutl, args));
    }
  }

  async #sameHash(path: string, server: ServerProcess): Promise<void> {
    // etcdutl modifies the file that it hashes.
    const copy = this.#newFile();
    writeFileSync(copy, readFileSync(path));
    const { etcdutl } = this.#tools;
    const found = JSON.parse(await output(etcdutl, ["hashkv", copy, "-w", "json"])) as {
      hash: number;
      hashRevision: number;
    };
    const { hash } = await this.#hashKv(server, found.hashRevision);
    assert.equal(found.hash, hash);
  }

  #hashKv(server: ServerProcess, revision = 0) {
    return hashKv(this.#ctl(server), revision);
  }

  #stateOf(server: ServerProcess) {
    return stateOf(this.#ctl(server));
  }

  async #saveUnderWrites(server: ServerProcess): Promise<void> {
    let writing = true;
    let count = 0;
    const writer = async (name: string): Promise<void> => {
      for (let i = 0; writing; i++, count++) await put(server, `busy/${name}/${i % 50}`, `value ${i}`);
    };
    const writers = ["a", "b", "c"].map(writer);
    try {
      for (let i = 0; i < 3; i++) {
        const path = this.#newFile();
        await this.#save(server, path);
        await this.#sameHash(path, server);
      }
    } finally {
      writing = false;
      await Promise.all(writers);
    }
    assert.ok(count > 100, `only ${count} writes`);
  }

  async #abortedSave(server: ServerProcess): Promise<void> {
    for (let i = 0; i < 5; i++) {
      const save = this.#ctl(server).start(["snapshot", "save", this.#newFile()]);
      await new Promise((resolve) => setTimeout(resolve, 10 * i));
      await save.stop("SIGKILL");
    }
    await this.#save(server, this.#newFile());
    await put(server, "still", "there");
  }

  /** Restores a snapshot, starts a server on it, and calls `use` with that server. */
  async #onRestored<T>(
    utl: readonly string[],
    binary: string,
    path: string,
    flags: readonly string[],
    use: (server: ServerProcess) => Promise<T>,
  ): Promise<T> {
    const dir = join(this.#suite.dir, `restored-${this.#files++}`);
    const peerPort = await freePort();
    const peer = `http://127.0.0.1:${peerPort}`;
    const cluster = [
      "--name=suite",
      `--initial-cluster=suite=${peer}`,
      `--initial-advertise-peer-urls=${peer}`,
    ];
    await output(utl, ["snapshot", "restore", path, `--data-dir=${join(dir, "data")}`, ...cluster, ...flags]);
    const server = await ServerProcess.ready({ binary, dir, peerPort });
    try {
      return await use(server);
    } finally {
      await server.stop();
    }
  }

  async #sameBump(path: string): Promise<void> {
    const { binary } = this.#suite;
    const { etcd, etcdutl, etcliteUtl: etclite } = this.#tools;
    const flags = ["--bump-revision=1000000", "--mark-compacted"];
    const inspect = async (server: ServerProcess) => {
      const ctl = this.#ctl(server);
      const { header } = await ctl.json(["get", "nothing"]);
      const watch = await ctl.run(["watch", "--rev=5", "a"], { timeoutMs: 5_000 });
      const old = await ctl.run(["get", "a", `--rev=${(header.revision as number) - 1}`]);
      const kvs = await ctl.kvs(["--prefix", ""]);
      const next = await ctl.put("after the bump", "1");
      await ctl.ok(["compaction", "--physical", String(next)]);
      const hash = await this.#hashKv(server);
      return {
        hash,
        revision: header.revision,
        watch: watch.stderr,
        old: old.stderr.split("\n").at(-2),
        kvs,
        next,
      };
    };
    const expected = await this.#onRestored(etcdutl, etcd, path, flags, inspect);
    const actual = await this.#onRestored(etclite, binary, path, flags, inspect);
    assert.deepEqual(actual, expected);
  }

  async #rejectsCorruption(path: string): Promise<void> {
    const bytes = readFileSync(path);
    bytes[bytes.length >> 1]! ^= 1;
    const corrupt = this.#newFile();
    writeFileSync(corrupt, bytes);
    const dir = join(this.#suite.dir, "never");
    const [binary, ...args] = this.#tools.etcliteUtl as [string, ...string[]];
    const result = await exec(binary, [...args, "snapshot", "restore", corrupt, `--data-dir=${dir}`]);
    assert.equal(result.status, 1);
    assert.match(result.stderr, /Error: expected sha256 \[\d/);
  }
}

async function output(binary: readonly string[], args: readonly string[]): Promise<string> {
  const [file, ...leadingArgs] = binary as [string, ...string[]];
  return (await mustExec(file, [...leadingArgs, ...args], { timeoutMs: 120_000 })).stdout;
}
