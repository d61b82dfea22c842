/** Builds the client and peer TLS identities from the configuration. */
import { join } from "node:path";
import { parseInitialCluster } from "../../config/bootstrap.ts";
import { cipherSuites } from "../../config/cipher-suites.ts";
import { type Config, ConfigError } from "../../config/config.ts";
import type { EtcdUrl } from "../../lib/etcd-url.ts";
import type { Logger } from "../../lib/logger.ts";
import { retiredOnHost } from "../../server/trust/trust-record.ts";
import { hostnameError } from "../../transport/tls/certificate-names.ts";
import { checkRuntime, hasUnsupportedKeyUsage } from "../../transport/tls/check-runtime.ts";
import { keyUsageMessage } from "../../transport/tls/client-error.ts";
import { issueFromSecret } from "../../transport/tls/cluster-secret.ts";
import type { CertificateRequest } from "../../transport/tls/issue.ts";
import { checkPairs } from "../../transport/tls/load-material.ts";
import { certificatesIn } from "../../transport/tls/read-pem.ts";
import { selfSigned } from "../../transport/tls/self-signed.ts";
import { TlsIdentity } from "../../transport/tls/tls-identity.ts";
import { type TlsSettings, withoutTls } from "../../transport/tls/tls-settings.ts";
import type { ClusterTrust } from "./cluster-trust.ts";

export interface ServerTls {
  /** Undefined if TLS is not used. */
  readonly client: TlsIdentity | undefined;
  readonly peer: TlsIdentity | undefined;
}

/**
 * Loads the certificates, generating self-signed ones in `fixturesDir` for auto TLS. Rejects if they are
 * invalid.
 */
export async function openTls(
  config: Config,
  logger: Logger,
  fixturesDir: string,
  trust?: ClusterTrust,
): Promise<ServerTls> {
  const peer = await peerTls(config, logger, join(fixturesDir, "peer"), trust);
  const tls = { client: await clientTls(config, logger, join(fixturesDir, "client"), trust), peer };
  // A proxy may terminate TLS at that URL, so this does not stop the member.
  for (const error of advertisedNameErrors(tls, config)) {
    const action = "add the host to the certificate's subjectAltName, or advertise one that it lists";
    logger.at("tls").warn("the certificate is not valid for an advertised URL", { error, action });
  }
  return tls;
}

/** Like `openTls`, for peer TLS only. */
export const openPeerTls = (
  config: Config,
  logger: Logger,
  fixturesDir: string,
): Promise<TlsIdentity | undefined> => peerTls(config, logger, join(fixturesDir, "peer"));

async function clientTls(
  config: Config,
  logger: Logger,
  dir: string,
  trust?: ClusterTrust,
): Promise<TlsIdentity | undefined> {
  checkClientTls(config);
  const urls = [...config.listenClientUrls, ...config.listenClientHttpUrls];
  const settings = await withAutoTls(withClusterSecret(clientSettings(config), config, trust), {
    enabled: config.autoTls,
    urls,
    dir,
    validityYears: config.selfSignedCertValidityYears,
    logger,
  });
  warnOnPlaintext(urls, settings, logger);
  // As in etcd, certificate files need not exist if no listener uses them.
  return needsClientTls(config) ? open(settings, logger) : undefined;
}

const needsClientTls = ({ listenClientUrls, listenClientHttpUrls, listenMetricsUrls }: Config): boolean =>
  [...listenClientUrls, ...listenClientHttpUrls, ...listenMetricsUrls].some(isSecure);

/** Returns the identity for the peer listener and for outgoing peer connections. */
async function peerTls(
  config: Config,
  logger: Logger,
  dir: string,
  trust?: ClusterTrust,
): Promise<TlsIdentity | undefined> {
  checkPeerTls(config);
  const urls = config.listenPeerUrls;
  const settings = await withAutoTls(withClusterSecret(peerSettings(config), config, trust), {
    enabled: config.peerAutoTls,
    urls,
    dir,
    validityYears: config.selfSignedCertValidityYears,
    logger,
  });
  warnOnPlaintext(urls, settings, logger);
  if (!hasFiles(settings)) return undefined;

  const identity = await open(settings, logger);
  await checkKeyUsage(identity, config, logger);
  return identity;
}

const hasFiles = ({ certFile, keyFile }: TlsSettings): boolean => certFile !== "" || keyFile !== "";

/**
 * Rejects what `openTls` could not use, whatever the files contain.
 * @throws ConfigError, or an Error with etcd's message.
 */
export function checkTls(config: Config): void {
  checkPeerTls(config);
  checkClientTls(config);
}

function checkPeerTls(config: Config): void {
  const settings = withClusterSecret(peerSettings(config), config);
  if (hasFiles(settings)) {
    checkFileSettings(settings);
    return;
  }

  if (config.peerAutoTls) {
    checkAllowedNames(settings);
    return;
  }

  const secureUrl = config.listenPeerUrls.find(isSecure);
  if (secureUrl === undefined) return;
  throw new ConfigError(`cannot listen on TLS for ${secureUrl.href}: KeyFile and CertFile are not presented`);
}

function checkClientTls(config: Config): void {
  if (!needsClientTls(config)) return;

  const settings = withClusterSecret(clientSettings(config), config);
  if (hasFiles(settings)) {
    checkFileSettings(settings);
    return;
  }
  if (config.autoTls) return;

  const secureUrl = [...config.listenClientUrls, ...config.listenClientHttpUrls].find(isSecure);
  throw new ConfigError(
    secureUrl === undefined
      ? "client TLS key/cert (--cert-file, --key-file) must be provided for metrics secure url"
      : `TLS key/cert (--cert-file, --key-file) must be provided for client url ${secureUrl.href} with HTTPS scheme`,
  );
}

function checkFileSettings(settings: TlsSettings): void {
  checkAllowedNames(settings);
  checkRuntime(settings);
  checkPairs(settings);
}

export const isSecure = ({ scheme }: EtcdUrl): boolean => scheme === "https" || scheme === "unixs";

async function open(settings: TlsSettings, logger: Logger): Promise<TlsIdentity> {
  const unknown = checkRuntime(settings);
  if (unknown.length > 0) {
    const fields = { "cipher-suites": unknown };
    logger.at("tls").warn("ignoring cipher suites that this runtime does not support", fields);
  }
  const identity = await TlsIdentity.open(settings, logger);
  const { side, certFile, keyFile, trustedCaFile, clientCertAuth, crlFile, cipherSuites: suites } = settings;
  logger.at("tls").info(`starting with ${side} TLS`, {
    "tls-info":
      `cert = ${certFile}, key = ${keyFile}, client-cert=${settings.clientCertFile}, ` +
      `client-key=${settings.clientKeyFile}, trusted-ca = ${trustedCaFile}, client-cert-auth = ${clientCertAuth}, ` +
      `crl-file = ${crlFile}`,
    "cipher-suites": suites,
  });
  return identity;
}

/**
 * Rejects a certificate whose key usage forbids signing, because members on Bun would fail every handshake. A
 * single-member cluster only logs a warning.
 */
async function checkKeyUsage(identity: TlsIdentity, config: Config, logger: Logger): Promise<void> {
  const { certFile, clientCertFile } = identity.settings;
  const { cert } = await identity.clientOptions();
  const presented = [
    [certFile, identity.serverOptions.cert],
    [clientCertFile, cert],
  ] as const;
  const invalid = presented.find(([, pem]) => hasUnsupportedKeyUsage(certificatesIn(String(pem))[0]!));
  if (invalid === undefined) return;
  const [file] = invalid;
  if (parseInitialCluster(config.initialCluster).size > 1) {
    throw new ConfigError(`peers would reject the certificate in ${file}: ${keyUsageMessage}`);
  }
  const fields = { "cert-file": file, error: keyUsageMessage };
  logger.at("tls").warn("peers would reject this certificate", fields);
}

const versions = { "TLS1.2": "TLSv1.2", "TLS1.3": "TLSv1.3" } as const;

function common(config: Config) {
  return {
    selfSigned: false,
    serverName: "",
    cipherSuites: config.cipherSuites.map((suite) => cipherSuites[suite]!),
    minVersion: versions[config.tlsMinVersion as keyof typeof versions] ?? "TLSv1.2",
    maxVersion: versions[config.tlsMaxVersion as keyof typeof versions],
  };
}

function clientSettings(config: Config): TlsSettings {
  return {
    side: "client",
    certFile: config.certFile,
    keyFile: config.keyFile,
    clientCertFile: config.clientCertFile,
    clientKeyFile: config.clientKeyFile,
    trustedCaFile: config.trustedCaFile,
    clientCertAuth: config.clientCertAuth,
    crlFile: config.clientCrlFile,
    allowedCommonNames: config.clientCertAllowedCn,
    allowedHostnames: config.clientCertAllowedHostname,
    verifyClientAddress: false,
    ...common(config),
  };
}

/** @throws ConfigError with etcd's text if both lists are set. */
function checkAllowedNames({
  allowedCommonNames: commonNames,
  allowedHostnames: hostnames,
}: TlsSettings): void {
  if (commonNames.length === 0 || hostnames.length === 0) return;

  const formatList = (list: readonly string[]) => `[${list.map((text) => JSON.stringify(text)).join(" ")}]`;
  throw new ConfigError(
    `AllowedCNs and AllowedHostnames are mutually exclusive (cns=${formatList(commonNames)}, hostnames=${formatList(hostnames)})`,
  );
}

function peerSettings(config: Config): TlsSettings {
  return {
    side: "peer",
    certFile: config.peerCertFile,
    keyFile: config.peerKeyFile,
    clientCertFile: config.peerClientCertFile,
    clientKeyFile: config.peerClientKeyFile,
    trustedCaFile: config.peerTrustedCaFile,
    clientCertAuth: config.peerClientCertAuth,
    crlFile: config.peerCrlFile,
    allowedCommonNames: config.peerCertAllowedCn,
    allowedHostnames: config.peerCertAllowedHostname,
    verifyClientAddress: !config.peerSkipClientSanVerification,
    ...common(config),
    // Without a CA bundle, peers found through DNS are verified against the discovery domain.
    serverName: config.peerServerName || (config.peerTrustedCaFile === "" ? config.discoverySrv : ""),
  };
}

/** Peers verify this name instead of an address, which can change. Their CA signs nothing but members. */
const memberHost = "member.etclite.invalid";

function withClusterSecret(settings: TlsSettings, config: Config, trust?: ClusterTrust): TlsSettings {
  const [{ side }, file] = [settings, config.clusterSecretFile];
  if (file === "") return settings;
  const serverName = side === "peer" ? config.peerServerName || memberHost : "";
  const urls = [
    ...config.advertiseClientUrls,
    ...config.listenClientUrls,
    ...config.listenClientHttpUrls,
    ...config.listenMetricsUrls,
  ];
  const hosts = urls.flatMap(({ scheme, hostname }) =>
    scheme.startsWith("http") && !/^[0.:]*$/.test(hostname) ? hostname : [],
  );
  const request: CertificateRequest = {
    name: { O: "etclite" },
    usages: side === "peer" ? ["serverAuth", "clientAuth"] : ["serverAuth"],
    hosts: side === "peer" ? [memberHost, serverName] : [...hosts, "localhost", "127.0.0.1", "::1"],
  };
  const isRetired = trust && ((id: string) => trust.member.isRetired(id));
  return {
    ...settings,
    certFile: file,
    keyFile: file,
    trustedCaFile: file,
    issue: async () => issueFromSecret(file, side, request, isRetired ?? (await retiredOnHost(file))),
    issueVersion: () => trust?.member.retiredIds.join() ?? "",
    connections: trust?.connections[side],
    clientCertAuth: true,
    isCertificateOptional: side === "client" && !config.clientCertAuth,
    // Otherwise a stolen host could give its member a plaintext URL, and outlast its eviction.
    isRequired: side === "peer" && config.listenPeerUrls.every(isSecure),
    verifyClientAddress: false,
    serverName,
  };
}

/** Returns why clients or peers would reject this member's certificates at its advertised URLs. */
export function advertisedNameErrors({ client, peer }: ServerTls, config: Config): string[] {
  const check = (identity: TlsIdentity | undefined, urls: readonly EtcdUrl[]) => {
    if (identity === undefined || identity.settings.selfSigned) return [];
    const { serverName, certFile } = identity.settings;
    const [certificate] = certificatesIn(String(identity.serverOptions.cert));
    return urls.flatMap(({ scheme, hostname, href }) => {
      const error = scheme === "https" && hostnameError(certificate!, serverName || hostname);
      return error ? `${certFile} does not match ${href}: ${error}` : [];
    });
  };
  return [...check(client, config.advertiseClientUrls), ...check(peer, config.initialAdvertisePeerUrls)];
}

interface AutoTls {
  readonly enabled: boolean;
  readonly urls: readonly EtcdUrl[];
  readonly dir: string;
  readonly validityYears: number;
  readonly logger: Logger;
}

/** Adds a self-signed certificate if auto TLS is enabled and no certificate is configured. */
async function withAutoTls(settings: TlsSettings, auto: AutoTls): Promise<TlsSettings> {
  if (!auto.enabled) return settings;
  const { side } = settings;
  if (hasFiles(settings)) {
    auto.logger.at("tls").warn(`ignoring ${side} auto TLS since certs given`);
    return settings;
  }
  const { dir, validityYears, logger } = auto;
  const hosts = auto.urls.map(({ hostname }) => hostname);
  const generated = await selfSigned({ dir, hosts, validityYears, logger, wallMs: Date.now }).catch(
    (cause) => {
      throw new ConfigError(`failed to get ${side} self-signed certs: ${(cause as Error).message}`);
    },
  );
  // As in etcd, auto TLS overrides all other certificate settings.
  const { cipherSuites: suites, minVersion, maxVersion } = settings;
  return {
    ...withoutTls(side),
    ...generated,
    clientCertFile: generated.certFile,
    clientKeyFile: generated.keyFile,
    selfSigned: true,
    cipherSuites: suites,
    minVersion,
    maxVersion,
  };
}

/** Warns about plaintext URLs when TLS settings are present, which is probably a mistake. */
function warnOnPlaintext(urls: readonly EtcdUrl[], settings: TlsSettings, logger: Logger): void {
  const { side, certFile, keyFile, clientCertAuth } = settings;
  const at = logger.at("tls");
  const flag = side === "client" ? "--client-cert-auth" : "--peer-client-cert-auth";
  const scheme = side === "client" ? "http or unix" : "HTTP";
  for (const url of urls.filter((listened) => !isSecure(listened))) {
    const fields = { [`${side}-url`]: url.href };
    if (certFile !== "" || keyFile !== "") {
      at.warn(
        `scheme is ${scheme} while key and cert files are present; ignoring key and cert files`,
        fields,
      );
    }
    if (clientCertAuth) {
      at.warn(`scheme is ${scheme} while ${flag} is enabled; ignoring client cert auth for this URL`, fields);
    }
  }
}
