/** Measures the throughput of lease grants, both alone and alternating with keepalives. */
import { create, toBinary } from "@bufbuild/protobuf";
import { LeaseGrantRequestSchema } from "../src/gen/etcdserverpb/rpc_pb.ts";
import { httpGet, postJson } from "../test/support/http.ts";
import type { ServerProcess } from "../test/support/server-process.ts";
import { type Context, orderForRound, withServer } from "./context.ts";
import { h2load } from "./h2load.ts";

const load = { connections: 10, streams: 100 };
const requests = 60_000;

/**
 * h2load sends the same message to both methods. Field 1 is the TTL in a grant and the lease ID in a
 * keepalive. Each grant therefore creates a lease with this TTL in seconds, and each keepalive renews the
 * lease with this ID, which is created beforehand.
 */
const ttlAndLease = 5_000n;
const message = toBinary(LeaseGrantRequestSchema, create(LeaseGrantRequestSchema, { TTL: ttlAndLease }));
const grant = "/etcdserverpb.Lease/LeaseGrant";
const keepAlive = "/etcdserverpb.Lease/LeaseKeepAlive";

export async function leases(context: Context): Promise<void> {
  for (let round = 0; round < context.rounds; round++) {
    for (const subject of orderForRound(context, round)) {
      await withServer(context, subject, async (server, dir) => {
        const lease = String(ttlAndLease);
        await postJson(server.clientPort, "/v3/lease/grant", { ID: lease, TTL: lease });
        const count = Math.round(requests * context.scale);
        const add = (title: string, value: number) =>
          context.results.add({ title, unit: "1/s", goal: { ratioMin: 2.5 } }, subject.name, value);
        await run(server, dir, 2_000, [grant, keepAlive]);
        add("lease grants, 10 x 100", await run(server, dir, count, [grant]));
        add(
          "alternating lease grants and keepalives, 10 x 100",
          await run(server, dir, count, [grant, keepAlive]),
        );
      });
    }
  }
}

/** Returns requests per second, after verifying that every request granted or renewed a lease. */
async function run(server: ServerProcess, dir: string, count: number, path: readonly string[]) {
  const before = await leaseOperationCount(server);
  const result = await h2load({ url: server.url, path, message, requests: count, ...load, dir });
  const applied = (await leaseOperationCount(server)) - before;
  if (applied !== count) throw new Error(`${count} requests granted or renewed ${applied} leases`);
  return result.perSecond;
}

async function leaseOperationCount(server: ServerProcess): Promise<number> {
  const { body } = await httpGet(server.clientPort, "/metrics");
  const counts = body.matchAll(/^etcd_debugging_lease_(?:granted|renewed)_total (\S+)/gm);
  return [...counts].reduce((sum, [, count]) => sum + Number(count), 0);
}
