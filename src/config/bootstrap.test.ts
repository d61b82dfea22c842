import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { HostNames } from "../lib/host-names.ts";
import { silentLogger } from "../lib/testing/silent-logger.ts";
import {
  checkExistingCluster,
  checkNewCluster,
  formatInitialCluster,
  parseInitialCluster,
} from "./bootstrap.ts";
import { configFromObject, type SettingsInput } from "./from-object.ts";

const addresses: Readonly<Record<string, string>> = {
  a: "10.0.0.1",
  alias: "10.0.0.1",
  b: "10.0.0.2",
  six: "fd00::1",
};

/** Uses a fake clock, so that retries take no real time. */
function names(): HostNames {
  let nowMs = 0;
  return new HostNames({
    lookup: async (hostname) => {
      const address = addresses[hostname];
      if (address === undefined) throw new Error(`lookup ${hostname}: no such host`);
      return [{ address }];
    },
    logger: silentLogger,
    time: {
      monotonicMs: () => nowMs,
      sleep: async (ms) => {
        nowMs += ms;
      },
    },
  });
}

const config = (input: SettingsInput) =>
  configFromObject({ name: "m", initialAdvertisePeerUrls: "http://127.0.0.1:1", ...input });

describe("--initial-cluster", () => {
  it("groups URLs by member name", () => {
    const cluster = parseInitialCluster("b=http://b:1,a=http://a:2,,a=http://a:1");
    assert.deepEqual([...cluster.keys()].sort(), ["a", "b"]);
    assert.equal(formatInitialCluster(cluster), "a=http://a:1,a=http://a:2,b=http://b:1");
  });

  it("is rejected with etcd's message", () => {
    const message = "error setting up initial cluster: URL scheme must be http, https, unix, or unixs: ";
    assert.throws(() => parseInitialCluster("a=bad"), { name: "ConfigError", message: `${message}bad` });
    assert.throws(() => parseInitialCluster("a"), { message });
  });
});

describe("a new cluster", () => {
  it("must list this member with its advertised URLs", async () => {
    const cluster = await checkNewCluster(
      config({ initialCluster: "m=http://127.0.0.1:1,n=http://b:1" }),
      names(),
    );
    assert.equal(cluster.size, 2);
  });

  it("may use other names for the same host", async () => {
    const input = { initialAdvertisePeerUrls: "http://alias:1", initialCluster: "m=http://a:1" };
    await checkNewCluster(config(input), names());
    const six = { initialAdvertisePeerUrls: "http://[fd00::1]:1", initialCluster: "m=http://six:1" };
    await checkNewCluster(config(six), names());
    const upper = { initialAdvertisePeerUrls: "http://NOWHERE:1", initialCluster: "m=http://nowhere:1" };
    await checkNewCluster(config(upper), names());
  });

  // The messages of etcd 3.7.4.
  const rejected: [SettingsInput, string][] = [
    [
      { initialCluster: "n=http://127.0.0.1:1" },
      'couldn\'t find local name "m" in the initial cluster configuration',
    ],
    [{ initialCluster: "" }, 'couldn\'t find local name "m" in the initial cluster configuration'],
    [
      { initialCluster: "m=http://127.0.0.1:2" },
      "--initial-cluster has m=http://127.0.0.1:2 but missing from --initial-advertise-peer-urls=http://127.0.0.1:1 " +
        '(resolved urls: "http://127.0.0.1:1" != "http://127.0.0.1:2")',
    ],
    [
      { initialCluster: "m=http://127.0.0.1:1,m=http://127.0.0.1:2" },
      "--initial-cluster has m=http://127.0.0.1:2 but missing from --initial-advertise-peer-urls=http://127.0.0.1:1 " +
        '(len(["http://127.0.0.1:1"]) != len(["http://127.0.0.1:1" "http://127.0.0.1:2"]))',
    ],
    [
      { initialCluster: "m=http://127.0.0.1:1,n=http://127.0.0.1:1" },
      "initial cluster m=http://127.0.0.1:1,n=http://127.0.0.1:1 has duplicate url",
    ],
    [
      {
        initialCluster: "m=http://127.0.0.1:1",
        initialAdvertisePeerUrls: "http://127.0.0.1:1,http://127.0.0.1:2",
      },
      "--initial-advertise-peer-urls has http://127.0.0.1:2 but missing from " +
        "--initial-cluster=m=http://127.0.0.1:1,m=http://127.0.0.1:2",
    ],
    [
      { initialCluster: "m=http://nowhere:1" },
      "--initial-cluster has m=http://nowhere:1 but missing from --initial-advertise-peer-urls=http://127.0.0.1:1 " +
        '(failed to resolve "http://nowhere:1" (lookup nowhere: no such host))',
    ],
  ];
  for (const [input, message] of rejected) {
    it(`is rejected for ${JSON.stringify(input)}`, async () => {
      await assert.rejects(checkNewCluster(config(input), names()), { name: "ConfigError", message });
    });
  }
});

describe("an existing cluster", () => {
  it("may list this member with other URLs", () => {
    assert.equal(checkExistingCluster(config({ initialCluster: "m=http://a:9,n=http://b:1" })).size, 2);
  });

  it("must list this member's name and no duplicate URLs", () => {
    assert.throws(
      () => checkExistingCluster(config({ initialCluster: "n=http://a:1" })),
      /couldn't find local name "m"/,
    );
    assert.throws(
      () => checkExistingCluster(config({ initialCluster: "m=http://a:1,n=http://a:1" })),
      /has duplicate url$/,
    );
  });
});
