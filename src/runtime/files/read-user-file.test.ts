import assert from "node:assert/strict";
import { execFile, execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, truncateSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { promisify } from "node:util";
import { fileBytesMax } from "../../lib/user-files.ts";
import { readChecked, readPem, readText } from "./read-user-file.ts";

const dir = mkdtempSync(join(tmpdir(), "etclite-user-file-"));
after(() => rmSync(dir, { recursive: true }));
const path = join(dir, "file");
const needsUnix = { skip: process.platform === "win32" && "needs a FIFO and /dev/zero" };

function read(contents: string | Uint8Array) {
  writeFileSync(path, contents);
  return readText(path);
}

describe("a file that people write", () => {
  const text = "name: a\r\n# grüße 😀\r\n";
  const utf16 = Buffer.from(`\ufeff${text}`, "utf16le");

  it("is the same text with every byte order mark", async () => {
    for (const saved of [text, `\ufeff${text}`, utf16, Buffer.from(utf16).swap16()]) {
      assert.equal(await read(saved), text);
    }
  });

  it("is rejected with its name and line in any other encoding", async () => {
    const notText = (line: number) => ({
      message: `${path}: line ${line} is not UTF-8 text: save the file as UTF-8`,
    });
    await assert.rejects(read(Buffer.from("a\nü", "latin1")), notText(2));
    await assert.rejects(read(Buffer.from("a\nb", "utf16le")), notText(1));
    await assert.rejects(read(utf16.subarray(0, -1)), notText(2));
  });

  it("may have any comment if it is PEM", async () => {
    writeFileSync(path, Buffer.from("ü\n-----BEGIN", "latin1"));
    assert.match(await readPem(path), /\n-----BEGIN$/);
  });

  it("is rejected by its size", async () => {
    assert.equal((await read("#".repeat(fileBytesMax.settings))).length, fileBytesMax.settings);
    truncateSync(path, fileBytesMax.settings + 1);
    await assert.rejects(readText(path), { message: `${path}: the file is larger than the limit of 1 MiB` });
  });

  it("may be a pipe, but not an endless device", needsUnix, async () => {
    const pipe = join(dir, "pipe");
    execFileSync("mkfifo", [pipe]);
    const long = text.repeat(10_000);
    writeFileSync(path, long);
    // Another process writes, because Deno's `writeFile` would block the thread that reads.
    const written = promisify(execFile)("cp", [path, pipe]);
    const [piped] = await Promise.all([readText(pipe), written]);
    assert.equal(piped, long);
    await assert.rejects(readText("/dev/zero"), /larger than the limit/);
  });

  it("is checked with its size and its first bytes, and then read from its start", async () => {
    writeFileSync(path, text);
    const sizes = [];
    const bytes = await readChecked(path, (size) => sizes.push(size));
    assert.deepEqual(sizes, [{ bytes: Buffer.byteLength(text), head: Buffer.from(text), isPipe: false }]);
    assert.equal(bytes.toString(), text);
  });

  it("is checked as a pipe if it has no size", needsUnix, async () => {
    const reading = readChecked("/dev/zero", ({ isPipe }) => assert.fail(`isPipe: ${isPipe}`));
    await assert.rejects(reading, /isPipe: true/);
  });

  it("is named by a system error", async () => {
    await assert.rejects(readText(dir), ({ message }: Error) => message.includes(dir));
  });
});
