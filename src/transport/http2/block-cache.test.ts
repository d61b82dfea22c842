import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { encodeFields } from "../hpack/encoder.ts";
import { BlockCache } from "./block-cache.ts";
import { parseRequestHead } from "./request-head.ts";

function headOf(path: string) {
  return parseRequestHead(1, [":method", "GET", ":scheme", "http", ":path", path]);
}

function blockOf(path: string): Uint8Array {
  return encodeFields([[":path", path]]);
}

describe("BlockCache", () => {
  it("finds a block at any offset, but only in the same generation", () => {
    const cache = new BlockCache({ slots: 4, maxBlockBytes: 64 });
    const head = headOf("/a");
    const block = blockOf("/a");
    assert.equal(cache.find(block, 0, block.length, 0), undefined);
    cache.store(block, 0, block.length, 0, head);
    const elsewhere = Buffer.concat([Buffer.of(9, 9), block, Buffer.of(9)]);
    assert.equal(cache.find(elsewhere, 2, 2 + block.length, 0), head);
    assert.equal(cache.find(elsewhere, 2, 2 + block.length, 1), undefined);
    assert.equal(cache.find(elsewhere, 1, 1 + block.length, 0), undefined);
  });

  it("stores a copy of the block", () => {
    const cache = new BlockCache({ slots: 4, maxBlockBytes: 64 });
    const block = Buffer.from(blockOf("/a"));
    cache.store(block, 0, block.length, 0, headOf("/a"));
    const same = Buffer.from(block);
    block.fill(0);
    assert.equal(cache.find(same, 0, same.length, 0)?.path, "/a");
    assert.equal(cache.find(block, 0, block.length, 0), undefined);
  });

  it("never confuses blocks that share a slot", () => {
    const cache = new BlockCache({ slots: 2, maxBlockBytes: 64 });
    for (let round = 0; round < 3; round++) {
      for (let index = 0; index < 50; index++) {
        const block = blockOf(`/${index}`);
        const found = cache.find(block, 0, block.length, 0);
        if (found === undefined) cache.store(block, 0, block.length, 0, headOf(`/${index}`));
        else assert.equal(found.path, `/${index}`);
      }
    }
  });

  it("does not cache large blocks", () => {
    const cache = new BlockCache({ slots: 4, maxBlockBytes: 8 });
    const block = blockOf("/a-long-path");
    cache.store(block, 0, block.length, 0, headOf("/a-long-path"));
    assert.equal(cache.find(block, 0, block.length, 0), undefined);
  });
});
