/** `--cluster-secret-file`: derives the CAs and the token key from one secret. DESIGN.md gives the reasons. No error shows a secret. */
import { createECDH, createHash, hkdfSync, randomBytes, webcrypto } from "node:crypto";
import { readFile, stat } from "node:fs/promises";
import { algorithm, type CertificateRequest, issue, type Subject } from "./issue.ts";
import type { IssuedPems, TlsSettings } from "./tls-settings.ts";

const secretPrefix = "etclite-secret-1:";
const secretBytes = 32;
const checksumBytes = 4;
/** The order of the group of P-256. */
const groupOrder = 0xffffffff00000000ffffffffffffffffbce6faada7179e84f3b9cac2fc632551n;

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

/** Returns a line of a secret file, with its newline. */
export const encodeSecret = (secret: Uint8Array): string => `${encodeChecked(secretPrefix, secret)}\n`;
export const generateSecret = (): string => encodeSecret(randomBytes(secretBytes));

export function decodeSecret(line: string): Uint8Array | undefined {
  const secret = decodeChecked(secretPrefix, line.trim());
  return secret?.length === secretBytes ? secret : undefined;
}

/**
 * Returns at least one secret. The first one signs, and all are trusted.
 * @throws Error with a remedy if the file is unreadable, accessible to all users, empty, or has a line that was not generated.
 */
export async function readSecrets(path: string): Promise<Uint8Array[]> {
  if (/etclite-(secret|join)-\d+:/.test(path))
    throw new Error("cluster-secret-file: expected the path of a file, not the secret itself");
  const invalid = (problem: string) => new Error(`the cluster secret file ${path} ${problem}`);
  const copy = "copy it from another member, or from where you have stored it";
  const [{ mode }, text] = await Promise.all([stat(path), readFile(path, "utf8")]).catch(({ code }) => {
    const remedy = code === "EACCES" ? "run this as its owner, or change the owner with chown" : copy;
    throw invalid(`cannot be read (${code}): ${remedy}`);
  });
  if (process.platform !== "win32" && (mode & 0o006) !== 0)
    throw invalid(
      `is accessible to all users: run \`chmod 600 ${path}\`, and rotate it if they may have read it`,
    );
  const secrets = text.split("\n").flatMap((line, at) => {
    if (/^\s*(#|$)/.test(line)) return [];
    const secret = decodeSecret(line);
    if (secret) return [secret];
    throw invalid(
      `is truncated or altered in line ${at + 1}, or \`etclite utl secret\` did not generate it: ${copy}`,
    );
  });
  if (secrets.length === 0) throw invalid(`is empty: ${copy}`);
  return secrets;
}

/** HKDF with SHA-256 (RFC 5869). The labels are part of the format: a change would split every cluster. */
const derive = (secret: Uint8Array, label: string, bytes: number): Buffer =>
  Buffer.from(hkdfSync("sha256", secret, "etclite cluster secret", `v1 ${label}`, bytes));

/** The HS256 key of auth tokens. */
export const tokenKeyOf = (secret: Uint8Array): Uint8Array => derive(secret, "token key", 32);

async function authorityOf(secret: Uint8Array, side: TlsSettings["side"]): Promise<Subject> {
  // FIPS 186-5, A.2.1: the extra bits make the bias of the remainder negligible.
  const scalar =
    (BigInt(`0x${derive(secret, `${side} CA key`, 48).toString("hex")}`) % (groupOrder - 1n)) + 1n;
  const d = Buffer.from(scalar.toString(16).padStart(64, "0"), "hex");
  const curve = createECDH("prime256v1");
  curve.setPrivateKey(d);
  const point = curve.getPublicKey();
  const jwk = {
    kty: "EC",
    crv: "P-256",
    x: point.toString("base64url", 1, 33),
    y: point.toString("base64url", 33),
  };
  return {
    name: { CN: `etclite ${side} CA ${derive(secret, "ID", 6).toString("hex")}` },
    keys: {
      publicKey: await webcrypto.subtle.importKey("jwk", jwk, algorithm, true, ["verify"]),
      privateKey: await webcrypto.subtle.importKey(
        "jwk",
        { ...jwk, d: d.toString("base64url") },
        algorithm,
        true,
        ["sign"],
      ),
    },
  };
}

/**
 * Issues a certificate with a new key, and the CA certificates of all secrets in the file.
 * @param signer The position of the signing secret in the file, from 1.
 * @throws Error as `readSecrets` does, or if the file has no such secret.
 */
export async function issueFromSecret(
  path: string,
  side: TlsSettings["side"],
  request: CertificateRequest,
  signer = 1,
): Promise<IssuedPems> {
  const authorities = await Promise.all((await readSecrets(path)).map((secret) => authorityOf(secret, side)));
  const issuer = authorities[signer - 1];
  if (issuer === undefined)
    throw new Error(`${path} has no secret number ${signer}: it has ${authorities.length}`);
  const ca: string[] = [];
  for (const authority of authorities) ca.push((await issue(authority)).cert);
  return { ...(await issue({ ...request, issuer })), ca };
}
