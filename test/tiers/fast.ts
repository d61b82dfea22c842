/** `npm test`: runs the fast tier from source, on Bun. Any arguments are passed to `bun test`. */
import { bunTest, engineSettings } from "./bun-test.ts";
import { finishWith } from "./counts.ts";
import { testFiles } from "./files.ts";

/** Each worker loads the modules again, which takes longer than most tests. */
const workers = 2;

const counts = await bunTest(testFiles("fast"), [`--parallel=${workers}`, "--no-isolate"], engineSettings);

console.log("\nThis was the fast tier. The next one is: npm run test:integration");
finishWith(counts);
