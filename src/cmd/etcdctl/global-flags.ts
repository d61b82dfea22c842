/** The global flags, which every etcdctl command accepts. */

import { bool, duration, text } from "../flags/define-flag.ts";
import type { Flag } from "../flags/flags.ts";

const bytes = (name: string, usage: string): Flag => ({
  name,
  kind: "int",
  unit: "bytes",
  default: 0n,
  usage,
});

export const formats = ["fields", "json", "protobuf", "simple", "table"] as const;

export const credentialFlags: readonly string[] = ["user", "password", "auth-jwt-token"];

const flags: readonly Flag[] = [
  {
    ...text(
      "auth-jwt-token",
      "JWT token used for authentication (if this option is used, --user and --password should not be set)",
    ),
    isSecret: true,
  },
  text("cacert", "verify certificates of TLS-enabled secure servers using this CA bundle"),
  text("cert", "identify secure client using this TLS certificate file"),
  duration("command-timeout", "timeout for short running command (excluding dial timeout)", 5000),
  bool("debug", "enable client-side debug logging"),
  duration("dial-timeout", "dial timeout for client connections", 2000),
  {
    ...text("discovery-srv", "domain name to query for SRV records describing cluster endpoints"),
    short: "d",
  },
  text("discovery-srv-name", "service name to query when using DNS discovery"),
  { name: "endpoints", kind: "strings", default: ["127.0.0.1:2379"], usage: "gRPC endpoints" },
  bool("hex", "print byte strings as hex encoded strings"),
  bool("insecure-discovery", "accept insecure SRV records describing cluster endpoints", true),
  bool(
    "insecure-skip-tls-verify",
    "skip server certificate verification (CAUTION: this option should be enabled only for testing purposes)",
  ),
  bool("insecure-transport", "disable transport security for client connections", true),
  duration("keepalive-time", "keepalive time for client connections", 2000),
  duration("keepalive-timeout", "keepalive timeout for client connections", 6000),
  text("key", "identify secure client using this TLS key file"),
  bytes(
    "max-recv-bytes",
    'client-side response receive limit in bytes (if 0, it defaults to "math.MaxInt32")',
  ),
  bytes(
    "max-request-bytes",
    "client-side request send limit in bytes (if 0, it defaults to 2.0 MiB (2 * 1024 * 1024).)",
  ),
  {
    ...text(
      "password",
      "password for authentication (if this option is used, --user option shouldn't include password)",
    ),
    isSecret: true,
  },
  {
    ...text("user", "username[:password] for authentication (prompt if password is not supplied)"),
    isSecret: true,
  },
  {
    name: "write-out",
    short: "w",
    kind: "string",
    default: "simple",
    choices: formats,
    usage: "set the output format (fields, json, protobuf, simple, table)",
  },
];

/** The flags that etclite adds. */
const extensionFlags: readonly Flag[] = [
  text("context", "name of the context to use from the configuration file"),
  text("cluster-secret-file", "connect as root, with certificates from this cluster secret"),
];

/** The global flags, all hidden from help. `etcdctl options` lists them instead. */
export const globalFlags: readonly Flag[] = [...flags, ...extensionFlags].map((one) => ({
  ...one,
  isHidden: true,
}));

/** The flags that `etcdctl options` lists. */
export const shownFlags = (showsExtensions: boolean): readonly Flag[] =>
  showsExtensions ? [...flags, ...extensionFlags] : flags;
