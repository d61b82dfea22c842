/**
 * Checks Pair.tla exhaustively: the design keeps every invariant, and each wrong variant violates the
 * expected one.
 */
import assert from "node:assert/strict";
import { copyFileSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Report } from "../../../framework/report.ts";
import { downloadTlc, runTlc } from "../tlc.ts";

const always = ["OneLeaderPerTerm", "DivergenceIsDetected"];
const invariants = {
  "an old disk image": ["DivergenceIsDetected"],
  "a lying witness": always,
  "a correct witness": [...always, "NoWriteIsLost", "NoReadIsStale", "FollowerCanTakeOver", "NoFalseAlarm"],
};
type World = keyof typeof invariants;

/** An image multiplies the states. */
const boundsOf = (world?: World) => `TermMax = 4 LengthMax = ${world === "an old disk image" ? 3 : 4}`;
/** Some wrong variants need more elections to fail, and only one needs a longer log. */
const variantBounds = "TermMax = 5 LengthMax = 3";

const wrongVariants: readonly (readonly [variant: string, invariant: string, world?: World])[] = [
  ["only votes", "NoWriteIsLost"],
  ["same term", "NoWriteIsLost"],
  ["missing is free", "NoWriteIsLost"],
  ["holder resumes", "NoWriteIsLost"],
  ["asks both", "FollowerCanTakeOver"],
  ["only a flag", "NoWriteIsLost"],
  ["no placeholder", "NoWriteIsLost"],
  ["recreates after a vote", "NoWriteIsLost"],
  ["recreates after a release", "NoWriteIsLost"],
  ["shared terms", "OneLeaderPerTerm", "a lying witness"],
  ["claim ends before the commit", "DivergenceIsDetected", "a lying witness"],
  ["no claims", "DivergenceIsDetected", "a lying witness"],
  ["no paired term", "DivergenceIsDetected", "an old disk image"],
  ["only compares claims", "DivergenceIsDetected", "an old disk image"],
];

export async function checkWitnessModel(report: Report, dir: string): Promise<void> {
  const jar = await downloadTlc();
  mkdirSync(dir, { recursive: true });
  copyFileSync(join(import.meta.dirname, "Pair.tla"), join(dir, "Pair.tla"));
  const check = (variant: string, checked: readonly string[], world?: World) => {
    const isCorrect = variant === "correct";
    const flag = (when: World) => (world === when ? "TRUE" : "FALSE");
    const constants = `Lies = ${flag("a lying witness")} Images = ${flag("an old disk image")} Variant = "${variant}" ${isCorrect || variant === "only a flag" || world === "an old disk image" ? boundsOf(world) : variantBounds}`;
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
  for (const world of Object.keys(invariants) as World[]) {
    const holds = async () => {
      const output = await check("correct", invariants[world], world);
      assert.match(output, /No error has been found/, output.slice(-8_000));
      console.log(/\d+ distinct states found(?=, 0 states left)/.exec(output)?.[0]);
    };
    await report.check(`a pair with ${world} keeps its invariants with ${boundsOf(world)}`, holds, timeoutMs);
  }
  for (const [variant, invariant, world] of wrongVariants) {
    const fails = async () =>
      assert.match(
        await check(variant, [invariant], world),
        new RegExp(`Invariant ${invariant} is violated`),
      );
    await report.check(`the witness's variant "${variant}" violates ${invariant}`, fails, timeoutMs);
  }
}
