/**
 * `npm test`: runs the fast tier from source, on Bun. Arguments are paths that select files, or flags of
 * `bun test`.
 */

import { finishWith } from "../framework/counts.ts";
import { bunTest, engineSettings } from "./bun-test.ts";
import { testFiles } from "./files.ts";

/** Each worker loads the modules again, which takes longer than most tests. */
const workers = 2;

const counts = await bunTest(testFiles("fast"), [`--parallel=${workers}`, "--no-isolate"], engineSettings);

console.log(
  "\nThis was the fast tier. Before you submit a change: npm run check && npm run test:integration",
);
finishWith(counts);
