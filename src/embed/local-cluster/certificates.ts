/**
 * Generates a CA, a server certificate and a client certificate for a local cluster. The CA's key is never
 * stored.
 */

import { randomBytes, X509Certificate } from "node:crypto";
import { readFile, rm, writeFile } from "node:fs/promises";
import { resolve } from "node:path";
import { dayMs } from "../../lib/scales.ts";
import { nodeDisk } from "../../runtime/disk/disk.ts";
import { generateKeys, issue } from "../../transport/tls/issue.ts";

/** macOS rejects server certificates that are valid for more than 825 days. */
const validityMs = 800 * dayMs;

/** The paths of the PEM files. */
export interface GeneratedFiles {
  readonly caFile: string;
  readonly server: { readonly certFile: string; readonly keyFile: string };
  readonly client: { readonly certFile: string; readonly keyFile: string };
}

/**
 * Writes the files to `dir`, unless it has a set that is valid for at least 30 more days. Rejects with the
 * system error.
 */
export async function generateCertificates(dir: string): Promise<GeneratedFiles> {
  const pair = (name: string) => ({
    certFile: resolve(dir, `${name}.pem`),
    keyFile: resolve(dir, `${name}-key.pem`),
  });
  const files = { caFile: resolve(dir, "ca.pem"), server: pair("server"), client: pair("client") };
  const expiresMs = await readFile(files.caFile)
    .then((pem) => Date.parse(new X509Certificate(pem).validTo))
    .catch(() => 0);
  if (expiresMs > Date.now() + 30 * dayMs) return files;

  await nodeDisk.makeDir(dir);
  // The CA's file is written last, so that it exists only if the set is complete.
  await rm(files.caFile, { force: true });
  const validity = { fromMs: Date.now() - dayMs, untilMs: Date.now() + validityMs };
  const issuer = {
    keys: await generateKeys(),
    name: { CN: `etclite development CA ${randomBytes(4).toString("hex")}` },
  };
  for (const [{ certFile, keyFile }, user, usage, hosts] of [
    [files.server, "localhost", "serverAuth", ["localhost", "127.0.0.1"]],
    [files.client, "root", "clientAuth", []],
  ] as const) {
    const { cert, key } = await issue({ name: { CN: user }, issuer, usages: [usage], hosts, ...validity });
    await writeFile(certFile, cert);
    await writeFile(keyFile, key, { mode: 0o600 });
  }
  await writeFile(files.caFile, (await issue({ ...issuer, ...validity })).cert);
  return files;
}
