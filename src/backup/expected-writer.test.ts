import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Config } from "../config/config.ts";
import { readCatalog } from "./catalog.ts";
import { expectedWriterOf } from "./expected-writer.ts";
import { planAutomaticRestore } from "./plan-restore.ts";
import { link, TestBackup } from "./testing/test-backup.ts";

/** Plans a restore of a history that `m1` has started and `m4` has continued. */
async function plan(names: string[], initialClusterToken = "etcd-cluster") {
  const initialCluster = names.map((name) => `${name}=http://${name}:2380`).join();
  const writer = expectedWriterOf({ name: names[0], initialCluster, initialClusterToken } as Config);
  const { tokenDigest } = writer;

  const backup = new TestBackup();
  const first = backup.timeline({ memberName: "m1", tokenDigest }, "snapshot 10", "entries 11-20");
  backup.timeline({ memberName: "m4", tokenDigest, parent: link(first, 20) }, "entries 21-30");
  return planAutomaticRestore(await readCatalog(backup.target), "target", writer).chain.to.index;
}

describe("an automatic restore", () => {
  it("with the default token takes a history that a listed member has written", async () => {
    for (const names of [["m4"], ["m1"], ["m2", "m1"]]) assert.equal(await plan(names), 30);
  });

  it("with the default token leaves the history of another name, and names both ways out", async () => {
    await assert.rejects(
      plan(["m2"]),
      /by m4.*, not by m2: .*its own --backup-to.*that --name, or restore by hand/,
    );
  });

  it("with a token of its own accepts any name", async () => {
    assert.equal(await plan(["m2"], "site-7"), 30);
  });
});
