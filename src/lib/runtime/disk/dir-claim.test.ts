import assert from "node:assert/strict";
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
