import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { it } from "node:test";
import { addSorted } from "./add-sorted.ts";

interface Granted {
  readonly key: string;
  readonly at: number;
}

it("orders permissions with equal keys as etcd does", () => {
  // Each line has the keys of permissions granted one by one to a role in etcd 3.7.4, and the role's
  // resulting order.
  const lines = readFileSync(new URL("./testdata/etcd-3.7.4-grants.txt", import.meta.url), "utf8");
  for (const line of lines.trim().split("\n")) {
    const [keys = "", order] = line.split(" ");
    let permissions: Granted[] = [];
    for (const [at, key] of [...keys].entries()) {
      permissions = addSorted(permissions, { key, at }, (a, b) => a.key < b.key);
    }
    assert.equal(permissions.map(({ at }) => at).join(), order, keys);
  }
});
