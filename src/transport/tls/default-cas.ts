/**
 * The CAs that apply where no CA file is configured. The runtimes' own defaults ignore the host's bundle,
 * and include CAs that its administrator may have removed.
 */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { ConnectionOptions } from "node:tls";
import { tls } from "../../runtime/lazy-builtins.ts";
import { certificateBlocksIn, certificatesIn } from "./read-pem.ts";
import { parseCertificate } from "./verify-chain.ts";

/** The bundles of the Linux distributions. Only the first that exists is read. */
const bundlePaths = [
  "/etc/ssl/certs/ca-certificates.crt",
  "/etc/pki/tls/certs/ca-bundle.crt",
  "/etc/ssl/ca-bundle.pem",
  "/etc/pki/tls/cacert.pem",
  "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
  "/etc/ssl/cert.pem",
];
const certificateDirs = ["/etc/ssl/certs", "/etc/pki/tls/certs"];

let cachedHostCas: string[] | undefined;
let cachedClientCas: string[] | undefined;

/**
 * Returns the CAs that this host trusts, as PEM blocks, or an empty array if it has none. They are read once.
 * A member verifies its clients and peers with these alone, so it accepts nothing that etcd would reject.
 * @see `SystemCertPool` in Go's crypto/x509.
 */
export function hostCas(): string[] {
  // On these systems, the runtimes list only the CAs that were installed locally or already downloaded.
  const hasCertificateStore = process.platform === "darwin" || process.platform === "win32";
  cachedHostCas ??= hasCertificateStore
    ? usable([...tls().getCACertificates("system"), ...tls().rootCertificates])
    : readCaFiles(process.env);
  return cachedHostCas;
}

/**
 * Adds the default CAs to the options of an outgoing connection that has no `ca`. Those are the host's, or
 * the runtime's on a host that has none, and the ones in `NODE_EXTRA_CA_CERTS` and, on Deno, `DENO_CERT`.
 */
export function withDefaultCas(options: ConnectionOptions = {}): ConnectionOptions {
  if (options.ca !== undefined || options.rejectUnauthorized === false) return options;

  cachedClientCas ??= clientCas(process.env);
  return { ...options, ca: cachedClientCas, allowPartialTrustChain: true };
}

function clientCas(env: NodeJS.ProcessEnv): string[] {
  const { SSL_CERT_FILE, SSL_CERT_DIR, NODE_EXTRA_CA_CERTS, DENO_CERT } = env;
  const extraFiles = "deno" in process.versions ? [NODE_EXTRA_CA_CERTS, DENO_CERT] : [NODE_EXTRA_CA_CERTS];
  const extra = usable(extraFiles.map((path) => path && readText(path)));

  const isConfigured = hostCas().length > 0 || Boolean(SSL_CERT_FILE || SSL_CERT_DIR);
  return [...(isConfigured ? hostCas() : tls().rootCertificates), ...extra];
}

/**
 * Reads the bundle, or `SSL_CERT_FILE`, and every file in the certificate directories, or in `SSL_CERT_DIR`.
 */
export function readCaFiles({ SSL_CERT_FILE, SSL_CERT_DIR }: NodeJS.ProcessEnv): string[] {
  const bundles = (SSL_CERT_FILE ? [SSL_CERT_FILE] : bundlePaths).map(readText);
  const bundle = bundles.find((text) => text !== undefined);

  const dirs = SSL_CERT_DIR ? SSL_CERT_DIR.split(":") : certificateDirs;
  return usable([bundle, ...dirs.flatMap(pathsIn).map(readText)]);
}

/**
 * Returns the distinct certificates in PEM texts. One that is malformed must not make the others unusable.
 */
function usable(texts: readonly (string | undefined)[]): string[] {
  const blocks = new Set(texts.flatMap((text = "") => certificateBlocksIn(text)));
  return [...blocks].filter((block) => {
    try {
      certificatesIn(block).forEach(parseCertificate);
      return true;
    } catch {
      return false;
    }
  });
}

function readText(path: string): string | undefined {
  try {
    return readFileSync(path, "latin1");
  } catch {
    return undefined;
  }
}

function pathsIn(dir: string): string[] {
  try {
    return readdirSync(dir).map((name) => join(dir, name));
  } catch {
    return [];
  }
}
