/** A leader that is cut off from its peers steps down without learning of a successor. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { errors } from "../../../src/codec/errors/table.ts";
import type { LeaseId, MemberId } from "../../../src/lib/ids.ts";
import { electionTimeoutMs, requestTimeoutMs } from "../../../src/replication/log.ts";
import { testSettings } from "../../framework/test-server.ts";
import { raftLog } from "./clusters.ts";

describe("an isolated leader", () => {
  it("fails a pending renewal within one request timeout after it steps down", async () => {
    const isolated = new Set<MemberId>();
    const { members, until } = await raftLog({ isolated });
    const { cluster, clock, leases } = members[0].server;

    isolated.add(cluster.localId);
    const startMs = clock.monotonicMs();
    const renewal = new Promise((resolve, reject) => {
      leases.keepAlive(1n as LeaseId, (error, ttlSeconds) => (error ? reject(error) : resolve(ttlSeconds)));
    });
    await assert.rejects(until(renewal), { message: errors.noLeader.text });

    const elapsedMs = clock.monotonicMs() - startMs;
    const stepDownMsMax = 2 * electionTimeoutMs(testSettings) + testSettings.tickMs;
    assert.ok(elapsedMs <= stepDownMsMax + requestTimeoutMs(testSettings), `failed after ${elapsedMs} ms`);
  });
});
