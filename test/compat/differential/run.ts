/**
 * `npm run suite -- differential`: sends the same random gRPC calls to etcd and to the compiled binary, each
 * a single-member cluster. All responses must match, including errors, headers and watch events, byte for
 * byte wherever etcd is deterministic.
 */

import { appendFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { fromBinary } from "@bufbuild/protobuf";
import * as rpc from "../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import { Random, seedFrom } from "../../framework/random.ts";
import { keepScratchDirs } from "../../framework/scratch.ts";
import { select } from "../../framework/select.ts";
import { setUpSuite } from "../../framework/suite.ts";
import { tool } from "../../framework/tools.ts";
import { RandomAuth } from "./auth.ts";
import { comparable, difference } from "./comparable.ts";
import { ComparedServers, type Outcome, type Two } from "./compared-servers.ts";
import { withoutKeysOnlyLeases } from "./keys-only.ts";
import { LargeValues } from "./large.ts";
import { type Call, call, electionLease, numbered, RandomRequests } from "./requests.ts";
import { runThresholds } from "./thresholds/threshold-run.ts";
import { RandomWatches } from "./watches.ts";

const { options, binary, dir } = setUpSuite(
  "differential",
  {
    etcd: { type: "string" },
    only: { type: "string" },
    seed: { type: "string" },
    calls: { type: "string", default: "1500" },
    minutes: { type: "string", default: "1" },
  },
  `  --etcd PATH     the etcd to compare with (default: built from test/tools/etcd)
  --only REGEX    the groups that match: calls (the default), or thresholds, which aims at the thresholds of
                  the storage format, with faults
  --minutes N     keep starting fresh server pairs for this long (default: 1)
  --calls N       calls per server pair (default: 1500)
  --seed N        seed of the first pair; incremented for each further pair`,
);

const groups = select(["calls", "thresholds"], options.only, ["calls"]);

const binaries = { etcd: options.etcd ?? (await tool("etcd")), etclite: binary };
const finalChecks = [
  call("KV/Range", rpc.RangeRequestSchema, { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) }),
  call("Lease/LeaseLeases", rpc.LeaseLeasesRequestSchema, {}),
  call("Maintenance/HashKV", rpc.HashKVRequestSchema, {}),
  call("Maintenance/Alarm", rpc.AlarmRequestSchema, {}),
];
/** Clears all alarms, because a member with an active alarm is unhealthy after a restart. */
const disarms = () =>
  [0n, 5n].flatMap((memberID) =>
    [1, 9].map((alarm) =>
      call("Maintenance/Alarm", rpc.AlarmRequestSchema, {
        action: rpc.AlarmRequest_AlarmAction.DEACTIVATE,
        memberID,
        alarm: numbered<rpc.AlarmType>(alarm),
      }),
    ),
  );
const tally = new Map<string, number>();

function countOutcome(outcome: string): void {
  tally.set(outcome, (tally.get(outcome) ?? 0) + 1);
}

/** Updates the generator's state from etcd's response. */
function learn(requests: RandomRequests, sent: Call, response: Outcome): void {
  const state = requests.state;
  const [bytes] = response.responses;
  if (response.code !== 0 || bytes === undefined) return;
  if (/KV\/(Put|DeleteRange|Txn)$|LeaseRevoke$/.test(sent.path))
    // Every response has its header as the first field, so any response schema can decode it.
    state.revision = fromBinary(rpc.CompactionResponseSchema, bytes).header!.revision;
  const [message] = sent.messages;
  if (message === undefined) return;
  if (sent.path.endsWith("KV/Compact"))
    state.compacted = fromBinary(rpc.CompactionRequestSchema, message).revision;
  if (sent.path.endsWith("/LeaseGrant")) {
    const { ID } = fromBinary(rpc.LeaseGrantResponseSchema, bytes);
    if (ID !== electionLease) state.leases.add(ID);
  }
  if (sent.path.endsWith("/LeaseRevoke"))
    state.leases.delete(fromBinary(rpc.LeaseRevokeRequestSchema, message).ID);
}

/**
 * HashKV at the revision of a compaction changes when that compaction finishes in the background: from then
 * on the response is the hash taken during the compaction. The call is repeated for this long until both
 * servers have reached that state.
 */
const compactionMsMax = 5000;

async function compare(pair: ComparedServers, sent: Call, tokens?: Two<string>): Promise<Outcome> {
  const deadlineMs = performance.now() + (sent.path.endsWith("/HashKV") ? compactionMsMax : 0);
  for (;;) {
    const [etcd, complete] = await pair.send(sent.path, sent.messages, tokens);
    const actual = withoutKeysOnlyLeases(sent, complete);
    if (performance.now() >= deadlineMs || difference(sent.path, etcd, actual) === undefined)
      return same(sent, etcd, actual);
    await delay(20);
  }
}

function same(sent: Call, etcd: Outcome, actual: Outcome): Outcome {
  countOutcome(`${sent.path} ${etcd.code} ${etcd.message}`);
  const found = difference(sent.path, etcd, actual);
  if (found !== undefined) throw new Error(`${sent.text}\n${found}`);
  return etcd;
}

async function oneSeed(seed: number, count: number): Promise<void> {
  const random = new Random(seed);
  const pair = await ComparedServers.start({ ...binaries, dir: join(dir, String(seed)) });
  const requests = new RandomRequests(random);
  const watches = new RandomWatches(random, requests, pair);
  let at = 0;
  try {
    for (; at < count; at++) {
      if (random.chance(0.06)) await watches.step();
      const sent = requests.next();
      const response = await compare(pair, sent);
      appendFileSync(
        join(dir, String(seed), "calls"),
        `${at} ${sent.text}\n${comparable(sent.path, response)}\n`,
      );
      learn(requests, sent, response);
      await watches.settle();
    }
    for (const sent of finalChecks) await compare(pair, sent);
    watches.closeAll();
    for (const sent of disarms()) await compare(pair, sent);
    const large = new LargeValues(random, pair, async (sent) =>
      learn(requests, sent, await compare(pair, sent)),
    );
    await large.run(requests.state.revision);
    at = await withAuth(pair, random, requests, (sent, response) => {
      appendFileSync(join(dir, String(seed), "calls"), `${sent.text}\n${comparable(sent.path, response)}\n`);
      learn(requests, sent, response);
    });
    for (const sent of disarms()) await compare(pair, sent);
    await pair.restart();
    for (const sent of finalChecks) await compare(pair, sent);
  } catch (error) {
    const ended = pair.ended();
    throw new Error(
      `seed ${seed}, call ${at}: ${(error as Error).message}${ended === undefined ? "" : `\n${ended}`}`,
    );
  } finally {
    await pair.stop().catch(() => undefined);
  }
}

/**
 * Compares keys-only ranges with those of etcd 3.6, including their leases, while random calls change the
 * keys and leases.
 */
async function keysOnlySeed(seed: number, count: number): Promise<void> {
  const etcd36 = await tool("etcd-3.6");
  const pair = await ComparedServers.start({
    etcd: etcd36,
    etclite: binary,
    dir: join(dir, `${seed}-keys-only`),
  });
  const requests = new RandomRequests(new Random(seed));
  const compareExactly = async (sent: Call) => same(sent, ...(await pair.send(sent.path, sent.messages)));
  try {
    for (let at = 0; at < count; at++) {
      const sent = requests.next();
      if (!/\/(Put|DeleteRange|Txn|LeaseGrant|LeaseRevoke)$/.test(sent.path)) continue;

      // If a put has both faults, 3.6 reports the key and 3.7 the lease. The comparison with 3.7 covers that.
      const [etcd, actual] = await pair.send(sent.path, sent.messages);
      const hasBothFaults =
        etcd.message.endsWith("key not found") && actual.message.endsWith("lease not found");
      if (!hasBothFaults) learn(requests, sent, same(sent, etcd, actual));

      await compareExactly(call("KV/Range", rpc.RangeRequestSchema, { ...requests.range(), keysOnly: true }));
    }
  } catch (error) {
    throw new Error(`seed ${seed}, with etcd 3.6: ${(error as Error).message}\n${pair.ended() ?? ""}`);
  } finally {
    await pair.stop().catch(() => undefined);
  }
}

/** Sends a quarter as many calls with authentication enabled, then disables it. */
async function withAuth(
  pair: ComparedServers,
  random: Random,
  requests: RandomRequests,
  onResponse: (sent: Call, response: Outcome) => void,
): Promise<number> {
  const auth = new RandomAuth(random, requests);
  for (const sent of RandomAuth.setupCalls) onResponse(sent, await compare(pair, sent));
  const login = async (name: string, password: string) => {
    const [etcd, etclite] = await auth.authenticate(pair, name, password);
    const path = "/etcdserverpb.Auth/Authenticate";
    same({ path, messages: [], text: `${path} ${name} ${password}` }, etcd, etclite);
  };
  await login("root", "p");
  const count = Number(options.calls) / 4;
  for (let i = 0; i < count; i++) {
    if (random.chance(0.1)) await login(...auth.login());
    const sent = auth.next();
    onResponse(sent, await compare(pair, sent, auth.token()));
  }
  await login("root", "p");
  const off = call("Auth/AuthDisable", rpc.AuthDisableRequestSchema, {});
  onResponse(off, await compare(pair, off, auth.latest));
  return count;
}

const untilMs = performance.now() + Number(options.minutes) * 60_000;
let seed = seedFrom(options.seed);
let seeds = 0;
let failures = 0;
do {
  try {
    if (groups.includes("thresholds")) {
      await runThresholds(seed, { ...binaries, dir: join(dir, String(seed)) }, countOutcome);
    }
    if (groups.includes("calls")) {
      await oneSeed(seed, Number(options.calls));
      await keysOnlySeed(seed, Number(options.calls));
    }
  } catch (error) {
    failures++;
    keepScratchDirs();
    console.log(`FAIL ${(error as Error).message}`);
  }
  seed = (seed + 1) >>> 0;
  seeds++;
} while (performance.now() < untilMs && failures < 5);
const calls = [...tally.values()].reduce((sum, count) => sum + count, 0);
for (const [outcome, count] of [...tally].sort()) console.log(String(count).padStart(7), outcome);
console.log(`${seeds} seeds, ${calls} calls, ${failures} seeds failed`);
process.exit(failures === 0 ? 0 : 1);
