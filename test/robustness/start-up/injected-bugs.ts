/** One bug for each rule, compiled into a copy of the sources. */
import assert from "node:assert/strict";
import { readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { copyRepository } from "../../framework/copy-repository.ts";
import { mustExec } from "../../framework/exec.ts";
import { repository } from "../../framework/paths.ts";
import { copy, type Rule } from "./observed-cluster.ts";

interface Bug {
  readonly rule: Rule;
  /** The name of the check that must detect it. */
  readonly check: string;
  readonly patch: readonly [file: string, from: string, to: string];
}

export const bugs: readonly Bug[] = [
  {
    rule: "nothing is deleted",
    check: "state/1/auto/restore/stopped snap/etclite/store+wal renamed",
    patch: ["datadir/quarantine.ts", "!found.hasRun && own.every(", "!found.hasRun && own.some("],
  },
  {
    rule: "nothing stale is served",
    check: "sequence/1/auto/restore old-image",
    patch: ["backup/compare.ts", "one.endIndex > index || revisionOf(one) > revision", "one.endIndex < 0"],
  },
  {
    rule: "no revision repeats",
    check: "sequence/1/auto/restore point-in-time",
    patch: ["backup/restore/restore-backup.ts", "revisionBump = 1_000_000_000_000", "revisionBump = 0"],
  },
  {
    rule: "every refusal has a remedy",
    check: "state/1/new/none/stopped wal missing",
    patch: ["datadir/plan-start.ts", "isMissing && !acceptsMissingWal", "isMissing"],
  },
  {
    rule: "a replaced directory is left alone",
    check: "sequence/1/auto/restore move-dir-running",
    patch: ["runtime/disk/dir-claim.ts", "this.#pins.has(path)) return;", "path !== undefined) return;"],
  },
];

/** Returns the path of a binary with the bug, in `dir`. */
export async function compileWith({ patch: [file, from, to] }: Bug, dir: string): Promise<string> {
  await copyRepository(dir);
  copy(join(repository, "src/codec/gen"), join(dir, "src/codec/gen"));
  symlinkSync(join(repository, "node_modules"), join(dir, "node_modules"));
  const path = join(dir, "src", file);
  const parts = readFileSync(path, "utf8").split(from);
  assert.equal(parts.length, 2, `${file} must contain \`${from}\` once`);
  writeFileSync(path, parts.join(to));
  await mustExec(process.execPath, ["compile.ts", "--no-aot"], { cwd: dir, timeoutMs: 600_000 });
  return join(dir, "dist/etclite");
}
