/** Parses `--auth-token` as etcd does: a token type followed by comma-separated options. */
import type { Logger } from "../../lib/logger.ts";

/** `--auth-token` is invalid, which prevents startup. Uses etcd's message where one exists. */
export class TokenOptionsError extends Error {
  constructor(message: string) {
    super(message);
    this.name = "TokenOptionsError";
  }
}

export const tokenErrorMessages = {
  invalidOptions: "auth: invalid auth options",
  invalidMethod: "auth: invalid auth signature method",
  missingKey: "auth: missing key data",
  keyMismatch: "auth: public and private keys don't match",
  verifyOnly: "auth: token signing attempted with verify-only key",
} as const;

export interface TokenOptions {
  readonly kind: string;
  readonly settings: ReadonlyMap<string, string>;
}

export function parseTokenOptions(text: string, logger: Logger): TokenOptions {
  const [kind = "", ...rest] = text.split(",");
  const settings = new Map<string, string>();
  for (const option of rest) {
    const [name, value, ...more] = option.split("=");
    if (name === undefined || value === undefined || more.length > 0) {
      logger.error("invalid token option", { option: redactedOptions(kind) });
      throw new TokenOptionsError(tokenErrorMessages.invalidOptions);
    }
    if (settings.has(name)) {
      logger.error("invalid token option", { option: redactedOptions(kind), "duplicate-parameter": name });
      throw new TokenOptionsError(tokenErrorMessages.invalidOptions);
    }
    settings.set(name, value);
  }
  return { kind, settings };
}

/** `--auth-token` is a secret option: a malformed one may hold key material instead of a path. */
const redactedOptions = (kind: string): string => `${kind},...`;

const knownOptions = new Set(["sign-method", "pub-key", "priv-key", "ttl"]);

export function warnAboutUnknownOptions({ settings }: TokenOptions, logger: Logger): void {
  const keys = [...settings.keys()].filter((name) => !knownOptions.has(name));
  if (keys.length > 0) logger.warn("unknown JWT options", { keys });
}

/** The file access that token providers need. */
export interface KeyFiles {
  /** Reads an entire file. Rejects with a `node:fs` error. */
  read(path: string): Promise<Uint8Array>;
  /** If set, returns HMAC keys, which replace the files. The first one signs. */
  derive?(): Promise<Uint8Array[]>;
  /** Calls `changed` whenever one of the files is modified, created or deleted, until closed. */
  watch(paths: readonly string[], changed: () => void): { close(): void };
}
