import assert from "node:assert/strict";
import { it } from "node:test";
import { schemaOf } from "../../codec/messages.ts";
import { kindOf, requestKinds } from "./all-kinds.ts";

it("uses etcd's name and field number for every request", () => {
  const { fields } = schemaOf("InternalRaftRequest");
  const expected = fields
    .filter(({ number }) => number !== 1 && number !== 100)
    .toSorted((a, b) => a.number - b.number);
  assert.deepEqual(
    Object.entries(requestKinds).map(([name, kind]) => [name, kind.name, kind.field]),
    expected.map(({ localName, number }) => [localName, localName, number]),
  );
  for (const kind of Object.values(requestKinds)) assert.equal(kindOf(kind.field), kind);
});

it("decodes an empty message to default values", () => {
  for (const [name, kind] of Object.entries(requestKinds)) {
    const request = kind.decode(new Uint8Array(0));
    assert.notEqual(request, undefined, name);
    assert.equal(typeof kind.describe(request), "string", name);
    assert.ok(kind.addedBytes(request) >= 0, name);
  }
});
