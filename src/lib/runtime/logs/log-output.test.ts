import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { openLogOutput, queuedBytesMax } from "./log-output.ts";

describe("log output", () => {
  let dir = "";
  before(() => {
    dir = mkdtempSync(join(tmpdir(), "etclite-log-"));
  });
  after(() => rmSync(dir, { recursive: true, force: true }));

  it("appends lines to a file in order", async () => {
    const path = join(dir, "ordered.log");
    writeFileSync(path, "before\n");
    const output = openLogOutput([path]);
    for (let i = 0; i < 1_000; i++) {
      output.write(`line ${i}\n`, false);
      if (i % 100 === 0) await new Promise((resolve) => setImmediate(resolve));
    }
    await output.close();
    const lines = readFileSync(path, "utf8").split("\n");
    assert.deepEqual(lines, ["before", ...Array.from({ length: 1_000 }, (_, i) => `line ${i}`), ""]);
    assert.equal(output.droppedLines, 0);
  });

  it("writes to several outputs", async () => {
    const paths = [join(dir, "a.log"), join(dir, "b.log")];
    const output = openLogOutput(paths);
    output.write("é\n", false);
    await output.flush();
    assert.deepEqual(
      paths.map((path) => readFileSync(path, "utf8")),
      ["é\n", "é\n"],
    );
    await output.close();
  });

  it("writes an urgent line synchronously", () => {
    const path = join(dir, "urgent.log");
    const output = openLogOutput([path]);
    output.write("first\n", false);
    output.write("last\n", true);
    assert.equal(readFileSync(path, "utf8"), "first\nlast\n");
  });

  it("drops, counts and reports lines beyond the buffer limit", async () => {
    const path = join(dir, "full.log");
    const reported: number[] = [];
    const output = openLogOutput([path], (lines) => reported.push(lines));
    const line = `${"x".repeat(1023)}\n`;
    const fitting = queuedBytesMax / line.length;
    // Nothing is written before the next event-loop iteration.
    for (let i = 0; i < fitting + 7; i++) output.write(line, false);
    assert.equal(output.droppedLines, 7);
    await output.flush();
    assert.deepEqual(reported, [7]);
    assert.equal(readFileSync(path, "utf8").length, queuedBytesMax);
    output.write("accepted again\n", false);
    await output.close();
    assert.equal(output.droppedLines, 7);
    assert.match(readFileSync(path, "utf8"), /accepted again\n$/);
  });

  it("throws etcd's error for a file that cannot be opened", () => {
    const path = join(dir, "no", "such.log");
    assert.throws(() => openLogOutput(["stderr", path]), {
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
       const output = openLogOutput([path]);
       output.write(("x".repeat(99) + "\\n").repeat(20), false);
       await output.flush();
       truncateSync(path, statSync(path).size - 10);
       output.write("next\\n", false);
       await output.close();`,
    );
    const limited = ["-c", 'trap "" XFSZ; ulimit -f 1; exec "$@"', "sh"];
    const child = spawn("sh", [...limited, process.execPath, ...runtimeArguments(), script], {
      stdio: "inherit",
    });
    assert.equal(await new Promise((resolve) => child.once("exit", resolve)), 0);
    assert.match(readFileSync(path, "utf8"), /^(x{99}\n)+x+\nnext\n$/);
  });

  it("survives a closed pipe", async () => {
    // The child writes far more than the pipe can hold, the reader closes it, and the child must still exit
    // normally.
    const module = new URL("./log-output.ts", import.meta.url).href;
    const script = join(dir, "writer.mjs");
    writeFileSync(
      script,
      `import { openLogOutput } from ${JSON.stringify(module)};
       const output = openLogOutput(["stdout"]);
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
