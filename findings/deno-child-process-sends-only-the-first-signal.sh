#!/usr/bin/env bash
# A supervisor stops a server with SIGTERM, and sends SIGKILL if it is still running later. With `kill` of node:child_process on
# Deno, the second signal is never sent: the call returns false, and the child keeps running. When the child is then ended in
# another way, the "exit" event names the first signal, and not the one that ended it. Node sends both signals.
#
# Requires npm. Observed on 2027-01-01 with Deno 2.9.6 and Node 24.21.0 on Linux:
#   node: SIGTERM true, SIGKILL true, running false, exit SIGKILL
#   deno: SIGTERM true, SIGKILL false, running true, exit SIGTERM
set -euo pipefail
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
cd "$scratch"
echo '{"allowScripts": {"deno": true, "node": true}}' >package.json
npm install --silent --no-fund --no-audit deno@2.9.6 node@24.21.0 >/dev/null

cat >supervise.mjs <<'JS'
import { spawn } from "node:child_process";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";

const child = spawn("sh", ["-c", "trap '' TERM; echo ready; exec sleep 60"]);
const exited = once(child, "exit");
await once(child.stdout, "data");

const first = child.kill("SIGTERM");
await sleep(200);
const second = child.kill("SIGKILL");

const isRunning = await Promise.race([exited.then(() => false), sleep(3000, true)]);
if (isRunning) process.kill(child.pid, "SIGKILL");
const [, signal] = await exited;
console.log(`SIGTERM ${first}, SIGKILL ${second}, running ${isRunning}, exit ${signal}`);
JS
seen="node: $(node_modules/.bin/node supervise.mjs)
deno: $(node_modules/.bin/deno run -A supervise.mjs)"
echo "$seen"
[ "$seen" = "node: SIGTERM true, SIGKILL true, running false, exit SIGKILL
deno: SIGTERM true, SIGKILL false, running true, exit SIGTERM" ]
