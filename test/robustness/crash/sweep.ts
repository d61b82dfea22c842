/** Corrupts the bytes of a store one at a time. See DESIGN.md for the expected behaviour. */
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { Prng } from "../../../src/lib/testing/prng.ts";
import {
  randomMask,
  storeToSweep,
  tryByte,
  violationIn,
} from "../../../src/storage/backend/testing/corruption-sweep.ts";
import { printTable } from "../../framework/table.ts";

export async function sweepStore(
  dir: string,
  { seed, step }: { readonly seed: number; readonly step: number },
): Promise<void> {
  const random = new Prng(seed);
  const source = join(dir, "store");
  mkdirSync(source, { recursive: true });
  const store = await storeToSweep(source, seed);
  const violations: string[] = [];
  const counts = new Map<string, number>();
  for (let offset = random.below(step); offset < store.bytes.length; offset += step) {
    const trial = await tryByte(join(dir, "copy"), store, offset, randomMask(random));
    const violation = violationIn(trial);
    if (violation) violations.push(violation);
    const outcome = typeof trial.read === "object" ? "wrong" : trial.read;
    const use = trial.isStructure ? "structure" : trial.used ? "yes" : "no";
    const kind = [use, trial.reported ? "yes" : "no", outcome].join(" ");
    counts.set(kind, (counts.get(kind) ?? 0) + 1);
  }
  printTable(
    ["in use", "reported", "reads", "bytes"],
    [...counts].map(([kind, count]) => [...kind.split(" "), count]),
  );
  if (violations.length > 0) {
    throw new Error(
      `${violations.length} trials failed, starting with:\n${violations.slice(0, 10).join("\n")}`,
    );
  }
}
