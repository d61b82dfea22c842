/**
 * A copy of the trust state outside the data directory, which a restore does not roll back. Each host has
 * one, and so has the backup. A record is sealed with the secret of its writer, so another cluster's record,
 * a forged one and a corrupt one all fail to open.
 */
import { createCipheriv, createDecipheriv, randomBytes } from "node:crypto";
import { readFile } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { replaceFile } from "../../lib/disk.ts";
import { nodeDisk } from "../../runtime/disk/disk.ts";
import { type TrustFacts, TrustState } from "../../state/auth/trust-state.ts";
import {
  type IsRetired,
  readSecretFile,
  recordKeyOf,
  type SecretFile,
  secretIdOf,
} from "../../transport/tls/cluster-secret.ts";
import { currentIdOf } from "../../transport/tls/secret-rotation.ts";
import { recordDirOf } from "../known-members.ts";

export interface TrustRecord extends TrustFacts {
  /** The secret that vouches for it. */
  readonly secretId: string;
}

/** A host's file, or a backup target. */
export interface TrustRecords {
  /** For messages. */
  readonly location: string;
  /** Resolves with the records that a secret of `file` has sealed. @throws if they cannot be read. */
  load(file: SecretFile): Promise<TrustRecord[]>;
  /** Durably stores `facts`, sealed with the current secret. */
  save(file: SecretFile, facts: TrustFacts): Promise<void>;
}

const prefix = "etclite-trust-1:";
const cipher = "aes-256-gcm";
const nonceBytes = 12;
const tagBytes = 16;

/** Returns one line of text. It is encrypted, because an encrypted backup must not show user names. */
export function sealRecord({ secrets }: SecretFile, facts: TrustFacts): string {
  const nonce = randomBytes(nonceBytes);
  const sealer = createCipheriv(cipher, recordKeyOf(secrets[0]!), nonce);
  const body = Buffer.concat([sealer.update(JSON.stringify(facts)), sealer.final()]);
  return `${prefix}${Buffer.concat([nonce, sealer.getAuthTag(), body]).toString("base64")}\n`;
}

/** Returns undefined unless a secret of the file has sealed `text`. */
export function openRecord({ secrets }: SecretFile, text: string): TrustRecord | undefined {
  if (!text.startsWith(prefix)) return undefined;

  const bytes = Buffer.from(text.slice(prefix.length).trim(), "base64");
  for (const secret of secrets) {
    const facts = openWith(secret, bytes);
    if (facts !== undefined) return { ...facts, secretId: secretIdOf(secret) };
  }
  return undefined;
}

function openWith(secret: Uint8Array, bytes: Buffer): TrustFacts | undefined {
  const bodyStart = nonceBytes + tagBytes;
  if (bytes.length <= bodyStart) return undefined;

  try {
    const opener = createDecipheriv(cipher, recordKeyOf(secret), bytes.subarray(0, nonceBytes));
    opener.setAuthTag(bytes.subarray(nonceBytes, bodyStart));
    return JSON.parse(Buffer.concat([opener.update(bytes.subarray(bodyStart)), opener.final()]).toString());
  } catch {
    return undefined;
  }
}

/**
 * Merges into `state` the retirements that a host's secret file implies, and the `records` that its secrets
 * have sealed.
 */
export function mergeRecords(state: TrustState, file: SecretFile, records: readonly TrustRecord[]): void {
  const currentId = currentIdOf(file);
  const retired = file.retiredIds.map((id) => ({ id, successor: currentId })).reverse();
  state.merge({ retired, certificates: [] });

  for (const record of records) {
    const isFullyVouched = record.secretId === currentId && state.accepts(record, currentId);
    state.merge(isFullyVouched ? record : ownFactsOf(record));
  }
}

/**
 * The previous secret may be retired, and in a thief's hands, without this host knowing. So it vouches only
 * for the facts that end with it: its certificates, and its own retirement.
 */
const ownFactsOf = ({ retired, certificates, secretId }: TrustRecord): TrustFacts => ({
  retired: retired.filter(({ id }) => id === secretId),
  certificates: certificates.filter((certificate) => certificate.secretId === secretId),
});

export const trustRecordOf = (secretFile: string): string =>
  join(recordDirOf(secretFile), `${basename(secretFile)}.trust`);

/** The record of the host whose secret file is at `secretFile`. */
export function hostRecords(secretFile: string): TrustRecords {
  const path = trustRecordOf(secretFile);
  return {
    location: path,
    async load(file) {
      // A member with an unreadable record must still start, and its peers and its data have the same facts.
      const text = await readFile(path, "utf8").catch(() => "");
      const record = openRecord(file, text);
      return record === undefined ? [] : [record];
    },
    save: (file, facts) => replaceFile(nodeDisk, dirname(path), basename(path), sealRecord(file, facts)),
  };
}

/**
 * Returns what a host knows without a running server: for commands, and for the listeners of a member that is
 * starting.
 * @throws Error as `readSecretFile` does.
 */
export async function readHostTrust(secretFile: string): Promise<TrustState> {
  const file = await readSecretFile(secretFile);
  const state = new TrustState();
  mergeRecords(state, file, await hostRecords(secretFile).load(file));
  return state;
}

/** Like `readHostTrust`, for `issueFromSecret`. */
export async function retiredOnHost(secretFile: string): Promise<IsRetired> {
  const state = await readHostTrust(secretFile);
  return (id) => state.isRetired(id);
}
