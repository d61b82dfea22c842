/**
 * The binaries that `npm run prove` tests: those for this host, in the archives that `npm run release` has
 * built.
 */
import { existsSync, mkdirSync, readdirSync, renameSync } from "node:fs";
import { join } from "node:path";
import { extract } from "tar";
import { sha256 } from "../../../scripts/release/sums.ts";
import { mustExec } from "../../framework/exec.ts";

interface Binary {
  /** The name of the file that contains it. */
  readonly archive: string;
  /** Of the executable, not of the archive. */
  readonly sha256: string;
}

export interface Candidate {
  /** The commit that its binaries report. */
  readonly commit: string;
  readonly binary: Binary;
  /** The same as `binary` on a platform without machine code. */
  readonly jitBinary: Binary;
}

export interface UnpackedCandidate {
  readonly candidate: Candidate;
  readonly binaryPath: string;
  readonly jitBinaryPath: string;
}

/**
 * Unpacks the binaries of `platform`, such as `linux-amd64`, from the archives in `dir` into `workDir`.
 * @throws Error with a remedy if there is no such archive.
 */
export async function unpackCandidate(
  dir: string,
  platform: string,
  workDir: string,
): Promise<UnpackedCandidate> {
  const files = existsSync(dir) ? readdirSync(dir) : [];
  const archiveFor = (name: string) => files.find((file) => file.endsWith(`-${name}.tar.gz`));
  const archive = archiveFor(platform);
  if (archive === undefined) throw new Error(`${dir} has no archive for ${platform}: run npm run release`);
  const jitArchive = archiveFor(`${platform}-jit`) ?? archive;

  const binaryPath = await unpack(join(dir, archive), join(workDir, "default"));
  const jitBinaryPath = await unpack(join(dir, jitArchive), join(workDir, "jit"));

  const { stdout } = await mustExec(binaryPath, ["--version"]);
  const candidate = {
    commit: /^Git SHA: (.+)$/m.exec(stdout)![1]!,
    binary: { archive, sha256: sha256(binaryPath) },
    jitBinary: { archive: jitArchive, sha256: sha256(jitBinaryPath) },
  };
  return { candidate, binaryPath, jitBinaryPath };
}

async function unpack(archive: string, dir: string): Promise<string> {
  mkdirSync(dir, { recursive: true });
  await extract({ file: archive, cwd: dir, strip: 1, filter: (path) => /^[^/]+\/etcd$/.test(path) });

  // Under the name `etcd`, the binary has none of etclite's own commands.
  const binary = join(dir, "etclite");
  renameSync(join(dir, "etcd"), binary);
  return binary;
}
