/** Sends each case over every protocol, one call at a time, to a member with ample memory. */
import assert from "node:assert/strict";
import { printTable } from "../../../framework/table.ts";
import { isServedBy } from "./call.ts";
import { cases } from "./cases.ts";
import { fixtureFlags } from "./fixture.ts";
import { MemberChecks } from "./member-checks.ts";
import type { Context } from "./part.ts";
import type { Measurement } from "./probed-member.ts";
import { type Protocol, protocols } from "./protocols.ts";
import { ampleMemoryStallUnits } from "./stalls.ts";

/** Also bounds the RSS. Without a limit, the host would decide the verdict: see host-defaults.ts. */
const limitMiB = 1024;

export async function checkEveryProtocol({ report, binary, dir }: Context): Promise<void> {
  const flags = [...fixtureFlags, "--max-txn-ops=1024"];
  const checks = new MemberChecks(report, {
    binary,
    dir,
    flags,
    limitMiB,
    isUnconfined: true,
    probePauseMs: 2,
  });

  const rows: string[][] = [];
  for (const testCase of cases) {
    const cells = new Map<Protocol, string>();
    for (const protocol of protocols.filter((each) => isServedBy(each, testCase))) {
      await checks.check(`protocols: ${testCase.name} over ${protocol.name}`, async (member) => {
        const boundMs = Math.round(ampleMemoryStallUnits * member.unitMs);
        const isAcceptable = ({ serializableMs }: Measurement) => serializableMs <= boundMs;
        const result = await member.measure(testCase, protocol, 1, isAcceptable);
        const { serializableMs, residentMiB } = result;
        cells.set(protocol, `${serializableMs} / ${residentMiB}`);

        assert.ok(isAcceptable(result), `a serializable get stalled for ${serializableMs} of ${boundMs} ms`);
        assert.ok(residentMiB <= limitMiB, `the member's RSS reached ${residentMiB} MiB`);
      });
    }
    if (cells.size > 0) rows.push([testCase.name, ...protocols.map((each) => cells.get(each) ?? "")]);
  }
  await checks.close();

  const head = ["stall of a serializable get in ms / RSS in MiB", ...protocols.map(({ name }) => name)];
  if (rows.length > 0) printTable(head, rows);
}
