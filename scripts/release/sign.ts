/**
 * Signs a release's SHA256SUMS, which covers all other files. Uses `ssh-keygen` because users already have it
 * on Linux, macOS and Windows 10.
 *
 * The key is kept outside the repository, in the file named by ETCLITE_SIGNING_KEY. That may be the public
 * key if an SSH agent holds the private one.
 */
import { spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { sumsName } from "./sums.ts";

export const keyVariable = "ETCLITE_SIGNING_KEY";
/** The signer identity that users pass when verifying. */
export const signer = "etclite";
/**
 * OpenSSH's signature namespace for files. It prevents signatures made for other purposes from being
 * accepted.
 */
export const namespace = "file";
export const signersName = "allowed_signers";

export interface SigningKey {
  readonly file: string;
  /** For example "ssh-ed25519 AAAA…". */
  readonly publicKey: string;
  /** For example "SHA256:…". */
  readonly fingerprint: string;
}

/**
 * Loads the signing key, or returns undefined if none is configured.
 * @throws Error if the key is unusable, so that this is detected before hours of compilation.
 */
export function signingKey(env: NodeJS.ProcessEnv): SigningKey | undefined {
  const file = env[keyVariable];
  if (!file) return undefined;
  const text = keyText(file);
  const isPublic = /^(?:ssh|ecdsa|sk)-\S+ \S+/.test(text);
  const publicKey = isPublic ? text : keygen(["-y", "-f", file]);
  const fingerprint = keygen(["-l", "-f", "-"], publicKey).split(" ")[1]!;
  return { file, publicKey: publicKey.trim().split(" ", 2).join(" "), fingerprint };
}

/** Writes the allowed_signers file. Call it before writing the checksums so that they cover it. */
export function writeSigners(dir: string, { publicKey }: SigningKey): void {
  writeFileSync(join(dir, signersName), `${signer} namespaces="${namespace}" ${publicKey}\n`);
}

/** Writes SHA256SUMS.sig. */
export function signSums(dir: string, { file }: SigningKey): void {
  keygen(["-Y", "sign", "-q", "-n", namespace, "-f", file, join(dir, sumsName)]);
}

function keyText(file: string): string {
  try {
    return readFileSync(file, "utf8");
  } catch (error) {
    throw new Error(`${keyVariable} must be the path of an SSH key: ${(error as Error).message}`);
  }
}

/** Runs ssh-keygen, which prompts for passphrases on the terminal. */
function keygen(args: readonly string[], input?: string): string {
  const { status, error, stdout, stderr } = spawnSync("ssh-keygen", args, { encoding: "utf8", input });
  if (error) throw new Error(`signing needs ssh-keygen of OpenSSH 8.1 or newer: ${error.message}`);
  if (status !== 0) throw new Error(`ssh-keygen ${args.join(" ")}: ${stderr.trim()}`);
  return stdout;
}
