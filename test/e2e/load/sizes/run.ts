/**
 * `npm run suite -- sizes`: sends the most expensive requests of every method to a member with 128 MiB, once
 * and ten times at once. Each is served or cleanly rejected, the member lives, and another client's get waits
 * for little of the member's CPU time.
 */
import assert from "node:assert/strict";
import { type ChildProcess, fork } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { killOnExit } from "../../../framework/exec.ts";
import { Report } from "../../../framework/report.ts";
import { describeExit, ServerProcess } from "../../../framework/server-process.ts";
import { setUpSuite } from "../../../framework/suite.ts";
import { printTable } from "../../../framework/table.ts";
import { callOf, methodNameOf, prepareRequest } from "../limits/call.ts";
import type { Case } from "../limits/cases.ts";
import { Fixture, fixtureFlags, methods, times } from "../limits/fixture.ts";
import { type Protocol, protocols } from "../limits/protocols.ts";
import { MiB, peakDuring } from "../memory/peak.ts";
import { cases, longerStallsMs } from "./cases.ts";
import { createMemoryCgroup } from "./cgroup.ts";
import type { Stall } from "./probe.ts";

const { options, binary, dir } = setUpSuite(
  "sizes",
  {
    only: { type: "string" },
    protocols: { type: "string", default: "gRPC" },
    calls: { type: "string", default: "1,10" },
    limit: { type: "string", default: "128" },
  },
  `  --only REGEX    run only the checks whose names match
  --protocols NAME,...  any of ${protocols.map(({ name }) => name).join()} (default: gRPC)
  --calls N,...   the numbers of calls at once (default: 1,10)
  --limit N       the memory limit in MiB (default: 128, for which the cases are sized)`,
);

const limitMiB = Number(options.limit);
const stallMsMax = 300;
const callCounts = options.calls.split(",").map(Number);
/** A stall that the request causes occurs in every attempt; one that the host causes does not. */
const attemptsMax = 3;
/** What a member that is short of memory may respond to some of several calls. */
const overloaded = /too many requests/;

interface Member {
  readonly server: ServerProcess;
  readonly fixture: Fixture;
  readonly probe: ChildProcess;
}

interface Sample {
  readonly stallMs: number;
  readonly peakMiB: number;
  readonly served: number;
}

const report = new Report({ filter: options.only === undefined ? undefined : new RegExp(options.only) });
const cgroup = createMemoryCgroup(binary, limitMiB * MiB);
if (cgroup === undefined) console.log("no memory cgroup can be created, so only samples check the limit");

let startCount = 0;
let member: Member | undefined;

const rows: string[][] = [];
for (const protocol of options.protocols.split(",").map(protocolNamed)) {
  for (const testCase of cases.filter((each) => protocol.serves(methods.get(methodNameOf(each))!))) {
    const name = `${testCase.name} over ${protocol.name}`;
    const cells = callCounts.map(() => "");
    for (const [column, count] of callCounts.entries()) {
      const check = async () => {
        const limitMs = longerStallsMs.get(testCase.name) ?? stallMsMax;
        const { stallMs, peakMiB, served } = await bestAttempt(testCase, protocol, count, limitMs);
        cells[column] = `${stallMs} / ${peakMiB} / ${served}`;
        assert.ok(stallMs <= limitMs, `a get waited for ${stallMs} ms of the member's CPU time`);
        assert.ok(peakMiB <= limitMiB, `the member's anonymous memory reached ${peakMiB} MiB`);
      };
      await report.check(`${name}, ${count} at once`, check, 600_000);
    }
    if (cells.some((cell) => cell !== "")) rows.push([name, ...cells]);
  }
  await stopMember();
}
cgroup?.remove();
printTable(
  ["stall in ms / peak in MiB / calls as expected", ...callCounts.map((count) => `${count} at once`)],
  rows,
);
report.finish();
process.exit();

function protocolNamed(name: string): Protocol {
  return protocols.find((protocol) => protocol.name === name) ?? assert.fail(`unknown protocol ${name}`);
}

/** Starts and populates a member, unless one is running. */
async function runningMember(): Promise<Member> {
  if (member !== undefined && member.server.exit === undefined) return member;
  await stopMember();

  startCount++;
  const memberDir = join(dir, String(startCount));
  const limit = cgroup === undefined ? [`--memory-limit=${limitMiB}MiB`] : [];
  const flags = [...fixtureFlags, `--audit-log=${join(memberDir, "audit.log")}`, ...limit];
  const server = await ServerProcess.ready({ binary, ...cgroup?.command, dir: memberDir, flags });
  const probe = fork(join(import.meta.dirname, "probe.ts"), [`${server.pid}`, server.url]);
  killOnExit(probe);

  member = { server, probe, fixture: new Fixture(server.url) };
  await member.fixture.populate();
  console.log(`populated a member, which has ${Math.round(server.anonymousBytes() / MiB)} MiB`);
  return member;
}

async function stopMember(): Promise<void> {
  member?.probe.kill();
  await member?.server.kill();
  member = undefined;
}

/** The lowest stall and the highest peak of the attempts. */
async function bestAttempt(
  testCase: Case,
  protocol: Protocol,
  count: number,
  limitMs: number,
): Promise<Sample> {
  const samples: Sample[] = [];
  do {
    samples.push(await measure(testCase, protocol, count));
  } while (samples.length < attemptsMax && samples.at(-1)!.stallMs > limitMs);

  return {
    stallMs: Math.min(...samples.map(({ stallMs }) => stallMs)),
    peakMiB: Math.max(...samples.map(({ peakMiB }) => peakMiB)),
    served: Math.min(...samples.map(({ served }) => served)),
  };
}

async function measure(testCase: Case, protocol: Protocol, count: number): Promise<Sample> {
  const running = await runningMember();
  const { server, fixture } = running;
  const requests: object[] = [];
  const preparedCount = testCase.isPreparedOnce ? 1 : count;
  while (requests.length < preparedCount)
    requests.push(await prepareRequest(testCase, fixture, requests.length));

  const { errorIfSmall } = testCase;
  const expected = errorIfSmall === undefined ? testCase : { ...testCase, error: errorIfSmall };
  const calls = times(count, (call) => callOf(expected, protocol, fixture, requests[call % preparedCount]!));
  const errors: Error[] = [];
  const send = (call: () => Promise<void>) => call().catch((error: Error) => errors.push(error));

  await takeStall(running);
  const peakBytes = await peakDuring([server], () => Promise.all(calls.map(send)));
  // After a call has lost its connection, the exit of the member may not have been reported yet.
  if (errors.length > 0) await fixture.call("Health/List").catch(() => server.exited);
  const { stallMs, error } = await takeStall(running);

  const isClean = ({ message }: Error) =>
    overloaded.test(message) || testCase.conflict?.test(message) === true;
  const failure = errors.length === count ? errors[0] : errors.find((each) => !isClean(each));
  for (let call = 0; call < preparedCount; call++) {
    // A call that was rejected has left nothing to undo.
    await testCase.cleanUp?.(fixture, call).catch((cause: unknown) => {
      if (errors.length === 0) throw cause;
    });
  }
  assert.ifError(failure);
  assert.equal(error, undefined, "another client's get has failed");
  return { stallMs, peakMiB: Math.round(peakBytes / MiB), served: count - errors.length };
}

/** @throws Error if the member has exited. */
async function takeStall({ server, probe }: Member): Promise<Stall> {
  probe.send("report", () => {});
  const exited = server.exited.then((exit) =>
    assert.fail(`the member has exited with ${describeExit(exit)}`),
  );
  const [stall] = await Promise.race([once(probe, "message"), exited]);
  return stall as Stall;
}
