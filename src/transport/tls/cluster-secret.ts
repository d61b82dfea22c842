/**
 * `--cluster-secret-file`: derives the CAs and the token key from one secret. DESIGN.md gives the reasons. No
 * error shows a secret.
 */

import { createECDH, createHash, hkdfSync, randomBytes, webcrypto, type X509Certificate } from "node:crypto";
import { stat } from "node:fs/promises";
import { UnknownFormatError } from "../../lib/unknown-format-error.ts";
import { UnusableFileError } from "../../lib/unusable-file-error.ts";
import { readText } from "../../runtime/files/read-user-file.ts";
import { zlib } from "../../runtime/lazy-builtins.ts";
import { algorithm, type CertificateRequest, issue, type Subject } from "./issue.ts";
import type { IssuedPems, TlsSettings } from "./tls-settings.ts";

const secretPrefix = "etclite-secret-1:";
const historyPrefix = "etclite-rotation-1:";
export const secretBytes = 32;
const checksumBytes = 4;
/** The order of the group of P-256. */
const groupOrder = 0xffffffff00000000ffffffffffffffffbce6faada7179e84f3b9cac2fc632551n;

/** What a secret file records about earlier rotations. None of it is secret. */
interface SecretHistory {
  /** The number of rotations since `init`, including evictions. */
  readonly rotations: number;
  readonly evictions: number;
  /**
   * The IDs of earlier secrets that are no longer in the file, the latest first. A member treats them as
   * retired.
   */
  readonly retiredIds: readonly string[];
  /** The client CAs' cross-certificates in PEM format, from the file's oldest secret backwards. */
  readonly chain: readonly string[];
  /** The names of the members that the current secret evicts; empty after a routine rotation. */
  readonly evicted: readonly string[];
  /** The names of the members that the eviction keeps even if they are down. */
  readonly kept: readonly string[];
}

export interface SecretFile extends SecretHistory {
  /** The current secret, followed by the previous one during a routine rotation. */
  readonly secrets: readonly Uint8Array[];
}

const noHistory: SecretHistory = {
  rotations: 0,
  evictions: 0,
  retiredIds: [],
  chain: [],
  evicted: [],
  kept: [],
};

/**
 * The number of rotations that a client's CA file survives. Each one adds about 450 bytes to a handshake, and
 * one signature check, of which verify-chain.ts allows 6.
 */
export const crossCertificatesMax = 4;

/** Returns one line of text in which `decodeChecked` detects a truncation or a typing error. */
export function encodeChecked(prefix: string, bytes: Uint8Array): string {
  const checksum = createHash("sha256").update(bytes).digest().subarray(0, checksumBytes);
  return prefix + Buffer.concat([bytes, checksum]).toString("base64url");
}

/** Returns undefined unless `encodeChecked` has made `text`. */
export function decodeChecked(prefix: string, text: string): Uint8Array | undefined {
  const bytes = Buffer.from(text.slice(prefix.length), "base64url").subarray(0, -checksumBytes);
  return encodeChecked(prefix, bytes) === text ? bytes : undefined;
}

/**
 * @param prefix Has the form `NAME-FORMAT:`.
 * @throws UnknownFormatError if `text` has a prefix with the same name and another format.
 */
export function rejectOtherFormat(prefix: string, text: string, subject: string): void {
  const pattern = /^([a-z-]+)-(\d{1,3}):/;
  const [, name, format] = pattern.exec(prefix)!;
  const [, foundName, foundFormat] = pattern.exec(text) ?? [];
  if (foundName === name && foundFormat !== format)
    throw new UnknownFormatError(subject, Number(foundFormat), Number(format));
}

/** Returns a line of a secret file, with its newline. */
const encodeSecret = (secret: Uint8Array): string => `${encodeChecked(secretPrefix, secret)}\n`;
export const generateSecret = (): string => encodeSecret(randomBytes(secretBytes));

function decodeSecret(line: string): Uint8Array | undefined {
  const secret = decodeChecked(secretPrefix, line);
  return secret?.length === secretBytes ? secret : undefined;
}

/** Returns one line for each secret, and one for the history if there has been a rotation. */
export function formatSecretFile({ secrets, ...history }: SecretFile): string {
  const lines = secrets.map(encodeSecret).join("");
  if (history.rotations === 0) return lines;

  const record = zlib().deflateRawSync(JSON.stringify(history));
  return `${lines}${encodeChecked(historyPrefix, record)}\n`;
}

const copyRemedy = "copy it from another member, or from where you have stored it";

/**
 * Returns a file with at least one secret. `source` is the subject of error messages.
 * @throws Error with a remedy if `text` is empty, or has a line that was not generated.
 */
export function parseSecretFile(text: string, source: string): SecretFile {
  const secrets: Uint8Array[] = [];
  let history = noHistory;

  for (const [at, line] of text.split(/\r\n?|\n/).entries()) {
    if (/^\s*(#|$)/.test(line)) continue;

    for (const prefix of [secretPrefix, historyPrefix]) rejectOtherFormat(prefix, line.trim(), source);

    const secret = decodeSecret(line.trim());
    const record = decodeChecked(historyPrefix, line.trim());
    if (secret) secrets.push(secret);
    else if (record) history = JSON.parse(zlib().inflateRawSync(record).toString());
    else {
      throw new Error(
        `${source} is truncated or altered in line ${at + 1}, or \`etclite utl secret\` did not generate it: ${copyRemedy}`,
      );
    }
  }

  if (secrets.length === 0) throw new Error(`${source} is empty: ${copyRemedy}`);
  return { ...history, secrets };
}

/** @throws Error with a remedy if the file is unreadable, accessible to all users, or invalid. */
export async function readSecretFile(path: string): Promise<SecretFile> {
  if (/etclite-(secret|join)-\d+:/.test(path))
    throw new Error("cluster-secret-file: expected the path of a file, not the secret itself");

  const source = `the cluster secret file ${path}`;
  const [{ mode }, text] = await Promise.all([stat(path), readText(path)]).catch((error) => {
    if (error instanceof UnusableFileError) throw new Error(`the cluster secret file ${error.message}`);

    const { code } = error;
    const remedy = code === "EACCES" ? "run this as its owner, or change the owner with chown" : copyRemedy;
    throw new Error(`${source} cannot be read (${code}): ${remedy}`);
  });

  const isOpenToAll = process.platform !== "win32" && (mode & 0o006) !== 0;
  if (isOpenToAll)
    throw new Error(
      `${source} is accessible to all users: run \`chmod 600 ${path}\`, and rotate it if they may have read it`,
    );
  return parseSecretFile(text, source);
}

/** Returns `SecretFile.secrets`. @throws Error as `readSecretFile` does. */
export const readSecrets = async (path: string): Promise<readonly Uint8Array[]> =>
  (await readSecretFile(path)).secrets;

/** HKDF with SHA-256 (RFC 5869). The labels are part of the format: a change would split every cluster. */
const derive = (secret: Uint8Array, label: string, bytes: number): Buffer =>
  Buffer.from(hkdfSync("sha256", secret, "etclite cluster secret", `v1 ${label}`, bytes));

/** The HS256 key of auth tokens. */
export const tokenKeyOf = (secret: Uint8Array): Uint8Array => derive(secret, "token key", 32);

/** The AES-256 key of trust records. */
export const recordKeyOf = (secret: Uint8Array): Uint8Array => derive(secret, "trust record key", 32);

/** 12 hex digits, which are public: they are part of the CAs' names. */
export const secretIdOf = (secret: Uint8Array): string => derive(secret, "ID", 6).toString("hex");

/**
 * Has the form of a secret's ID. The cluster retires it last in an eviction, and an evicted host cannot
 * compute it.
 */
export const evictionIdOf = (secret: Uint8Array): string => derive(secret, "eviction ID", 6).toString("hex");

/**
 * Returns the ID in the issuer's name. That is no proof: a holder of any trusted secret can sign a CA with
 * any name.
 */
export const issuerSecretIdOf = ({ issuer }: X509Certificate): string | undefined =>
  /^CN=etclite (?:peer|client) CA (\w{12})$/.exec(issuer ?? "")?.[1];

/** Whether the cluster has retired the secret with this ID. */
export type IsRetired = (id: string) => boolean;

/** Returns the current secret, and the previous one unless it is retired. */
const trustedSecrets = (secrets: readonly Uint8Array[], isRetired: IsRetired): Uint8Array[] =>
  secrets.filter((secret, at) => at === 0 || !isRetired(secretIdOf(secret)));

/**
 * Returns the keys of auth tokens. The first one signs: it is the oldest, because a host that has not changed
 * yet knows no other.
 */
export const tokenKeysOf = (
  secrets: readonly Uint8Array[],
  isRetired: IsRetired = () => false,
): Uint8Array[] => trustedSecrets(secrets, isRetired).map(tokenKeyOf).reverse();

/** Derives the CA of one side. Every holder of the secret gets the same name and keys. */
async function authorityOf(secret: Uint8Array, side: TlsSettings["side"]): Promise<Subject> {
  // FIPS 186-5, A.2.1: the extra bits make the bias of the remainder negligible.
  const seed = BigInt(`0x${derive(secret, `${side} CA key`, 48).toString("hex")}`);
  const scalar = (seed % (groupOrder - 1n)) + 1n;
  const scalarBytes = Buffer.from(scalar.toString(16).padStart(64, "0"), "hex");

  // The public key is an uncompressed point: one byte for the format, then both coordinates.
  const curve = createECDH("prime256v1");
  curve.setPrivateKey(scalarBytes);
  const point = curve.getPublicKey();

  const publicJwk = {
    kty: "EC",
    crv: "P-256",
    x: point.toString("base64url", 1, 33),
    y: point.toString("base64url", 33),
  };
  const privateJwk = { ...publicJwk, d: scalarBytes.toString("base64url") };
  const publicKey = await webcrypto.subtle.importKey("jwk", publicJwk, algorithm, true, ["verify"]);
  const privateKey = await webcrypto.subtle.importKey("jwk", privateJwk, algorithm, true, ["sign"]);

  return { name: { CN: `etclite ${side} CA ${secretIdOf(secret)}` }, keys: { publicKey, privateKey } };
}

/** Returns the certificates that link the current CA to its predecessors, the latest first. */
export async function crossCertificatesOf(file: SecretFile, side: TlsSettings["side"]): Promise<string[]> {
  const authorities = await Promise.all(file.secrets.map((secret) => authorityOf(secret, side)));

  // Each CA is signed by its predecessor, which follows it in the file.
  const links: string[] = [];
  for (let at = 1; at < authorities.length; at++) {
    const link = await issue({ ...authorities[at - 1]!, issuer: authorities[at]! });
    links.push(link.cert);
  }

  // Only clients keep a CA after its secret is retired.
  if (side === "client") links.push(...file.chain);
  return links.slice(0, crossCertificatesMax);
}

/**
 * Issues a certificate with a new key from the current secret, whose ID is `secretId`. `cert` includes the
 * cross-certificates, and `ca` has the CA of each of `trustedSecrets`.
 * @throws Error as `readSecretFile` does.
 */
export async function issueFromSecret(
  path: string,
  side: TlsSettings["side"],
  request: CertificateRequest,
  isRetired: IsRetired = () => false,
): Promise<IssuedPems & { readonly secretId: string }> {
  const file = await readSecretFile(path);
  const trusted = trustedSecrets(file.secrets, isRetired);
  const authorities = await Promise.all(trusted.map((secret) => authorityOf(secret, side)));

  const ca: string[] = [];
  for (const authority of authorities) {
    const selfSigned = await issue(authority);
    ca.push(selfSigned.cert);
  }

  const { cert, key } = await issue({ ...request, issuer: authorities[0]! });
  const chain = await crossCertificatesOf(file, side);
  return { cert: cert + chain.join(""), key, ca, secretId: secretIdOf(trusted[0]!) };
}
