/** Client and peer TLS, and HTTP access control. */
import { bool, integer, list, type OptionTable, origins, set, text } from "../option.ts";

/** Returns the YAML key of a client TLS setting, such as `client-transport-security.cert-file`. */
const client = (key: string): string => `client-transport-security.${key}`;
const peer = (key: string): string => `peer-transport-security.${key}`;

export const securityOptions = {
  clusterSecretFile: text("cluster-secret-file", {
    default: "",
    isExtension: true,
    help: "File with the secret from which members derive their certificates and token key (see `etclite init`). Enables authentication.",
  }),
  certFile: text("cert-file", {
    default: "",
    yaml: client("cert-file"),
    help: "TLS certificate file for the client listeners.",
  }),
  keyFile: text("key-file", {
    default: "",
    yaml: client("key-file"),
    help: "Private key file for --cert-file.",
  }),
  clientCertAuth: bool("client-cert-auth", {
    default: false,
    yaml: client("client-cert-auth"),
    help: "Require clients to present a certificate signed by a CA in --trusted-ca-file (mTLS).",
  }),
  clientCertFile: text("client-cert-file", {
    default: "",
    yaml: client("client-cert-file"),
    help: "Certificate file that the server presents when it connects to its own client port (default: --cert-file).",
  }),
  clientKeyFile: text("client-key-file", {
    default: "",
    yaml: client("client-key-file"),
    help: "Private key file for --client-cert-file (default: --key-file).",
  }),
  clientCrlFile: text("client-crl-file", {
    default: "",
    yaml: client("crl-file"),
    yamlIsExtension: true,
    help: "Certificate revocation list (CRL) file for client certificates.",
  }),
  clientCertAllowedHostname: list("client-cert-allowed-hostname", {
    default: "",
    yaml: client("allowed-hostname"),
    help: "Accept only client certificates that are valid for one of these hostnames.",
  }),
  // etcd has the next two only as YAML keys.
  clientCertAllowedCn: list("client-cert-allowed-cn", {
    default: "",
    yaml: client("allowed-cn"),
    isExtension: true,
    help: "Accept only client certificates with one of these common names (CN). etcd has only the YAML key.",
  }),
  clientSkipClientSanVerification: bool("client-skip-client-san-verification", {
    default: false,
    yaml: client("skip-client-san-verification"),
    isExtension: true,
    help: "Do not verify a client's address against its certificate on an https metrics URL. etcd has only the YAML key.",
  }),
  trustedCaFile: text("trusted-ca-file", {
    default: "",
    yaml: client("trusted-ca-file"),
    help: "CA bundle used to verify client certificates.",
  }),
  autoTls: bool("auto-tls", {
    default: false,
    yaml: client("auto-tls"),
    help: "Use an automatically generated, self-signed certificate for client TLS.",
  }),
  peerCertFile: text("peer-cert-file", {
    default: "",
    yaml: peer("cert-file"),
    help: "TLS certificate file for peer connections.",
  }),
  peerKeyFile: text("peer-key-file", {
    default: "",
    yaml: peer("key-file"),
    help: "Private key file for --peer-cert-file.",
  }),
  peerClientCertAuth: bool("peer-client-cert-auth", {
    default: false,
    yaml: peer("client-cert-auth"),
    help: "Require peers to present a certificate signed by a CA in --peer-trusted-ca-file (mTLS).",
  }),
  peerClientCertFile: text("peer-client-cert-file", {
    default: "",
    yaml: peer("client-cert-file"),
    help: "Certificate file that this member presents when it connects to peers (default: --peer-cert-file).",
  }),
  peerClientKeyFile: text("peer-client-key-file", {
    default: "",
    yaml: peer("client-key-file"),
    help: "Private key file for --peer-client-cert-file (default: --peer-key-file).",
  }),
  peerTrustedCaFile: text("peer-trusted-ca-file", {
    default: "",
    yaml: peer("trusted-ca-file"),
    help: "CA bundle used to verify peer certificates.",
  }),
  peerCertAllowedCn: list("peer-cert-allowed-cn", {
    default: "",
    yaml: peer("allowed-cn"),
    help: "Accept only peer certificates with one of these common names (CN).",
  }),
  peerCertAllowedHostname: list("peer-cert-allowed-hostname", {
    default: "",
    yaml: peer("allowed-hostname"),
    help: "Accept only peer certificates that are valid for one of these hostnames.",
  }),
  peerServerName: text("peer-server-name", {
    default: "",
    isExtension: true,
    help: "Name to verify in the certificate of a dialed peer, instead of the host in its peer URL.",
  }),
  peerAutoTls: bool("peer-auto-tls", {
    default: false,
    yaml: peer("auto-tls"),
    help: "Use an automatically generated, self-signed certificate for peer TLS.",
  }),
  peerCrlFile: text("peer-crl-file", {
    default: "",
    yaml: peer("crl-file"),
    yamlIsExtension: true,
    help: "Certificate revocation list (CRL) file for peer certificates.",
  }),
  peerSkipClientSanVerification: bool("peer-skip-client-san-verification", {
    default: false,
    yaml: peer("skip-client-san-verification"),
    help: "Do not verify a connecting peer's address against the subject alternative names (SAN) in its certificate.",
  }),
  selfSignedCertValidityYears: integer("self-signed-cert-validity", "uint", {
    unit: "years",
    default: 1,
    zeroIsDefault: true,
    help: "Validity in years of the certificates generated by --auto-tls and --peer-auto-tls.",
  }),
  /** Go names. `cipherSuites` in cipher-suites.ts maps them to OpenSSL names. */
  cipherSuites: list("cipher-suites", {
    default: "",
    help: "TLS 1.2 cipher suites in order of preference, by their Go names (empty: etcd's defaults).",
  }),
  /** "*" allows every origin. */
  cors: origins("cors", {
    default: "*",
    help: "Origins allowed to call the server from a browser (*: all, but without the browser's certificate or cookie).",
  }),
  /** "*" or an empty list allows every host. */
  hostWhitelist: set("host-whitelist", {
    default: "*",
    help: "Hostnames accepted in the Host header of HTTP requests without TLS, on every port (* or empty: all).",
  }),
  /** "TLS1.2" or "TLS1.3". If empty, the runtime's default applies. */
  tlsMinVersion: text("tls-min-version", {
    default: "TLS1.2",
    help: "Minimum TLS version: TLS1.2 or TLS1.3.",
  }),
  tlsMaxVersion: text("tls-max-version", {
    default: "",
    help: "Maximum TLS version: TLS1.2 or TLS1.3 (empty: the latest supported).",
  }),
} satisfies OptionTable;
