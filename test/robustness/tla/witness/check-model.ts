/** Checks Pair.tla exhaustively: the design keeps every invariant, and each wrong variant violates the expected one. */
import assert from "node:assert/strict";
import { copyFileSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Report } from "../../../framework/report.ts";
import { downloadTlc, runTlc } from "../tlc.ts";

const invariants = ["OneLeaderPerTerm", "NoWriteIsLost", "NoReadIsStale", "FollowerCanTakeOver"];

/** The design has 68,419 states within these bounds, which take 13 s. */
const bounds = "TermMax = 3 LengthMax = 4";

const wrongVariants = [
  ["only votes", "NoWriteIsLost"],
  ["same term", "NoWriteIsLost"],
  ["missing is free", "NoWriteIsLost"],
  ["holder resumes", "OneLeaderPerTerm"],
  ["asks both", "FollowerCanTakeOver"],
  ["only a flag", "NoWriteIsLost"],
] as const;

export async function checkWitnessModel(report: Report, dir: string): Promise<void> {
  const jar = await downloadTlc();
  mkdirSync(dir, { recursive: true });
  copyFileSync(join(import.meta.dirname, "Pair.tla"), join(dir, "Pair.tla"));
  const check = (variant: string, checked: readonly string[]) => {
    const constants = `Members = {a, b} Witness = w Variant = "${variant}" ${bounds}`;
    const lines = [
      "SPECIFICATION Spec",
      "SYMMETRY Symmetry",
      "CHECK_DEADLOCK FALSE",
      `CONSTANTS ${constants}`,
    ];
    writeFileSync(join(dir, "Pair.cfg"), [...lines, `INVARIANTS ${checked.join(" ")}`].join("\n"));
    return runTlc(jar, dir, "Pair");
  };
  const timeoutMs = 1_800_000;
  const holds = async () => {
    const output = await check("correct", invariants);
    assert.match(output, /No error has been found/, output.slice(-8_000));
    console.log(/\d+ distinct states found(?=, 0 states left)/.exec(output)?.[0]);
  };
  await report.check(`the witness keeps its invariants with ${bounds}`, holds, timeoutMs);
  for (const [variant, invariant] of wrongVariants) {
    const fails = async () =>
      assert.match(await check(variant, [invariant]), new RegExp(`Invariant ${invariant} is violated`));
    await report.check(`the witness's variant "${variant}" violates ${invariant}`, fails, timeoutMs);
  }
}
