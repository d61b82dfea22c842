/** These tests use a fake DNS server. */
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { type FakeDns, startFakeDns } from "../../runtime/testing/fake-dns.ts";
import { discoverServers, urlOfServer } from "./client-servers.ts";

describe("discoverServers", () => {
  let dns: FakeDns;
  before(async () => {
    dns = await startFakeDns({
      "_etcd-client._tcp.both.test": [["plain.both.test", 2379]],
      "_etcd-client-ssl._tcp.both.test": [
        ["one.both.test", 2379],
        ["two.both.test", 12379],
      ],
      "_etcd-client-blue._tcp.both.test": [["blue.both.test", 1]],
    });
  });
  after(() => dns?.close());

  it("returns TLS servers before plaintext ones, ordered by priority", async () => {
    const found = await discoverServers("both.test", "", dns.resolver);
    assert.deepEqual(found.map(urlOfServer), [
      "https://one.both.test.:2379",
      "https://two.both.test.:12379",
      "http://plain.both.test.:2379",
    ]);
  });

  it("looks up the given service name", async () => {
    const found = await discoverServers("both.test", "blue", dns.resolver);
    assert.deepEqual(found.map(urlOfServer), ["http://blue.both.test.:1"]);
  });

  it("rejects with etcd's error if there are no records", async () => {
    await assert.rejects(discoverServers("none.test", "", dns.resolver), {
      message:
        `dns lookup errors: lookup _etcd-client-ssl._tcp.none.test on ${dns.server}: no such host and ` +
        `lookup _etcd-client._tcp.none.test on ${dns.server}: no such host`,
    });
  });
});
