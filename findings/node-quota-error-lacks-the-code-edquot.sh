#!/usr/bin/env bash
# A used-up Btrfs quota fails a write with EDQUOT. Node lists that name in os.constants.errno, but the error of the write
# does not have it as its code. Code that handles a full disk by testing for "ENOSPC" and "EDQUOT" therefore misses
# a quota on Node, although the same test works on Bun.
#
# Requires Linux, root, loop devices, btrfs-progs and npm. Observed on 2027-01-02 with Node 24.21.0 and Bun 1.4.5:
#   node: constant 122, errno -122, code UNKNOWN
#   bun: constant 122, errno -122, code EDQUOT
set -euo pipefail
scratch=$(mktemp -d)
trap 'umount --quiet "$scratch/disk" || true; rm -rf "$scratch"' EXIT
cd "$scratch"
npm install --silent --no-fund --no-audit --prefix . node@24.21.0 bun@1.4.5 >/dev/null

truncate --size 256M image
mkfs.btrfs --quiet image >/dev/null
mkdir disk
mount -o loop image disk
btrfs quota enable disk
btrfs qgroup limit 4M disk

cat >write.mjs <<'EOF'
import { writeFileSync } from "node:fs";
import { constants } from "node:os";

const runtime = process.argv[2];
try {
  writeFileSync(`disk/${runtime}`, Buffer.alloc(16_000_000, 1));
} catch ({ errno, code }) {
  console.log(`${runtime}: constant ${constants.errno.EDQUOT}, errno ${errno}, code ${code}`);
}
EOF

seen=$(for runtime in node bun; do "node_modules/.bin/$runtime" write.mjs "$runtime"; done)
echo "$seen"
[ "$seen" = "node: constant 122, errno -122, code UNKNOWN
bun: constant 122, errno -122, code EDQUOT" ]
