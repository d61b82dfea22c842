/**
 * Runs `utl` and the real etcdutl with the same arguments and files, and compares their output. Then checks,
 * defragments and rechecks a server's data directory.
 */
import assert from "node:assert/strict";
import { copyFileSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type ExecResult, exec } from "../../framework/exec.ts";
import type { Report } from "../../framework/report.ts";
import { ServerProcess } from "../../framework/server-process.ts";
import { tool } from "../../framework/tools.ts";
import { Ctl } from "./etcdctl/ctl.ts";
import { fill, hashKv } from "./store-state.ts";

export interface UtlSuite {
  readonly binary: string;
  readonly dir: string;
  readonly report: Report;
}

export async function utlChecks({ binary, dir, report }: UtlSuite): Promise<void> {
  mkdirSync(dir, { recursive: true });
  const etcdutl = await tool("etcdutl");
  const etcdctl = await tool("etcdctl");
  const etclite = (...args: string[]) => exec(binary, ["utl", ...args], { timeoutMs: 60_000 });
  const runEtcdutl = (...args: string[]) => exec(etcdutl, args, { timeoutMs: 60_000 });
  const assertSameOutput = async (...args: string[]): Promise<void> => {
    const [actual, expected] = [await etclite(...args), await runEtcdutl(...args)];
    assert.deepEqual(outputOf(actual), outputOf(expected), args.join(" "));
  };
  const saved = await snapshots({ etcd: await tool("etcd"), etclite: binary }, etcdctl, dir);

  await report.check(
    "hashkv of a snapshot matches etcdutl",
    async () => {
      for (const { path, revision, compactRevision } of saved) {
        for (const format of ["simple", "json", "fields", "table", "protobuf", "yaml"]) {
          // etcdutl modifies the file that it hashes.
          copyFileSync(path, `${path}.copy`);
          await assertSameOutput("hashkv", `${path}.copy`, "-w", format);
        }
        const first = Math.max(1, compactRevision);
        const middle = Math.floor((first + revision) / 2);
        for (const rev of [first - 1, first, first + 1, middle, revision - 1, revision, revision + 1, -5]) {
          copyFileSync(path, `${path}.copy`);
          await assertSameOutput("hashkv", `${path}.copy`, `--rev=${rev}`);
        }
      }
    },
    180_000,
  );
  await report.check(
    "hashkv does not modify the file, and rejects a file that is not a snapshot",
    async () => {
      const { path } = saved[0]!;
      const before = readFileSync(path);
      await etclite("hashkv", path);
      assert.ok(readFileSync(path).equals(before));
      writeFileSync(join(dir, "garbage"), Buffer.alloc(20_000, 7));
      const { status, stderr } = await etclite("hashkv", join(dir, "garbage"));
      assert.deepEqual([status, stderr.startsWith("Error: ")], [1, true], stderr);
    },
  );
  await report.check("errors and help texts match etcdutl", async () => {
    for (const args of [
      "hashkv",
      "hashkv a b",
      "hashkv /nowhere/at/all",
      "hashkv a --rev x",
      "defrag",
      "defrag --nothing",
      "migrate --data-dir x",
      "hashkv --help",
      "defrag --help",
      "migrate --help",
      "snapshot --help",
      "version",
    ]) {
      await assertSameOutput(...args.split(" "));
    }
  });
  await dirChecks({ binary, dir: join(dir, "server"), report }, etclite, etcdctl);
}

/** The fields to compare. stderr is included, because both tools print the same usage after an error. */
const outputOf = ({ status, stdout, stderr }: ExecResult) => ({ status, stdout, stderr });

interface Saved {
  readonly path: string;
  readonly revision: number;
  readonly compactRevision: number;
}

/**
 * Saves snapshots of etcd and of the binary under test: before and after writes and compactions, and with all
 * keys deleted.
 */
async function snapshots(
  binaries: Readonly<Record<string, string>>,
  etcdctl: string,
  dir: string,
): Promise<Saved[]> {
  const saved: Saved[] = [];
  for (const [name, binary] of Object.entries(binaries)) {
    const server = await ServerProcess.ready({ binary, dir: join(dir, name) });
    const ctl = new Ctl(etcdctl, `127.0.0.1:${server.clientPort}`);
    const save = async (): Promise<void> => {
      const path = join(dir, `${name}-${saved.length}.db`);
      await ctl.ok(["snapshot", "save", path]);
      const { hash_revision, compact_revision } = await hashKv(ctl);
      saved.push({ path, revision: hash_revision, compactRevision: compact_revision });
    };
    await save();
    await ctl.put("first", "1");
    await save();
    for (const seed of [11, 12]) {
      await fill(server, seed);
      await save();
    }
    await ctl.ok(["del", "", "--prefix"]);
    await save();
    const { header } = await ctl.json<{ header: { revision: number } }>(["get", "nothing"]);
    await ctl.ok(["compaction", "--physical", String(header.revision)]);
    await save();
    await server.stop();
  }
  return saved;
}

async function dirChecks(
  { binary, dir, report }: UtlSuite,
  etclite: (...args: string[]) => Promise<ExecResult>,
  etcdctl: string,
): Promise<void> {
  const server = await ServerProcess.ready({ binary, dir });
  const ctl = new Ctl(etcdctl, `127.0.0.1:${server.clientPort}`);
  for (const seed of [21, 22, 23]) await fill(server, seed);
  const { hash } = await hashKv(ctl);
  const dataDir = ["--data-dir", server.dataDir];

  await report.check("commands reject the data directory of a running server", async () => {
    for (const args of [
      ["check", ...dataDir],
      ["defrag", ...dataDir],
      ["hashkv", server.dataDir],
    ]) {
      const { status, stdout, stderr } = await etclite(...args, "--timeout=100ms");
      assert.deepEqual([status, stdout], [1, ""], args.join(" "));
      assert.match(stderr, /in use by another server/);
    }
    await ctl.put("still", "writable");
    await ctl.ok(["del", "still"]);
  });
  await report.check("check finds no problems in the data directory of a killed server", async () => {
    await server.kill();
    const { status, stdout } = await etclite("check", ...dataDir);
    assert.equal(status, 0, stdout);
    assert.match(stdout, /no problems found\n$/);
  });
  await report.check(
    "hashkv of a data directory matches the server, and defrag preserves the hash",
    async () => {
      const again = await ServerProcess.ready({ binary, dir });
      const before = await hashKv(new Ctl(etcdctl, `127.0.0.1:${again.clientPort}`));
      assert.notEqual(before.hash, hash, "two revisions were written since");
      await again.stop();
      const wanted = `${before.hash}, ${before.hash_revision}, ${before.compact_revision}\n`;
      assert.equal((await etclite("hashkv", server.dataDir)).stdout, wanted);
      const { status, stderr } = await etclite("defrag", ...dataDir);
      assert.equal(status, 0, stderr);
      assert.equal((await etclite("hashkv", server.dataDir)).stdout, wanted);
      const { status: checked, stdout } = await etclite("check", ...dataDir);
      assert.equal(checked, 0, stdout);
      const last = await ServerProcess.ready({ binary, dir });
      assert.deepEqual(await hashKv(new Ctl(etcdctl, `127.0.0.1:${last.clientPort}`)), before);
      await last.stop();
    },
  );
  await report.check("check reports corruption with the file and offset", async () => {
    const log = join(server.dataDir, "member", "wal");
    const path = join(log, readdirSync(log).sort()[0]!);
    const bytes = readFileSync(path);
    bytes[5000]! ^= 1;
    writeFileSync(path, bytes);
    const { status, stdout } = await etclite("check", ...dataDir);
    assert.equal(status, 1, stdout);
    assert.match(stdout, /^problem: wal: .* in \S+ at offset \d+$/m);
  });
}
