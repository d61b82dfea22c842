/**
 * What a cluster with a cluster secret trusts: its client certificates, and the secrets that it has retired.
 * The replicated state, each host and the backup hold a copy, and `merge` combines any two. The rows are in
 * the "auth" bucket, in which etcd reads only its own two keys. See DESIGN.md.
 */

import { EtcdError, GrpcCode } from "../../codec/errors/etcd-error.ts";
import { decodeUtf8, encodeUtf8 } from "../../lib/utf8.ts";
import type { BinaryKey, MetaChange } from "../../storage/backend/backend.ts";

/**
 * A certificate's status only moves to the right. A "restored" one is accepted, but has come back from a
 * snapshot file, which cannot know of a later revocation.
 */
const statuses = ["restored", "valid", "revoked"] as const;
export type CertificateStatus = (typeof statuses)[number];

export interface KnownCertificate {
  /** In lower-case hex. */
  readonly serial: string;
  /** Empty once it is revoked. */
  readonly user: string;
  /** The secret that signed it. */
  readonly secretId: string;
  /** Unix time. */
  readonly expiresMs: number;
  readonly status: CertificateStatus;
}

export interface Retirement {
  /** Of a secret, or of an eviction that is complete. */
  readonly id: string;
  /** The ID of the secret that replaced it. */
  readonly successor: string;
}

/** All or a part of a trust state. */
export interface TrustFacts {
  /** Oldest first. */
  readonly retired: readonly Retirement[];
  readonly certificates: readonly KnownCertificate[];
}

interface StoredRetirement extends Retirement {
  /** Increases with each retirement. */
  readonly sequence: number;
}

export const certificatesMax = 4096;
/**
 * Beyond these two limits, an entry is dropped: a full list must prevent neither a revocation nor an
 * eviction.
 */
export const revokedMax = 4096;
export const retiredMax = 1024;
const idsPerRequestMax = 64;
const userLengthMax = 64;

const bucket = "auth";
const certificatePrefix = "etclite/certificate/";
const retiredPrefix = "etclite/retired/";

export const isTrustRow = (row: MetaChange): boolean =>
  row.bucket === bucket && row.key.startsWith("etclite/");

export const countFacts = ({ retired, certificates }: TrustFacts): number =>
  retired.length + certificates.length;

export const asRevoked = (certificate: KnownCertificate): KnownCertificate => ({
  ...certificate,
  user: "",
  status: "revoked",
});

/**
 * Returns the certificate that a row of a snapshot file lists, as "restored". Undefined for any other row.
 */
export function restoredCertificateOf(row: MetaChange): KnownCertificate | undefined {
  if (row.bucket !== bucket || row.value === undefined) return undefined;

  const certificate = certificateOf(row.key, row.value);
  if (certificate === undefined || certificate.status === "revoked") return undefined;
  return { ...certificate, status: "restored" };
}

const isSecretId = (text: string): boolean => /^[\da-f]{12}$/.test(text);
const rejection = (code: GrpcCode, text: string) => new EtcdError(code, `etclite: ${text}`);

/** Each mutator returns the rows to store, or throws an `EtcdError` without changing anything. */
export class TrustState {
  /** Increases with every change. It is not replicated. */
  version = 0;
  /** Both are keyed by serial number. A revocation is kept until the certificate's secret is retired. */
  #listed = new Map<string, KnownCertificate>();
  #revoked = new Map<string, KnownCertificate>();
  /** Keyed by ID, oldest first. */
  #retired = new Map<string, StoredRetirement>();

  /**
   * Replaces the state with the rows of the "auth" bucket. A certificate whose row is malformed is not valid.
   */
  load(rows: ReadonlyMap<BinaryKey, Uint8Array>): void {
    this.version++;
    this.#listed.clear();
    this.#revoked.clear();

    const retired: StoredRetirement[] = [];
    for (const [key, value] of rows) {
      const certificate = certificateOf(key, value);
      if (certificate !== undefined) this.#mapOf(certificate).set(certificate.serial, certificate);
      if (!key.startsWith(retiredPrefix)) continue;

      const [successor = "", sequence] = fieldsOf(value);
      retired.push({ id: key.slice(retiredPrefix.length), successor, sequence: Number(sequence) || 0 });
    }

    retired.sort((a, b) => a.sequence - b.sequence);
    this.#retired = new Map(retired.map((secret) => [secret.id, secret]));
  }

  copy(): TrustState {
    const copy = new TrustState();
    copy.#listed = new Map(this.#listed);
    copy.#revoked = new Map(this.#revoked);
    copy.#retired = new Map(this.#retired);
    return copy;
  }

  get isEmpty(): boolean {
    return this.#listed.size + this.#revoked.size + this.#retired.size === 0;
  }

  facts(): TrustFacts {
    return { retired: this.retired(), certificates: [...this.#listed.values(), ...this.#revoked.values()] };
  }

  /** Undefined if the certificate was never added, or has been revoked. */
  certificate(serial: string): KnownCertificate | undefined {
    return this.#listed.get(serial);
  }

  /** Those that are not revoked, in no particular order. */
  certificates(): KnownCertificate[] {
    return [...this.#listed.values()];
  }

  /** Whether the certificate has been revoked, by itself or with its secret. */
  isRevoked({ serial, secretId }: Pick<KnownCertificate, "serial" | "secretId">): boolean {
    return this.#revoked.has(serial) || this.isRetired(secretId);
  }

  isRetired(id: string): boolean {
    return this.#retired.has(id);
  }

  /** Oldest first. */
  retired(): Retirement[] {
    return [...this.#retired.values()].map(({ id, successor }) => ({ id, successor }));
  }

  /** The ID of the latest secret that has replaced another, and is not retired itself. */
  get latestSuccessor(): string | undefined {
    return this.retired().findLast(({ successor }) => !this.isRetired(successor))?.successor;
  }

  /**
   * Adds what this state lacks of `facts`, and skips what is malformed. Below the limits, the order of merges
   * does not matter.
   */
  merge({ retired, certificates }: TrustFacts): MetaChange[] {
    const changes = this.#retire(retired);
    for (const certificate of certificates) {
      if (this.#lacks(certificate)) changes.push(...this.#put(certificate));
    }
    return changes;
  }

  /** Returns the part of `facts` that `merge` would add. */
  newsIn({ retired, certificates }: TrustFacts): TrustFacts {
    return {
      retired: retired.filter((secret) => this.#lacksRetirement(secret)),
      certificates: certificates.filter((certificate) => this.#lacks(certificate)),
    };
  }

  /**
   * Whether a holder of the secret `secretId` may add `facts`. The two conditions leave a usable secret, even
   * if two members try to retire each other's.
   */
  accepts({ retired }: TrustFacts, secretId: string): boolean {
    return !this.isRetired(secretId) && retired.every(({ id }) => id !== secretId);
  }

  /** Lists a certificate, or confirms a restored one. The user need not exist yet. */
  add(issued: Omit<KnownCertificate, "status">): MetaChange[] {
    const certificate: KnownCertificate = { ...issued, status: "valid" };
    const { serial, secretId } = certificate;
    if (!isWellFormed(certificate)) {
      const expected = `a serial number in hex, a user name of up to ${userLengthMax} characters and a secret's ID`;
      throw rejection(GrpcCode.invalidArgument, `invalid certificate: expected ${expected}`);
    }
    if (this.isRetired(secretId)) throw this.#retiredError(secretId);
    if (this.#revoked.has(serial)) {
      const text = `the certificate ${serial} is revoked: issue a new one with \`etclite ctl cert issue\``;
      throw rejection(GrpcCode.failedPrecondition, text);
    }

    const listed = this.#listed.get(serial);
    if (listed !== undefined)
      return listed.status === "valid" ? [] : this.#put({ ...listed, status: "valid" });

    if (this.#listed.size >= certificatesMax) {
      const text = `the cluster has ${certificatesMax} certificates, the maximum: revoke one with \`etclite ctl cert revoke\``;
      throw rejection(GrpcCode.resourceExhausted, text);
    }
    return this.#put(certificate);
  }

  revokeAllOf(user: string): MetaChange[] {
    const own = this.certificates().filter((certificate) => certificate.user === user);
    return this.merge({ retired: [], certificates: own.map(asRevoked) });
  }

  /** Returns the facts that revoke a certificate. @throws EtcdError unless it is listed. */
  revocationOf(serial: string): TrustFacts {
    const certificate = this.#listed.get(serial);
    if (certificate !== undefined) return { retired: [], certificates: [asRevoked(certificate)] };

    throw rejection(
      GrpcCode.notFound,
      "no valid certificate has this serial number: it is already revoked, or mistyped (see `etclite ctl cert list`)",
    );
  }

  /** Returns the facts that retire secrets. @throws EtcdError unless a holder of `successor` may add them. */
  retirementOf(ids: readonly string[], successor: string): TrustFacts {
    if (ids.length > idsPerRequestMax || ![...ids, successor].every(isSecretId))
      throw rejection(
        GrpcCode.invalidArgument,
        `expected up to ${idsPerRequestMax} secret IDs of 12 hex digits`,
      );
    if (this.isRetired(successor)) throw this.#retiredError(successor);
    if (ids.includes(successor)) {
      const text = `the secret ${successor} is this member's current one: first replace it, with \`etclite rotate\` or \`etclite join\``;
      throw rejection(GrpcCode.failedPrecondition, text);
    }
    return { retired: ids.map((id) => ({ id, successor })), certificates: [] };
  }

  #lacksRetirement({ id, successor }: Retirement): boolean {
    return !this.isRetired(id) && isSecretId(id) && isSecretId(successor);
  }

  #lacks(certificate: KnownCertificate): boolean {
    if (this.isRevoked(certificate)) return false;

    const listed = this.#listed.get(certificate.serial);
    if (listed !== undefined && rankOf(certificate) <= rankOf(listed)) return false;
    if (!isWellFormed(certificate)) return false;
    if (listed !== undefined) return true;

    // A full list may have dropped this certificate's revocation.
    if (this.#revoked.size >= revokedMax) return false;
    return certificate.status === "revoked" || this.#listed.size < certificatesMax;
  }

  #mapOf({ status }: KnownCertificate): Map<string, KnownCertificate> {
    return status === "revoked" ? this.#revoked : this.#listed;
  }

  #put(certificate: KnownCertificate): MetaChange[] {
    const needsSlot = certificate.status === "revoked" && this.#revoked.size >= revokedMax;
    const dropped = needsSlot ? [this.#drop([...this.#revoked.values()].reduce(firstToExpire))] : [];

    this.version++;
    this.#listed.delete(certificate.serial);
    this.#mapOf(certificate).set(certificate.serial, certificate);
    return [...dropped, certificateRow(certificate)];
  }

  #drop(certificate: KnownCertificate): MetaChange {
    this.#mapOf(certificate).delete(certificate.serial);
    return { bucket, key: certificatePrefix + certificate.serial, value: undefined };
  }

  /** Also drops the certificates that the secrets have signed. */
  #retire(secrets: readonly Retirement[]): MetaChange[] {
    const changes: MetaChange[] = [];
    let sequence = [...this.#retired.values()].at(-1)?.sequence ?? 0;
    for (const { id, successor } of secrets) {
      if (!this.#lacksRetirement({ id, successor })) continue;

      sequence++;
      this.#retired.set(id, { id, successor, sequence });
      changes.push(rowOf(retiredPrefix + id, [successor, sequence]));
    }
    if (changes.length === 0) return changes;

    this.version++;
    for (const { id } of this.retired().slice(0, -retiredMax)) {
      this.#retired.delete(id);
      changes.push({ bucket, key: retiredPrefix + id, value: undefined });
    }

    const signed = this.facts().certificates.filter(({ secretId }) => this.isRetired(secretId));
    return [...changes, ...signed.map((certificate) => this.#drop(certificate))];
  }

  #retiredError(id: string): EtcdError {
    const text = `the secret ${id} is retired: use a host that has the secret ${this.latestSuccessor}`;
    return rejection(GrpcCode.failedPrecondition, text);
  }
}

/** -1 for a status that this version does not know. */
const rankOf = ({ status }: KnownCertificate): number => statuses.indexOf(status);

/** The serial number breaks a tie, because members load their rows in different orders. */
function firstToExpire(a: KnownCertificate, b: KnownCertificate): KnownCertificate {
  if (a.expiresMs !== b.expiresMs) return a.expiresMs < b.expiresMs ? a : b;
  return a.serial < b.serial ? a : b;
}

function isWellFormed(certificate: KnownCertificate): boolean {
  const { serial, user, secretId, expiresMs, status } = certificate;
  const isName = user !== "" && user.length <= userLengthMax && !user.includes("\n");
  const isUser = status === "revoked" ? user === "" : isName;
  const hasIds = /^[\da-f]{1,40}$/.test(serial) && isSecretId(secretId);
  return hasIds && isUser && Number.isSafeInteger(expiresMs) && rankOf(certificate) >= 0;
}

function certificateOf(key: BinaryKey, value: Uint8Array): KnownCertificate | undefined {
  if (!key.startsWith(certificatePrefix)) return undefined;

  const [user = "", secretId = "", expiresMs, status = "valid"] = fieldsOf(value);
  const certificate = {
    serial: key.slice(certificatePrefix.length),
    user,
    secretId,
    expiresMs: Number(expiresMs),
    status: status as CertificateStatus,
  };
  return isWellFormed(certificate) ? certificate : undefined;
}

export function certificateRow({ serial, user, secretId, expiresMs, status }: KnownCertificate): MetaChange {
  const fields = [user, secretId, expiresMs];
  return rowOf(certificatePrefix + serial, status === "valid" ? fields : [...fields, status]);
}

/** A row has one field per line. */
const rowOf = (key: string, fields: readonly (string | number)[]): MetaChange => ({
  bucket,
  key,
  value: encodeUtf8(fields.join("\n")),
});

const fieldsOf = (value: Uint8Array): string[] => decodeUtf8(value).split("\n");
