/**
 * Signs a release with `ssh-keygen`, because whoever wants to check a signature has it already: it comes with Linux, macOS
 * and Windows 10. What is signed is SHA256SUMS, which names all the other files.
 *
 * The key stays outside the repository: ETCLITE_SIGNING_KEY names its file. That may be the public half, if an agent has
 * the private one.
 */
import { spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { sumsName } from "./sums.ts";

export const keyVariable = "ETCLITE_SIGNING_KEY";
/** Who signs, as whoever checks a signature has to say it. */
export const signer = "etclite";
/** OpenSSH's own word for signatures of files: keeps a signature made for something else from being taken for one of these. */
export const namespace = "file";
export const signersName = "allowed_signers";

export interface SigningKey {
  readonly file: string;
  /** As in "ssh-ed25519 AAAA…". */
  readonly publicKey: string;
  /** As in "SHA256:…". */
  readonly fingerprint: string;
}

/** Undefined if there is none. Throws if it cannot be used, so that this is known before hours of compiling. */
export function signingKey(env: NodeJS.ProcessEnv): SigningKey | undefined {
  const file = env[keyVariable];
  if (!file) return undefined;
  const text = keyText(file);
  const isPublic = /^(?:ssh|ecdsa|sk)-\S+ \S+/.test(text);
  const publicKey = isPublic ? text : keygen(["-y", "-f", file]);
  const fingerprint = keygen(["-l", "-f", "-"], publicKey).split(" ")[1]!;
  return { file, publicKey: publicKey.trim().split(" ", 2).join(" "), fingerprint };
}

/** Writes who may sign. Comes before the sums, which then cover it. */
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
    throw new Error(`${keyVariable} has to name the file of an SSH key: ${(error as Error).message}`);
  }
}

/** Passphrases are asked for at the terminal. */
function keygen(args: readonly string[], input?: string): string {
  const { status, error, stdout, stderr } = spawnSync("ssh-keygen", args, { encoding: "utf8", input });
  if (error) throw new Error(`signing needs ssh-keygen of OpenSSH 8.1 or newer: ${error.message}`);
  if (status !== 0) throw new Error(`ssh-keygen ${args.join(" ")}: ${stderr.trim()}`);
  return stdout;
}
