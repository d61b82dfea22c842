/** Checks Pair.tla exhaustively: the design keeps every invariant, and each wrong variant violates the expected one. */
import assert from "node:assert/strict";
import { copyFileSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Report } from "../../../framework/report.ts";
import { downloadTlc, runTlc } from "../tlc.ts";

const always = ["OneLeaderPerTerm", "DivergenceIsDetected"];
const withoutLies = ["NoWriteIsLost", "NoReadIsStale", "FollowerCanTakeOver", "NoFalseAlarm"];

const bounds = "TermMax = 4 LengthMax = 4";
/** Some wrong variants need more elections to fail, and only one needs a longer log. */
const variantBounds = "TermMax = 5 LengthMax = 3";

const wrongVariants: readonly (readonly [variant: string, invariant: string, lies?: boolean])[] = [
  ["only votes", "NoWriteIsLost"],
  ["same term", "NoWriteIsLost"],
  ["missing is free", "NoWriteIsLost"],
  ["holder resumes", "NoWriteIsLost"],
  ["asks both", "FollowerCanTakeOver"],
  ["only a flag", "NoWriteIsLost"],
  ["no placeholder", "NoWriteIsLost"],
  ["recreates after a vote", "NoWriteIsLost"],
  ["recreates after a release", "NoWriteIsLost"],
  ["shared terms", "OneLeaderPerTerm", true],
  ["claim ends before the commit", "DivergenceIsDetected", true],
  ["no claims", "DivergenceIsDetected", true],
];

export async function checkWitnessModel(report: Report, dir: string): Promise<void> {
  const jar = await downloadTlc();
  mkdirSync(dir, { recursive: true });
  copyFileSync(join(import.meta.dirname, "Pair.tla"), join(dir, "Pair.tla"));
  const check = (variant: string, checked: readonly string[], lies = false) => {
    const isCorrect = variant === "correct";
    const constants = `Lies = ${lies ? "TRUE" : "FALSE"} Variant = "${variant}" ${isCorrect || variant === "only a flag" ? bounds : variantBounds}`;
    const lines = [
      "SPECIFICATION Spec",
      isCorrect ? "PROPERTY BothCopiesAreKept" : "",
      "CHECK_DEADLOCK FALSE",
      `CONSTANTS ${constants}`,
    ];
    writeFileSync(join(dir, "Pair.cfg"), [...lines, `INVARIANTS ${checked.join(" ")}`].join("\n"));
    return runTlc(jar, dir, "Pair");
  };
  const timeoutMs = 1_800_000;
  for (const lies of [true, false]) {
    const holds = async () => {
      const output = await check("correct", lies ? always : [...always, ...withoutLies], lies);
      assert.match(output, /No error has been found/, output.slice(-8_000));
      console.log(/\d+ distinct states found(?=, 0 states left)/.exec(output)?.[0]);
    };
    await report.check(
      `a pair with a ${lies ? "lying" : "correct"} witness keeps its invariants with ${bounds}`,
      holds,
      timeoutMs,
    );
  }
  for (const [variant, invariant, lies] of wrongVariants) {
    const fails = async () =>
      assert.match(await check(variant, [invariant], lies), new RegExp(`Invariant ${invariant} is violated`));
    await report.check(`the witness's variant "${variant}" violates ${invariant}`, fails, timeoutMs);
  }
}
