import assert from "node:assert/strict";
import {
  chmodSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, it } from "node:test";
import { gunzipSync } from "node:zlib";
import { eventually } from "../../lib/testing/eventually.ts";
import { openLogOutput } from "./log-output.ts";
import { type LogRotation, RotatingFile } from "./rotating-file.ts";

const rotation: LogRotation = {
  maxBytes: 100,
  maxAgeDays: 0,
  maxBackups: 0,
  localTime: false,
  compress: false,
};
const dayMs = 86_400_000;
const nowMs = Date.UTC(2026, 0, 2, 3, 4, 5, 6);

async function rotate(file: RotatingFile): Promise<void> {
  file.rotate();
  await file.append(Buffer.from("\n"));
}

describe("a rotating log", () => {
  let dir = "";
  const path = () => join(dir, "etcd.log");
  beforeEach(() => {
    dir = mkdtempSync(join(tmpdir(), "etclite-rotate-"));
  });
  afterEach(() => rmSync(dir, { recursive: true, force: true }));

  it("keeps all lines in order and every file within the size limit", async () => {
    writeFileSync(path(), `${"x".repeat(94)}\n`);
    const output = await openLogOutput([path()], { rotation });
    const lines = Array.from({ length: 40 }, (_, i) => `line ${i}\n`);
    for (const line of lines) output.write(line, false);
    await output.flush();
    output.write("urgent\n", true);
    await output.close(60_000);
    const names = readdirSync(dir).filter((name) => name !== "etcd.log");
    const all = [...names.sort(), "etcd.log"].map((name) => readFileSync(join(dir, name), "utf8"));
    assert.ok(all.length > 3);
    for (const text of all) assert.ok(text.length <= 100 && text.endsWith("\n"), text);
    assert.equal(all.join(""), `${"x".repeat(94)}\n${lines.join("")}urgent\n`);
    assert.match(names[0]!, /^etcd-\d{4}-\d\d-\d\dT\d\d-\d\d-\d\d\.\d{3}\.log$/);
  });

  it("deletes an expired file although nothing is logged", { timeout: 60_000 }, async (t) => {
    let wallMs = nowMs;
    const file = await RotatingFile.open(path(), { ...rotation, maxAgeDays: 1 }, () => wallMs, 1);
    t.after(() => file.close());
    await rotate(file);
    assert.equal(readdirSync(dir).length, 2);

    wallMs = nowMs + 2 * dayMs;
    await eventually("the old files are deleted", () => readdirSync(dir).length <= 1);
  });

  it("names rotated files by time without overwriting", async () => {
    const file = await RotatingFile.open(path(), rotation, () => nowMs);
    await rotate(file);
    await rotate(file);
    await file.close();
    const names = ["etcd-2026-01-02T03-04-05.006.log", "etcd-2026-01-02T03-04-05.007.log", "etcd.log"];
    assert.deepEqual(readdirSync(dir).sort(), names);
  });

  it("creates the file again after it is removed or renamed, and counts from its new size", async () => {
    const file = await RotatingFile.open(path(), rotation, () => nowMs);
    const line = `${"x".repeat(59)}\n`;
    await file.append(Buffer.from(line));
    for (const remove of [() => rmSync(path()), () => renameSync(path(), `${path()}.1`)]) {
      remove();
      await file.append(Buffer.from(line));
      assert.equal(readFileSync(path(), "utf8"), line);
    }
    await file.close();
    assert.deepEqual(readdirSync(dir).sort(), ["etcd.log", "etcd.log.1"]);
  });

  it("gives a new file the mode of the full one", {
    skip: process.platform === "win32" && "no modes",
  }, async () => {
    const file = await RotatingFile.open(path(), rotation, () => nowMs);
    const modes = () => readdirSync(dir).map((name) => statSync(join(dir, name)).mode & 0o777);
    assert.deepEqual(modes(), [0o600]);

    chmodSync(path(), 0o640);
    for (let i = 0; i < 2; i++) await file.append(Buffer.from(`${"x".repeat(200)}\n`));
    await file.close();
    assert.deepEqual(modes(), [0o640, 0o640]);
  });

  it("continues in the old file if that cannot be renamed", async () => {
    // The name of the rotated file would exceed 255 bytes.
    const long = join(dir, "x".repeat(250));
    const file = await RotatingFile.open(long, rotation, () => nowMs);
    const lines = "a line\n".repeat(100);
    await file.append(Buffer.from(lines));
    await file.close();
    assert.equal(readFileSync(long, "utf8"), lines);
  });

  /**
   * Simulates a start at each of `times`, writing its index to a file and rotating. Returns the contents of
   * the remaining files.
   */
  async function leftAfter(times: readonly string[], limits: Partial<LogRotation>): Promise<string[]> {
    for (const [at, time] of times.entries()) {
      const file = await RotatingFile.open(path(), { ...rotation, ...limits }, () => Date.parse(time));
      await file.append(Buffer.from(`${at}`));
      await rotate(file);
      await file.close();
    }
    const full = readdirSync(dir).filter((name) => name !== "etcd.log");
    return full.map((name) => textOf(join(dir, name)).trim()).sort();
  }

  const textOf = (file: string): string => {
    const bytes = readFileSync(file);
    return (file.endsWith(".gz") ? gunzipSync(bytes) : bytes).toString();
  };

  it("keeps the most recent files regardless of clock changes", async () => {
    const times = ["2026-05-01", "2026-05-02", "1970-01-01", "2099-01-01", "2026-05-03", "1970-01-02"];
    for (const compress of [false, true]) {
      for (let count = 1; count <= times.length; count++) {
        const latest = ["0", "1", "2", "3", "4", "5"].slice(0, count).slice(-3);
        const left = await leftAfter(times.slice(0, count), { maxBackups: 3, compress });
        assert.deepEqual(left, latest);
        rmSync(dir, { recursive: true });
      }
    }
  });

  it("does not expire files because of a clock change, but expires them later", async () => {
    const limits = { maxAgeDays: 30 };
    const begin = ["1970-01-01", "1970-01-02", "2026-05-01", "2026-05-02"];
    assert.deepEqual(await leftAfter(begin, limits), ["0", "1", "2", "3"]);
    assert.deepEqual(await leftAfter(["2026-05-20"], limits), ["0", "0", "1", "2", "3"]);
    assert.deepEqual(await leftAfter(["2026-06-05"], limits), ["0", "0"]);
  });

  it("deletes only its own files beyond the count or age limit", async () => {
    const days = (ago: number) =>
      new Date(nowMs - ago * dayMs).toISOString().replaceAll(":", "-").slice(0, -1);
    const rotated = [1, 2, 3, 9].map((ago) => `etcd-${days(ago)}.log`);
    const others = ["etcd-other.log", `peer-${days(9)}.log`, "etcd-2026.log.gz"];
    for (const name of [...rotated, ...others]) writeFileSync(join(dir, name), name);
    // The first file has the latest mtime.
    for (const [at, name] of rotated.entries()) utimesSync(join(dir, name), 9 - at, 9 - at);
    const old = await RotatingFile.open(path(), { ...rotation, maxAgeDays: 5 }, () => nowMs);
    await old.close();
    assert.deepEqual(readdirSync(dir).sort(), [...rotated.slice(0, 3), ...others, "etcd.log"].sort());
    const many = await RotatingFile.open(path(), { ...rotation, maxBackups: 2 }, () => nowMs);
    await many.close();
    assert.deepEqual(readdirSync(dir).sort(), [...rotated.slice(0, 2), ...others, "etcd.log"].sort());
  });

  it("compresses rotated files", async () => {
    const file = await RotatingFile.open(path(), { ...rotation, compress: true }, () => nowMs);
    await file.append(Buffer.from("a line\n"));
    await rotate(file);
    await file.close();
    const name = "etcd-2026-01-02T03-04-05.006.log.gz";
    assert.deepEqual(readdirSync(dir).sort(), [name, "etcd.log"]);
    assert.equal(gunzipSync(readFileSync(join(dir, name))).toString(), "a line\n");
  });
});
