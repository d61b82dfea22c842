/**
 * Diagnoses a failed connection and suggests a fix. It probes the port again, with TLS but no certificate
 * verification, and in plaintext.
 */
import { X509Certificate } from "node:crypto";
import { connect as connectPlain, isIPv6 } from "node:net";
import { type ConnectionOptions, connect as connectTls } from "node:tls";
import type { Endpoint } from "../client/endpoint.ts";
import { clientPreface, frameSettings } from "../transport/http2/protocol.ts";
import { alternativeNamesOf, nameInLine, shownCertificate } from "../transport/tls/certificate-names.ts";

export interface Diagnosis {
  readonly text: string;
  /** Retrying will not help. */
  readonly isLasting: boolean;
}

/** Timeout for a probe connection. */
const lookMs = 1_500;
const dayMs = 86_400_000;

const lasting = (text: string): Diagnosis => ({ text, isLasting: true });
const passing = (text: string): Diagnosis => ({ text, isLasting: false });

/** Explains why connecting to `endpoint` failed with `error`. `tls` holds the TLS options used, if any. */
export async function diagnose(
  endpoint: Endpoint,
  error: Error,
  tls: ConnectionOptions | undefined,
): Promise<Diagnosis> {
  const where = endpoint.target;
  if (/\s/.test(where)) return lasting(`"${where}" has a space in it: endpoints are separated by commas`);
  if (!isAddress(endpoint)) {
    return lasting(
      `"${where}" is no address of a server: write HOST:PORT, with a port of at most 65535 and nothing behind it`,
    );
  }
  switch (codeOf(error)) {
    case "ECONNREFUSED":
      if (!namesPort(endpoint)) {
        return passing(
          `${where} names no port, and nothing listens on 443, which is then taken: say --endpoints ${where}:2379`,
        );
      }
      return passing(
        `nothing listens on ${where}: is the server started, and is that its client port? One that waits for other members says so in its log`,
      );
    case "ENOENT":
      return passing(`there is no socket ${where}: is the server started?`);
    case "EHOSTUNREACH":
    case "ENETUNREACH":
    case "ETIMEDOUT":
      return passing(`${where} cannot be reached: is the address right, and the machine on?`);
  }
  if (error.message.includes("i/o timeout")) {
    return passing(silenceOf(endpoint));
  }
  if (/lookup /.test(error.message)) return passing(`${where}: the name of the host is not known`);
  const isSecure = endpoint.tls === "always" || (endpoint.tls === "if-configured" && tls !== undefined);
  return isSecure ? ofSecure(endpoint, error, tls ?? {}) : ofPlain(endpoint);
}

/** An invalid port ends up in the parsed host name, which is how it is detected. */
function isAddress({ target, address }: Endpoint): boolean {
  if ("path" in address) return true;
  return target !== "" && address.port <= 65_535 && (!address.host.includes(":") || isIPv6(address.host));
}

/**
 * The hint for an endpoint that neither accepts nor refuses connections, or accepts them and sends nothing.
 */
export const silenceOf = ({ target }: Endpoint): string =>
  `${target} does not answer: is that the address of etcd's client port, or does a firewall drop what is sent?`;

const namesPort = ({ address, authority }: Endpoint): boolean => "path" in address || /:\d+$/.test(authority);

const codeOf = (error: Error): string => (error.cause as { code?: string } | undefined)?.code ?? "";

async function ofPlain(endpoint: Endpoint): Promise<Diagnosis> {
  const where = endpoint.target;
  const { speaksTls } = await lookByTls(endpoint, {});
  if (!speaksTls)
    return passing(`${where} takes connections, but does not answer as etcd's client port does`);
  const scheme = "path" in endpoint.address ? "unixs" : "https";
  return lasting(
    `${where} speaks TLS, and was asked without: say --endpoints ${scheme}://${where}, and --cacert FILE for its authority`,
  );
}

async function ofSecure(endpoint: Endpoint, error: Error, tls: ConnectionOptions): Promise<Diagnosis> {
  const where = endpoint.target;
  const { speaksTls, certificate } = await lookByTls(endpoint, tls);
  if (!speaksTls && (await speaksPlainHttp2(endpoint))) {
    return lasting(
      `${where} speaks no TLS, and was asked with it: say --endpoints http://${where}, and leave out --cacert, --cert and --key`,
    );
  }
  const fault = certificate && faultOf(where, endpoint.serverName, certificate, error.message, tls);
  if (fault !== undefined) return lasting(fault);
  if (!speaksTls) return passing(`${where} does not answer as etcd's client port does: ${error.message}`);
  // No server certificate means that the handshake itself failed. In TLS 1.2 a missing client certificate
  // causes that; rule it out first.
  if (certificate === undefined && !/certificate|handshake failure/i.test(error.message)) {
    return lasting(`${where} speaks TLS, but not with this client: ${error.message}`);
  }
  return lasting(
    clientFault(where, tls) ??
      `${where} refuses the certificate of --cert${reasonIn(error)}: is it signed by an authority in that server's --trusted-ca-file, and not revoked (--client-crl-file)? The server's log says why`,
  );
}

/** Describes the problem with the server's certificate, if there is one. */
function faultOf(
  where: string,
  host: string,
  certificate: X509Certificate,
  message: string,
  tls: ConnectionOptions,
): string | undefined {
  const whose = `the certificate of ${where}`;
  if (!message.includes("x509:") || tls.rejectUnauthorized === false) return undefined;
  const times = wrongTime(whose, certificate);
  if (times !== undefined) return times;
  if (/not valid for|is valid for|SANs/.test(message)) {
    const { dns, ips } = alternativeNamesOf(certificate);
    const names = [...dns, ...ips];
    const listed = names.length === 0 ? "names no host" : `is for ${names.join(", ")}`;
    return `${whose} ${listed}, and not for ${tls.servername ?? host}: use a name that it has, or issue it again with this one`;
  }
  if (message.includes("unknown authority")) {
    const signer = `${whose} is signed by "${commonNameIn(certificate.issuer)}"`;
    return tls.ca === undefined
      ? `${signer}, which this machine does not know: name the certificate of that authority with --cacert FILE`
      : `${signer}, and not by an authority in the file of --cacert`;
  }
  return `${whose} is not good: ${message.replace(/^.*x509: /, "")}`;
}

/** Describes any problem with the client certificate that can be detected locally. */
function clientFault(where: string, { cert }: ConnectionOptions): string | undefined {
  if (cert === undefined) {
    return `${where} asks for a client certificate: name one that its authority has signed, with --cert FILE --key FILE`;
  }
  return wrongTime("the certificate of --cert", new X509Certificate(cert as string));
}

function wrongTime(whose: string, { validFrom, validTo }: X509Certificate): string | undefined {
  const now = Date.now();
  const [from, to] = [Date.parse(validFrom), Date.parse(validTo)];
  if (to < now) return `${whose} ended on ${dateText(to)}, ${daysText(now - to)} ago: a new one is needed`;
  if (from <= now) return undefined;
  return `${whose} is valid from ${dateText(from)} on, and this machine's clock says ${dateText(now)}: which clock is wrong?`;
}

const dateText = (timeMs: number): string =>
  `${new Date(timeMs).toISOString().slice(0, 16).replace("T", " ")} UTC`;

function daysText(ms: number): string {
  const days = Math.floor(ms / dayMs);
  if (days === 0) return "less than a day";
  return days === 1 ? "a day" : `${days} days`;
}

const commonNameIn = (name: string | undefined): string =>
  /^CN=(.*)$/m.exec(name ?? "")?.[1] ?? nameInLine(name);

/** Returns the server's TLS alert in parentheses, or "" if it sent none. */
function reasonIn({ message }: Error): string {
  const reason = /remote error: tls: (.*)/.exec(message)?.[1];
  return reason === undefined ? "" : ` (${reason})`;
}

interface TlsLook {
  readonly speaksTls: boolean;
  readonly certificate?: X509Certificate | undefined;
}

/** Attempts a TLS handshake without verifying the certificate. */
function lookByTls({ address, serverName }: Endpoint, tls: ConnectionOptions): Promise<TlsLook> {
  return new Promise((resolve) => {
    const isName = !/^[\d.]+$|:/.test(serverName) && serverName !== "";
    const socket = connectTls({
      ...(isName ? { servername: serverName } : {}),
      ...tls,
      ...address,
      ALPNProtocols: ["h2"],
      rejectUnauthorized: false,
    });
    const end = (look: TlsLook): void => {
      clearTimeout(timer);
      socket.on("error", () => {});
      socket.destroy();
      resolve(look);
    };
    const timer = setTimeout(() => end({ speaksTls: false }), lookMs);
    socket.once("secureConnect", () => end({ speaksTls: true, certificate: shownCertificate(socket) }));
    // An alert proves that the server speaks TLS.
    socket.once("error", ({ message }) => end({ speaksTls: /alert/i.test(message) }));
    socket.once("close", () => end({ speaksTls: false }));
  });
}

/** Whether the server responds to a plaintext HTTP/2 preface with a SETTINGS frame. */
function speaksPlainHttp2({ address }: Endpoint): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connectPlain(address);
    const end = (answer: boolean): void => {
      clearTimeout(timer);
      socket.on("error", () => {});
      socket.destroy();
      resolve(answer);
    };
    const timer = setTimeout(() => end(false), lookMs);
    const emptySettings = Buffer.from([0, 0, 0, frameSettings, 0, 0, 0, 0, 0]);
    socket.once("connect", () => socket.write(Buffer.concat([clientPreface, emptySettings])));
    socket.once("data", (bytes) => end(bytes[3] === frameSettings));
    socket.once("error", () => end(false));
    socket.once("close", () => end(false));
  });
}
