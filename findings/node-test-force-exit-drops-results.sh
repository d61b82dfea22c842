#!/usr/bin/env bash
# `node --test --test-force-exit` terminates a test file's process when its tests finish, even if their results have not
# yet reached the runner. The summary then counts fewer tests than ran, with status 0 and no warning. The number of
# missing results varies between runs, so this script tries up to ten times.
#
# Requires npm. Observed on 2026-12-25 with Node 24.21.0 on Linux:
#   without the flag: 3000 ran, all counted
#   with the flag: 3000 ran, fewer counted
set -euo pipefail
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
cd "$scratch"
npm install --silent --no-fund --no-audit --prefix . node@24.21.0 >/dev/null

cat >many.test.mjs <<'EOF'
import { writeFileSync } from "node:fs";
import { it } from "node:test";

let ran = 0;
for (let at = 0; at < 3000; at++) it(`test ${at}`, () => void ran++);
process.on("exit", () => writeFileSync("ran", `${ran}`));
EOF
count() {
  for _ in {1..10}; do
    ./node_modules/.bin/node --test --test-reporter=tap "$@" many.test.mjs >report || return
    if [ "$(sed -n 's/^# pass //p' report)" -lt "$(cat ran)" ]; then
      echo "$(cat ran) ran, fewer counted"
      return
    fi
  done
  echo "$(cat ran) ran, all counted"
}
observed="without the flag: $(count)
with the flag: $(count --test-force-exit)"
echo "$observed"
[ "$observed" = "without the flag: 3000 ran, all counted
with the flag: 3000 ran, fewer counted" ]
