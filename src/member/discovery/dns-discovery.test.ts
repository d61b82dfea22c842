/** Tests DNS discovery against a fake DNS server. */
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { parseEtcdUrl } from "../../lib/etcd-url.ts";
import { silentLogger } from "../../lib/testing/silent-logger.ts";
import { lookupSrv } from "../../runtime/dns/lookup-srv.ts";
import { type FakeDns, type SrvRecords, startFakeDns } from "../../runtime/testing/fake-dns.ts";
import { clusterFromDns } from "./dns-discovery.ts";

const records: SrvRecords = {
  "_etcd-server._tcp.plain.test": [
    ["one.plain.test", 2380],
    ["two.plain.test", 2380],
  ],
  "_etcd-server-ssl-blue._tcp.secure.test": [["one.secure.test", 2380]],
  "_etcd-server-ssl._tcp.wrong.test": [["one.plain.test", 2380]],
};

const addresses: Readonly<Record<string, string[]>> = {
  "one.plain.test": ["10.0.0.1"],
  "two.plain.test": ["10.0.0.2", "10.0.0.3"],
  "one.secure.test": ["10.0.1.1"],
};

describe("discovery by DNS", () => {
  let dns: FakeDns;
  before(async () => {
    dns = await startFakeDns(records);
  });
  after(() => dns?.close());

  const discover = (discoverySrv: string, discoverySrvName: string, advertised: string) =>
    clusterFromDns(
      { name: "me", discoverySrv, discoverySrvName, initialAdvertisePeerUrls: [parseEtcdUrl(advertised)] },
      {
        srv: (name) => lookupSrv(name, dns.resolver),
        host: async (name) => {
          const found = addresses[name.replace(/\.$/, "")];
          if (found === undefined) throw new Error(`lookup ${name}: no such host`);
          // DNS servers vary the order of addresses.
          return found.reverse().map((address) => ({ address }));
        },
      },
      silentLogger,
    );

  it("finds the members and identifies the local one by address", async () => {
    const cluster = await discover("plain.test", "", "http://two.plain.test:2380");
    assert.equal(cluster, "0=http://one.plain.test:2380,me=http://two.plain.test:2380");
  });

  it("queries the TLS service and applies the service name suffix", async () => {
    const cluster = await discover("secure.test", "blue", "https://one.secure.test:2380");
    assert.equal(cluster, "me=https://one.secure.test:2380");
  });

  it("reports what could not be found", async () => {
    await assert.rejects(discover("plain.test", "", "http://one.secure.test:2380"), {
      message: 'error setting up initial cluster: cannot find local etcd member "me" in SRV records',
    });
    await assert.rejects(
      discover("nowhere.test", "", "http://one.plain.test:2380"),
      /error querying DNS SRV records for _etcd-server-ssl lookup _etcd-server-ssl\._tcp\.nowhere\.test on [\d.:]+: no such host/,
    );
    await assert.rejects(
      discover("wrong.test", "", "http://one.plain.test:2380"),
      /bootstrap at https:\/\/one\.plain\.test:2380 from DNS for etcd-server-ssl has scheme mismatch/,
    );
  });
});
