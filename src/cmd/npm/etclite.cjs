#!/usr/bin/env node
// Entry point of `npx etclite`. Uses old syntax so that unsupported Node versions can print the error.
"use strict";

const needed = [22, 18];
const { node, bun, deno } = process.versions;
const [major, minor] = node.split(".").map(Number);

if (!bun && !deno && (major < needed[0] || (major === needed[0] && minor < needed[1]))) {
  process.stderr.write(`etclite needs Node ${needed.join(".")} or newer, and this is Node ${node}.\n`);
  process.exitCode = 1;
} else {
  // A separate file, because old Node versions cannot parse `import()`.
  require("./start.cjs");
}
