/**
 * Builds the release archives: `npm run release [-- --target linux-amd64 --check]`, for all platforms by
 * default. Each has the layout of etcd's archives, a directory with etcd, etcdctl and etcdutl, which here are
 * three names for one binary. `--check` builds everything twice and compares the results.
 *
 * The host's platform gets machine code if that is the default of `npm run compile`, and so does linux-arm64,
 * under QEMU. With `--native DIR`, the platforms that have a native builder get the binaries in DIR instead,
 * which `--check` does not rebuild. Every platform gets the JIT build.
 *
 * The result is a candidate: its notes say so, and it is not signed. After `npm run prove` has passed on it,
 * `--finish` builds nothing, but replaces the notes and SHA256SUMS, which covers all files, and signs that if
 * ETCLITE_SIGNING_KEY is set.
 */
import {
  chmodSync,
  copyFileSync,
  cpSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { aotTargets, canCompileAot, hostTarget } from "../executable.ts";
import { runOrExit, spawnCommand } from "../run-command.ts";
import { writeTarGz, writeZip } from "./archive.ts";
import { bun, bundledPackages, type Component } from "./components.ts";
import { copyDocumentation, shippedDirs } from "./documentation.ts";
import { billOfMaterials, licences } from "./documents.ts";
import { arm64Bun } from "./emulation.ts";
import { finishRelease, notesOf } from "./finish.ts";
import { nativeBuild, nativeTargets } from "./native.ts";
import { buildPackages } from "./packages.ts";
import { releaseDir, root } from "./paths.ts";
import { keyVariable, signingKey } from "./sign.ts";
import { sha256 } from "./sums.ts";
import { type Archive, archivesOf, chosenTargets, type Target, targets } from "./targets.ts";
import { currentVersion, hasUncommittedChanges } from "./version.ts";

const { values } = parseArgs({
  options: {
    target: { type: "string", multiple: true, default: [] },
    native: { type: "string" },
    check: { type: "boolean", default: false },
    finish: { type: "boolean", default: false },
  },
});

const version = currentVersion();
if (values.finish) {
  finishCandidate();
  process.exit(0);
}

// The build reads the work tree, but the artifacts name the commit.
if (hasUncommittedChanges()) {
  console.error("a candidate must match its commit; commit or remove the changes that git status lists");
  process.exit(1);
}

const hasAot = (target: Target): boolean =>
  values.native === undefined
    ? aotTargets.includes(target.bun) && canCompileAot(target.bun)
    : nativeTargets.includes(target.name);
const archives = chosenTargets(values.target).flatMap((target) => archivesOf(target, hasAot(target)));
// Do this first, so that a missing emulator or missing notes fail before the long compilation.
const isEmulated = ({ target, isAot }: Archive) =>
  isAot && values.native === undefined && target.bun !== hostTarget;
if (archives.some(isEmulated)) await arm64Bun();
const notes = notesOf(version.name, undefined, archives, true);
const shippedFiles = shippedDirs.flatMap(filesOf);

interface Artifact {
  readonly file: string;
  readonly sha256: string;
  readonly bytes: number;
  /** Set for archives only. */
  readonly binaryBytes?: number;
}

/**
 * Turns the candidate in the output directory into a release. Exits unless the report of the proof allows
 * that.
 */
function finishCandidate(): void {
  const key = signingKey(process.env);
  const check = ["test/tiers/prove/run.ts", "--check"];
  runOrExit(process.execPath, check, { cwd: root, stdio: "inherit" });

  const files = readdirSync(releaseDir);
  const isBuilt = (archive: Archive) => files.includes(fileNameOf(archive));
  const built = targets.flatMap((target) => {
    const hasJitArchive = archivesOf(target, true).every(isBuilt);
    return archivesOf(target, hasJitArchive).filter(isBuilt);
  });
  if (built.length === 0) throw new Error(`${releaseDir} has no archive of version ${version.name}`);

  finishRelease(releaseDir, notesOf(version.name, key, built), key);
  console.log(
    key ? `signed with ${key.fingerprint}` : `NOT SIGNED: set ${keyVariable} to the path of an SSH key`,
  );
}

function fileNameOf({ name, target }: Archive): string {
  return `etclite-v${version.name}-${name}.${target.archive}`;
}

/** Lists the files under `dir` that git tracks. */
function filesOf(dir: string): string[] {
  const { status, stdout } = spawnCommand("git", ["ls-files", "-z", dir], { cwd: root });
  if (status !== 0) throw new Error(`git cannot list ${dir}`);
  return stdout.split("\0").filter((path) => path !== "");
}

/** Writes the archive's binary, and returns the packages that are bundled into it. */
function writeBinary({ target, isAot }: Archive, outfile: string): Component[] {
  if (isAot && values.native !== undefined) {
    const { binary, metafile } = nativeBuild(values.native, target.name, version.commit);
    copyFileSync(binary, outfile);
    // Workflow artifacts lose their file modes.
    chmodSync(outfile, 0o755);
    return bundledPackages(metafile);
  }
  const build = isAot ? "--aot" : "--no-aot";
  const metafile = `${outfile}.meta.json`;
  const { status } = spawnCommand(
    process.execPath,
    ["compile.ts", build, "--target", target.bun, "--outfile", outfile, "--metafile", metafile],
    { cwd: root, stdio: ["ignore", "ignore", "inherit"] },
  );
  if (status !== 0) throw new Error(`${target.name}: the compiler exited with status ${status}`);
  const components = bundledPackages(metafile);
  rmSync(metafile);
  return components;
}

/** Each alias, with the subcommand of `etcd` that it runs. */
const launchers = [
  ["etclite", "etclite"],
  ["etcdctl", "ctl"],
  ["etcdutl", "utl"],
] as const;

/**
 * Creates the binary's aliases: symbolic links if the archive format supports them, otherwise small launcher
 * scripts.
 */
function createAliases(target: Target, dir: string): void {
  if (target.isWindows) {
    for (const [name, subcommand] of launchers)
      writeFileSync(join(dir, `${name}.cmd`), `@"%~dp0etcd.exe" ${subcommand} %*\r\n`);
  } else if (target.archive === "tar.gz") {
    for (const name of ["etclite", "etcdctl", "etcdutl"]) symlinkSync("etcd", join(dir, name));
  } else {
    for (const [name, subcommand] of launchers) {
      const launcher = `#!/bin/sh\nexec "$(dirname "$0")/etcd" ${subcommand} "$@"\n`;
      writeFileSync(join(dir, name), launcher);
      chmodSync(join(dir, name), 0o755);
    }
  }
}

async function buildArchive(archive: Archive, into: string): Promise<Artifact> {
  const { target } = archive;
  const name = `etclite-v${version.name}-${archive.name}`;
  const dir = join(into, name);
  mkdirSync(dir, { recursive: true });
  const binary = join(dir, target.isWindows ? "etcd.exe" : "etcd");
  const components = [bun(), ...writeBinary(archive, binary)];
  createAliases(target, dir);
  copyDocumentation(dir, shippedFiles);
  if (target.name.startsWith("linux"))
    copyFileSync(join(root, "deploy/systemd/etclite.service"), join(dir, "etclite.service"));
  if (target.name.startsWith("darwin"))
    cpSync(join(root, "deploy/launchd/io.etclite.server.plist"), join(dir, "io.etclite.server.plist"));
  writeFileSync(join(dir, "THIRD-PARTY-LICENSES.txt"), licences(components));
  writeFileSync(join(dir, "sbom.cdx.json"), billOfMaterials(version, archive.name, components));
  const file = fileNameOf(archive);
  if (target.archive === "zip") writeZip(join(into, file), into, name, version.date);
  else await writeTarGz(join(into, file), into, name, version.date);
  const binaryBytes = readFileSync(binary).length;
  rmSync(dir, { recursive: true });
  return { ...measured(into, file), binaryBytes };
}

function measured(dir: string, file: string): Artifact {
  const path = join(dir, file);
  return { file, sha256: sha256(path), bytes: statSync(path).size };
}

async function buildAll(into: string): Promise<Artifact[]> {
  mkdirSync(into, { recursive: true });
  // Builds are reproducible, so building again must not erase a failure. The results are ignored for other
  // binaries.
  const outdated = readdirSync(into).filter((name) => name !== "PROOF.json");
  for (const name of outdated) rmSync(join(into, name), { recursive: true });

  const artifacts: Artifact[] = [];
  for (const archive of archives) artifacts.push(await buildArchive(archive, into));
  for (const file of await buildPackages(into, version)) artifacts.push(measured(into, file));
  return artifacts;
}

/** Builds again, and exits if an artifact differs. */
async function requireReproducible(artifacts: readonly Artifact[]): Promise<void> {
  const second = join(releaseDir, "second");
  const again = await buildAll(second);
  rmSync(second, { recursive: true });
  const differ = artifacts.filter(({ sha256 }, at) => sha256 !== again[at]!.sha256).map(({ file }) => file);
  if (differ.length > 0) {
    console.error(`not reproducible: ${differ.join(", ")}`);
    process.exit(1);
  }
  console.log(`reproducible: both builds of ${artifacts.length} artifacts are identical`);
}

const artifacts = await buildAll(releaseDir);
if (values.check) await requireReproducible(artifacts);
finishRelease(releaseDir, notes, undefined);
const mib = (bytes: number) => `${(bytes / 2 ** 20).toFixed(1)} MiB`.padStart(10);
for (const { file, bytes, binaryBytes } of artifacts)
  console.log(
    `${file.padEnd(50)}${mib(bytes)}${binaryBytes === undefined ? "" : `, binary ${mib(binaryBytes)}`}`,
  );
console.log("this is a candidate: run npm run prove, and then npm run release -- --finish");
