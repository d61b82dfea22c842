/**
 * `npm run suite -- limits`: calls every method over every protocol with its largest request and response,
 * while another process measures the server's event-loop delay and RSS.
 */
import assert from "node:assert/strict";
import { fork } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { killOnExit } from "../../../framework/exec.ts";
import { Report } from "../../../framework/report.ts";
import { ServerProcess } from "../../../framework/server-process.ts";
import { setUpSuite } from "../../../framework/suite.ts";
import { printTable } from "../../../framework/table.ts";
import { callOf, methodNameOf, prepareRequest } from "./call.ts";
import { type Case, cases, largestTxn } from "./cases.ts";
import { Fixture, fixtureFlags, methods } from "./fixture.ts";
import { compareHostDefaults } from "./host-defaults.ts";
import type { Sample } from "./probe.ts";
import { type Protocol, protocols } from "./protocols.ts";

const { options, binary, dir } = setUpSuite(
  "limits",
  { only: { type: "string" } },
  "  --only REGEX    run only the checks whose names match",
);

const mebibyte = 1024 * 1024;
/** A delay that the request causes occurs in every attempt; one that the host causes does not. */
const attemptsMax = 3;
/**
 * How long any request may delay another client, as a share of the event loop's work for the largest
 * transaction. A slow host takes longer for both, so its speed does not decide the verdict.
 */
const delayShareMax = 0.2;
/** Also the server's memory limit, so that the host does not decide the verdict: see host-defaults.ts. */
const rssMiBMax = 1024;
const report = new Report({ filter: options.only === undefined ? undefined : new RegExp(options.only) });

await report.check(
  "with the host's defaults, large ranges take no more memory than in etcd",
  () => compareHostDefaults(binary, dir),
  1_800_000,
);

const flags = [
  ...fixtureFlags,
  "--max-txn-ops=1024",
  `--audit-log=${join(dir, "audit.log")}`,
  `--memory-limit=${rssMiBMax}MiB`,
];
const server = await ServerProcess.ready({ binary, dir, flags });
const fixture = new Fixture(server.url);
await fixture.populate();
console.log(`populated after ${Math.round(performance.now() - server.startedAt)} ms`);
const probe = fork(join(import.meta.dirname, "probe.ts"), [`${server.pid}`, `${server.clientPort}`]);
killOnExit(probe);

const referenceMs = await leastBusyMs(largestTxn, protocols[0]!);
const delayMsMax = Math.round(delayShareMax * referenceMs);
console.log(
  `${largestTxn.name} takes ${Math.round(referenceMs)} ms here, so a delay may last ${delayMsMax} ms`,
);

const rows: string[][] = [];
for (const testCase of cases) {
  const cells = new Map<Protocol, string>();
  for (const protocol of protocols.filter(({ serves }) => serves(methods.get(methodNameOf(testCase))!))) {
    const check = async () => {
      const { delayMs, rssBytes } = await bestAttempt(testCase, protocol);
      const [ms, mib] = [Math.round(delayMs), Math.round(rssBytes / mebibyte)];
      cells.set(protocol, `${ms} / ${mib}`);
      console.log(`  ${ms} ms, ${mib} MiB`);
      assert.ok(ms <= delayMsMax, `another client waited ${ms} ms; this host is allowed ${delayMsMax} ms`);
      assert.ok(mib <= rssMiBMax, `the server's RSS reached ${mib} MiB`);
    };
    await report.check(`${testCase.name} over ${protocol.name}`, check, 300_000);
  }
  if (cells.size > 0) rows.push([testCase.name, ...protocols.map((protocol) => cells.get(protocol) ?? "")]);
}
printTable(["delay in ms / RSS in MiB", ...protocols.map(({ name }) => name)], rows);
report.finish();
process.exit();

/** The lowest CPU time that the server's main thread needs for a request, in several attempts. */
async function leastBusyMs(testCase: Case, protocol: Protocol): Promise<number> {
  const samples: Sample[] = [];
  while (samples.length < attemptsMax) samples.push(await measure(testCase, protocol));
  return Math.min(...samples.map(({ busyMs }) => busyMs));
}

/** The lowest delay and the highest RSS of the attempts. */
async function bestAttempt(testCase: Case, protocol: Protocol): Promise<Omit<Sample, "busyMs">> {
  const best = { delayMs: Number.POSITIVE_INFINITY, rssBytes: 0 };
  for (let attempt = 0; attempt < attemptsMax && best.delayMs > delayMsMax; attempt++) {
    const { delayMs, rssBytes } = await measure(testCase, protocol);
    best.delayMs = Math.min(best.delayMs, delayMs);
    best.rssBytes = Math.max(best.rssBytes, rssBytes);
  }
  return best;
}

async function measure(testCase: Case, protocol: Protocol): Promise<Sample> {
  const call = callOf(testCase, protocol, fixture, await prepareRequest(testCase, fixture, 0));
  await takeSample();
  try {
    await call();
    return await takeSample();
  } finally {
    await testCase.cleanUp?.(fixture, 0);
  }
}

async function takeSample(): Promise<Sample> {
  probe.send("report");
  return (await once(probe, "message"))[0] as Sample;
}
