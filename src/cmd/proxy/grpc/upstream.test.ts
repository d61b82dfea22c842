import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { Channel } from "../../../client/channel.ts";
import { EtcdError, GrpcCode } from "../../../codec/errors/etcd-error.ts";
import { metadataOf, Upstream } from "./upstream.ts";

const noopListener = { onMessage: () => true, onEnd: () => {} };

async function withUpstream(body: (upstream: Upstream) => Promise<void>): Promise<void> {
  const channel = new Channel(["127.0.0.1:1"]);
  try {
    await body(new Upstream(channel, { connectWaitMs: 50 }));
  } finally {
    channel.close();
  }
}

const hasCode = (code: GrpcCode) => (error: unknown) => error instanceof EtcdError && error.code === code;

describe("Upstream", () => {
  it("fails with Unavailable if no server is reachable, and with Canceled on abort", async () => {
    await withUpstream(async (upstream) => {
      const waiting = upstream.open("/a/B", noopListener, { metadata: [] });
      await assert.rejects(waiting, hasCode(GrpcCode.unavailable));
      const signal = AbortSignal.abort();
      await assert.rejects(
        upstream.open("/a/B", noopListener, { metadata: [], signal }),
        hasCode(GrpcCode.canceled),
      );
    });
  });

  it("limits the number and total size of calls", async () => {
    await withUpstream(async (upstream) => {
      const release = upstream.admit(512 * 1024 * 1024);
      assert.throws(() => upstream.admit(1), hasCode(GrpcCode.resourceExhausted));
      release();
      const releases = Array.from({ length: 65_536 }, () => upstream.admit(1));
      assert.throws(() => upstream.admit(1), hasCode(GrpcCode.resourceExhausted));
      for (const releaseOne of releases) releaseOne();
      assert.equal(upstream.calls, 0);
    });
  });

  it("forwards client metadata but not per-hop headers", () => {
    const entries: [string, string][] = [
      [":authority", "a"],
      ["user-agent", "someone"],
      ["grpc-accept-encoding", "gzip"],
      ["token", "t"],
      ["hasleader", "true"],
      ["trace-bin", "\x00\xff"],
    ];
    const metadata = { get: (name: string) => new Map(entries).get(name), entries: () => entries };
    assert.deepEqual(metadataOf(metadata), [
      ["token", "t"],
      ["hasleader", "true"],
      ["trace-bin", "AP8="],
    ]);
  });
});
