/** What a `suite.ts` receives from `runTestSuite`. Without it, `bun test FILE` tests dist/etclite. */
import { scratchDir, serverBinary } from "./scratch.ts";

/** The path of the server binary. */
export const binary = serverBinary(process.env["ETCLITE_SERVER"]);

/** The suite's temporary directory. */
export const dir = process.env["ETCLITE_SUITE_DIR"] ?? scratchDir("suite");
