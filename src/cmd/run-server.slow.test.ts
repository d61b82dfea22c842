/** Runs the binary as a subprocess and checks its output streams and exit status. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { fileURLToPath } from "node:url";
import packageJson from "../../package.json" with { type: "json" };

const main = fileURLToPath(new URL("./main.ts", import.meta.url));
const deno = process.versions["deno"] === undefined ? [] : ["run", "-A", "--no-check"];

describe("the binary", () => {
  let dir = "";
  before(() => {
    dir = mkdtempSync(join(tmpdir(), "etclite-cmd-"));
  });
  after(() => rmSync(dir, { recursive: true, force: true }));

  function run(args: string[], env: Record<string, string> = {}) {
    // Some runtimes keep a cache in HOME; etclite itself does not need it.
    const inherited = { PATH: process.env["PATH"] ?? "", HOME: process.env["HOME"] ?? "" };
    const { status, stdout, stderr } = spawnSync(process.execPath, [...deno, main, ...args], {
      cwd: dir,
      env: { ...inherited, ...env },
      encoding: "utf8",
      timeout: 60_000,
    });
    return { status, stdout, stderr };
  }

  /** Parses log lines and strips their timestamps. */
  function lines(text: string): Record<string, unknown>[] {
    return text
      .trim()
      .split("\n")
      .map((line) => {
        const { ts, ...rest } = JSON.parse(line);
        assert.match(ts, /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{6}(Z|[+-]\d{4})$/);
        return rest;
      });
  }

  it("prints etcd's version lines and its own", () => {
    for (const args of [["--version"], ["-version"], ["--name", "a", "--version=true"]]) {
      const { status, stdout, stderr } = run(args);
      assert.deepEqual([status, stderr], [0, ""]);
      const printed = stdout.split("\n");
      assert.equal(printed[0], "etcd Version: 3.7.5");
      assert.match(printed[1] ?? "", /^Git SHA: \S/);
      assert.match(printed[2] ?? "", /^Go Version: none \((Bun|Node|Deno) \d+\.\d+\.\d+/);
      assert.match(printed[3] ?? "", /^Go OS\/Arch: [a-z]+\/[a-z0-9]+$/);
      assert.equal(printed[4], `etclite Version: ${packageJson.version}`);
      assert.deepEqual(printed.slice(5), ["etclite Build: jit", ""]);
    }
  });

  it("prints the command overview and the flag reference", () => {
    const overview = run(["help"]);
    assert.match(overview.stdout, /^Usage:\n {2}etclite \[flags\]/m);
    assert.deepEqual([overview.status, overview.stderr], [0, ""]);
    for (const arg of ["--help", "-h"]) assert.deepEqual(run([arg]), overview);
    assert.match(run(["help", "flags"]).stdout, /\n {2}--listen-client-urls 'http:\/\/localhost:2379'\n/);
    assert.deepEqual(run(["help", "run"]), run(["run", "--help"]));
    assert.deepEqual(run(["version"]), run(["--version"]));
  });

  it("suggests a command for an unknown one", () => {
    const guesses: [words: string[], meant: string][] = [
      [["verison"], "version"],
      [["put", "a", "b"], "ctl put"],
      [["migrate"], "utl migrate"],
      [["help", "gatway"], "gateway"],
      [["start"], "\\[flags\\]"],
    ];
    for (const [input, meant] of guesses) {
      const { status, stdout, stderr } = run(input);
      assert.deepEqual([status, stdout], [2, ""]);
      assert.match(
        stderr,
        new RegExp(`^etclite: unknown command "\\w+"; did you mean "etclite ${meant}"\\?\n`),
      );
    }
    assert.match(run(["xyzzy"]).stderr, /^etclite: unknown command "xyzzy"\nRun "etclite help"/);
  });

  it("behaves like etcd when invoked as etcd", () => {
    const asEtcd = (...args: string[]) => {
      const input = [...deno, main, ...args];
      return spawnSync(process.execPath, input, { cwd: dir, argv0: "etcd", encoding: "utf8" });
    };
    const help = asEtcd("--help");
    assert.match(help.stderr, /^Usage:\n/);
    assert.match(help.stdout, /\n {2}--listen-client-urls 'http:\/\/localhost:2379'\n/);
    const put = asEtcd("put");
    assert.equal(put.status, 1);
    assert.equal(lines(put.stderr).at(-1)?.["error"], '"put" is not a valid flag');
    assert.deepEqual(asEtcd("etclite", "help", "run").stdout, run(["help", "run"]).stdout);
  });

  it("prints usage and exits with 2 for an invalid command line", () => {
    const { status, stdout, stderr } = run(["--listen-client-url=x"]);
    assert.deepEqual([status, stdout], [2, ""]);
    const printed = stderr.split("\n");
    assert.deepEqual(printed.slice(0, 3), [
      "flag provided but not defined: -listen-client-url",
      "did you mean --listen-client-urls?",
      "Usage:",
    ]);
  });

  it("logs etcd's messages and exits with 1 for conflicting settings", () => {
    const { status, stdout, stderr } = run(["--listen-client-urls=http://127.0.0.1:37000"]);
    assert.deepEqual([status, stdout], [1, ""]);
    const error = "--advertise-client-urls is required when --listen-client-urls is set explicitly";
    const [running, failed, unset, ...more] = lines(stderr);
    assert.equal(running?.["msg"], "Running: ");
    assert.deepEqual((running?.["args"] as string[] | undefined)?.slice(1), [
      "--listen-client-urls=http://127.0.0.1:37000",
    ]);
    const from = { level: "warn", caller: "config" };
    assert.deepEqual(failed, { ...from, msg: "failed to verify flags", error });
    assert.deepEqual(unset, { ...from, msg: "advertise client URLs are not set", error });
    assert.deepEqual(more, []);
  });

  it("logs a fatal error and exits with 1 if a flag is also set in the environment", () => {
    const { status, stderr } = run(["--name", "b"], { ETCD_NAME: "a" });
    assert.equal(status, 1);
    assert.deepEqual(lines(stderr).at(-1), {
      level: "fatal",
      caller: "config",
      msg: "conflicting environment variable is shadowed by corresponding command-line flag (either unset environment variable or disable flag))",
      "environment-variable": "ETCD_NAME",
    });
  });

  it("writes configuration errors to the configured log output", () => {
    const { status, stderr } = run([
      "--log-outputs=refused.log",
      "--log-format=console",
      "--auto-compaction-mode=x",
    ]);
    assert.deepEqual([status, stderr], [1, ""]);
    const log = readFileSync(join(dir, "refused.log"), "utf8");
    assert.match(log, /\twarn\tconfig\tfailed to verify flags\t\{"error": "unknown auto-compaction-mode/);
  });

  it("reports etcd's error if the log output cannot be opened", () => {
    const { status, stderr } = run(["--log-outputs=no/such.log"]);
    assert.equal(status, 1);
    assert.equal(
      lines(stderr).at(-1)?.["error"],
      'open sink "no/such.log": open no/such.log: no such file or directory',
    );
  });

  it("reports the location of an error in the configuration file", () => {
    writeFileSync(join(dir, "bad.yml"), "name: a\nwitnes: b\n");
    const { status, stderr } = run(["--config-file", "bad.yml"]);
    assert.equal(status, 1);
    assert.match(
      String(lines(stderr).at(-1)?.["error"]),
      /^bad\.yml:2:1: unknown key "witnes"; did you mean "witness"/,
    );
  });

  it("does not bootstrap a cluster in place of v2 discovery", () => {
    const freeUrls = ["listen-peer", "listen-client", "advertise-client"].map(
      (name) => `--${name}-urls=http://127.0.0.1:0`,
    );
    const { status, stderr } = run([
      "--data-dir=undiscovered",
      "--discovery=http://127.0.0.1:1/token",
      ...freeUrls,
    ]);
    assert.equal(status, 1);
    assert.match(String(lines(stderr).at(-1)?.["error"]), /has no data.*--discovery is not in etcd 3\.7/);
  });

  it("check-config fails for a key that the server only warns about", () => {
    writeFileSync(join(dir, "typo.yml"), "name: a\nnmae: b\n");
    const { status, stderr } = run(["check-config", "--config-file", "typo.yml"]);
    assert.equal(status, 1);
    assert.match(stderr, /^Error: typo\.yml:2:1: unknown key "nmae"; did you mean "name"\?$/m);
    assert.equal(run(["check-config", "--name=a"]).status, 0);
  });

  it("does not log passwords", () => {
    const { stderr } = run(["--discovery-password=hunter2", "--auto-compaction-mode=x"]);
    assert.ok(!stderr.includes("hunter2"));
  });
});
