/**
 * Pre-shared bearer token, an etclite extension: an `--auth-token` value other than `simple` or `jwt` is
 * itself a token that authenticates as root. Users with passwords still get simple tokens.
 */

import { createHash, timingSafeEqual } from "node:crypto";
import { existsSync } from "node:fs";
import type { Logger } from "../../lib/logger.ts";
import { decodeText, secretIn } from "../../lib/user-files.ts";
import type { TokenGrant, TokenIdentity } from "../../state/auth/caller.ts";
import { type KeyFiles, TokenOptionsError, tokenErrorMessages } from "./token-options.ts";
import type { TokenProvider, TokenStream } from "./token-provider.ts";

/** The minimum also prevents a misspelled token type from becoming a guessable secret. */
const charactersMin = 16;
const rootUser = "root";
const scheme = /^bearer +/i;

export interface PresharedSecretOptions {
  /** As configured: the token, `file:PATH`, or `${VARIABLE}`. */
  readonly text: string;
  readonly environment: Readonly<Record<string, string | undefined>>;
  readonly files: KeyFiles;
  readonly logger: Logger;
}

/** Holds the token's digest, and reloads it when the token comes from a file. */
export class PresharedSecret {
  #digest: Buffer;
  #watcher: { close(): void } | undefined;

  private constructor(secret: string) {
    this.#digest = digest(secret);
  }

  /** Rejects with a `TokenOptionsError`. */
  static async open(options: PresharedSecretOptions): Promise<PresharedSecret> {
    const { text, environment, logger } = options;
    const path = /^file:(.+)$/s.exec(text)?.[1];
    if (path !== undefined) return PresharedSecret.#fromFile(options, path);

    const secret = literalSecretOf(text, environment);
    if (variableIn(text) !== undefined) return new PresharedSecret(secret);

    logger.warn(
      "the token in --auth-token acts as root and is in plain text: anyone who can read the command line, environment or " +
        "configuration file of this process has full access; use file:PATH or $" +
        "{VARIABLE} instead",
    );
    return new PresharedSecret(secret);
  }

  static async #fromFile(options: PresharedSecretOptions, path: string): Promise<PresharedSecret> {
    const { files } = options;
    let instance: PresharedSecret | undefined;
    const watcher = files.watch([path], () => {
      if (instance) void instance.#reload(options, path);
    });
    try {
      instance = new PresharedSecret(await readSecret(files, path));
      instance.#watcher = watcher;
      return instance;
    } catch (error) {
      watcher.close();
      if (error instanceof TokenOptionsError) throw error;
      throw new TokenOptionsError(`--auth-token: ${(error as Error).message}`);
    }
  }

  /** Compares fixed-length digests in constant time, so that timing reveals nothing about the secret. */
  matches(token: string): boolean {
    return timingSafeEqual(digest(token.replace(scheme, "")), this.#digest);
  }

  close(): void {
    this.#watcher?.close();
  }

  async #reload({ files, logger }: PresharedSecretOptions, path: string): Promise<void> {
    try {
      this.#digest = digest(await readSecret(files, path));
      logger.info("reloaded pre-shared token", { path });
    } catch (error) {
      logger.warn("failed to reload pre-shared token; keeping the previous token", {
        path,
        error: (error as Error).message,
      });
    }
  }
}

export class PresharedToken implements TokenProvider {
  readonly #secret: PresharedSecret;
  /** Handles all other tokens. */
  readonly #fallback: TokenProvider;

  constructor(secret: PresharedSecret, fallback: TokenProvider) {
    this.#secret = secret;
    this.#fallback = fallback;
  }

  enable(): void {
    this.#fallback.enable();
  }
  disable(): void {
    this.#fallback.disable();
  }
  newPrefix(): string {
    return this.#fallback.newPrefix();
  }
  replicatedPrefix(prefix: string): string {
    return this.#fallback.replicatedPrefix?.(prefix) ?? prefix;
  }
  assign(grant: TokenGrant): void {
    this.#fallback.assign(grant);
  }
  issue(grant: TokenGrant): string | Promise<string> {
    return this.#fallback.issue(grant);
  }
  invalidateUser(username: string): void {
    this.#fallback.invalidateUser(username);
  }

  identify(
    token: string,
    authRevision: number,
    stream?: TokenStream,
  ): TokenIdentity | undefined | Promise<TokenIdentity | undefined> {
    if (this.#secret.matches(token)) return { username: rootUser, authRevision };
    return this.#fallback.identify(token, authRevision, stream);
  }

  isAhead(token: string): boolean {
    return !this.#secret.matches(token) && this.#fallback.isAhead?.(token) === true;
  }

  close(): void {
    this.#secret.close();
    this.#fallback.close?.();
  }
}

const digest = (text: string): Buffer => createHash("sha256").update(text).digest();

async function readSecret(files: KeyFiles, path: string): Promise<string> {
  const text = decodeText(await files.read(path), path);
  return checkSecret(secretIn(text), path);
}

/**
 * Returns the token of a setting that is not `file:PATH`.
 * @throws TokenOptionsError if it is invalid, or its variable is unset.
 */
export function literalSecretOf(text: string, environment: PresharedSecretOptions["environment"]): string {
  const variable = variableIn(text);
  if (variable === undefined) return checkLiteral(text, "--auth-token");

  const value = environment[variable];
  if (!value) throw new TokenOptionsError(`--auth-token: the variable ${variable} is not set`);
  return checkLiteral(value, `the variable ${variable}`);
}

export const variableIn = (text: string): string | undefined => /^\$\{(\w+)\}$/.exec(text)?.[1];

/** Like `checkSecret`, for a secret that is not in a file. A path or a reference would be easy to guess. */
function checkLiteral(secret: string, source: string): string {
  const mistaken = (reason: string): Error =>
    new TokenOptionsError(`${tokenErrorMessages.invalidOptions}: ${source} ${reason}`);

  if (/^["'].*["']$/s.test(secret)) throw mistaken("is in quotes: remove them");
  if (/^\$\w+$|\$\{|^\$\(.*\)$|^%\w+%$|^\{\{.*\}\}$|^env:/i.test(secret))
    throw mistaken(`has a variable that nothing has expanded: write \${VARIABLE} as the whole value`);
  if (isPath(secret)) throw mistaken("is a path: to read the token from a file, write file:PATH");

  return checkSecret(secret, source);
}

/** A random token in base64 may have slashes, but it has capitals too, and no directory is named like it. */
function isPath(secret: string): boolean {
  const [, topDir] = /^(\/[^/]+)\//.exec(secret) ?? [];
  if (existsSync(secret) || (topDir !== undefined && existsSync(topDir))) return true;

  const startsAsPath = /^(~|\.\.?)[/\\]|^[a-z]:\\|^file[:=]/i.test(secret);
  return startsAsPath || (secret.includes("/") && /^[a-z0-9/._-]+$/.test(secret));
}

/** @throws TokenOptionsError if the secret is invalid. The message never includes it. */
function checkSecret(secret: string, source: string): string {
  const invalid = (reason: string) =>
    new TokenOptionsError(`${tokenErrorMessages.invalidOptions}: ${source} ${reason}`);
  if (/^(simple|jwt)/i.test(secret)) throw invalid("is neither a valid token type nor a pre-shared token");
  if (secret.length < charactersMin) {
    throw invalid(
      `is not a token type, and a pre-shared token must have at least ${charactersMin} characters`,
    );
  }
  if (!/^[\x21-\x2b\x2d-\x7e]+$/.test(secret)) {
    throw invalid(
      "contains invalid characters: a pre-shared token must be printable ASCII without spaces or commas",
    );
  }
  return secret;
}
