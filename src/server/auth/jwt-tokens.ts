/**
 * Stateless signed tokens (JWT, RFC 7519), which any member with the key can verify. Claims, methods and
 * options match etcd's, so tokens are interchangeable between the two.
 *
 * Unlike etcd, etclite reloads the keys when their files change and caches verified tokens.
 */
import { decodeJwt, type JWTPayload, errors as joseErrors, jwtVerify, SignJWT } from "jose";
import { EtcdError, GrpcCode } from "../../codec/errors/etcd-error.ts";
import type { Clock } from "../../lib/clock.ts";
import { parseGoDuration } from "../../lib/go-duration.ts";
import type { Logger } from "../../lib/logger.ts";
import type { TokenGrant, TokenIdentity } from "../../state/auth/caller.ts";
import { WorkSlots } from "../work-slots.ts";
import { isSignMethod, type JwtKeySettings, type JwtKeys, lacksKeyFile, loadJwtKeys } from "./jwt-keys.ts";
import { endorse, isVouchedFor } from "./token-endorsement.ts";
import {
  type KeyFiles,
  type TokenOptions,
  TokenOptionsError,
  tokenErrorMessages,
  warnAboutUnknownOptions,
} from "./token-options.ts";
import type { TokenProvider } from "./token-provider.ts";

/** etcd's default, used when neither `ttl` nor `JwtTokensOptions.ttlMs` is set. */
const defaultTtlMs = 300_000;
/** Limit on the total length of the cached verified tokens. */
const cacheCharactersMax = 8 * 1024 * 1024;
/**
 * Maximum number of concurrent signature operations, and of requests waiting for one. The queue is large
 * because after a restart every client presents an uncached token.
 */
const slots = 2;
const waitingMax = 32_768;
/** At most one rejected token is logged per interval. */
const rejectionLogIntervalMs = 1_000;

export interface JwtTokensOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly files: KeyFiles;
  readonly tokenOptions: TokenOptions;
  /** Token lifetime, unless the `ttl` option is set. */
  readonly ttlMs?: number;
}

/** The identity in a token's claims. */
export interface JwtIdentity extends TokenIdentity {
  /** Fingerprint of the user's password hash, with `--auth-token-persistent`; see persistent-tokens.ts. */
  readonly login?: string;
}

interface Verified {
  readonly identity: JwtIdentity;
  readonly expiresMs: number;
}

export class JwtTokens implements TokenProvider {
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #files: KeyFiles;
  readonly #settings: JwtKeySettings;
  readonly #ttlMs: number;
  readonly #watcher: { close(): void };
  readonly #slots = new WorkSlots(slots, waitingMax);
  #keys: JwtKeys;
  /** Keyed by token, oldest first. */
  #verified = new Map<string, Verified>();
  #verifiedCharacters = 0;
  readonly #inFlight = new Map<string, Promise<Verified | undefined>>();
  #rejectionLoggedMs = Number.NEGATIVE_INFINITY;
  #suppressedRejections = 0;
  #reloads: Promise<void> = Promise.resolve();

  private constructor(
    { clock, logger, files }: JwtTokensOptions,
    { keys, settings, ttlMs }: { keys: JwtKeys; settings: JwtKeySettings; ttlMs: number },
    watch: (changed: () => void) => { close(): void },
  ) {
    this.#clock = clock;
    this.#logger = logger;
    this.#files = files;
    this.#settings = settings;
    this.#ttlMs = ttlMs;
    this.#keys = keys;
    this.#watcher = watch(() => this.#reload());
  }

  /** Loads the keys. Rejects with a `TokenOptionsError`. */
  static async open(options: JwtTokensOptions): Promise<JwtTokens> {
    const { tokenOptions, logger, files } = options;
    let changed = () => {};
    let watcher: { close(): void } | undefined;
    try {
      const { settings, ttlMs } = jwtSettings(tokenOptions, options.ttlMs ?? defaultTtlMs);
      const paths = [settings.publicPath, settings.privatePath].filter((path) => path !== undefined);
      // Start watching before reading, so that no change is missed.
      watcher = files.watch(paths, () => changed());
      const keys = await loadJwtKeys(settings, files);
      warnAboutUnknownOptions(tokenOptions, logger);
      return new JwtTokens(options, { keys, settings, ttlMs }, (reload) => {
        changed = reload;
        return watcher!;
      });
    } catch (error) {
      watcher?.close();
      throw asOptionsError(error, logger);
    }
  }

  enable(): void {}
  disable(): void {}
  assign(_grant: TokenGrant): void {}
  invalidateUser(_username: string): void {}

  newPrefix(): string {
    return "";
  }

  async issue({ username, authRevision }: TokenGrant, login?: string): Promise<string> {
    const { method, sign, derived = [] } = this.#keys;
    if (!sign) throw new EtcdError(GrpcCode.unknown, tokenErrorMessages.verifyOnly);
    const exp = Math.floor((this.#clock.wallMs() + this.#ttlMs) / 1000);
    const claims = { username, revision: authRevision, exp, ...(login !== undefined && { login }) };
    const header = { alg: method, typ: "JWT", ...(derived.length > 1 && endorse(derived.at(-1)!, claims)) };
    return this.#slots.run(() => new SignJWT(claims).setProtectedHeader(header).sign(sign));
  }

  identify(token: string): TokenIdentity | undefined | Promise<TokenIdentity | undefined> {
    return this.identifyAt(token);
  }

  /** Like `identify`, but checks expiry as of `atMs` (Unix time in milliseconds). */
  identifyAt(
    token: string,
    atMs = this.#clock.wallMs(),
  ): JwtIdentity | undefined | Promise<JwtIdentity | undefined> {
    const cached = this.#verified.get(token);
    if (cached) return this.#validAt(cached, atMs);
    // Reject anything that does not look like a JWT before paying for a signature check.
    if (!/^[\w-]+\.[\w-]+\.[\w-]+$/.test(token)) return this.#reject("token is malformed");
    let verifying = this.#inFlight.get(token);
    if (!verifying) {
      verifying = this.#slots.run(() => this.#verify(token)).finally(() => this.#inFlight.delete(token));
      this.#inFlight.set(token, verifying);
    }
    return verifying.then((verified) => verified && this.#validAt(verified, atMs));
  }

  #validAt({ identity, expiresMs }: Verified, atMs: number): JwtIdentity | undefined {
    return atMs < expiresMs ? identity : this.#reject("token is expired");
  }

  close(): void {
    this.#watcher.close();
  }

  /** Verifies everything except expiry, which depends on the time that the caller passes. */
  async #verify(token: string): Promise<Verified | undefined> {
    const keys = this.#keys;
    try {
      const { username, revision, exp, login } = await this.#claims(token, keys);
      // The key may have been withdrawn in the meantime.
      if (keys !== this.#keys) return await this.#verify(token);
      if (typeof username !== "string") return this.#reject("missing username claim");
      if (typeof revision !== "number" || !(revision >= 0)) return this.#reject("missing revision claim");
      const identity = {
        username,
        authRevision: Math.trunc(revision),
        ...(typeof login === "string" && { login }),
      };
      const expiresMs = exp === undefined ? Number.POSITIVE_INFINITY : exp * 1000;
      const verified = { identity, expiresMs };
      this.#cache(token, verified);
      return verified;
    } catch (error) {
      return this.#reject((error as Error).message);
    }
  }

  async #claims(token: string, keys: JwtKeys): Promise<JWTPayload> {
    try {
      const currentDate = new Date(this.#clock.wallMs());
      return (await jwtVerify(token, keys.verify, { algorithms: [keys.method], currentDate })).payload;
    } catch (error) {
      // jose throws this only after the signature has been verified.
      if (error instanceof joseErrors.JWTExpired) return error.payload;
      const hasOtherSigner = error instanceof joseErrors.JWSSignatureVerificationFailed;
      if (hasOtherSigner && keys.derived?.some((key) => isVouchedFor(token, key))) return decodeJwt(token);
      throw error;
    }
  }

  #cache(token: string, verified: Verified): void {
    if (this.#verified.has(token) || token.length > cacheCharactersMax) return;
    this.#verifiedCharacters += token.length;
    this.#verified.set(token, verified);
    while (this.#verifiedCharacters > cacheCharactersMax) {
      this.#evict(this.#verified.keys().next().value!);
    }
  }

  #evict(token: string): void {
    if (this.#verified.delete(token)) this.#verifiedCharacters -= token.length;
  }

  #reject(error: string): undefined {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs - this.#rejectionLoggedMs < rejectionLogIntervalMs) {
      this.#suppressedRejections++;
      return undefined;
    }
    this.#logger.warn("failed to parse a JWT token", { error, "not-logged": this.#suppressedRejections });
    this.#rejectionLoggedMs = nowMs;
    this.#suppressedRejections = 0;
    return undefined;
  }

  /** Reloads are serialized, so that the latest file contents win. */
  #reload(): void {
    this.#reloads = this.#reloads.then(async () => {
      try {
        this.#keys = await loadJwtKeys(this.#settings, this.#files);
      } catch (error) {
        this.#logger.warn("failed to reload JWT keys; keeping the previous keys", {
          error: (error as Error).message,
        });
        return;
      }
      this.#verified = new Map();
      this.#verifiedCharacters = 0;
      this.#logger.info("reloaded JWT keys", { "sign-method": this.#keys.method });
    });
  }
}

/** @throws TokenOptionsError if the options are invalid, whatever their files contain. */
export function checkJwtOptions(tokenOptions: TokenOptions, logger: Logger): void {
  try {
    const { settings } = jwtSettings(tokenOptions, defaultTtlMs);
    if (lacksKeyFile(settings)) throw new TokenOptionsError(tokenErrorMessages.missingKey);
  } catch (error) {
    throw asOptionsError(error, logger);
  }
}

/** As in etcd, only the log has the cause of most errors. */
function asOptionsError(error: unknown, logger: Logger): TokenOptionsError {
  if (error instanceof TokenOptionsError) return error;

  logger.error("problem loading JWT options", { error: (error as Error).message });
  return new TokenOptionsError(tokenErrorMessages.invalidOptions);
}

function jwtSettings(
  { settings }: TokenOptions,
  defaultMs: number,
): { settings: JwtKeySettings; ttlMs: number } {
  const ttl = settings.get("ttl");
  const ttlMs = ttl ? parseGoDuration(ttl) : defaultMs;
  const method = settings.get("sign-method") ?? "";
  if (method === "none") {
    throw new TokenOptionsError("unsupported signing method: *jwt.signingMethodNone");
  }
  if (!isSignMethod(method)) throw new Error(tokenErrorMessages.invalidMethod);
  return {
    settings: {
      method,
      publicPath: settings.get("pub-key") || undefined,
      privatePath: settings.get("priv-key") || undefined,
    },
    ttlMs,
  };
}
