/**
 * `npm run suite -- admission`: three members with `--memory-limit 128MiB` and authentication. While each
 * pattern runs against the leader, and then all of them together, no call of a well-behaved client fails,
 * anonymous memory stays below the limit, the leader does not change, and no lease is lost. Latency depends
 * on the host, so it is only printed: `npm run bench -- --only abuse` compares it with etcd's.
 * All patterns together keep a core busy, so calls time out unless the host has one to spare.
 */

import assert from "node:assert/strict";
import { Report } from "../../framework/report.ts";
import { select } from "../../framework/select.ts";
import { setUpSuite } from "../../framework/suite.ts";
import { MiB } from "../load/memory/peak.ts";
import { patterns } from "./patterns.ts";
import { attackOf, combinedAttack, type Load, memoryLimitMiB, TrialCluster } from "./trial.ts";

const names = Object.keys(patterns);
const { binary, dir, options } = setUpSuite(
  "admission",
  {
    seconds: { type: "string", default: "20" },
    only: { type: "string" },
  },
  `  --seconds N      the duration of each check, once all connections have been opened (default: 20)
  --only REGEX     the groups that match: each/PATTERN runs one pattern, and all runs them together.
                   Patterns: ${names.join(", ")}`,
);
const groups = select([...names.map((name) => `each/${name}`), "all"], options.only);
const report = new Report({ prefix: "admission" });
const durationMs = Number(options.seconds) * 1000;
const cluster = await TrialCluster.start(binary, dir, [`--memory-limit=${memoryLimitMiB}MiB`]);

async function check(load: Load): Promise<void> {
  const outcome = await cluster.run(load, durationMs);
  const { failures, hasLeaderChanged, peakBytes, p99Ms, slowestMs } = outcome;
  const slowest = Object.entries(slowestMs).map(([name, ms]) => `${name} ${Math.round(ms)} ms`);
  console.log(
    `peak ${Math.ceil(peakBytes / MiB)} MiB; p99 ${p99Ms.toFixed(1)} ms; slowest ${slowest.join(", ")}`,
  );

  assert.ok(peakBytes < memoryLimitMiB * MiB, "anonymous memory exceeds the limit");
  assert.ok(!hasLeaderChanged, "the leader has changed");
  assert.ok(failures.length === 0, [...new Set(failures)].join("\n"));
}

for (const group of groups) {
  const name = group.replace("each/", "");
  await report.check(
    name,
    () => check(name === "all" ? combinedAttack : attackOf([name])),
    durationMs + 120_000,
  );
}
await cluster.close();
report.finish();
process.exit();
