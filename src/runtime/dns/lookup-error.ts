import type { DnsServer } from "./resolver-files.ts";

/** A host name does not exist or cannot currently be resolved. The message is Go's. */
export class LookupError extends Error {
  override readonly name = "LookupError";
  /** The `node:dns` error code, such as `ENOTFOUND`. */
  readonly code: string;

  /** `server` is the DNS server that has responded or failed, if it is known. */
  constructor(hostname: string, cause: unknown, server?: DnsServer) {
    const code = String((cause as { code?: unknown }).code ?? (cause as Error).message).replace(/^DNS_/, "");
    const source = server === undefined ? "" : ` on ${formatServer(server)}`;
    super(`lookup ${hostname}${source}: ${goMessages[code] ?? code}`, { cause });
    this.code = code;
  }
}

const formatServer = ({ address, port }: DnsServer): string =>
  address.includes(":") ? `[${address}]:${port}` : `${address}:${port}`;

/** Go's messages for resolver errors. */
const goMessages: Readonly<Record<string, string>> = {
  ENOTFOUND: "no such host",
  ENODATA: "no such host",
  EAI_AGAIN: "server misbehaving",
  ESERVFAIL: "server misbehaving",
  ETIMEOUT: "i/o timeout",
  ECONNREFUSED: "connection refused",
  ENETUNREACH: "network is unreachable",
  EHOSTUNREACH: "no route to host",
};
