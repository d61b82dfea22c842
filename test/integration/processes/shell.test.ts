/** What the tools inherit from a shell, pass on to a command, and leave behind for the next one. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { fileURLToPath } from "node:url";
import { cleanEnvironment, ServerProcess } from "../../framework/server-process.ts";
import { sourceCommand, startFromSource } from "../../framework/source-server.ts";

const needsLinux = { timeout: 120_000, skip: process.platform !== "linux" && "needs /proc" };
const needsBun = { skip: !("bun" in process.versions) && "Node and Deno reset these for a child" };
const isNode = !("bun" in process.versions || "deno" in process.versions);
const needsReadCalls = { skip: isNode && "Node reads ahead" };
const needsScript = { skip: (isNode || !existsSync("/usr/bin/script")) && "needs script(1), and not Node" };
const hasBunAndScript = "bun" in process.versions && existsSync("/usr/bin/script");
const needsBunAndScript = { skip: !hasBunAndScript && "needs script(1) and Bun" };
const nonBlockingFlag = 0o4000;

describe("a tool in a shell script", needsLinux, () => {
  let dir = "";
  let server: ServerProcess;
  before(async () => {
    dir = mkdtempSync(join(tmpdir(), "etclite-shell-"));
    server = await startFromSource({ dir });

    const { binary, leadingArgs = [] } = sourceCommand();
    const command = [binary, ...leadingArgs].map((arg) => `'${arg}'`).join(" ");
    writeFileSync(join(dir, "etclite"), `#!/bin/sh\nexec ${command} "$@"\n`, { mode: 0o755 });
  });
  after(async () => {
    await server?.kill();
    rmSync(dir, { recursive: true, force: true });
  });

  /** Returns the script's stdout and stderr. */
  function shell(script: string): string {
    const env = {
      ...cleanEnvironment(),
      PATH: `${dir}:${process.env["PATH"]}`,
      ETCDCTL_ENDPOINTS: server.url,
      ETCDCTL_DIAL_TIMEOUT: "1m",
      ETCDCTL_COMMAND_TIMEOUT: "1m",
    };
    const options = { cwd: dir, env, encoding: "utf8", timeout: 100_000 } as const;
    return spawnSync("bash", ["-c", `exec 2>&1; ${script}`], options).stdout;
  }

  it("leaves its pipes blocking", () => {
    for (const tool of ["ctl put key", "ctl get", "ctl --help", "help", "utl check --data-dir missing"]) {
      const output = shell(`echo | { etclite ${tool}; grep -h ^flags /proc/self/fdinfo/[012]; } 2>&1 | cat`);
      const flags = [...output.matchAll(/^flags:\s+(\d+)$/gm)].map(([, octal]) => Number.parseInt(octal!, 8));
      assert.deepEqual(
        flags.map((value) => value & nonBlockingFlag),
        [0, 0, 0],
        tool,
      );
    }
  });

  it("leaves the input after a password to the next command", needsReadCalls, () => {
    const commands = "etclite ctl user add first; etclite ctl user add second --interactive=false; cat";
    const output = shell(`printf '%s\\n' one one two rest | { ${commands}; }`);
    assert.match(output, /User first created\nUser second created\nrest\n$/);
  });

  it("exits while it waits for input that never ends", () => {
    const input = "mkfifo input; exec 3<>input; echo 'watch event --rev 1 -- false' >&3";
    const output = shell(`etclite ctl put event 1; ${input}; etclite ctl watch -i <&3; echo "status $?"`);
    assert.match(output, /status 1\n$/);
  });

  it("leaves a terminal in the mode that another process has set", needsScript, () => {
    // The first ends normally. The second is killed by its command.
    for (const tool of [
      "lock name -- sh -c 'stty -echo <&1'",
      "watch key --rev 1 -- sh -c 'stty -echo <&1; kill $PPID'",
    ]) {
      writeFileSync(join(dir, "session"), `etclite ctl put key 1; etclite ctl ${tool}; stty -a`);
      assert.match(
        shell("mkfifo keys; script -qc 'sh session' /dev/null <>keys; rm keys"),
        /\s-echo\s/,
        tool,
      );
    }
  });

  it("keeps its terminal open until it has exited", needsBunAndScript, () => {
    const fixture = fileURLToPath(
      new URL("../../../src/runtime/testing/list-descriptors-at-exit.ts", import.meta.url),
    );
    writeFileSync(join(dir, "session"), `exec '${process.execPath}' '${fixture}' open-files`);
    const output = shell("mkfifo keys; script -qc 'sh session' /dev/null <>keys; rm keys; cat open-files");
    assert.match(output, /^\/dev\/tty$/m);
  });

  it("ignores the variable of Node's cluster module, or on Deno names it", async () => {
    const env = { ...cleanEnvironment(), NODE_UNIQUE_ID: "1" };
    const worker = await ServerProcess.start({ ...sourceCommand(), dir: join(dir, "worker"), env });
    const expected = "deno" in process.versions ? /NODE_UNIQUE_ID/ : /serving client traffic/;
    await worker.logged(expected).finally(() => worker.kill());
  });

  it("exits silently if its output has no reader", () => {
    const closedPipe = "mkfifo closed; exec 3<>closed 4>closed 3<&-";
    assert.equal(shell(`${closedPipe}; etclite utl version >&4; echo $?`), "141\n");
  });

  it("does its work if its error output is on a full disk", () => {
    const output = shell("etclite ctl snapshot save saved.db >/dev/null 2>/dev/full; echo $?; ls saved.db*");
    assert.equal(output, "0\nsaved.db\n");
  });

  it("gives a command the null device in place of a closed standard descriptor", needsBun, () => {
    const command = "sh -c 'for fd in 0 1 2; do test -c /proc/$$/fd/$fd || exit 1; done' <&- >&- 2>&-";
    for (const tool of ["ctl lock name", "run"]) {
      assert.equal(shell(`etclite ${tool} -- ${command}; echo $?`), "0\n", tool);
    }
  });

  it("passes its inherited descriptors to a command, and none of its own", needsBun, () => {
    const list = "sh -c 'ls /proc/$$/fd; true' 3>/dev/null 20</dev/null";
    for (const tool of ["ctl lock name", "run"])
      assert.equal(shell(`etclite ${tool} -- ${list}`), shell(list));
  });

  it("and its command survive a hangup under nohup", needsBun, () => {
    const command = "sh -c 'kill -HUP $PPID $$; echo survived'";
    for (const tool of ["ctl lock name", "run"]) {
      assert.equal(shell(`nohup etclite ${tool} -- ${command}; echo $?`), "survived\n0\n");
    }
  });

  it("does not pass on the signals that its runtime ignores", () => {
    const output = shell("etclite ctl lock name -- sh -c 'kill -PIPE $$'; echo $?");
    assert.equal(output, "Error: signal: broken pipe\n255\n");
  });

  it("reports a script without an interpreter line, and releases the lock", needsBun, () => {
    writeFileSync(join(dir, "script"), "true\n", { mode: 0o755 });
    const output = shell("etclite ctl lock script ./script; echo $?; etclite ctl get --prefix script");
    assert.equal(output, "Error: fork/exec ./script: exec format error\n1\n");
  });
});
