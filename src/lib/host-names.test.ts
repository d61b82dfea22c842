import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { parseEtcdUrls } from "./etcd-url.ts";
import { HostNames } from "./host-names.ts";
import { recordingLogger } from "./testing/recording-logger.ts";

/** Sets up a fake DNS in which each name resolves from `fromMs` on. Time advances only through `sleep`. */
function setUp(known: Readonly<Record<string, { readonly fromMs?: number; readonly addresses: string[] }>>) {
  let nowMs = 0;
  const lookups: string[] = [];
  const logger = recordingLogger();
  const names = new HostNames({
    lookup: async (hostname) => {
      lookups.push(hostname);
      const found = known[hostname.toLowerCase()];
      if (!found || nowMs < (found.fromMs ?? 0)) throw new Error(`lookup ${hostname}: no such host`);
      return found.addresses.map((address) => ({ address }));
    },
    logger,
    time: {
      monotonicMs: () => nowMs,
      sleep: async (ms) => {
        nowMs += ms;
      },
    },
  });
  const difference = (a: string, b: string) => names.difference(parseEtcdUrls(a), parseEtcdUrls(b));
  return { difference, lookups, logger, nowMs: () => nowMs };
}

describe("a canceled comparison", () => {
  const reason = new Error("canceled");

  /** Cancels once `lookup` has been called, and returns the number of calls. */
  async function cancel(lookup: () => Promise<never>): Promise<number> {
    const stop = new AbortController();
    let calls = 0;
    const counted = () => {
      calls++;
      setImmediate(() => stop.abort(reason));
      return lookup();
    };
    const names = new HostNames({ lookup: counted, logger: recordingLogger(), signal: stop.signal });

    const compared = names.difference(parseEtcdUrls("http://a:1"), parseEtcdUrls("http://10.0.0.1:1"));
    await assert.rejects(compared, (error) => error === reason);
    return calls;
  }

  it("does not retry", async () =>
    assert.equal(await cancel(() => Promise.reject(new Error("no such host"))), 1));
  it("does not wait for a silent resolver", async () =>
    assert.equal(await cancel(() => new Promise(() => {})), 1));
});

describe("URL list comparison", () => {
  const same: [string, string][] = [
    ["http://gone:1", "http://gone:1"],
    ["http://gone:1,http://gone:2", "http://gone:2,http://gone:1"],
    ["http://Gone:1", "http://gone:01"],
    ["http://[::1]:1", "http://[0:0:0:0:0:0:0:1]:1"],
    ["http://10.0.0.1:1", "http://[::ffff:10.0.0.1]:1"],
    ["http://[fe80::1%25eth0]:1", "http://[fe80:0::1%25eth0]:1"],
    ["unix://a.sock", "unix://a.sock"],
  ];
  for (const [a, b] of same) {
    it(`matches ${a} and ${b} without a DNS lookup`, async () => {
      const { difference, lookups } = setUp({});
      assert.equal(await difference(a, b), undefined);
      assert.deepEqual(lookups, []);
    });
  }

  it("matches names that share an address, in any order", async () => {
    const { difference } = setUp({
      a: { addresses: ["10.0.0.1", "10.0.0.2"] },
      b: { addresses: ["10.0.0.3", "10.0.0.2"] },
      six: { addresses: ["fd00::1"] },
    });
    assert.equal(await difference("http://a:1", "http://10.0.0.2:1"), undefined);
    assert.equal(await difference("http://a:1", "http://b:1"), undefined);
    assert.equal(await difference("http://[fd00:0::1]:1,http://a:2", "http://b:2,http://six:1"), undefined);
  });

  it("reports mismatches with etcd's messages", async () => {
    const { difference } = setUp({ a: { addresses: ["10.0.0.1"] } });
    const resolved = (a: string, b: string) => `resolved urls: "${a}" != "${b}"`;
    assert.equal(
      await difference("http://a:1", "http://10.0.0.9:1"),
      resolved("http://10.0.0.1:1", "http://10.0.0.9:1"),
    );
    assert.equal(
      await difference("http://a:1", "https://a:1"),
      resolved("http://10.0.0.1:1", "https://10.0.0.1:1"),
    );
    assert.equal(
      await difference("http://localhost:1", "http://127.0.0.1:1"),
      resolved("http://localhost:1", "http://127.0.0.1:1"),
    );
    assert.equal(
      await difference("http://[fe80::1%25a]:1", "http://[fe80::1%25b]:1"),
      resolved("http://[fe80::1%25a]:1", "http://[fe80::1%25b]:1"),
    );
    assert.equal(
      await difference("http://a:1", "http://a:1,http://a:2"),
      'len(["http://a:1"]) != len(["http://a:1" "http://a:2"])',
    );
  });
});

describe("name resolution", () => {
  it("retries every second until the name resolves, then caches the result", async () => {
    const { difference, lookups, logger, nowMs } = setUp({
      later: { fromMs: 3_000, addresses: ["10.0.0.1"] },
    });
    for (const port of [1, 2]) {
      assert.equal(await difference(`http://later:${port}`, `http://10.0.0.1:${port}`), undefined);
    }
    assert.equal(nowMs(), 3_000);
    assert.equal(lookups.length, 4);
    assert.deepEqual(
      logger.lines.map(({ message }) => message),
      [...Array(3).fill("failed to resolve URL Host"), "resolved URL Host"],
    );
  });

  it("times out after 30 seconds in total for all names", async () => {
    const { difference, nowMs } = setUp({});
    const expected = 'failed to resolve "http://gone:1" (lookup gone: no such host)';
    assert.equal(await difference("http://gone:1", "http://10.0.0.1:1"), expected);
    assert.equal(nowMs(), 30_000);
    await difference("http://other:1", "http://10.0.0.1:1");
    assert.equal(nowMs(), 30_000);
  });
});
