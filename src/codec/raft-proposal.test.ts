import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { marginBytes, offerMargins } from "../lib/margins.ts";
import { encodeRaftRequest } from "./raft-internal.ts";
import { encodeRaftProposal } from "./raft-proposal.ts";

describe("raft proposal", () => {
  it("matches encodeRaftRequest for IDs of every size", () => {
    const body = Uint8Array.from([1, 2, 3]);
    for (const field of [4, 6, 1000, 1300]) {
      for (const prefix of [0, 1, 0x7fff, 0xffff]) {
        for (let bits = 0; bits <= 48; bits++) {
          for (const suffix of [2 ** bits - 1, Math.floor(2 ** bits * 0.7)]) {
            const id = (BigInt(prefix) << 48n) | BigInt(suffix);
            const expected = encodeRaftRequest({ id, username: "", authRevision: 0 }, field, body);
            // ID 0 is never proposed; the generated code would omit it.
            if (id !== 0n) assert.deepEqual(encodeRaftProposal({ prefix, suffix }, field, body), expected);
          }
        }
      }
    }
  });

  it("includes the username and auth revision", () => {
    const body = new Uint8Array(200).fill(7);
    const id = 0x1234_0000_0000_5678n;
    for (const username of ["root", "é", "x".repeat(300)]) {
      for (const authRevision of [1, 127, 128, 2 ** 40]) {
        for (const field of [4, 1100]) {
          const caller = { username, authRevision };
          const expected = encodeRaftRequest({ id, ...caller }, field, body);
          const split = { prefix: 0x1234, suffix: 0x5678 };
          assert.deepEqual(encodeRaftProposal(split, field, body, caller), expected);
        }
      }
    }
  });
});

it("encodes a proposal around a body whose margins were offered, but only once", () => {
  const memory = new Uint8Array(5 + 20_000 + marginBytes).fill(0xee);
  const body = memory.subarray(5, 5 + 20_000).fill(7);
  const encode = (bytes: Uint8Array, suffix: number, username = "root") =>
    encodeRaftProposal({ prefix: 9, suffix }, 4, bytes, { username, authRevision: 3 });
  offerMargins(body);
  const [first, retry] = [encode(body, 1), encode(body, 2)];
  assert.equal(first.buffer, memory.buffer);
  assert.deepEqual([first, retry], [encode(body.slice(), 1), encode(body.slice(), 2)]);
  offerMargins(body);
  const longName = "n".repeat(marginBytes);
  assert.deepEqual(encode(body, 3, longName), encode(body.slice(), 3, longName));
});
