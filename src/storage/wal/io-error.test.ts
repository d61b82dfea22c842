import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { isNoSpaceError } from "../../lib/disk.ts";
import type { DiskOperationKind, FaultDisk } from "../../lib/testing/fault-disk.ts";
import { entry, longLog, smallSegments } from "./testing/small-log.ts";
import { WalIoError } from "./wal.ts";

describe("a system error without a name", () => {
  const errorOf = (errno: number) => Object.assign(new Error("unknown error"), { code: "UNKNOWN", errno });

  it("is a full disk if its number is that of EDQUOT", () => {
    const error = new WalIoError("write", "1.wal", errorOf(-122));
    assert.equal(error.message, "wal: cannot write 1.wal: disk quota exceeded (EDQUOT)");
    assert.equal(error.diskFull, true);
    assert.equal(isNoSpaceError(error.cause), true);
  });

  it("is a full disk if it has Deno's message for that number", () => {
    assert.equal(isNoSpaceError(new Error("Disk quota exceeded (os error 122) '1.wal'")), true);
  });

  it("is no full disk otherwise", () => {
    assert.equal(new WalIoError("write", "1.wal", errorOf(-117)).diskFull, false);
  });
});

describe("a segment is closed", () => {
  /** Fails all operations of one kind. Returns a function that counts the files left open since. */
  function failAll(disk: FaultDisk, failing: DiskOperationKind): () => number {
    let openCount = 0;
    disk.hook = ({ kind }) => {
      if (kind === "open") openCount++;
      if (kind === "close") openCount--;
      return kind === failing ? { code: "EIO" } : undefined;
    };
    return () => openCount;
  }

  it("if the WAL fails to open", async () => {
    const log = await longLog(1);
    await log.close();

    const openCount = failAll(log.disk, "sync");
    await assert.rejects(log.open(), WalIoError);
    assert.equal(openCount(), 0);
  });

  it("if it is full and cannot be truncated", async () => {
    const log = await longLog(1);
    await log.close();

    const openCount = failAll(log.disk, "truncate");
    await log.open(0, smallSegments);
    await log.save({ entries: [entry(2, 1, smallSegments.segmentBytes)] });
    await log.close();
    assert.match(log.warnings.join(), /failed to close a full WAL segment/);
    assert.equal(openCount(), 0);
  });
});
