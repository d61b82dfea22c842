import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  addressesInHosts,
  namesInHosts,
  parseResolvConf,
  prefersDns,
  reverseName,
  searchList,
} from "./resolver-files.ts";

const parse = (...lines: string[]) => parseResolvConf(lines.join("\n"), "node1");

describe("resolv.conf", () => {
  it("has Go's defaults", () => {
    assert.deepEqual(parse(), {
      servers: [
        { address: "127.0.0.1", port: 53 },
        { address: "::1", port: 53 },
      ],
      search: [],
      ndots: 1,
      timeoutMs: 5000,
      attempts: 2,
      rotates: false,
      isSequential: false,
      usesTcp: false,
    });
  });

  it("takes the first three valid servers", () => {
    const listed = ["dns.example", "10.0.0.1 # office", "fe80::1%eth0", "10.0.0.3\r", "10.0.0.4"];
    const { servers } = parse("# nameserver 10.0.0.9", ...listed.map((text) => `nameserver ${text}`));
    assert.deepEqual(
      servers.map(({ address }) => address),
      ["10.0.0.1", "fe80::1%eth0", "10.0.0.3"],
    );
  });

  it("takes the search domains from the last search or domain line, or else from the host name", () => {
    assert.deepEqual(parse("search a b.", "domain c d").search, ["c."]);
    assert.deepEqual(parse("domain c", "search a . b.").search, ["a.", "b."]);
    assert.deepEqual(parseResolvConf("search .", "node1.lan.example").search, ["lan.example."]);
  });

  it("limits the options to their ranges", () => {
    const config = parse(
      "options ndots:2 rotate use-vc",
      "options ndots:99 timeout:0 attempts:x single-request",
    );
    assert.deepEqual(config, {
      ...parse(),
      ndots: 15,
      timeoutMs: 1000,
      attempts: 1,
      rotates: true,
      isSequential: true,
      usesTcp: true,
    });
  });
});

describe("searchList", () => {
  const config = parse("search a b", "options ndots:2");

  it("tries a name with enough dots first, and any other last", () => {
    assert.deepEqual(searchList("x.y.z", config), ["x.y.z.", "x.y.z.a.", "x.y.z.b."]);
    assert.deepEqual(searchList("stack_x.y", config), ["stack_x.y.a.", "stack_x.y.b.", "stack_x.y."]);
  });

  it("does not extend a fully qualified name", () => {
    assert.deepEqual(searchList("x.", config), ["x."]);
  });

  it("omits invalid names", () => {
    const tooLong = Array(5).fill("x".repeat(60)).join(".");
    for (const name of ["", ".", "a..b", "a b", "10.0.0.256", "x".repeat(64), tooLong]) {
      assert.deepEqual(searchList(name, config), [], name);
    }
  });
});

describe("the hosts file", () => {
  const hosts = [
    "10.0.0.1\tNode1 node1.example. # node2",
    "# 10.0.0.2 node2",
    "10.0.0.11 node11",
    "nonsense node1",
    "fd00:0::1 node1",
  ].join("\r\n");

  it("matches complete names, in any case and with or without a trailing dot", () => {
    assert.deepEqual(addressesInHosts(hosts, "NODE1."), ["10.0.0.1", "fd00:0::1"]);
    assert.deepEqual(addressesInHosts(hosts, "node1.example"), ["10.0.0.1"]);
    for (const name of ["node2", "node", ""]) assert.deepEqual(addressesInHosts(hosts, name), [], name);
  });

  it("matches an address in any spelling", () => {
    assert.deepEqual(namesInHosts(hosts, "10.0.0.1"), ["node1", "node1.example."]);
    assert.deepEqual(namesInHosts(hosts, "FD00::0001"), ["node1"]);
    assert.deepEqual(namesInHosts(hosts, "10.0.0.2"), []);
  });

  it("comes first unless nsswitch.conf lists it after DNS", () => {
    assert.equal(prefersDns(""), false);
    assert.equal(prefersDns("hosts: files mdns4_minimal [NOTFOUND=return] dns"), false);
    assert.equal(prefersDns("passwd: files\nhosts:\tdns files\n"), true);
  });
});

it("reverseName spells both address families", () => {
  assert.equal(reverseName("10.1.2.3"), "3.2.1.10.in-addr.arpa.");
  assert.equal(reverseName("fe80::a1%eth0"), `1.a.${"0.".repeat(26)}0.8.e.f.ip6.arpa.`);
});
