import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import {
  mkdtempSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { nodeDisk, type WriteSome, writeAll } from "./disk.ts";

const windows = process.platform === "win32";

/** The name that stat(1) gives the file system of `dir`, or "" outside Linux. */
function fileSystemName(dir: string): string {
  if (process.platform !== "linux") return "";
  return spawnSync("stat", ["-f", "-c", "%T", dir], { encoding: "utf8" }).stdout.trim();
}

const isExt4OrXfs = ["ext2/ext3", "xfs"].includes(fileSystemName(tmpdir()));
const hasTmpfs = fileSystemName("/dev/shm") === "tmpfs";

/** Whether aligned and unaligned durable writes to a new file in `dir` open it with O_DSYNC. */
async function usesDsync(dir: string): Promise<boolean> {
  const path = join(dir, "dsync");
  const file = await nodeDisk.open(path, "create");
  await file.writeDurably(new Uint8Array(512), 0);
  await file.writeDurably(new Uint8Array(1), 512);

  const flags: number[] = [];
  for (const fd of readdirSync("/proc/self/fd")) {
    try {
      if (readlinkSync(`/proc/self/fd/${fd}`) !== path) continue;
    } catch {
      continue; // the descriptor that readdir used
    }
    const info = readFileSync(`/proc/self/fdinfo/${fd}`, "utf8");
    flags.push(Number.parseInt(/flags:\s+([0-7]+)/.exec(info)![1]!, 8));
  }
  await file.close();

  assert.ok(flags.length > 0);
  return flags.some((flag) => (flag & 0o10000) !== 0);
}

it("names the file in the error of a call on its descriptor", async () => {
  const dir = mkdtempSync(join(tmpdir(), "etclite-disk-"));
  const path = join(dir, "read-only");
  writeFileSync(path, "");
  const file = await nodeDisk.open(path, "read");
  const namesFile = (error: Error) => error.message.includes(path);

  await assert.rejects(file.write(new Uint8Array(1), 0), namesFile);
  await assert.rejects(file.truncate(0), namesFile);
  await file.close();
  rmSync(dir, { recursive: true });
});

describe("nodeDisk", () => {
  let root = "";
  before(() => {
    root = mkdtempSync(join(tmpdir(), "disk-"));
  });
  after(() => {
    rmSync(root, { recursive: true, force: true });
  });

  it("writes, reads, truncates and closes a file", async () => {
    const path = join(root, "file");
    const file = await nodeDisk.open(path, "create");
    await file.write(Uint8Array.from([1, 2, 3, 4]), 0);
    await file.writeDurably(Uint8Array.from([9, 8]), 3);
    await file.sync();
    assert.equal(await file.size(), 5);
    const into = new Uint8Array(10);
    assert.equal(await file.read(into, 1), 4);
    assert.deepEqual([...into.subarray(0, 4)], [2, 3, 9, 8]);
    assert.equal(await file.read(into, 5), 0);
    await file.truncate(2);
    await file.close();
    assert.deepEqual([...readFileSync(path)], [1, 2]);
    if (!windows) assert.equal(statSync(path).mode & 0o777, 0o600);
  });

  it("honours the read, write and create modes", async () => {
    const path = join(root, "modes");
    await assert.rejects(nodeDisk.open(path, "read"), { code: "ENOENT" });
    await assert.rejects(nodeDisk.open(path, "write"), { code: "ENOENT" });
    const created = await nodeDisk.open(path, "create");
    await created.write(Uint8Array.from([7]), 0);
    await created.close();
    const reading = await nodeDisk.open(path, "read");
    await assert.rejects(reading.write(Uint8Array.from([1]), 0));
    await reading.close();
    const again = await nodeDisk.open(path, "create");
    assert.equal(await again.size(), 0);
    await again.close();
  });

  it("uses O_DSYNC on ext4 and XFS, except on Deno", {
    skip: !isExt4OrXfs && "needs ext4 or XFS",
  }, async () => {
    assert.equal(await usesDsync(root), process.versions["deno"] === undefined);
  });

  it("does not use O_DSYNC on another file system", {
    skip: !hasTmpfs && "needs tmpfs",
  }, async () => {
    const dir = mkdtempSync("/dev/shm/disk-");
    try {
      assert.equal(await usesDsync(dir), false);
    } finally {
      rmSync(dir, { recursive: true });
    }
  });

  it("writes aligned and unaligned ranges on any file system", async () => {
    const path = join(root, "sectors");
    const file = await nodeDisk.open(path, "create");
    const wanted = Buffer.alloc(200_000);
    const positions = [0, 512, 300, 1024, 0, 4096, 70_000, 1536, 131_072];
    const lengths = [512, 1024, 100, 65_536, 512, 66_048, 11, 512, 512];
    for (const [i, position] of positions.entries()) {
      const bytes = new Uint8Array(lengths[i]!).fill(i + 1);
      await file.writeDurably(bytes, position);
      wanted.set(bytes, position);
      const seen = new Uint8Array(bytes.length);
      await file.read(seen, position);
      assert.deepEqual(seen, bytes);
    }
    assert.deepEqual(readFileSync(path), wanted.subarray(0, 131_584));
    await file.close();
  });

  it("creates directories recursively and accepts existing ones", async () => {
    const dir = join(root, "a", "b", "c");
    await nodeDisk.makeDir(dir);
    await nodeDisk.makeDir(dir);
    assert.ok(statSync(dir).isDirectory());
    if (!windows) assert.equal(statSync(dir).mode & 0o777, 0o700);
    assert.deepEqual(await nodeDisk.list(join(root, "a")), ["b"]);
    await assert.rejects(nodeDisk.list(join(root, "none")), { code: "ENOENT" });
  });

  it("renames and removes files", async () => {
    const dir = join(root, "names");
    await nodeDisk.makeDir(dir);
    await (await nodeDisk.open(join(dir, "x"), "create")).close();
    await nodeDisk.rename(join(dir, "x"), join(dir, "y"));
    await nodeDisk.syncDir(dir);
    assert.deepEqual(await nodeDisk.list(dir), ["y"]);
    await nodeDisk.remove(join(dir, "y"));
    assert.deepEqual(await nodeDisk.list(dir), []);
    await assert.rejects(nodeDisk.remove(join(dir, "y")), { code: "ENOENT" });
  });
});

describe("writeAll", () => {
  it("continues after a short write", async () => {
    const target = new Uint8Array(20);
    const calls: number[] = [];
    const threeAtMost: WriteSome = async (bytes, offset, position) => {
      const part = bytes.subarray(offset, offset + 3);
      target.set(part, position);
      calls.push(part.length);
      return part.length;
    };
    await writeAll(
      threeAtMost,
      Uint8Array.from({ length: 10 }, (_, i) => i + 1),
      5,
    );
    assert.deepEqual(calls, [3, 3, 3, 1]);
    assert.deepEqual([...target.subarray(5, 15)], [1, 2, 3, 4, 5, 6, 7, 8, 9, 10]);
  });

  it("fails on a zero-byte write and propagates errors", async () => {
    await assert.rejects(
      writeAll(async () => 0, new Uint8Array(1), 0),
      { code: "EIO" },
    );
    const full = Object.assign(new Error("full"), { code: "ENOSPC" });
    let calls = 0;
    const thenFull: WriteSome = async () => {
      if (calls++ > 0) throw full;
      return 1;
    };
    await assert.rejects(writeAll(thenFull, new Uint8Array(2), 0), full);
  });
});
