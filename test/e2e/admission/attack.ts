/**
 * Runs patterns until it is killed: `attack.ts TARGET_JSON NAME...`. Its own process, so that it cannot delay
 * the measuring client.
 */
import { setPriority } from "node:os";
import { patterns, type Target } from "./patterns.ts";

// A real client would not take CPU time from the members' host.
setPriority(10);
const [target, ...names] = process.argv.slice(2);
for (const name of names) patterns[name]!(JSON.parse(target!) as Target);
setInterval(() => {}, 60_000);
