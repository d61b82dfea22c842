/** Tests `etclite run`, which runs a command against a temporary cluster. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { withoutWaitHints } from "../../../src/cmd/etcdctl/testing/run-ctl.ts";
import { type ExecResult, exec, killOnExit, lineSplitter } from "../../framework/exec.ts";
import { scratchDir } from "../../framework/scratch.ts";
import { cleanEnvironment } from "../../framework/server-process.ts";
import { sourceCommand } from "../../framework/source-server.ts";

const { binary, leadingArgs = [] } = sourceCommand();
const main = [binary, ...leadingArgs] as const;
const run = (...args: string[]): Promise<ExecResult> =>
  exec(binary, [...leadingArgs, "run", ...args], { env: cleanEnvironment() });

describe("etclite run", () => {
  it("provides a server to the command and exits with the command's status", {
    timeout: 120_000,
  }, async () => {
    const script = `${main.join(" ")} ctl --command-timeout=1m put greeting hello && ${main.join(" ")} ctl --command-timeout=1m get greeting; echo $ETCD_ENDPOINTS; exit 7`;
    const { status, stdout, stderr } = await run("--", "sh", "-c", script);
    assert.match(stdout, /^OK\ngreeting\nhello\nhttp:\/\/127\.0\.0\.1:\d+\n$/);
    assert.equal(withoutWaitHints(stderr), "");
    assert.equal(status, 7);
    const endpoint = stdout.trim().split("\n").at(-1)!;
    await assert.rejects(fetch(endpoint), "the server has stopped");
  });

  it("starts the requested number of members and passes the command's flags through", {
    timeout: 120_000,
  }, async () => {
    const { stdout, status } = await run(
      "--members",
      "3",
      "sh",
      "-c",
      'echo "$1 $ETCDCTL_ENDPOINTS"',
      "sh",
      "--members",
    );
    assert.match(stdout, /^--members (?:http:\/\/127\.0\.0\.1:\d+(?:,|\n)){3}$/);
    assert.equal(status, 0);
  });

  it("reports errors and uses the shell's exit status conventions", { timeout: 120_000 }, async () => {
    const cases: [args: string[], status: number, message: string][] = [
      [["no-such-command"], 127, "etclite run: no-such-command: command not found\n"],
      [["sh", "-c", "kill -TERM $$"], 143, ""],
      [["--members=7", "true"], 125, "etclite run: --members is 7, but must be between 1 and 6\n"],
      [[], 125, "etclite run: missing command; usage: etclite run -- COMMAND [ARGUMENT...]\n"],
    ];
    for (const [args, status, message] of cases) {
      const result = await run(...args);
      assert.deepEqual([result.status, result.stderr], [status, message], args.join(" "));
    }
  });

  it("warns at the default log level that a seed's leased keys will not expire", {
    timeout: 120_000,
  }, async () => {
    const seed = join(scratchDir("seed"), "keys.json");
    writeFileSync(seed, JSON.stringify([{ key: "lock", value: "", lease: "1f" }]));
    const { status, stderr } = await run("--seed", seed, "true");
    assert.match(stderr, /keys\.json: a seed has no leases, so its leased keys \(1\) will not expire/);
    assert.equal(status, 0);
  });

  it("does not pass on the credentials of another cluster", { timeout: 120_000 }, async () => {
    const stale = ["ETCDCTL_CACERT=a", "ETCDCTL_USER=b", "ETCD_KEY=c", "ETCD_PASSWORD=d", "OTHER=kept"];
    const script = 'echo "$ETCDCTL_CACERT$ETCDCTL_USER$ETCD_KEY$ETCD_PASSWORD$OTHER"';
    assert.equal((await exec("env", [...stale, ...main, "run", "sh", "-c", script])).stdout, "kept\n");
  });

  it("forwards signals", { timeout: 120_000 }, async () => {
    const script = "trap 'exit 3' TERM; echo up; while :; do sleep 0.02; done";
    const child = spawn(binary, [...leadingArgs, "run", "sh", "-c", script], {
      stdio: ["ignore", "pipe", "inherit"],
    });
    killOnExit(child);
    const lines = lineSplitter(() => void process.kill(child.pid!, "SIGTERM"));
    child.stdout.on("data", (chunk: Buffer) => lines.push(chunk));
    const status = await new Promise((resolve) => child.once("exit", resolve));
    assert.equal(status, 3);
  });
});
