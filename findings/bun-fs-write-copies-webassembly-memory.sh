#!/usr/bin/env bash
# Like Node, Bun's fs.write writes an ordinary array in place from another thread. But Bun copies WebAssembly memory
# before the call returns, so the event loop pays for every byte and the file gets the contents at the time of the call.
# This affects code that uses WebAssembly memory to get the page alignment that O_DIRECT requires. Node copies in
# neither case.
#
# Requires Node and npm. Observed on 2026-12-24 with Bun 1.4.5 and Node 20 and 24:
#   bun, WebAssembly: copied
#   bun, ordinary array: not copied
#   node, WebAssembly: not copied
#   node, ordinary array: not copied
set -euo pipefail
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
cd "$scratch"
npm install --silent --no-fund --no-audit --prefix . bun@1.4.5 >/dev/null

cat >write.mjs <<'EOF'
import { closeSync, openSync, readSync, write } from "node:fs";

const bytes = 64 * 1024 * 1024;
const kinds = {
  WebAssembly: new Uint8Array(new WebAssembly.Memory({ initial: 1024, maximum: 1024 }).buffer),
  "ordinary array": new Uint8Array(bytes),
};
for (const [kind, memory] of Object.entries(kinds)) {
  const file = openSync("written", "w+");
  memory.fill(1);
  const written = new Promise((resolve) => write(file, memory, 0, bytes, 0, resolve));
  // Modify the last byte long before the writer thread reaches it.
  memory[bytes - 1] = 2;
  await written;
  const last = new Uint8Array(1);
  readSync(file, last, 0, 1, bytes - 1);
  closeSync(file);
  console.log(`${process.argv[2]}, ${kind}: ${last[0] === 1 ? "copied" : "not copied"}`);
}
EOF
observed=$(./node_modules/.bin/bun write.mjs bun && node write.mjs node)
echo "$observed"
[ "$observed" = "bun, WebAssembly: copied
bun, ordinary array: not copied
node, WebAssembly: not copied
node, ordinary array: not copied" ]
