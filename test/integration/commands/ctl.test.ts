/**
 * Runs the less common commands of ctl against a real server. The `ctl` suite compares their output with
 * etcdctl's.
 */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { ctl } from "../../../src/cmd/etcdctl/testing/run-ctl.ts";
import { runUtl } from "../../../src/cmd/etcdutl/main.ts";
import { Etcd } from "../../../src/embed/index.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { cleanEnvironment } from "../../framework/server-process.ts";
import { sourceCommand } from "../../framework/source-server.ts";
import { trackSignalHandlers } from "./interrupt.ts";

const needsPosix = { skip: process.platform === "win32" && "needs /bin/sh and signals" };
const polling = { timeoutMs: 60_000, intervalMs: 50 };

describe("ctl with a real server", () => {
  let etcd: Etcd;
  let dir = "";
  before(async () => {
    dir = mkdtempSync(join(tmpdir(), "etclite-commands-"));
    etcd = await Etcd.start({ memory: true });
  });
  after(async () => {
    await etcd?.close();
    rmSync(dir, { recursive: true, force: true });
  });

  const run = (...words: string[]) =>
    ctl(["--endpoints", etcd.endpoint, "--command-timeout=1m", "--dial-timeout=1m", ...words]);

  async function outputOf(...words: string[]): Promise<string> {
    const { status, out, err } = await run(...words);
    assert.equal(status, 0, err);
    return out;
  }

  async function put(key: string, value: string): Promise<number> {
    const { header } = JSON.parse(await outputOf("put", key, value, "-w", "json"));
    return header.revision;
  }

  const valuesUnder = (prefix: string) => outputOf("get", "--prefix", prefix, "--print-value-only");

  /** Starts a command that leaves timers running until its process exits. Disposal kills it. */
  function startProcess(...words: string[]) {
    const { binary, leadingArgs = [] } = sourceCommand();
    const args = [...leadingArgs, "ctl", "--endpoints", etcd.endpoint, "--dial-timeout=1m", ...words];
    const child = spawn(binary, args, { env: cleanEnvironment(), stdio: ["ignore", "pipe", "ignore"] });
    const status = once(child, "exit").then(([code]) => code as number | null);
    return {
      child,
      status,
      async [Symbol.asyncDispose]() {
        child.kill("SIGKILL");
        await status;
      },
    };
  }

  it("prints tables, protobuf and its version", async () => {
    await put("format", "v");
    assert.match(await outputOf("member", "list", "-w", "table"), /│ +IS LEARNER │\n.*\n│ +\w+ │ +started │/);
    // The key, and then the value, as fields 1 and 5 of a KeyValue.
    assert.match(await outputOf("get", "format", "-w", "protobuf"), /\n.format.*\*.v/s);
    assert.match(await outputOf("version"), /^etcdctl version: 3\.7\.\d+\nAPI version: 3\.7\n$/);
  });

  it("lists the keys that were added, changed and deleted since a revision", async () => {
    await put("diff/changed", "old");
    await put("diff/deleted", "1");
    const revision = await put("diff/same", "2");
    await put("diff/changed", "new");
    await put("diff/added", "3");
    await outputOf("del", "diff/deleted");

    assert.equal(
      await outputOf("diff", `${revision}`, "--prefix", "diff/"),
      "+ diff/added = 3\n~ diff/changed = old -> new\n- diff/deleted = 1\n",
    );
  });

  it("warns before it deletes a range", async () => {
    await put("range/a", "1");
    const { out, err } = await run("del", "range/a", "range/b");
    assert.equal(out, "1\n");
    assert.match(err, /^Warning: Keys between "range\/a" and "range\/b" will be deleted\./);
  });

  it("explains the cluster operations that a single member cannot perform", async () => {
    const failures: [words: string[], error: RegExp][] = [
      [["member", "leave"], /the only member of a cluster cannot leave it/],
      [["move-leader", "ff"], /bad leader transferee/],
      [["witness", "status"], /the cluster has no witness/],
      [["downgrade", "validate", "3.4"], /invalid downgrade target version/],
    ];
    for (const [words, error] of failures) {
      const { status, err } = await run(...words);
      assert.equal(status, 1, err);
      assert.match(err, error);
    }
  });

  it("runs a command with the lock, returns its status, and releases the lock", needsPosix, async () => {
    const script = 'case "$ETCD_LOCK_KEY" in lock/*) exit 3;; esac';
    await using holder = startProcess("lock", "lock", "--", "/bin/sh", "-c", script);
    assert.equal(await holder.status, 3);
    assert.equal(await outputOf("get", "--prefix", "lock/"), "");
  });

  it("prints a watched event, and passes it to a command", needsPosix, async () => {
    const revision = await put("watched", "v");
    const script = `[ "$ETCD_WATCH_VALUE" = '"v"' ] && exit 3; exit 4`;
    const { status, out, err } = await run(
      "watch",
      "watched",
      `--rev=${revision}`,
      "--",
      "/bin/sh",
      "-c",
      script,
    );
    assert.deepEqual([status, out], [1, "PUT\nwatched\nv\n"]);
    assert.match(err, /error \(exit status 3\)\n$/);
  });

  it("campaigns until it is interrupted, and then resigns", needsPosix, async () => {
    await using candidate = startProcess("elect", "election", "me");
    // It prints its key once it is elected.
    await Promise.race([once(candidate.child.stdout, "data"), candidate.status]);
    assert.equal(await valuesUnder("election/"), "me\n");

    // After `child.kill`, Deno reports the signal instead of the exit status.
    process.kill(candidate.child.pid!, "SIGINT");
    assert.equal(await candidate.status, 0);
    assert.equal(await valuesUnder("election/"), "");
  });

  it("does not run a load check on a prefix whose keys its cleanup would delete", async () => {
    await put("load/mine", "kept");
    for (const check of ["perf", "datascale"]) {
      const { status, err } = await run("check", check, "--prefix=load/");
      assert.notEqual(status, 0);
      assert.match(err, /prefix "load\/" has keys/);
    }
    assert.equal(await valuesUnder("load/"), "kept\n");
  });

  it("deletes its keys and reports a verdict when the performance check is interrupted", async () => {
    using handlers = trackSignalHandlers();
    const check = run("check", "perf", "--prefix=perf/");
    await eventually("it writes", async () => (await valuesUnder("perf/")) !== "", polling);

    handlers.interrupt();
    assert.match(
      (await check).out,
      /Throughput.* writes\/s\n.*Slowest request took.*\n.*Stddev.*\n(PASS|FAIL)\n$/,
    );
    assert.equal(await valuesUnder("perf/"), "");
  });

  it("mirrors existing keys and later changes", async () => {
    await put("source/a", "1");
    await using _mirror = startProcess(
      "make-mirror",
      etcd.endpoint,
      "--prefix=source/",
      "--dest-prefix=mirror/",
    );
    const mirrored = (values: string) =>
      eventually(`the mirror has ${values}`, async () => (await valuesUnder("mirror/")) === values, polling);
    await mirrored("1\n");

    await put("source/b", "2");
    await outputOf("del", "source/a");
    await mirrored("2\n");
  });

  it("saves a snapshot for which `utl hashkv` computes the server's hash", async () => {
    await put("hashed", "superseded");
    await outputOf("compact", `${await put("hashed", "compacted")}`, "--physical");
    await put("hashed", "latest");
    const file = join(dir, "snapshot.db");
    await outputOf("snapshot", "save", file);

    let printed = "";
    const write = (text: string) => {
      printed += text;
    };
    await runUtl(["hashkv", file, "-w", "json"], { out: write, err: write });
    const [{ HashKV: ofServer }] = JSON.parse(await outputOf("endpoint", "hashkv", "-w", "json"));
    assert.deepEqual(JSON.parse(printed), {
      hash: ofServer.hash,
      hashRevision: ofServer.hash_revision,
      compactRevision: ofServer.compact_revision,
    });
  });
});
