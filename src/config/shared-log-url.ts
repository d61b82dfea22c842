/** Parses `--shared-log`. The syntax is a subset of libpq's connection URIs, plus the parameter `schema`. */

const sslModes = ["disable", "require", "verify-ca", "verify-full"] as const;
const parameterNames = [
  ...["schema", "host", "sslmode", "sslrootcert", "sslcert", "sslkey", "channel_binding"],
  ...["target_session_attrs", "connect_timeout", "application_name", "options"],
];
/** These tune other drivers, and weaken nothing if they are ignored. */
const ignoredParameters = /^(?:keepalives(?:_idle|_interval|_count)?|tcp_user_timeout|pgbouncer|supa)$/;
const syntax = "postgres://[USER[:PASSWORD]@]HOST[:PORT][,HOST[:PORT]...]/DATABASE[?schema=NAME]";
const defaultPort = 5432;

export interface PostgresHost {
  /** A host name, an IP address without brackets, or the absolute path of a Unix socket's directory. */
  readonly host: string;
  readonly port: number;
}

/** A string is empty if the URL omits it. */
export interface PostgresUrl {
  readonly user: string;
  readonly password: string;
  /** At least one. */
  readonly hosts: readonly PostgresHost[];
  readonly database: string;
  /** At most 55 letters, digits, underscores and hyphens. */
  readonly schema: string;
  /** As in libpq, it does not apply to Unix sockets. */
  readonly sslMode: (typeof sslModes)[number];
  /** Empty selects the system's CAs. */
  readonly caFile: string;
  readonly certFile: string;
  readonly keyFile: string;
  /** Whether SCRAM authentication also proves that the TLS connection ends at the server. */
  readonly channelBinding: "disable" | "prefer" | "require";
  /** 0 selects the default. */
  readonly connectTimeoutMs: number;
  readonly applicationName: string;
  /** Command-line options for the server's session, such as `-c search_path=a`. */
  readonly options: string;
}

/** @throws Error if the URL is invalid. The message quotes nothing that could be part of a password. */
export function parseSharedLogUrl(text: string): PostgresUrl {
  const match = /^postgres(?:ql)?:\/\/([^/?]*)(?:\/([^?]*))?(?:\?(.*))?$/s.exec(text);
  if (match === null) throw new Error(`expected a URL of the form ${syntax}`);
  const [, authority = "", path = "", query = ""] = match;
  if (`${path}${query}`.includes("@")) {
    throw new Error('"@" follows the host; percent-encode "/" (%2F), "?" (%3F) and "@" (%40) in values');
  }
  const userEnd = authority.lastIndexOf("@");
  const [user, password] = splitAt(authority.slice(0, Math.max(0, userEnd)), ":");
  const parameters = parseParameters(query);
  const hosts = parseHosts(authority.slice(userEnd + 1), parameters.get("host"));
  if (path === "") throw new Error(`the database is missing; expected ${syntax}`);
  const schema = parameters.get("schema") ?? "etclite";
  // The limit leaves space for a prefix in application_name, which PostgreSQL truncates to 63 bytes.
  if (!/^(?!pg_)[\w-]{1,55}$/.test(schema)) {
    throw new Error('schema must be 1 to 55 letters, digits, "_" or "-", and must not start with "pg_"');
  }
  return {
    user: decode(user, "the user"),
    password: decode(password, "the password"),
    hosts,
    database: decode(path, "the database"),
    schema,
    ...parseTls(parameters),
    ...parseSession(parameters),
  };
}

/** Formats a host as in a URL. */
export const formatPostgresHost = ({ host, port }: PostgresHost): string =>
  `${host.includes(":") ? `[${host}]` : host}:${port}`;

function splitAt(text: string, separator: string): [string, string] {
  const at = text.indexOf(separator);
  return at < 0 ? [text, ""] : [text.slice(0, at), text.slice(at + 1)];
}

function decode(text: string, what: string): string {
  try {
    const decoded = decodeURIComponent(text);
    if (!decoded.includes("\0")) return decoded;
  } catch {
    // Reported below.
  }
  throw new Error(`${what} has invalid percent-encoding; write "%" as %25`);
}

function parseParameters(query: string): Map<string, string> {
  const parameters = new Map<string, string>();
  for (const pair of query.split("&").filter((one) => one !== "")) {
    const [name, value] = splitAt(pair, "=");
    if (name === "password") {
      throw new Error("the password belongs before the host, or in --shared-log-password-file");
    }
    if (ignoredParameters.test(name)) continue;
    if (!parameterNames.includes(name)) {
      const quoted = /^[a-z_]+=/.test(pair) ? ` "${name}"` : "";
      throw new Error(`unknown parameter${quoted} (supported: ${parameterNames.join(", ")})`);
    }
    if (parameters.has(name)) throw new Error(`parameter ${name} is given twice`);
    if (value === "") throw new Error(`parameter ${name} has no value`);
    parameters.set(name, decode(value, `parameter ${name}`));
  }
  return parameters;
}

function parseHosts(list: string, socketDir: string | undefined): PostgresHost[] {
  if (socketDir !== undefined && !(socketDir.startsWith("/") && /^(?::\d+)?$/.test(list))) {
    throw new Error("parameter host must be the directory of a Unix socket, in a URL without another host");
  }
  const items = socketDir === undefined ? list.split(",") : [`${encodeURIComponent(socketDir)}${list}`];
  return items.map((item, at) => {
    const what = items.length === 1 ? "the host" : `host ${at + 1}`;
    const [, literal, name, digits] =
      /^(?:\[([\da-f.]*:[\da-f:.]+(?:%25\w+)?)\]|([^:[\]]+))(?::(\d+))?$/i.exec(item) ?? [];
    const host = decode(literal ?? name ?? "", what);
    if (literal === undefined && !/^(?:\/.*|[\w.-]+)$/.test(host)) {
      throw new Error(`${what} must be NAME[:PORT], IPV4[:PORT] or [IPV6][:PORT]`);
    }
    const port = digits === undefined ? defaultPort : Number(digits);
    if (port < 1 || port > 65_535) throw new Error(`the port of ${what} must be between 1 and 65535`);
    return { host, port };
  });
}

/** The first choice is the default. */
function choice<const T>(parameters: ReadonlyMap<string, string>, name: string, choices: readonly T[]): T {
  const found = choices.find((known) => known === (parameters.get(name) ?? choices[0]));
  if (found === undefined) throw new Error(`${name} must be one of: ${choices.join(", ")}`);
  return found;
}

function parseSession(parameters: ReadonlyMap<string, string>) {
  // Each of these admits the primary, which is the server that a member selects.
  choice(parameters, "target_session_attrs", ["any", "read-write", "primary", "prefer-standby"]);
  const seconds = parameters.get("connect_timeout") ?? "0";
  if (!/^\d{1,5}$/.test(seconds)) throw new Error("connect_timeout must be 0 to 99999 seconds");
  return {
    channelBinding: choice(parameters, "channel_binding", ["disable", "prefer", "require"]),
    connectTimeoutMs: 1000 * Number(seconds),
    applicationName: parameters.get("application_name") ?? "",
    options: parameters.get("options") ?? "",
  };
}

function parseTls(
  parameters: ReadonlyMap<string, string>,
): Pick<PostgresUrl, "sslMode" | "caFile" | "certFile" | "keyFile"> {
  const given = parameters.get("sslmode") ?? "verify-full";
  const mode = sslModes.find((known) => known === given);
  if (mode === undefined) {
    const isOptional = given === "prefer" || given === "allow";
    const why = isOptional ? `sslmode=${given} lets an attacker on the network turn TLS off; ` : "";
    throw new Error(`${why}sslmode must be one of: ${sslModes.join(", ")}`);
  }
  const [root = "", certFile = "", keyFile = ""] = ["sslrootcert", "sslcert", "sslkey"].map((name) =>
    parameters.get(name),
  );
  if ((certFile === "") !== (keyFile === "")) throw new Error("sslcert and sslkey must be given together");
  if (mode === "disable" && root + certFile !== "") {
    throw new Error("sslrootcert, sslcert and sslkey cannot be combined with sslmode=disable");
  }
  // As in libpq, a CA makes "require" verify the certificate.
  const sslMode = mode === "require" && root !== "" ? "verify-ca" : mode;
  const caFile = root === "system" ? "" : root;
  if (sslMode === "verify-ca" && caFile === "") {
    throw new Error(`sslmode=${mode} would accept any certificate of a public CA; set sslrootcert to a file`);
  }
  return { sslMode, caFile, certFile, keyFile };
}
