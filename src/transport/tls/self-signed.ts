/**
 * Self-signed certificates for `--auto-tls` and `--peer-auto-tls`. They are stored on disk and reused while
 * they are valid.
 */

import { X509Certificate } from "node:crypto";
import { join, resolve } from "node:path";
import type { Logger } from "../../lib/logger.ts";
import { open, rename, rm } from "../../runtime/disk/claimed-files.ts";
import { nodeDisk } from "../../runtime/disk/disk.ts";
import { syncHandle } from "../../runtime/disk/drive-cache.ts";
import { exists } from "../../runtime/files/exists.ts";
import { issue, lastMs, plausibleFromMs } from "./issue.ts";

export interface SelfSignedOptions {
  /** Directory for `cert.pem` and `key.pem`. */
  readonly dir: string;
  /** Host names and IP addresses that the certificate is valid for. */
  readonly hosts: readonly string[];
  readonly validityYears: number;
  readonly logger: Logger;
  readonly wallMs: () => number;
}

export interface CertificateFiles {
  readonly certFile: string;
  readonly keyFile: string;
  /** See `TlsSettings.renew`. */
  readonly renew: (pem: string) => Promise<boolean>;
}

const yearMs = 365 * 86_400_000;
const retryIntervalMs = 60_000;

/**
 * Returns the paths of the certificate and key, generating both if either is missing. Rejects with etcd's
 * error if `validityYears` is 0, or with the system error.
 */
export async function selfSigned(options: SelfSignedOptions): Promise<CertificateFiles> {
  const { dir, hosts, validityYears, wallMs } = options;
  const logger = options.logger.at("tls");
  if (validityYears === 0) {
    const error = "selfSignedCertValidity is invalid,it should be greater than 0";
    logger.warn("cannot generate cert", { error });
    throw new Error(error);
  }
  await nodeDisk.makeDir(dir);
  const certFile = resolve(join(dir, "cert.pem"));
  const keyFile = resolve(join(dir, "key.pem"));
  const create = async (fromMs: number, untilMs: number) => {
    const until = new Date(Math.min(Math.max(untilMs, wallMs() + validityYears * yearMs), lastMs));
    logger.warn("automatically generate certificates", {
      "certificate-validity-bound-not-after": until.toISOString(),
    });
    const { cert, key } = await issue({
      name: { O: "etcd" },
      usages: ["serverAuth"],
      hosts,
      fromMs,
      untilMs: until.getTime(),
    });
    // Write both files first, so that a full disk leaves the previous pair in place.
    await writeSynced(`${keyFile}.new`, key, 0o600);
    await writeSynced(`${certFile}.new`, cert, 0o644);
    // The next start assumes that two existing files are a matching pair, so the certificate must be absent
    // until both are complete.
    await rm(certFile, { force: true });
    await nodeDisk.syncDir(dir);
    await rename(`${keyFile}.new`, keyFile);
    logger.info("created key file", { path: keyFile });
    await rename(`${certFile}.new`, certFile);
    logger.info("created cert file", { path: certFile });
    await nodeDisk.syncDir(dir);
  };

  let retryAtMs = 0;
  const renew = async (pem: string) => {
    const { validFrom, validTo } = new X509Certificate(pem);
    const nowMs = wallMs();
    const fromMs = Date.parse(validFrom);
    const untilMs = Date.parse(validTo);

    // Clients may trust this exact certificate, so a clock that is not set must not replace it.
    const isNotYetValid = nowMs < fromMs && nowMs >= plausibleFromMs;
    const isInvalid = nowMs > untilMs || isNotYetValid;
    if (!isInvalid || performance.now() < retryAtMs) return false;

    const fields = { path: certFile, "not-before": validFrom, "not-after": validTo };
    logger.warn("replacing a self-signed certificate that has expired or is not yet valid", fields);
    try {
      // Cover the previous period too, so that a clock that jumps back does not cause another replacement.
      await create(Math.min(nowMs, fromMs), untilMs);
      return true;
    } catch (cause) {
      retryAtMs = performance.now() + retryIntervalMs;
      logger.warn("cannot generate cert", { error: (cause as Error).message });
      return false;
    }
  };

  const hasPair = (await exists(certFile)) && (await exists(keyFile));
  if (!hasPair) await create(wallMs(), 0);
  return { certFile, keyFile, renew };
}

async function writeSynced(path: string, text: string, mode: number): Promise<void> {
  const file = await open(path, "w", mode);
  try {
    await file.writeFile(text);
    await syncHandle(file);
  } finally {
    await file.close();
  }
}
