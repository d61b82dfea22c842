/** TLS configuration for the proxy's listener and for its upstream connections. */

import { X509Certificate } from "node:crypto";
import { join } from "node:path";
import type { ConnectionOptions } from "node:tls";
import { cipherSuites } from "../../../config/cipher-suites.ts";
import { names } from "../../../datadir/layout.ts";
import type { Logger } from "../../../lib/logger.ts";
import { readBytes } from "../../../runtime/files/read-user-file.ts";
import { selfSigned } from "../../../transport/tls/self-signed.ts";
import { TlsIdentity } from "../../../transport/tls/tls-identity.ts";
import { type TlsSettings, withoutTls } from "../../../transport/tls/tls-settings.ts";
import type { FlagValues } from "../../flags/flags.ts";

const versions = { "TLS1.2": "TLSv1.2", "TLS1.3": "TLSv1.3" } as const;

/**
 * Returns the listener's TLS identity, or undefined for plaintext. Rejects if a file is missing or invalid.
 */
export async function listenTls(flags: FlagValues, logger: Logger): Promise<TlsIdentity | undefined> {
  let files = { certFile: flags.string("cert-file"), keyFile: flags.string("key-file") };
  const trustedCaFile = flags.string("trusted-ca-file");
  const hasFiles = files.certFile !== "" || files.keyFile !== "" || trustedCaFile !== "";
  if (!hasFiles && !flags.bool("auto-tls")) return undefined;
  if (!hasFiles) {
    files = await selfSigned({
      dir: join(flags.string("data-dir"), names.fixtures, "proxy"),
      hosts: [hostOf(flags.string("listen-addr"))],
      validityYears: Number(flags.uint("self-signed-cert-validity")),
      logger,
      wallMs: Date.now,
    });
  }
  const settings: TlsSettings = {
    ...withoutTls("client"),
    ...files,
    trustedCaFile,
    crlFile: flags.string("client-crl-file"),
    selfSigned: !hasFiles,
    cipherSuites: flags.strings("listen-cipher-suites").map(suiteOf),
    minVersion: versions[flags.string("tls-min-version") as keyof typeof versions] ?? "TLSv1.2",
    maxVersion: versions[flags.string("tls-max-version") as keyof typeof versions],
  };
  const identity = await TlsIdentity.open(settings, logger);
  logger.info("gRPC proxy server TLS", {
    "tls-info": `cert = ${files.certFile}, key = ${files.keyFile}, trusted-ca = ${trustedCaFile}, crl-file = ${settings.crlFile}`,
  });
  return identity;
}

function suiteOf(name: string): string {
  const suite = Object.hasOwn(cipherSuites, name) ? cipherSuites[name] : undefined;
  if (suite === undefined) throw new Error(`unexpected TLS cipher suite ${JSON.stringify(name)}`);
  return suite;
}

const hostOf = (address: string): string => address.replace(/:\d*$/, "").replace(/^\[(.*)\]$/, "$1");

/**
 * Returns the TLS options for upstream connections, or undefined for plaintext. Rejects if a file is missing
 * or invalid.
 */
export async function dialTls(flags: FlagValues, logger: Logger): Promise<ConnectionOptions | undefined> {
  const [cert, key, cacert] = ["cert", "key", "cacert"].map((name) => flags.string(name)) as [
    string,
    string,
    string,
  ];
  const skipsVerify = flags.bool("insecure-skip-tls-verify");
  if (cert === "" && key === "" && cacert === "" && !skipsVerify) return undefined;
  if ((cert === "") !== (key === "")) {
    throw new Error(`KeyFile and CertFile must both be present[key: ${key}, cert: ${cert}]`);
  }
  const options: ConnectionOptions = { minVersion: "TLSv1.2", rejectUnauthorized: !skipsVerify };
  if (cert !== "") {
    options.cert = await readBytes(cert);
    options.key = await readBytes(key);
    rejectCommonName(options.cert, cert);
  }
  if (cacert !== "") {
    options.ca = await readBytes(cacert);
    options.allowPartialTrustChain = true;
  }
  if (skipsVerify) {
    logger.warn(
      "--insecure-skip-tls-verify was given, this grpc proxy process skips authentication of etcd server TLS certificates. This option should be enabled only for testing purposes.",
    );
  }
  logger.info("gRPC proxy client TLS", {
    "tls-info": `cert = ${cert}, key = ${key}, trusted-ca = ${cacert}`,
  });
  return options;
}

/**
 * Rejects a client certificate with a Common Name, because a server might authenticate every client of the
 * proxy as that user.
 */
function rejectCommonName(pem: Buffer, path: string): void {
  const name = /^CN=(.+)$/m.exec(new X509Certificate(pem).subject)?.[1];
  if (name !== undefined) throw new Error(`cert has non empty Common Name (${name}): ${path}`);
}
