/** Tests `ctl status` with the endpoints of servers that have the same cluster and member IDs. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { afterEach, describe, it } from "node:test";
import { Client } from "../../../src/client/client.ts";
import { checkCluster } from "../../../src/client/methods/admin.ts";
import { ctl } from "../../../src/cmd/etcdctl/testing/run-ctl.ts";
import { encode } from "../../../src/codec/messages.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import type { GrpcHandler } from "../../../src/transport/grpc.ts";
import { TestServer } from "../../../src/transport/testing/test-server.ts";
import { freePort } from "../../framework/ports.ts";
import { scratchDir } from "../../framework/scratch.ts";
import type { ServerProcess } from "../../framework/server-process.ts";
import { startFromSource } from "../../framework/source-server.ts";

const freeUrl = async (): Promise<string> => `http://127.0.0.1:${await freePort()}`;
const portOf = (url: string): number => Number(new URL(url).port);

const run = (endpoints: readonly string[], ...words: string[]) =>
  ctl([...words, "--endpoints", endpoints.join(), "--command-timeout=1m"]);

describe("ctl status", () => {
  const root = scratchDir("status-endpoints", {});
  const servers: ServerProcess[] = [];
  afterEach(() => Promise.all(servers.splice(0).map((server) => server.stop(5_000))));

  /** Starts a member that listens on two client URLs, and resolves with them. */
  async function start(name: string, flags: readonly string[]): Promise<[string, string]> {
    const urls: [string, string] = [await freeUrl(), await freeUrl()];
    const dir = join(root, String(portOf(urls[0])));
    const baseFlags = [
      `--name=${name}`,
      `--data-dir=${join(dir, "data")}`,
      `--listen-client-urls=${urls.join()}`,
    ];
    servers.push(await startFromSource({ dir, clientPort: portOf(urls[0]), baseFlags, flags }));
    return urls;
  }

  it("fails for two single members that advertise the same, but not for two URLs of one", async () => {
    const advertised = `--advertise-client-urls=${await freeUrl()}`;
    const startSingle = async () => start("edge", [advertised, `--listen-peer-urls=${await freeUrl()}`]);
    const [first, second] = [await startSingle(), await startSingle()];
    assert.equal((await run(first, "status", "--wait=1m")).status, 0);
    assert.equal((await run(second, "status", "--wait=1m")).status, 0);

    const { status, out, err } = await run([first[0], second[0]], "status");
    assert.equal(status, 1);
    assert.match(out, new RegExp(`^${second[0]}: serves another cluster`, "m"));
    assert.match(err, /^Error: 1 problem\. The endpoints are not one cluster\.$/m);
  });

  it("lists the problems of the other cluster, in either order", async () => {
    const startSingle = async (...flags: string[]) =>
      start("edge", [
        `--advertise-client-urls=${await freeUrl()}`,
        `--listen-peer-urls=${await freeUrl()}`,
        ...flags,
      ]);
    const [[good], [full]] = [await startSingle(), await startSingle("--quota-backend-bytes=1048576")];
    const isFull = async () => (await run([full], "put", "key", "x".repeat(400_000))).status !== 0;
    await eventually("the quota is exceeded", isFull);
    await eventually("the alarm is a problem", async () =>
      /NOSPACE|quota/.test((await run([full], "status")).out),
    );

    for (const endpoints of [
      [good, full],
      [full, good],
    ]) {
      const { status, out } = await run(endpoints, "status");
      assert.equal(status, 1);
      assert.match(out, /^edge.*: .*(NOSPACE|quota)/m);
    }
  });

  it("fails for different members of two clusters with the same IDs", async () => {
    // The members of the second cluster take over the peer URLs of the first, so both cannot run together.
    // A relay keeps a reply of the first.
    const peers = [await freeUrl(), await freeUrl(), await freeUrl()];
    const initialCluster = peers.map((url, at) => `m${at}=${url}`).join();
    const startMember = async (url: string, at: number) =>
      start(`m${at}`, [
        `--advertise-client-urls=${await freeUrl()}`,
        `--listen-peer-urls=${url}`,
        `--initial-advertise-peer-urls=${url}`,
        `--initial-cluster=${initialCluster}`,
      ]);

    const first = (await Promise.all(peers.map(startMember))).flat();
    const healthy = await run(first, "status", "--wait=1m");
    assert.match(healthy.out, /^No problems\. Any one member may stop\.$/m);

    const relay = await recordedMember(first[0]!);
    try {
      await Promise.all(servers.splice(0).map((server) => server.stop(5_000)));
      const second = await Promise.all(peers.map(startMember));
      assert.equal((await run(second.flat(), "status", "--wait=1m")).status, 0);

      const { status, out } = await run([`127.0.0.1:${relay.port}`, second[1]![0]], "status", "-w", "json");
      const { mayStopOne, otherClusters } = JSON.parse(out);
      assert.deepEqual([status, mayStopOne, otherClusters.length], [1, false, 1]);
    } finally {
      await relay.stop();
    }
  });
});

/** Starts a server that repeats what the member at `endpoint` reports now. */
async function recordedMember(endpoint: string): Promise<TestServer> {
  const client = new Client({ endpoints: [endpoint] });
  const state = await client.unary(checkCluster, {}, { timeoutMs: 60_000 }).finally(() => client.close());
  const handler: GrpcHandler = {
    kind: "single",
    onRequest: (call) => call.respond(encode("ClusterStateResponse", state)),
  };
  return TestServer.start({ routes: new Map([["/etclitepb.Admin/CheckCluster", handler]]) });
}
