import assert from "node:assert/strict";
import { once } from "node:events";
import {
  closeSync,
  cpSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { Worker } from "node:worker_threads";
import { loadFlock, lockNonBlocking } from "../flock.ts";
import { appendFile, rm } from "./claimed-files.ts";
import { DirClaim, DirReplacedError, leadsTo } from "./dir-claim.ts";
import { nodeDisk } from "./disk.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-claim-"));
const claims: DirClaim[] = [];
after(() => {
  for (const claim of claims) claim.release();
  rmSync(root, { recursive: true, force: true });
});

function claimedDir(name: string) {
  const dir = join(root, name);
  const file = join(dir, "file");
  mkdirSync(dir);
  writeFileSync(file, "kept");

  const claim = new DirClaim([dir]);
  claims.push(claim);
  claim.pin(dir);
  return { dir, file, claim };
}

function replaceByCopy(dir: string): void {
  renameSync(dir, `${dir}.old`);
  cpSync(`${dir}.old`, dir, { recursive: true, preserveTimestamps: true });
}

describe("a claim", { skip: process.platform === "win32" && "open files cannot be moved" }, () => {
  it("rejects every change to a copy that has taken its directory's place, until it is released", async () => {
    const { dir, file, claim } = claimedDir("copied");
    const opened = await nodeDisk.open(file, "write");
    replaceByCopy(dir);

    const changes = [
      () => nodeDisk.open(file, "create"),
      () => nodeDisk.makeDir(join(dir, "new")),
      () => nodeDisk.rename(file, join(dir, "renamed")),
      () => nodeDisk.remove(file),
      () => appendFile(file, "more"),
      () => rm(dir, { recursive: true }),
    ];
    for (const change of changes) await assert.rejects(change(), DirReplacedError);

    // A durable write may open the file again.
    for (const bytes of [512, 3]) await opened.writeDurably(new Uint8Array(bytes), 0).catch(() => {});
    await opened.close();
    assert.deepEqual(readdirSync(dir), ["file"]);
    assert.equal(readFileSync(file, "utf8"), "kept");
    assert.ok((await claim.replaced).message.startsWith(dir));

    await appendFile(`${dir}-beside`, "not covered");
    claim.release();
    await nodeDisk.remove(file);
  });

  it("does not create a directory again that was moved away, nor continue once it is back", async () => {
    const { dir, claim } = claimedDir("moved");
    renameSync(dir, `${dir}.old`);
    await assert.rejects(nodeDisk.makeDir(dir), DirReplacedError);

    renameSync(`${dir}.old`, dir);
    await assert.rejects(claim.check(), DirReplacedError);
  });

  it("notices a pinned file that is deleted and created again, but not one that is written", async () => {
    const { file, claim } = claimedDir("emptied");
    claim.pin(file);
    await appendFile(file, "more");
    claim.checkBlocking();

    rmSync(file);
    writeFileSync(file, "kept");
    assert.throws(() => claim.checkBlocking(), DirReplacedError);
  });

  it("pins a file only while it is open for writing", async () => {
    const closed = claimedDir("closed");
    await (await nodeDisk.open(closed.file, "write")).close();
    rmSync(closed.file);
    await closed.claim.check();

    const open = claimedDir("open");
    const opened = await nodeDisk.open(open.file, "write");
    rmSync(open.file);
    await opened.close();
    await assert.rejects(open.claim.check(), DirReplacedError);
  });

  const needsFlock = { skip: loadFlock() === undefined && "needs the C library" };

  it("keeps the lock that systemd-tmpfiles needs to clean its directory", needsFlock, () => {
    const { dir, claim } = claimedDir("locked");
    const descriptor = openSync(dir, "r");
    const lockExclusive = 2;
    const tryLock = () => loadFlock()!.flock(descriptor, lockExclusive | lockNonBlocking) === 0;

    const whileClaimed = tryLock();
    claim.release();
    const afterwards = tryLock();
    closeSync(descriptor);

    assert.deepEqual([whileClaimed, afterwards], [false, true]);
  });

  it("recognizes a file without inode numbers while another thread writes it", async () => {
    const { file } = claimedDir("written");
    const descriptor = openSync(file, "r");
    const stop = new Int32Array(new SharedArrayBuffer(4));
    const source = `
      const { openSync, writeSync, closeSync } = require("node:fs");
      const { parentPort, workerData } = require("node:worker_threads");
      const descriptor = openSync(workerData.file, "r+");
      parentPort.postMessage("open");
      while (Atomics.load(workerData.stop, 0) === 0) writeSync(descriptor, "x", 0);
      closeSync(descriptor);`;
    const writer = new Worker(source, { eval: true, workerData: { file, stop } });
    await once(writer, "message");

    const results = Array.from({ length: 2000 }, () => leadsTo(file, descriptor));
    Atomics.store(stop, 0, 1);
    await writer.terminate();
    closeSync(descriptor);

    assert.ok(!results.includes(false));
  });

  it("recognizes its directory without inode numbers, also twice in a row", () => {
    const { dir } = claimedDir("probed");
    const descriptor = openSync(dir, "r");
    const before = [leadsTo(dir, descriptor), leadsTo(dir, descriptor)];
    replaceByCopy(dir);
    const afterwards = [leadsTo(dir, descriptor), leadsTo(dir, descriptor)];
    closeSync(descriptor);

    assert.deepEqual(
      [before, afterwards],
      [
        [true, true],
        [false, false],
      ],
    );
  });
});
