import assert from "node:assert/strict";
import { existsSync, mkdtempSync, readFileSync, renameSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it, type TestContext } from "node:test";
import { harmlessSignals } from "../../../src/runtime/process/harmless-signals.ts";
import { flagsOf } from "../../framework/cluster/cluster.ts";
import { ClusterMember } from "../../framework/cluster/member.ts";
import { mustExec } from "../../framework/exec.ts";
import { LogPipe } from "../../framework/log-pipe.ts";
import { freePort } from "../../framework/ports.ts";
import { ServerProcess } from "../../framework/server-process.ts";
import { sourceCommand } from "../../framework/source-server.ts";
import { TestClient } from "../../framework/test-client.ts";

const dir = mkdtempSync(join(tmpdir(), "etclite-signals-"));
after(() => rmSync(dir, { recursive: true, force: true }));

it("a server keeps running after signals that it ignores", {
  timeout: 120_000,
  skip: process.platform === "win32" && "needs POSIX signals",
}, async () => {
  const member = await ClusterMember.create("m", { dir });
  member.start(flagsOf([member]));
  await member.ready();
  for (const signal of harmlessSignals) {
    member.signal(signal);
    await member.postPut("last", signal);
  }
  await member.stop();
  assert.match(member.log(), /"received signal; shutting down","signal":"terminated"/);
  assert.doesNotMatch(member.log(), /[Dd]ebugger/);
});

it("a server does not report an error during shutdown as a failed start", {
  timeout: 120_000,
  skip: process.platform === "win32" && "needs POSIX signals",
}, async () => {
  const member = await ClusterMember.create("moved", { dir });
  member.start(flagsOf([member]));
  await member.ready();

  renameSync(join(member.dataDir, "member"), join(member.dataDir, "old"));
  member.signal("SIGTERM");
  assert.equal(await member.exited, 1);
  assert.match(member.log(), /"fatal error; stopping the server".*was moved, deleted or replaced/);
  assert.doesNotMatch(member.log(), /failed to start etcd/);
});

const needsFifo = { timeout: 120_000, skip: process.platform === "win32" && "needs a FIFO" };

/** The tests signal it with `process.kill`, because Deno reports the signal of `child.kill` as the exit. */
async function startWithFullPipe(t: TestContext, name: string, flags: readonly string[] = []) {
  const pipe = new LogPipe(join(dir, `${name}.pipe`));
  const server = await ServerProcess.start({ ...pipe.wrap(sourceCommand()), dir: join(dir, name), flags });
  t.after(() => server.kill().then(() => pipe.close()));
  await server.ready(undefined, 50);
  pipe.fill();
  return { pipe, server };
}

it("SIGTERM ends a server although the reader of its log has stalled", needsFifo, async (t) => {
  const { server } = await startWithFullPipe(t, "stalled");
  process.kill(server.pid, "SIGTERM");
  assert.deepEqual(await server.exited, { status: 0, signal: null });
});

it(
  "a slow reader of the log gets the fatal error, and the number of lines before it",
  needsFifo,
  async (t) => {
    const { server, pipe } = await startWithFullPipe(t, "slow", ["--log-level=debug"]);
    // Each request is logged with its key. The reader would need minutes for these lines.
    const client = new TestClient(server.url);
    for (let i = 0; i < 100; i++) await client.put("k".repeat(20_000), "");

    renameSync(join(server.dataDir, "member"), join(server.dataDir, "old"));
    process.kill(server.pid, "SIGTERM");
    const reader = setInterval(() => pipe.read(4096), 100);
    const exit = await server.exited.finally(() => clearInterval(reader));

    assert.equal(exit.status, 1);
    assert.match(
      pipe.read(),
      /"dropped log lines","lines":\d+.*"fatal error; stopping the server"[^\n]*was moved/s,
    );
  },
);

it("SIGTERM ends a start that waits for a certificate file", needsFifo, async (t) => {
  // Like a file on a share that does not respond, an empty FIFO blocks its reader.
  const file = new LogPipe(join(dir, "blocked.pem"));
  const url = `https://127.0.0.1:${await freePort()}`;
  const flags = [`--listen-client-urls=${url}`, `--cert-file=${file.path}`, `--key-file=${file.path}`];
  const server = await ServerProcess.start({ ...sourceCommand(), dir: join(dir, "blocked"), flags });
  t.after(() => server.kill().then(() => file.close()));

  await server.logged(/starting an etcd server/);
  process.kill(server.pid, "SIGTERM");
  assert.deepEqual(await server.exited, { status: 0, signal: null });
});

const filterOf = (pid: number | "self") => readFileSync(`/proc/${pid}/coredump_filter`, "utf8").trim();
const defaultFilter = "00000033";
const hasDefaultFilter = existsSync("/proc/self/coredump_filter") && filterOf("self") === defaultFilter;

describe("a core dump", { skip: !hasDefaultFilter && "needs Linux's default coredump_filter" }, () => {
  const limits = { timeout: 120_000 };
  const { binary, leadingArgs = [] } = sourceCommand();

  /** Returns the filter of a server that has inherited `inherited`. */
  async function filterOfServer(t: TestContext, inherited: string): Promise<string> {
    const script = `echo 0x${inherited} >/proc/self/coredump_filter && exec "$@"`;
    const server = await ServerProcess.start({
      binary: "sh",
      leadingArgs: ["-c", script, "sh", binary, ...leadingArgs],
      dir: join(dir, `filter-${inherited}`),
    });
    t.after(() => server.kill());
    await server.ready(undefined, 50);
    return filterOf(server.pid);
  }

  it("of a server has no memory", limits, async (t) => {
    assert.equal(await filterOfServer(t, defaultFilter), "00000010");
  });

  it("of a server has what the operator has chosen", limits, async (t) => {
    assert.equal(await filterOfServer(t, "00000037"), "00000037");
  });

  it("of the command of `etclite run` is unchanged", limits, async () => {
    const { stdout } = await mustExec(binary, [
      ...leadingArgs,
      "run",
      "--",
      "cat",
      "/proc/self/coredump_filter",
    ]);
    assert.equal(stdout.trim(), defaultFilter);
  });
});
