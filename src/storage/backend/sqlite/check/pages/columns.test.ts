import assert from "node:assert/strict";
import { it } from "node:test";
import { Columns } from "./columns.ts";

function decoded(...payload: number[]): Columns | undefined {
  const columns = new Columns(2, true);
  return columns.decode(Uint8Array.from(payload), 0, payload.length) ? columns : undefined;
}

it("decodes integers and blobs", () => {
  const columns = decoded(3, 2, 14, 0xff, 0x00, 7)!;
  assert.deepEqual([columns.integer(0), columns.blob(1)], [-256, Uint8Array.of(7)]);
  assert.deepEqual([columns.blob(0), columns.integer(1)], [undefined, Number.NaN]);

  const constants = decoded(3, 8, 9)!;
  assert.deepEqual([constants.integer(0), constants.integer(1)], [0, 1]);
});

it("does not take a text for a blob", () => {
  const columns = decoded(3, 15, 14, 1, 2)!;
  assert.deepEqual([columns.blob(0), columns.joinedBlobs(0)], [undefined, undefined]);
});

it("rejects a NULL that is no alias of the rowid, a missing column, and further bytes", () => {
  assert.ok(decoded(3, 0, 8));
  assert.ok(!new Columns(2, false).decode(Uint8Array.of(3, 0, 8), 0, 3));
  for (const payload of [
    [3, 8, 0],
    [2, 8, 1],
    [3, 8, 8, 1],
  ]) {
    assert.equal(decoded(...payload), undefined, String(payload));
  }
});

it("ignores a further column, unless the known columns do not fit", () => {
  assert.equal(decoded(4, 8, 1, 1, 5, 6)?.integer(1), 5);
  assert.equal(decoded(4, 8, 2, 8, 5), undefined);
});
