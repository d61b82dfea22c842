/**
 * Builds the Debian package that deploy/debian/nfpm.yaml describes. nfpm is built from the version pinned in
 * nfpm/go.mod.
 */
import { execFileSync } from "node:child_process";
import { cpSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { extractSync } from "tar";
import { normalizeModes } from "./archive.ts";
import type { Architecture } from "./libc.ts";
import { root } from "./paths.ts";
import type { Version } from "./version.ts";

/**
 * Converts the Linux release archive at `archive` to a package, and writes it to the absolute path `output`.
 * @throws Error if Go is not installed or nfpm fails.
 */
export function buildDeb(
  version: Version,
  architecture: Architecture,
  archive: string,
  output: string,
): void {
  const cwd = mkdtempSync(join(tmpdir(), "etclite-deb-"));
  try {
    cpSync(join(root, "deploy", "debian"), cwd, { recursive: true });
    stageArchive(archive, cwd);
    normalizeModes(cwd);
    const env = {
      VERSION: version.name,
      ARCHITECTURE: architecture,
      SOURCE_DATE_EPOCH: `${version.date.getTime() / 1000}`,
    };
    execFileSync(nfpm(), ["package", "--packager=deb", `--target=${output}`], { cwd, env });
  } finally {
    rmSync(cwd, { recursive: true });
  }
}

/** Extracts the binary and the systemd unit into `dir`, and all other files into `dir`/doc. */
function stageArchive(archive: string, dir: string): void {
  const doc = join(dir, "doc");
  mkdirSync(doc);
  extractSync({ file: archive, cwd: doc, strip: 1 });
  renameSync(join(doc, "etcd"), join(dir, "etclite"));
  // Debian requires the name `copyright`, and the README links to LICENSE. In a tree, nfpm keeps each file's
  // modification time despite SOURCE_DATE_EPOCH.
  cpSync(join(doc, "LICENSE"), join(doc, "copyright"), { preserveTimestamps: true });
  // The archive's unit starts with notes on manual installation.
  const unit = readFileSync(join(doc, "etclite.service"), "utf8");
  writeFileSync(
    join(dir, "etclite.service"),
    unit.slice(unit.indexOf("[Unit]")).replace("/usr/local/bin/", "/usr/bin/"),
  );
  for (const name of ["etclite.service", "etclite", "etcdctl", "etcdutl"])
    rmSync(join(doc, name), { force: true });
}

/** Returns the path of nfpm in Go's build cache, building it if necessary. */
function nfpm(): string {
  try {
    const cwd = join(import.meta.dirname, "nfpm");
    return execFileSync("go", ["tool", "-n", "nfpm"], { cwd, encoding: "utf8" }).trim();
  } catch (cause) {
    throw new Error("cannot build nfpm: Debian packages require Go on PATH", { cause });
  }
}
