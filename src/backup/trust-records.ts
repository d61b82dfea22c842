/** The trust records in a backup target. See DESIGN.md. */
import { randomBytes } from "node:crypto";
import { openRecord, sealRecord, type TrustRecord, type TrustRecords } from "../server/trust/trust-record.ts";
import { countFacts, type TrustFacts, TrustState } from "../state/auth/trust-state.ts";
import { type SecretFile, secretIdOf } from "../transport/tls/cluster-secret.ts";
import { currentIdOf } from "../transport/tls/secret-rotation.ts";
import { type BackupTarget, BackupTargetError, createText, namesWith } from "./target.ts";

export const trustRecordPrefix = "trust-";
/**
 * Anyone with the target's credentials can add files, so the work is bounded. A full record has about 1.7 MB.
 */
const recordsMax = 16;
const recordBytesMax = 4 * 1024 * 1024;
const loadAttemptsMax = 5;

const secretIdIn = (name: string): string => name.split("-")[1] ?? "";

/** `target` must not encrypt: a member needs no backup key to open a record. */
export function backupRecords(target: BackupTarget): TrustRecords {
  return {
    location: target.location,
    load: (file) => load(target, file),
    save: (file, facts) => save(target, file, facts),
  };
}

/** The leader may replace a record between the listing and the read. */
async function load(target: BackupTarget, file: SecretFile): Promise<TrustRecord[]> {
  for (let attempt = 1; ; attempt++) {
    try {
      const records = await openAll(target, file, await namesWith(target, trustRecordPrefix));
      return [...records.values()];
    } catch (error) {
      const wasReplaced = error instanceof BackupTargetError && error.isMissing;
      if (!wasReplaced || attempt === loadAttemptsMax) throw error;
    }
  }
}

/** Resolves with the IDs of the secrets that the records' names give. */
export async function recordedSecretIds(target: BackupTarget): Promise<string[]> {
  const names = await namesWith(target, trustRecordPrefix);
  return names.map(secretIdIn).filter((id) => /^[\da-f]{12}$/.test(id));
}

/** Files are immutable, so this adds one, and then deletes those that it makes redundant. */
async function save(target: BackupTarget, file: SecretFile, facts: TrustFacts): Promise<void> {
  const names = await namesWith(target, trustRecordPrefix);
  const records = await openAll(target, file, names);
  const own = stateOf(facts);
  const secretId = currentIdOf(file);

  const isComplete = (record: TrustRecord | undefined) =>
    record?.secretId === secretId && countFacts(stateOf(record).newsIn(facts)) === 0;
  const kept = names.find((name) => isComplete(records.get(name)));
  if (kept === undefined) {
    // In an append-only bucket, the time lets a reader skip all but the latest files.
    const name = `${trustRecordPrefix}${secretId}-${Date.now()}-${randomBytes(4).toString("hex")}`;
    await createText(target, name, sealRecord(file, facts));
  }

  const isRedundant = (name: string) => {
    if (own.isRetired(secretIdIn(name))) return true;

    const record = records.get(name);
    return name !== kept && record !== undefined && countFacts(own.newsIn(record)) === 0;
  };
  // An append-only bucket denies this.
  for (const name of names.filter(isRedundant)) await target.remove(name).catch(() => {});
}

function stateOf(facts: TrustFacts): TrustState {
  const state = new TrustState();
  state.merge(facts);
  return state;
}

/** Resolves with the records by their names. */
async function openAll(
  target: BackupTarget,
  file: SecretFile,
  names: readonly string[],
): Promise<Map<string, TrustRecord>> {
  const secretIds = file.secrets.map(secretIdOf);
  const candidates = names.filter((name) => secretIds.includes(secretIdIn(name)));

  const records = new Map<string, TrustRecord>();
  for (const name of candidates.slice(-recordsMax)) {
    const record = openRecord(file, await readText(target, name));
    if (record !== undefined) records.set(name, record);
  }
  return records;
}

/** Resolves with "" if the file is too large, or archived. */
async function readText(target: BackupTarget, name: string): Promise<string> {
  let text = "";
  try {
    for await (const chunk of target.read(name)) {
      text += new TextDecoder().decode(chunk);
      if (text.length > recordBytesMax) return "";
    }
    return text;
  } catch (error) {
    if (error instanceof BackupTargetError && error.isArchived) return "";
    throw error;
  }
}
