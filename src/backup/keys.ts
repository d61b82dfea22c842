/** Reads and generates key files in the format of `age-keygen`. The age library is loaded on demand. */

import { createHash } from "node:crypto";
import type { Decrypter, Encrypter } from "age-encryption";
import { messageOf } from "../lib/caught.ts";
import { readText } from "../runtime/files/read-user-file.ts";

/** The first bytes of every age file. */
export const ageMagic = Buffer.from("age-encryption.org/v1\n");

/** The identities of one key file. The first encrypts, and all of them decrypt. */
export interface BackupKeys {
  /** One per identity, in the order of the file; at least one. */
  readonly ids: readonly string[];
  readonly encrypter: Encrypter;
  readonly decrypter: Decrypter;
}

/** Anyone who knows the public key can create valid files, so a backup records only this hash of it. */
const idOf = (recipient: string): string => createHash("sha256").update(recipient).digest("hex").slice(0, 16);

/**
 * @throws Error if the file is unreadable, has no identity, or has a line that is neither an identity nor a
 * comment.
 */
export async function readKeys(path: string): Promise<BackupKeys> {
  return parseKeys(await readKeyFile(path), path);
}

/**
 * Returns a function that reads the IDs in a key file, and fails as `readKeys` does. It derives them only
 * when the file has changed.
 */
export function keyIdReader(path: string): () => Promise<readonly string[]> {
  let last: { readonly text: string; readonly ids: readonly string[] } | undefined;
  return async () => {
    const text = await readKeyFile(path);
    if (text !== last?.text) last = { text, ids: (await parseKeys(text, path)).ids };
    return last.ids;
  };
}

function readKeyFile(path: string): Promise<string> {
  return readText(path).catch((error: unknown) => {
    const advice =
      "Copy the cluster's key file there; for a new backup, create one with `etclite utl keygen`";
    throw new Error(`cannot read the backup key file: ${messageOf(error)}. ${advice}`);
  });
}

async function parseKeys(text: string, path: string): Promise<BackupKeys> {
  const age = await import("age-encryption");
  const expected = "expected AGE-SECRET-KEY-..., as written by `etclite utl keygen`";
  const keys = { ids: [] as string[], encrypter: new age.Encrypter(), decrypter: new age.Decrypter() };
  for (const [at, line] of text.split(/\r\n?|\n/).entries()) {
    const identity = line.trim();
    if (identity === "" || identity.startsWith("#")) continue;
    const recipient = await age.identityToRecipient(identity).catch(() => {
      // The library's message quotes the secret.
      throw new Error(`${path}:${at + 1}: invalid backup key: ${expected}`);
    });
    if (keys.ids.length === 0) keys.encrypter.addRecipient(recipient);
    keys.decrypter.addIdentity(identity);
    keys.ids.push(idOf(recipient));
  }
  if (keys.ids.length === 0) throw new Error(`${path} has no backup key: ${expected}`);
  return keys;
}

export interface NewKey {
  readonly id: string;
  /** The secret, as in a key file. */
  readonly key: string;
}

/** Returns a new X25519 identity. */
export async function generateKey(): Promise<NewKey> {
  const age = await import("age-encryption");
  const key = await age.generateX25519Identity();
  return { id: idOf(await age.identityToRecipient(key)), key };
}

export const keyFileLines = ({ id, key }: NewKey): string[] => [`# etclite backup key ${id}`, key];

/** Returns the text of a key file with one new identity. */
export async function generateKeyFile(): Promise<string> {
  return `${keyFileLines(await generateKey()).join("\n")}\n`;
}
