import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { isNoSpaceError } from "../../lib/disk.ts";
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
