/**
 * Diagnoses a failed connection and suggests a fix. It probes the port again, with TLS but no certificate
 * verification, and in plaintext.
 */

import { X509Certificate } from "node:crypto";
import { connect as connectPlain, isIPv6 } from "node:net";
import { type ConnectionOptions, connect as connectTls } from "node:tls";
import { type Endpoint, usesTls } from "../../client/endpoint.ts";
import { dayMs } from "../../lib/scales.ts";
import { socketLookup } from "../../runtime/dns/lookup-host.ts";
import type { HttpProxy } from "../../transport/http1/client/proxy.ts";
import { clientPreface, frameSettings } from "../../transport/http2/protocol.ts";
import { alternativeNamesOf, formatName, peerCertificate } from "../../transport/tls/certificate-names.ts";
import { keyExchangeGroups } from "../../transport/tls/tls-settings.ts";

export interface Diagnosis {
  readonly text: string;
  /** Retrying will not help. */
  readonly isPermanent: boolean;
}

/** Timeout for a probe connection. */
const probeTimeoutMs = 1_500;

const permanent = (text: string): Diagnosis => ({ text, isPermanent: true });
const transient = (text: string): Diagnosis => ({ text, isPermanent: false });

/** Explains why connecting to `endpoint` failed with `error`. `tls` and `proxy` are those used, if any. */
export async function diagnose(
  endpoint: Endpoint,
  error: Error,
  tls: ConnectionOptions | undefined,
  proxy?: HttpProxy,
): Promise<Diagnosis> {
  const where = endpoint.target;
  if (/\s/.test(where)) return permanent(`"${where}" contains a space: separate endpoints with commas`);
  if (!isAddress(endpoint)) {
    return permanent(
      `"${where}" is not a valid endpoint: expected HOST:PORT with a port of at most 65535 and no path`,
    );
  }
  // A direct probe would say nothing about that route.
  if (proxy !== undefined) return transient(`${proxyHint(endpoint, proxy)} (${error.message})`);

  switch (codeOf(error)) {
    case "ECONNREFUSED":
      if (!namesPort(endpoint)) {
        return transient(
          `${where} has no port, and nothing listens on the default port 443: try --endpoints ${where}:2379`,
        );
      }
      return transient(
        `nothing listens on ${where}: is the server running, and is this its client port? If it is waiting to start, its log says why`,
      );
    case "ENOENT":
      return transient(`socket ${where} does not exist: is the server running?`);
    case "EHOSTUNREACH":
    case "ENETUNREACH":
    case "ETIMEDOUT":
      return transient(`${where} is unreachable: is the address correct and the host up?`);
  }
  if (error.message.includes("i/o timeout")) {
    return transient(unresponsiveHint(endpoint));
  }
  if (/lookup /.test(error.message)) return transient(`${where}: unknown host`);
  const isSecure = usesTls(endpoint, tls !== undefined);
  return isSecure ? diagnoseTls(endpoint, error, tls ?? {}) : diagnosePlaintext(endpoint);
}

/**
 * Whether the endpoint is well formed. A non-numeric port ends up in the parsed host name, so a colon there
 * reveals it.
 */
function isAddress({ target, address }: Endpoint): boolean {
  if ("path" in address) return true;
  return target !== "" && address.port <= 65_535 && (!address.host.includes(":") || isIPv6(address.host));
}

/**
 * The hint for an endpoint that neither accepts nor refuses connections, or accepts them and sends nothing.
 */
export const unresponsiveHint = (endpoint: Endpoint, proxy?: HttpProxy): string =>
  proxy === undefined
    ? `${endpoint.target} is not responding: is this etcd's client port, or is a firewall dropping packets? If the member has just started, \`etclite ctl status\` shows what it waits for`
    : proxyHint(endpoint, proxy);

const proxyHint = ({ target }: Endpoint, { hostname, port }: HttpProxy): string =>
  `no connection to ${target} through the proxy ${hostname}:${port} in HTTPS_PROXY: to connect directly, add the host to NO_PROXY`;

const namesPort = ({ address, authority }: Endpoint): boolean => "path" in address || /:\d+$/.test(authority);

const codeOf = (error: Error): string => (error.cause as { code?: string } | undefined)?.code ?? "";

async function diagnosePlaintext(endpoint: Endpoint): Promise<Diagnosis> {
  const where = endpoint.target;
  const { speaksTls } = await probeTls(endpoint, {});
  if (!speaksTls)
    return transient(`${where} accepts connections but does not respond like an etcd client port`);
  const scheme = "path" in endpoint.address ? "unixs" : "https";
  return permanent(
    `${where} requires TLS: use --endpoints ${scheme}://${where}, and --cacert FILE for its CA`,
  );
}

async function diagnoseTls(endpoint: Endpoint, error: Error, tls: ConnectionOptions): Promise<Diagnosis> {
  const where = endpoint.target;
  const { speaksTls, certificate } = await probeTls(endpoint, tls);
  if (!speaksTls && (await speaksPlainHttp2(endpoint))) {
    return permanent(
      `${where} does not use TLS: use --endpoints http://${where} and omit --cacert, --cert and --key`,
    );
  }
  const problem =
    certificate && serverCertificateProblem(where, endpoint.serverName, certificate, error.message, tls);
  if (problem !== undefined) return permanent(problem);
  if (!speaksTls) return transient(`${where} does not respond like an etcd client port: ${error.message}`);
  // Without a server certificate, the handshake itself failed. Report that, unless the error suggests a
  // missing client certificate, which has the same effect in TLS 1.2.
  if (certificate === undefined && !/certificate|handshake failure/i.test(error.message)) {
    return permanent(`TLS handshake with ${where} failed: ${error.message}`);
  }
  return permanent(
    clientCertificateProblem(where, tls) ??
      `${where} rejected the --cert certificate${reasonIn(error)}: is it signed by a CA in the server's --trusted-ca-file, and not revoked (--client-crl-file)? See the server's log`,
  );
}

/** Describes the problem with the server's certificate, if there is one. */
function serverCertificateProblem(
  where: string,
  host: string,
  certificate: X509Certificate,
  message: string,
  tls: ConnectionOptions,
): string | undefined {
  const subject = `the certificate of ${where}`;
  if (!message.includes("x509:") || tls.rejectUnauthorized === false) return undefined;
  const times = validityProblem(subject, certificate);
  if (times !== undefined) return times;
  if (/not valid for|is valid for|SANs/.test(message)) {
    const { dns, ips } = alternativeNamesOf(certificate);
    const names = [...dns, ...ips];
    const listed = names.length === 0 ? "lists no host names" : `is valid for ${names.join(", ")}`;
    return `${subject} ${listed}, not for ${tls.servername ?? host}: use a listed name, or reissue it with this one`;
  }
  if (message.includes("unknown authority")) {
    const signer = `${subject} is signed by "${commonNameIn(certificate.issuer)}"`;
    if (tls.ca === undefined) {
      return `${signer}, which this host does not trust: pass that CA's certificate with --cacert FILE`;
    }

    const isFromSecret = certificate.issuer?.includes("etclite client CA");
    const cause = isFromSecret ? ": the server has another cluster secret" : "";
    return `${signer}, which is not in the --cacert file${cause}`;
  }
  return `${subject} is invalid: ${message.replace(/^.*x509: /, "")}`;
}

/** Describes any problem with the client certificate that can be detected locally. */
function clientCertificateProblem(where: string, { cert }: ConnectionOptions): string | undefined {
  if (cert === undefined) {
    return `${where} requires a client certificate: pass one signed by its CA with --cert FILE --key FILE`;
  }
  return validityProblem("the --cert certificate", new X509Certificate(cert as string));
}

function validityProblem(subject: string, { validFrom, validTo }: X509Certificate): string | undefined {
  const now = Date.now();
  const [from, to] = [Date.parse(validFrom), Date.parse(validTo)];
  if (to < now) return `${subject} expired on ${dateText(to)}, ${daysText(now - to)} ago: renew it`;
  if (from <= now) return undefined;
  return `${subject} is not valid until ${dateText(from)}, and the local time is ${dateText(now)}: check the clocks`;
}

const dateText = (timeMs: number): string =>
  `${new Date(timeMs).toISOString().slice(0, 16).replace("T", " ")} UTC`;

function daysText(ms: number): string {
  const days = Math.floor(ms / dayMs);
  if (days === 0) return "less than a day";
  return days === 1 ? "a day" : `${days} days`;
}

const commonNameIn = (name: string | undefined): string =>
  /^CN=(.*)$/m.exec(name ?? "")?.[1] ?? formatName(name);

/** Returns the server's TLS alert in parentheses, or "" if it sent none. */
function reasonIn({ message }: Error): string {
  const reason = /remote error: tls: (.*)/.exec(message)?.[1];
  return reason === undefined ? "" : ` (${reason})`;
}

interface TlsProbe {
  readonly speaksTls: boolean;
  readonly certificate?: X509Certificate | undefined;
}

/** Attempts a TLS handshake without verifying the certificate. */
function probeTls({ address, serverName }: Endpoint, tls: ConnectionOptions): Promise<TlsProbe> {
  return new Promise((resolve) => {
    const isName = !/^[\d.]+$|:/.test(serverName) && serverName !== "";
    const socket = connectTls({
      ...(isName ? { servername: serverName } : {}),
      ...keyExchangeGroups,
      ...tls,
      ...address,
      ...socketLookup,
      ALPNProtocols: ["h2"],
      rejectUnauthorized: false,
    });
    const end = (probe: TlsProbe): void => {
      clearTimeout(timer);
      socket.on("error", () => {});
      socket.destroy();
      resolve(probe);
    };
    const timer = setTimeout(() => end({ speaksTls: false }), probeTimeoutMs);
    socket.once("secureConnect", () => end({ speaksTls: true, certificate: peerCertificate(socket) }));
    // An alert proves that the server speaks TLS.
    socket.once("error", ({ message }) => end({ speaksTls: /alert/i.test(message) }));
    socket.once("close", () => end({ speaksTls: false }));
  });
}

/** Whether the server responds to a plaintext HTTP/2 preface with a SETTINGS frame. */
function speaksPlainHttp2({ address }: Endpoint): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connectPlain({ ...address, ...socketLookup });
    const end = (result: boolean): void => {
      clearTimeout(timer);
      socket.on("error", () => {});
      socket.destroy();
      resolve(result);
    };
    const timer = setTimeout(() => end(false), probeTimeoutMs);
    const emptySettings = Buffer.from([0, 0, 0, frameSettings, 0, 0, 0, 0, 0]);
    socket.once("connect", () => socket.write(Buffer.concat([clientPreface, emptySettings])));
    socket.once("data", (bytes) => end(bytes[3] === frameSettings));
    socket.once("error", () => end(false));
    socket.once("close", () => end(false));
  });
}
