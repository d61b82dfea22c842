import type { SecureContextOptions, TLSSocket } from "node:tls";

export type CaOption = SecureContextOptions["ca"];

/** What an identity needs of trusted-connections.ts, which documents the members. */
export interface ConnectionTrust {
  readonly isRetired: boolean;
  setAuthorities(ca: CaOption): void;
  admit(socket: TLSSocket, handshakeCa: CaOption): string | undefined;
  admitLatest(socket: TLSSocket, handshakeCa: CaOption): Promise<string | undefined> | string | undefined;
  onRotation(listener: () => void): void;
}

/** TLS configuration for a port and for a member's outgoing connections. */
export interface TlsSettings {
  /** Which endpoint this is, for log messages. */
  readonly side: "client" | "peer";
  readonly certFile: string;
  readonly keyFile: string;
  /** Certificate and key for outgoing connections. If empty, `certFile` and `keyFile` are used. */
  readonly clientCertFile: string;
  readonly clientKeyFile: string;
  /** CA bundle for verifying peer certificates. If empty, the runtime's default CAs are used. */
  readonly trustedCaFile: string;
  /**
   * Requires a client certificate (as `trustedCaFile` also does) and uses its common name as the user name.
   */
  readonly clientCertAuth: boolean;
  /** Certificate revocation list in DER or PEM format; empty for none. */
  readonly crlFile: string;
  /**
   * The peer's certificate must match one of these names; empty allows any. At most one of the two lists may
   * be set.
   */
  readonly allowedCommonNames: readonly string[];
  readonly allowedHostnames: readonly string[];
  /** Checks that a client's address matches the names in its certificate. */
  readonly verifyClientAddress: boolean;
  /** The certificate is self-signed. So are those of the peers, which are therefore not verified. */
  readonly selfSigned: boolean;
  /**
   * Called with the certificate in use at startup and before handshakes. Replaces the files if it is not
   * valid now, and then resolves to true. Never rejects.
   */
  readonly renew?: ((pem: string) => Promise<boolean>) | undefined;
  /** Supplies the certificates instead of the files, which are then only watched for changes. */
  readonly issue?: () => Promise<IssuedPems>;
  /** Returns a value that changes when `issue` must be called again although the files are the same. */
  readonly issueVersion?: () => string;
  /** Has the last word on each connection with a certificate, for as long as it is open. */
  readonly connections?: ConnectionTrust | undefined;
  /** Admits a client that sends no certificate. One that it does send must still be valid. */
  readonly isCertificateOptional?: boolean;
  /** Rejects outgoing connections to plaintext URLs. */
  readonly isRequired?: boolean;
  /** Name to expect in server certificates instead of the dialed host; empty for none. */
  readonly serverName: string;
  /** OpenSSL names of TLS 1.2 cipher suites; empty for Go's defaults. */
  readonly cipherSuites: readonly string[];
  readonly minVersion: "TLSv1.2" | "TLSv1.3";
  readonly maxVersion: "TLSv1.2" | "TLSv1.3" | undefined;
}

export interface IssuedPems {
  readonly cert: string;
  readonly key: string;
  readonly ca: string[];
}

/** Returns the default settings, with no certificates. */
export function withoutTls(side: TlsSettings["side"]): TlsSettings {
  return {
    side,
    certFile: "",
    keyFile: "",
    clientCertFile: "",
    clientKeyFile: "",
    trustedCaFile: "",
    clientCertAuth: false,
    crlFile: "",
    allowedCommonNames: [],
    allowedHostnames: [],
    verifyClientAddress: false,
    selfSigned: false,
    serverName: "",
    cipherSuites: [],
    minVersion: "TLSv1.2",
    maxVersion: undefined,
  };
}

/**
 * The key exchange groups of listeners and outgoing connections. Bun's default lacks P-521, which TLS 1.2
 * needs for a certificate that etcd generated. A list replaces the default, so it must also name the hybrid
 * post-quantum group, which Go prefers. Node and Deno offer that group by default if they have it.
 */
export const keyExchangeGroups: Pick<SecureContextOptions, "ecdhCurve"> =
  "bun" in process.versions ? { ecdhCurve: "X25519MLKEM768:X25519:P-256:P-384:P-521" } : {};

/** Whether a port requires client certificates, or with `isCertificateOptional` requests them. */
export const requiresClientCertificates = ({
  trustedCaFile,
  clientCertAuth,
}: Pick<TlsSettings, "trustedCaFile" | "clientCertAuth">): boolean => trustedCaFile !== "" || clientCertAuth;

/** Returns the configured file paths, without duplicates. */
export function filesOf(settings: TlsSettings): string[] {
  const { certFile, keyFile, clientCertFile, clientKeyFile, trustedCaFile, crlFile } = settings;
  const named = [certFile, keyFile, clientCertFile, clientKeyFile, trustedCaFile, crlFile];
  return [...new Set(named.filter((path) => path !== ""))];
}
