import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import {
  closeSync,
  constants,
  mkdtempSync,
  openSync,
  readFileSync,
  readSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { stat } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { setImmediate as nextIteration } from "node:timers/promises";
import { eventually } from "../../lib/testing/eventually.ts";
import { type LogOutput, openLogOutput, queuedBytesMax } from "./log-output.ts";

describe("log output", () => {
  let dir = "";
  before(() => {
    dir = mkdtempSync(join(tmpdir(), "etclite-log-"));
  });
  after(() => rmSync(dir, { recursive: true, force: true }));

  it("appends lines to a file in order", async () => {
    const path = join(dir, "ordered.log");
    writeFileSync(path, "before\n");
    const output = await openLogOutput([path]);
    for (let i = 0; i < 1_000; i++) {
      output.write(`line ${i}\n`, false);
      if (i % 100 === 0) await new Promise((resolve) => setImmediate(resolve));
    }
    await output.close(60_000);
    const lines = readFileSync(path, "utf8").split("\n");
    assert.deepEqual(lines, ["before", ...Array.from({ length: 1_000 }, (_, i) => `line ${i}`), ""]);
    assert.equal(output.droppedLines, 0);
  });

  it("does not rotate a descriptor that is redirected to a file", {
    skip: process.platform === "win32" && "needs /dev/fd",
  }, async () => {
    const [path, link] = [join(dir, "redirected.log"), join(dir, "stdout")];
    const descriptor = openSync(path, "a");
    symlinkSync(`/dev/fd/${descriptor}`, link);

    const rotation = { maxBytes: 8, maxAgeDays: 0, maxBackups: 0, localTime: false, compress: false };
    const output = await openLogOutput([link], { rotation });
    output.write("first\nsecond\n", false);
    await output.close(60_000);
    closeSync(descriptor);
    assert.equal(readFileSync(path, "utf8"), "first\nsecond\n");
  });

  it("writes to several outputs", async () => {
    const paths = [join(dir, "a.log"), join(dir, "b.log")];
    const output = await openLogOutput(paths);
    output.write("é\n", false);
    await output.flush();
    assert.deepEqual(
      paths.map((path) => readFileSync(path, "utf8")),
      ["é\n", "é\n"],
    );
    await output.close(60_000);
  });

  it("writes the buffered lines synchronously for a process that cannot wait", async () => {
    const path = join(dir, "exit.log");
    const output = await openLogOutput([path]);
    output.write("first\n", false);
    output.write("last\n", false);
    output.flushSync();
    assert.equal(readFileSync(path, "utf8"), "first\nlast\n");
    await output.close(60_000);
    assert.equal(readFileSync(path, "utf8"), "first\nlast\n");
  });

  it("creates the file again after it has been renamed", async () => {
    const path = join(dir, "moved.log");
    const output = await openLogOutput([path]);
    renameSync(path, `${path}.1`);
    output.write("next\n", false);
    await output.close(60_000);
    assert.equal(readFileSync(path, "utf8"), "next\n");
  });

  it("keeps a private file private when it creates it again", {
    skip: process.platform === "win32" && "no modes",
  }, async () => {
    const path = join(dir, "private.log");
    writeFileSync(path, "", { mode: 0o600 });
    const output = await openLogOutput([path]);
    renameSync(path, `${path}.1`);
    output.write("next\n", false);
    await output.close(60_000);
    assert.equal(statSync(path).mode & 0o777, 0o600);
  });

  it("keeps the urgent lines and the last batch of a backlog, after the report", async () => {
    const path = join(dir, "backlog.log");
    const onDropped = (lines: number) => output.write(`dropped ${lines}\n`, false);
    const output: LogOutput = await openLogOutput([path], { onDropped, slowBatchBytes: 4 });
    output.write(`${"x".repeat(queuedBytesMax)}\n`, false);
    output.write("over the limit\n", false);
    for (const line of ["fatal\n", "a\n", "b\n"]) output.write(line, true);
    output.dropBacklog();
    assert.equal(await output.close(60_000), 0);
    assert.equal(readFileSync(path, "utf8"), "dropped 2\nfatal\na\nb\n");
  });

  for (const [kind, pathOf] of [
    ["a file", () => join(dir, "busy.log")],
    ["a fast reader", () => "/dev/null"],
  ] as const) {
    it(`drops nothing for ${kind} when each event-loop iteration logs many batches`, {
      skip: process.platform === "win32" && "needs /dev/null",
    }, async () => {
      const output = await openLogOutput([pathOf()], { slowBatchBytes: 1024 });
      const line = `${"x".repeat(1023)}\n`;
      for (let writtenBytes = 0; writtenBytes < 3 * queuedBytesMax; writtenBytes += 16 * line.length) {
        for (let i = 0; i < 16; i++) output.write(line, false);
        // The call gives the output's write as much time as a call of its own needs, on any host.
        await stat(dir);
        await nextIteration();
      }

      await output.close(60_000);
      assert.equal(output.droppedLines, 0);
    });
  }

  const needsFifo = { skip: process.platform === "win32" && "needs a FIFO" };

  /** Opens a FIFO as an output, and fills it. Nothing reads from it until `readUntil` is called. */
  async function openStalled(name: string) {
    const path = join(dir, name);
    execFileSync("mkfifo", [path]);
    const reader = openSync(path, constants.O_RDWR | constants.O_NONBLOCK);
    const onDropped = (lines: number) => output.write(`dropped ${lines}\n`, false);
    const output: LogOutput = await openLogOutput([path], { onDropped });

    let text = "";
    const buffer = Buffer.alloc(1024 * 1024);
    const readUntil = (end: string) =>
      eventually(`the output ends with ${end}`, () => {
        try {
          for (;;) text += buffer.toString("utf8", 0, readSync(reader, buffer));
        } catch {
          return text.endsWith(end);
        }
      });

    output.write(`${"x".repeat(2 * buffer.length)}\n`, false);
    for (let iteration = 0; iteration < 2; iteration++) await nextIteration();
    return { output, readUntil, close: () => closeSync(reader) };
  }

  it("reports the lines that a stalled reader has caused to be dropped", needsFifo, async () => {
    const { output, readUntil, close } = await openStalled("resumed");
    output.write(`${"y".repeat(queuedBytesMax)}\n`, false);
    for (let i = 0; i < 7; i++) output.write("lost\n", false);

    await readUntil("y\ndropped 7\n");
    assert.equal(await output.close(60_000), 0);
    close();
  });

  it("closes without a stalled reader, and counts what is left", needsFifo, async () => {
    const { output, readUntil, close } = await openStalled("abandoned");
    output.write("waiting\n", true);
    output.flushSync();
    assert.equal(await output.close(1), 2);

    await readUntil("x\n");
    close();
  });

  it("drops, counts and reports lines beyond the buffer limit", async () => {
    const path = join(dir, "full.log");
    const reported: number[] = [];
    const output = await openLogOutput([path], { onDropped: (lines) => reported.push(lines) });
    const line = `${"x".repeat(1023)}\n`;
    const fitting = queuedBytesMax / line.length;
    // Nothing is written before the next event-loop iteration.
    for (let i = 0; i < fitting + 7; i++) output.write(line, false);
    assert.equal(output.droppedLines, 7);
    await output.flush();
    assert.deepEqual(reported, [7]);
    assert.equal(readFileSync(path, "utf8").length, queuedBytesMax);
    output.write("accepted again\n", false);
    await output.close(60_000);
    assert.equal(output.droppedLines, 7);
    assert.match(readFileSync(path, "utf8"), /accepted again\n$/);
  });

  it("throws etcd's error for a file that cannot be opened", async () => {
    const path = join(dir, "no", "such.log");
    await assert.rejects(openLogOutput(["stderr", path]), {
      message: `open sink "${path}": open ${path}: no such file or directory`,
    });
  });

  it("starts a new line after one truncated by a full disk", {
    skip: process.platform === "win32" && "needs ulimit",
  }, async () => {
    // A file size limit causes a short write and then an error, like a full disk.
    const path = join(dir, "cut.log");
    const script = join(dir, "cut.mjs");
    const module = new URL("./log-output.ts", import.meta.url).href;
    writeFileSync(
      script,
      `import { statSync, truncateSync } from "node:fs";
       import { openLogOutput } from ${JSON.stringify(module)};
       const path = ${JSON.stringify(path)};
       const output = await openLogOutput([path]);
       output.write(("x".repeat(99) + "\\n").repeat(20), false);
       await output.flush();
       truncateSync(path, statSync(path).size - 10);
       output.write("next\\n", false);
       await output.close(60_000);`,
    );
    const limited = ["-c", 'trap "" XFSZ; ulimit -f 1; exec "$@"', "sh"];
    const child = spawn("sh", [...limited, process.execPath, ...runtimeArguments(), script], {
      stdio: "inherit",
    });
    assert.equal(await new Promise((resolve) => child.once("exit", resolve)), 0);
    assert.match(readFileSync(path, "utf8"), /^(x{99}\n)+x+\nnext\n$/);
  });

  it("keeps the lines that are logged while no descriptor is free", {
    skip: process.platform === "win32" && "needs ulimit",
  }, async () => {
    const path = join(dir, "exhausted.log");
    const script = join(dir, "exhausted.mjs");
    const module = new URL("./log-output.ts", import.meta.url).href;
    writeFileSync(
      script,
      `import { closeSync, openSync } from "node:fs";
       import { setTimeout as sleep } from "node:timers/promises";
       import { openLogOutput } from ${JSON.stringify(module)};
       const output = await openLogOutput([${JSON.stringify(path)}]);
       output.write("started\\n", false);
       await output.flush();
       // Otherwise Deno sets up its handling of signals later, when it needs descriptors for that.
       process.on("SIGHUP", () => {});
       const descriptors = [];
       try {
         for (;;) descriptors.push(openSync("/dev/null", "r"));
       } catch {}
       output.write("too many open files\\n", true);
       await Promise.race([output.flush(), sleep(200)]);
       for (const fd of descriptors) closeSync(fd);
       await output.close(60_000);`,
    );
    const limited = ["-c", 'ulimit -n 256; exec "$@"', "sh"];
    const child = spawn("sh", [...limited, process.execPath, ...runtimeArguments(), script], {
      stdio: "inherit",
    });
    assert.equal(await new Promise((resolve) => child.once("exit", resolve)), 0);
    assert.equal(readFileSync(path, "utf8"), "started\ntoo many open files\n");
  });

  it("survives a closed pipe", async () => {
    // The child writes far more than the pipe can hold, the reader closes it, and the child must still exit
    // normally.
    const module = new URL("./log-output.ts", import.meta.url).href;
    const script = join(dir, "writer.mjs");
    writeFileSync(
      script,
      `import { openLogOutput } from ${JSON.stringify(module)};
       const output = await openLogOutput(["stdout"]);
       for (let i = 0; i < 2000; i++) output.write("x".repeat(1023) + "\\n", false);
       await output.flush();
       for (let i = 0; i < 10; i++) output.write("more\\n", true);
       process.exitCode = output.droppedLines > 0 ? 42 : 43;`,
    );
    const child = spawn(process.execPath, [...runtimeArguments(), script], {
      stdio: ["ignore", "pipe", "inherit"],
    });
    const ended = new Promise((resolve) => child.once("exit", (code, signal) => resolve(code ?? signal)));
    await new Promise((resolve) => child.stdout.once("data", resolve));
    child.stdout.destroy();
    assert.equal(await ended, 42);
  });
});

/** Returns the arguments that this runtime needs to run a file with all permissions. */
function runtimeArguments(): string[] {
  return process.versions["deno"] === undefined ? [] : ["run", "-A", "--no-check"];
}
