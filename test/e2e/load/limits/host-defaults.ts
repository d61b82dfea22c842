/**
 * Without `--memory-limit`, the server sizes its caches and collects its garbage according to the host's
 * memory. No fixed bound suits every host, so its peak RSS is compared with etcd's after the same calls.
 */
import assert from "node:assert/strict";
import { totalmem } from "node:os";
import { join } from "node:path";
import { ServerProcess } from "../../../framework/server-process.ts";
import { printTable } from "../../../framework/table.ts";
import { tool } from "../../../framework/tools.ts";
import { callOf, prepareRequest } from "./call.ts";
import { cases } from "./cases.ts";
import { Fixture, fixtureFlags } from "./fixture.ts";
import { gateway, grpc } from "./protocols.ts";

const mebibytes = (bytes: number): number => Math.round(bytes / 2 ** 20);

/** The cases with the largest responses, over the protocols that etcd has too. */
const largeCases = cases.filter(({ name }) =>
  /^KV\/(Range (of \w+ values|sorted)|Txn that reads$)/.test(name),
);
const calls = [grpc, gateway].flatMap((protocol) => largeCases.map((testCase) => ({ testCase, protocol })));

/** Resolves with the server's peak RSS in MiB after each of `calls`, including all earlier ones. */
async function peaksOf(binary: string, dir: string): Promise<number[]> {
  const server = await ServerProcess.ready({ binary, dir, flags: fixtureFlags });
  try {
    const fixture = new Fixture(server.url);
    await fixture.populate();

    const peaks: number[] = [];
    for (const { testCase, protocol } of calls) {
      const call = callOf(testCase, protocol, fixture, await prepareRequest(testCase, fixture, 0));
      await call();
      peaks.push(mebibytes(server.peakResidentBytes()));
    }
    return peaks;
  } finally {
    await server.kill();
  }
}

/** Rejects if the peak RSS of `binary` exceeds etcd's after any call. */
export async function compareHostDefaults(binary: string, dir: string): Promise<void> {
  const etcd = await peaksOf(await tool("etcd"), join(dir, "etcd"));
  const own = await peaksOf(binary, join(dir, "defaults"));

  const names = calls.map(({ testCase, protocol }) => `${testCase.name} over ${protocol.name}`);
  const rows = names.map((name, at) => [
    name,
    `${etcd[at]}`,
    `${own[at]}`,
    (own[at]! / etcd[at]!).toFixed(2),
  ]);
  printTable(
    [`peak RSS in MiB, on a host with ${mebibytes(totalmem())} MiB`, "etcd", "etclite", "ratio"],
    rows,
  );

  const exceeding = names.filter((_, at) => own[at]! > etcd[at]!);
  assert.deepEqual(exceeding, []);
}
