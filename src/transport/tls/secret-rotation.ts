/** The changes of a cluster secret file, and which file may replace which. DESIGN.md gives the reasons. */
import { randomBytes } from "node:crypto";
import {
  crossCertificatesOf,
  formatSecretFile,
  parseSecretFile,
  type SecretFile,
  secretBytes,
  secretIdOf,
} from "./cluster-secret.ts";

/** A host that has missed more rotations than this no longer recognizes its cluster's token. */
const retiredIdsMax = 32;

export const currentIdOf = ({ secrets }: SecretFile): string => secretIdOf(secrets[0]!);

/** Returns the IDs of all secrets that the file has or remembers, the current one first. */
const idsOf = ({ secrets, retiredIds }: SecretFile): string[] => [...secrets.map(secretIdOf), ...retiredIds];

const limited = (ids: readonly string[]): string[] => [...new Set(ids)].slice(0, retiredIdsMax);

/** Drops the previous secret, and keeps the cross-certificate that it has signed. */
export async function finishRotation(file: SecretFile): Promise<SecretFile> {
  return {
    ...file,
    secrets: file.secrets.slice(0, 1),
    retiredIds: limited(idsOf(file).slice(1)),
    chain: await crossCertificatesOf(file, "client"),
  };
}

/**
 * Adds a new current secret. The caller must have checked that the cluster has retired the previous one, if
 * there is one.
 */
export async function startRotation(file: SecretFile): Promise<SecretFile> {
  const finished = await finishRotation(file);
  return {
    ...finished,
    secrets: [randomBytes(secretBytes), ...finished.secrets],
    rotations: file.rotations + 1,
    evicted: [],
    kept: [],
  };
}

/** Replaces all secrets with one that nothing links to them. */
export function startEviction(
  file: SecretFile,
  evicted: readonly string[],
  kept: readonly string[] = [],
): SecretFile {
  return {
    secrets: [randomBytes(secretBytes)],
    rotations: file.rotations + 1,
    evictions: file.evictions + 1,
    retiredIds: limited(idsOf(file)),
    chain: [],
    evicted,
    kept,
  };
}

/**
 * An eviction outranks the routine rotations that its host has missed. If two hosts have rotated at the same
 * time, the IDs decide, so that exactly one of their tokens is accepted by both.
 */
function isNewer(one: SecretFile, other: SecretFile): boolean {
  if (one.evictions !== other.evictions) return one.evictions > other.evictions;
  if (one.rotations !== other.rotations) return one.rotations > other.rotations;
  return currentIdOf(one) > currentIdOf(other);
}

/**
 * Returns the text of a host's secret file after `join` with a token that carries `offeredText`.
 * @throws Error with a remedy if the token would undo a rotation, or its secret is unrelated.
 */
export function secretFileAfterJoin(existingText: string, offeredText: string): string {
  const existing = parseSecretFile(existingText, "this host's cluster secret file");
  const offered = parseSecretFile(offeredText, "the token's cluster secret");
  const existingId = currentIdOf(existing);
  const offeredId = currentIdOf(offered);

  if (existingId === offeredId) {
    const finishesRotation = offered.secrets.length < existing.secrets.length;
    return finishesRotation ? offeredText : existingText;
  }

  const offeredIds = idsOf(offered);
  const unknownIds = idsOf(existing).filter((id) => !offeredIds.includes(id));
  const isUnrelated = unknownIds.length === idsOf(existing).length;
  if (isUnrelated) {
    throw new Error(
      `the token's secret (${offeredId}) is unrelated to this host's (${existingId}): use a token of this cluster, or move this host's cluster secret file aside`,
    );
  }
  if (!isNewer(offered, existing)) {
    throw new Error(
      `the token's secret (${offeredId}) is superseded by this host's (${existingId}): run \`etclite utl join-token\` here, and \`etclite join\` with that token on the other hosts`,
    );
  }

  // Of two simultaneous rotations, a majority may still use the other secret. Retiring it now would lose the
  // quorum.
  const isUnfinished = offered.secrets.length > 1;
  if (unknownIds.length === 0 || isUnfinished) return offeredText;

  // The token's host has not seen these secrets, and the cluster must retire them too.
  return formatSecretFile({ ...offered, retiredIds: limited([...offered.retiredIds, ...unknownIds]) });
}
