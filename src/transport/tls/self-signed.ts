/** Self-signed certificates for `--auto-tls` and `--peer-auto-tls`. They are stored on disk and reused. */
import { randomBytes, webcrypto } from "node:crypto";
import { open, rename, rm } from "node:fs/promises";
import { isIP } from "node:net";
import { join, resolve } from "node:path";
import type { Logger } from "../../lib/logger.ts";
import { nodeDisk } from "../../runtime/disk.ts";
import { exists } from "../../runtime/exists.ts";
import { loadX509 } from "./load-x509.ts";

export interface SelfSignedOptions {
  /** Directory for `cert.pem` and `key.pem`. */
  readonly dir: string;
  /** Host names and IP addresses that the certificate is valid for. */
  readonly hosts: readonly string[];
  readonly validityYears: number;
  readonly logger: Logger;
  readonly nowMs: number;
}

export interface CertificateFiles {
  readonly certFile: string;
  readonly keyFile: string;
}

/**
 * P-256 instead of etcd's P-521. Browsers and other BoringSSL clients do not accept P-521 from a TLS 1.2
 * server, and signing a handshake blocks the event loop for 0.02 ms instead of 4.4 ms (measured on Bun).
 */
const algorithm = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" } as const;
const yearMs = 365 * 86_400_000;
/** X.509 years have four digits. */
const lastMs = Date.UTC(9999, 11, 31, 23, 59, 59);

/**
 * Returns the paths of the certificate and key, generating both if either is missing. Rejects with etcd's
 * error if `validityYears` is 0, or with the system error.
 */
export async function selfSigned(options: SelfSignedOptions): Promise<CertificateFiles> {
  const { dir, hosts, validityYears, nowMs } = options;
  const logger = options.logger.at("tls");
  if (validityYears === 0) {
    const error = "selfSignedCertValidity is invalid,it should be greater than 0";
    logger.warn("cannot generate cert", { error });
    throw new Error(error);
  }
  await nodeDisk.makeDir(dir);
  const certFile = resolve(join(dir, "cert.pem"));
  const keyFile = resolve(join(dir, "key.pem"));
  if ((await exists(certFile)) && (await exists(keyFile))) return { certFile, keyFile };
  const until = new Date(Math.min(nowMs + validityYears * yearMs, lastMs));
  logger.warn("automatically generate certificates", {
    "certificate-validity-bound-not-after": until.toISOString(),
  });
  const { cert, key } = await generate(hosts, new Date(nowMs), until);
  // The next start assumes that two existing files are a matching pair, so the certificate must be absent
  // until both are complete.
  await rm(certFile, { force: true });
  await nodeDisk.syncDir(dir);
  await writeAtomically(keyFile, key, 0o600);
  logger.info("created key file", { path: keyFile });
  await writeAtomically(certFile, cert, 0o644);
  logger.info("created cert file", { path: certFile });
  await nodeDisk.syncDir(dir);
  return { certFile, keyFile };
}

/** Writes to a temporary file, syncs it, and renames it to `path`. */
async function writeAtomically(path: string, text: string, mode: number): Promise<void> {
  const tempPath = `${path}.new`;
  const file = await open(tempPath, "w", mode);
  try {
    await file.writeFile(text);
    await file.sync();
  } finally {
    await file.close();
  }
  await rename(tempPath, path);
}

async function generate(hosts: readonly string[], notBefore: Date, notAfter: Date) {
  const x509 = await loadX509();
  const keys = await webcrypto.subtle.generateKey(algorithm, true, ["sign", "verify"]);
  const { digitalSignature, keyEncipherment, cRLSign } = x509.KeyUsageFlags;
  const names = [...new Set(hosts)]
    .filter((host) => host !== "")
    .map((value) => ({ type: isIP(value) === 0 ? ("dns" as const) : ("ip" as const), value }));
  const serialNumber = randomBytes(16);
  // Make the serial number positive, with a nonzero first byte.
  serialNumber[0]! = (serialNumber[0]! & 0x7f) | 0x40;
  const certificate = await x509.X509CertificateGenerator.createSelfSigned({
    serialNumber: serialNumber.toString("hex"),
    name: "O=etcd",
    notBefore,
    notAfter,
    signingAlgorithm: algorithm,
    keys,
    extensions: [
      new x509.KeyUsagesExtension(digitalSignature | keyEncipherment | cRLSign, true),
      new x509.ExtendedKeyUsageExtension([x509.ExtendedKeyUsage.serverAuth]),
      new x509.BasicConstraintsExtension(true, undefined, true),
      ...(names.length > 0 ? [new x509.SubjectAlternativeNameExtension(names)] : []),
    ],
  });
  const pkcs8 = await webcrypto.subtle.exportKey("pkcs8", keys.privateKey);
  return {
    cert: `${certificate.toString("pem")}\n`,
    key: `${x509.PemConverter.encode(pkcs8, "PRIVATE KEY")}\n`,
  };
}
