/**
 * Runs patterns until it is killed: `attack.ts TARGET_JSON NAME...`. Its own process, so that it cannot delay
 * the measuring client. It prints a line once every connection has been opened.
 */
import { firstAttempts, patterns, type Target } from "./patterns.ts";

const [target, ...names] = process.argv.slice(2);
for (const name of names) patterns[name]!(JSON.parse(target!) as Target);
setInterval(() => {}, 60_000);

await Promise.all(firstAttempts);
console.log("all connections have been opened");
