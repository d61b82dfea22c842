/**
 * Sends each case to a member with 128 MiB, once and then ten times at once. The member serves or cleanly
 * rejects each call, and keeps serving another client.
 */
import assert from "node:assert/strict";
import { printTable } from "../../../framework/table.ts";
import { isServedBy } from "./call.ts";
import type { Case } from "./cases.ts";
import { fixtureFlags } from "./fixture.ts";
import { MemberChecks } from "./member-checks.ts";
import type { Context } from "./part.ts";
import type { Measurement, ProbedMember } from "./probed-member.ts";
import type { Protocol } from "./protocols.ts";
import { smallMemberCases } from "./small-member-cases.ts";
import { linearizableStallMsMax, smallMemberStallUnits } from "./stalls.ts";

/** The cases are sized for this limit. */
const limitMiB = 128;
const callsAtOnce = 10;

interface Row {
  readonly one: Measurement;
  readonly many: Measurement;
  /** The bounds that the row has exceeded. */
  readonly excesses: readonly string[];
}

export async function checkSmallMember({ report, binary, dir }: Context, protocol: Protocol): Promise<void> {
  const checks = new MemberChecks(report, { binary, dir, flags: fixtureFlags, limitMiB, probePauseMs: 10 });

  const rows: string[][] = [];
  for (const testCase of smallMemberCases.filter((each) => isServedBy(protocol, each))) {
    await checks.check(`small: ${testCase.name} over ${protocol.name}`, async (member) => {
      const { one, many, excesses } = await measureRow(member, onSmallMember(testCase), protocol);
      rows.push([testCase.name, cellOf(one), cellOf(many)]);
      assert.ok(excesses.length === 0, excesses.join("\n"));
    });
  }
  await checks.close();

  const legend = "serializable / linearizable stall in ms / peak in MiB / calls as expected";
  if (rows.length > 0) printTable([legend, "one", `${callsAtOnce} at once`], rows);
}

function onSmallMember(testCase: Case): Case {
  const { errorIfSmall } = testCase;
  return errorIfSmall === undefined ? testCase : { ...testCase, error: errorIfSmall };
}

async function measureRow(member: ProbedMember, testCase: Case, protocol: Protocol): Promise<Row> {
  const boundMs = Math.round(smallMemberStallUnits * member.unitMs);
  const isResponsive = ({ serializableMs }: Measurement) => serializableMs <= boundMs;
  const one = await member.measure(testCase, protocol, 1, isResponsive);

  const linearizableMsMax = linearizableStallMsMax(one.linearizableMs, boundMs);
  const isFair = ({ linearizableMs }: Measurement) => linearizableMs <= linearizableMsMax;
  const many = await member.measure(
    testCase,
    protocol,
    callsAtOnce,
    (each) => isResponsive(each) && isFair(each),
  );

  const excesses: string[] = [];
  for (const [calls, result] of Object.entries({ "one call": one, [`${callsAtOnce} calls`]: many })) {
    const { serializableMs, linearizableMs, anonymousMiB } = result;
    if (!isResponsive(result))
      excesses.push(`${calls}: a serializable get stalled for ${serializableMs} of ${boundMs} ms`);
    if (!isFair(result))
      excesses.push(`${calls}: a linearizable get stalled for ${linearizableMs} of ${linearizableMsMax} ms`);
    if (anonymousMiB > limitMiB) excesses.push(`${calls}: anonymous memory reached ${anonymousMiB} MiB`);
  }
  return { one, many, excesses };
}

const cellOf = ({ serializableMs, linearizableMs, anonymousMiB, served }: Measurement): string =>
  `${serializableMs} / ${linearizableMs} / ${anonymousMiB} / ${served}`;
