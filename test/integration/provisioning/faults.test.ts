/** Reading without RangeStream, and writing when a response is lost. */
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { Client } from "../../../src/client/client.ts";
import { ClusterConnection } from "../../../src/provision/cluster/connection.ts";
import { planKeys } from "../../../src/provision/cluster/plan-keys.ts";
import { prefixRange, readRange } from "../../../src/provision/cluster/read-range.ts";
import { writeBatch } from "../../../src/provision/cluster/transactions.ts";
import { readObject } from "../../../src/provision/file/read-files.ts";
import type { Cluster } from "../../framework/cluster/cluster.ts";
import { Ctl, entries, startCluster, timeout } from "./site.ts";

/** Calls a streaming method that no server has, which is what RangeStream is to etcd 3.6. */
class ClientOfOldServer extends Client {
  override serverStream: Client["serverStream"] = (method, ...rest) =>
    super.serverStream({ ...method, path: `${method.path}Absent` }, ...rest);
}

describe("a connection", { timeout }, () => {
  let cluster: Cluster;
  let client: Client;
  let connection: ClusterConnection;
  before(async () => {
    cluster = await startCluster(1);
    client = new ClientOfOldServer({ endpoints: cluster.urls, maxReceiveBytes: 100_000 });
    connection = new ClusterConnection(client, 20_000);
  });
  after(() => {
    client.close();
    return cluster.close();
  });

  it("reads a range in pages, which shrink for larger values", async () => {
    const keys = [...entries("/r/a", 500), ...entries("/r/b", 20, "x".repeat(60_000))];
    await Ctl.of(cluster).import(keys);

    const read = [];
    for await (const { kvs } of readRange(connection, prefixRange(Buffer.from("/r/")), 0n)) read.push(...kvs);
    const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString();
    assert.deepEqual(
      read.map(({ key, value }) => ({ key: text(key), value: text(value) })),
      keys,
    );
  });

  it("recognizes its own transaction when it sends it again", async () => {
    const ctl = Ctl.of(cluster);
    await ctl.run("put /w/old 1");
    const { changes } = await planKeys(
      connection,
      readObject("file", entries("/w/", 2, ""), {}).keys,
      ["/w/"],
      () => {},
    );
    const start = await ctl.revision();

    await writeBatch(connection, changes);
    await writeBatch(connection, changes);
    assert.equal(await ctl.revision(), start + 1);
  });
});
