/** Another client, whose small puts, gets and lease renewals must all succeed. */
import assert from "node:assert/strict";
import { setTimeout as delay } from "node:timers/promises";
import type { ClusterMember } from "../../../../framework/cluster/member.ts";
import { GrpcClient } from "../../../../framework/grpc-client.ts";
import { TestClient } from "../../../../framework/test-client.ts";
import { sharedLease } from "../fixture.ts";

const pauseMs = 20;

/** Runs `work` beside a client of each member. @throws Error if `work` fails, or else if a small call has. */
export async function withBystanders(
  members: readonly ClusterMember[],
  work: () => Promise<void>,
): Promise<void> {
  const stop = new AbortController();
  const clients = members.map((member) => callUntil(stop.signal, member));
  await work().finally(() => stop.abort());

  const failures = (await Promise.all(clients)).flat();
  assert.ok(
    failures.length === 0,
    `${failures.length} small calls have failed:\n${[...new Set(failures)].join("\n")}`,
  );
}

/** Resolves to a description of each failed call. */
async function callUntil(stop: AbortSignal, { name, url }: ClusterMember): Promise<string[]> {
  const client = new TestClient(new GrpcClient(url));
  const key = `bystander/${name}`;
  let writtenCount = 0;

  const steps = {
    "a put and its get": async () => {
      writtenCount++;
      await client.put(key, String(writtenCount));
      assert.equal(await client.get(key), String(writtenCount));
    },
    "a renewal": async () => assert.ok((await client.renew(sharedLease)) > 0, "the lease is gone"),
  };

  const failures: string[] = [];
  do {
    for (const [what, step] of Object.entries(steps))
      await step().catch(({ message }: Error) => failures.push(`${what} on ${name}: ${message}`));
    await delay(pauseMs);
  } while (!stop.aborted);

  client.close();
  return failures;
}
