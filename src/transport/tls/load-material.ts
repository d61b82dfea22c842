/** Loads and validates certificates, keys, CAs and revocation lists. */

import { constants, createPrivateKey, type X509Certificate } from "node:crypto";
import type { ConnectionOptions, TlsOptions } from "node:tls";
import { messageOf } from "../../lib/caught.ts";
import { fileBytesMax } from "../../lib/user-files.ts";
import { describeAccessError } from "../../runtime/files/access-error.ts";
import { readBytes } from "../../runtime/files/read-user-file.ts";
import { tls } from "../../runtime/lazy-builtins.ts";
import { hasUnsupportedKeyUsage } from "./check-runtime.ts";
import { keyUsageMessage } from "./client-error.ts";
import { hostCas } from "./default-cas.ts";
import { type RevocationList, readRevocationLists } from "./read-crl.ts";
import { certificatesIn } from "./read-pem.ts";
import { keyExchangeGroups, requiresClientCertificates, type TlsSettings } from "./tls-settings.ts";

/** The contents of the TLS files at one point in time. */
export interface TlsMaterial {
  /** Options for listeners. */
  readonly server: TlsOptions;
  /** Options for outgoing connections. */
  readonly client: ConnectionOptions;
  readonly revoked: readonly RevocationList[];
}

/** @throws Error with etcd's message if a certificate or a key lacks the other. */
export function checkPairs({ certFile, keyFile, clientCertFile, clientKeyFile }: TlsSettings): void {
  if (certFile === "" || keyFile === "") {
    throw new Error(`KeyFile and CertFile must both be present[key: ${keyFile}, cert: ${certFile}]`);
  }
  if ((clientCertFile === "") !== (clientKeyFile === "")) {
    throw new Error(
      `ClientKeyFile and ClientCertFile must both be present or both absent: key: ${clientKeyFile}, ` +
        `cert: ${clientCertFile}`,
    );
  }
}

/**
 * Loads the files named in `settings`. Rejects if they are unusable, with Go's message where there is one.
 */
export async function loadMaterial(settings: TlsSettings): Promise<TlsMaterial> {
  const { certFile, keyFile, clientCertFile, clientKeyFile, crlFile } = settings;
  checkPairs(settings);

  const issued = await settings.issue?.();
  const serverPair = issued ?? (await readPair(certFile, keyFile));
  const clientPair = clientCertFile === "" ? serverPair : await readPair(clientCertFile, clientKeyFile);
  const ca = issued?.ca ?? (await readCas(settings));
  const revoked =
    crlFile === ""
      ? []
      : await readRevocationLists(await read(crlFile, fileBytesMax.revocationList), crlFile);

  // As in etcd, every certificate in the file is a trust anchor, even if it is not self-signed.
  const common = {
    ...versionsAndCiphers(settings),
    ...(ca !== undefined && { ca, allowPartialTrustChain: true }),
  };
  const verifiesClients = requiresClientCertificates(settings);
  const server: TlsOptions = {
    ...common,
    ...serverPair,
    requestCert: verifiesClients,
    rejectUnauthorized: verifiesClients && !settings.isCertificateOptional,
    // Disable session resumption, which would skip verification of a certificate that has since expired.
    ...(verifiesClients && { secureOptions: constants.SSL_OP_NO_TICKET }),
  };
  const client: ConnectionOptions = {
    ...common,
    ...clientPair,
    // The peers of a member with a self-signed certificate have one too, which no CA can verify.
    rejectUnauthorized: !settings.selfSigned,
    ...(settings.serverName !== "" && { servername: settings.serverName }),
  };

  // Surface any runtime errors now instead of during a handshake.
  tls().createSecureContext(server);
  tls().createSecureContext({ ...common, ...clientPair });
  return { server, client, revoked };
}

/** As in etcd, the host's CAs replace a missing CA file. Returns undefined if nothing is verified. */
async function readCas(settings: TlsSettings): Promise<string[] | undefined> {
  if (settings.trustedCaFile !== "") return readCaBundle(settings.trustedCaFile);

  const verifiesServers = settings.side === "peer" && !settings.selfSigned;
  return verifiesServers || settings.clientCertAuth ? hostCas() : undefined;
}

/** As in Go, TLS 1.3 cipher suites are not configurable and are always enabled. */
const tls13Suites = "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256";

/** Go's defaults. Those of Bun and Node also have RSA key exchange, which lacks forward secrecy. */
const defaultTls12Suites = [
  "ECDHE-ECDSA-AES128-GCM-SHA256",
  "ECDHE-RSA-AES128-GCM-SHA256",
  "ECDHE-ECDSA-AES256-GCM-SHA384",
  "ECDHE-RSA-AES256-GCM-SHA384",
  "ECDHE-ECDSA-CHACHA20-POLY1305",
  "ECDHE-RSA-CHACHA20-POLY1305",
  "ECDHE-ECDSA-AES128-SHA",
  "ECDHE-RSA-AES128-SHA",
  "ECDHE-ECDSA-AES256-SHA",
  "ECDHE-RSA-AES256-SHA",
];

function versionsAndCiphers({ minVersion, maxVersion, cipherSuites }: TlsSettings) {
  const tls12Suites = cipherSuites.length > 0 ? cipherSuites : defaultTls12Suites;
  return {
    minVersion,
    ...keyExchangeGroups,
    ...(maxVersion !== undefined && { maxVersion }),
    ciphers: [tls13Suites, ...tls12Suites].join(":"),
  };
}

async function read(path: string, bytesMax: number = fileBytesMax.pem): Promise<Buffer> {
  try {
    return await readBytes(path, bytesMax);
  } catch (cause) {
    throw new Error(`open ${path}: ${describeAccessError(cause, path)}`, { cause });
  }
}

/** Reads a certificate chain and its private key. Rejects with an error that names the offending file. */
export async function readPair(certFile: string, keyFile: string): Promise<{ cert: string; key: string }> {
  const chain = await readCertificates(certFile);
  const keyBytes = await read(keyFile);
  const keyPem = pemPrivateKey.exec(keyBytes.toString("utf8"));
  const [leaf] = chain;
  if (leaf === undefined) throw missingBlock("certificate", certFile, await read(certFile));
  if (keyPem === null) throw missingBlock("key", keyFile, keyBytes);
  if (keyPem[0].includes("ENCRYPTED"))
    throw new Error(
      `tls: failed to parse private key (${keyFile}): it is encrypted; decrypt it with \`openssl pkey\``,
    );

  let privateKey: ReturnType<typeof createPrivateKey>;
  try {
    privateKey = createPrivateKey(keyPem[0]);
  } catch (cause) {
    throw new Error(`tls: failed to parse private key (${keyFile}): ${messageOf(cause)}`, { cause });
  }
  if (!leaf.checkPrivateKey(privateKey)) {
    throw new Error(`tls: private key does not match public key (${certFile}, ${keyFile})`);
  }

  // Bun cannot present an EC certificate whose key usage lacks "digital signature". It can present an RSA
  // one, which only peers running on Bun reject.
  const isUnsupported = inFile(certFile, () => hasUnsupportedKeyUsage(leaf));
  if (isUnsupported && privateKey.asymmetricKeyType === "ec") {
    throw new Error(`x509: ${keyUsageMessage} (${certFile})`);
  }

  // Return only the relevant PEM blocks, since a file may contain both, and others.
  return { cert: chain.map(String).join("\n"), key: keyPem[0] };
}

/**
 * Reads a CA bundle. Rejects if it has no certificates, whereas etcd accepts such a file and then rejects
 * every client.
 */
export async function readCaBundle(path: string): Promise<string[]> {
  const found = await readCertificates(path);
  if (found.length === 0)
    throw new Error(`no CA certificates in ${path}${describeContents(await read(path))}`);
  return found.map((certificate) => certificate.toString());
}

function missingBlock(wanted: "certificate" | "key", path: string, bytes: Buffer): Error {
  return new Error(`tls: failed to find any PEM data in ${wanted} input (${path})${describeContents(bytes)}`);
}

/** Names what a file has in place of the expected PEM block, as the end of a message. */
function describeContents(bytes: Buffer): string {
  const text = bytes.toString("latin1");
  const label = /-----BEGIN ([A-Z0-9 ]+)-----/.exec(text)?.[1];
  if (label !== undefined) {
    const isComplete = text.includes(`-----END ${label}-----`);
    return isComplete
      ? `: it has a ${label}; the files may have been switched`
      : `: its ${label} is truncated`;
  }

  if (text.includes("-\0B\0E\0G\0I\0N")) return ": it is UTF-16; save it as UTF-8";
  if (/^0[\x80-\x84]/.test(text)) return ": it is DER or PKCS #12; convert it to PEM";
  return text.trim() === "" ? ": it is empty" : "";
}

const pemPrivateKey = /-----BEGIN ([A-Z0-9 ]*PRIVATE KEY)-----[\s\S]*?-----END \1-----/;
async function readCertificates(path: string): Promise<X509Certificate[]> {
  const pem = (await read(path)).toString("utf8");
  return inFile(path, () => certificatesIn(pem));
}

/** Runs a parser of certificates, and adds the file's name to its error. */
function inFile<T>(path: string, parse: () => T): T {
  try {
    return parse();
  } catch (cause) {
    throw new Error(`x509: malformed certificate (${path}): ${messageOf(cause)}`, { cause });
  }
}
