/**
 * Prints the jobs of .github/workflows/nightly.yml as JSON: one per variant of a suite, except for the JIT
 * build.
 */
import { allVariants, wordsOf } from "./variants.ts";

const jobs = allVariants()
  .filter(({ subject }) => subject !== "JIT binary")
  .map(({ suite, args, nightlyArgs, subject }) => ({
    suite: wordsOf(suite, args, nightlyArgs).join(" "),
    needsRelease: subject === "release files",
  }));
console.log(JSON.stringify(jobs));
