/**
 * Simple tokens consist of random letters and a Raft index. Each member stores them in memory and expires
 * those unused for `--auth-token-ttl`.
 */

import type { Clock, Timer } from "../../lib/clock.ts";
import type { Logger } from "../../lib/logger.ts";
import type { TokenGrant, TokenIdentity } from "../../state/auth/caller.ts";
import type { TokenHost, TokenProvider, TokenStream } from "./token-provider.ts";

const letters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";
const prefixLetters = 16;
const defaultTtlSeconds = 300;
/**
 * Maximum number of stored tokens. At the limit, the user with the most tokens loses the least recently used
 * one.
 */
const tokensMax = 100_000;
/** Interval between sweeps for expired tokens. */
const sweepMs = 1_000;
/**
 * Maximum number of requests waiting for a token whose entry is not yet applied here. After an outage all
 * clients authenticate at once, and this member may lag.
 */
const waitersMax = 8_192;
const waitMs = 5_000;
const pollIntervalMs = 100;
/** A member that lags by no more than this gives a new token its full lifetime. */
const normalLagMs = 1_000;

export interface SimpleTokensOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  /** Returns a cryptographically secure random integer below 2^32. */
  readonly randomU32: () => number;
  /** `--auth-token-ttl`; 0 selects the default. */
  readonly ttlSeconds: number;
  /**
   * If set, the log holds only this digest of each token's secret part. etcd members need the secret itself.
   */
  readonly digest?: ((prefix: string) => string) | undefined;
  readonly host: Pick<TokenHost, "appliedIndex" | "lagMs" | "linearizable">;
}

interface Token {
  readonly username: string;
  expiresMs: number;
  /** When the token was last moved to the end of its user's map, which is ordered by this time. */
  movedMs: number;
}

interface Waiter {
  readonly index: number;
  readonly authRevision: number;
  readonly stream: TokenStream | undefined;
  readonly sinceMs: number;
  readonly resolve: (identity: TokenIdentity | undefined) => void;
}

export class SimpleTokens implements TokenProvider {
  readonly #options: SimpleTokensOptions;
  readonly #ttlMs: number;
  readonly #tokens = new Map<string, Token>();
  readonly #byUser = new Map<string, Map<string, Token>>();
  /**
   * The user of each stream that has presented a valid token. It counts while `#streamUsers` has the same
   * object.
   */
  readonly #streams = new WeakMap<TokenStream, { readonly username: string }>();
  readonly #streamUsers = new Map<string, { readonly username: string }>();
  /** Keyed by token. */
  readonly #waiters = new Map<string, Waiter[]>();
  #waiterCount = 0;
  /** Every token that was issued before this time has been applied here. */
  #currentMs = Number.NEGATIVE_INFINITY;
  #enabled = false;
  #sweep: Timer | undefined;
  #pollTimer: Timer | undefined;

  constructor(options: SimpleTokensOptions) {
    this.#options = options;
    this.#ttlMs = ttlMsOf(options);
  }

  /** Number of stored tokens. */
  get size(): number {
    return this.#tokens.size;
  }

  enable(): void {
    this.#enabled = true;
  }

  disable(): void {
    this.#enabled = false;
    this.#tokens.clear();
    this.#byUser.clear();
    this.#streamUsers.clear();
    this.close();
  }

  newPrefix(): string {
    let prefix = "";
    while (prefix.length < prefixLetters) prefix += this.#letter();
    return prefix;
  }

  /** Uses rejection sampling, so that all letters are equally likely. */
  #letter(): string {
    const limit = 2 ** 32 - (2 ** 32 % letters.length);
    for (;;) {
      const random = this.#options.randomU32();
      if (random < limit) return letters[random % letters.length]!;
    }
  }

  replicatedPrefix(prefix: string): string {
    return this.#options.digest?.(prefix) ?? prefix;
  }

  /**
   * The lifetime starts when the entry may have been committed, so that replaying it does not revive an
   * expired token.
   */
  assign(grant: TokenGrant): void {
    const lagMs = this.#options.host.lagMs();
    this.#store(grant, this.#ttlMs - (lagMs > normalLagMs ? lagMs : 0));
  }

  #store(grant: TokenGrant, lifetimeMs: number): void {
    if (!this.#enabled || grant.prefix === "" || lifetimeMs <= 0) return;
    const name = tokenOf(grant);
    const nowMs = this.#options.clock.monotonicMs();
    const token = { username: grant.username, expiresMs: nowMs + lifetimeMs, movedMs: nowMs };
    this.#delete(name);
    if (this.#tokens.size >= tokensMax) this.#evictOne();
    this.#tokens.set(name, token);
    const userTokens = this.#byUser.get(grant.username) ?? new Map<string, Token>();
    this.#byUser.set(grant.username, userTokens);
    userTokens.set(name, token);
    this.#resolveWaiters(name);
    this.#sweep ??= this.#options.clock.after(sweepMs, () => this.#deleteExpired());
  }

  issue(grant: TokenGrant): string {
    // This member knows that the token is new, however much it lags.
    this.#store({ ...grant, prefix: this.replicatedPrefix(grant.prefix) }, this.#ttlMs);
    return tokenOf(grant);
  }

  identify(
    token: string,
    authRevision: number,
    stream?: TokenStream,
  ): TokenIdentity | undefined | Promise<TokenIdentity | undefined> {
    const { digest } = this.#options;
    const name = digest === undefined ? token : token.replace(/^[^.]*/, (prefix) => digest(prefix));
    const identity = this.#lookUp(name, authRevision, stream);
    if (identity) return identity;
    const user = stream && this.#streams.get(stream);
    if (user && user === this.#streamUsers.get(user.username)) return { ...user, authRevision };
    return this.#whenApplied(name, authRevision, stream);
  }

  isAhead(token: string): boolean {
    return this.#enabled && grantIndexOf(token) > this.#options.host.appliedIndex();
  }

  invalidateUser(username: string): void {
    for (const name of this.#byUser.get(username)?.keys() ?? []) this.#tokens.delete(name);
    this.#byUser.delete(username);
    this.#streamUsers.delete(username);
  }

  close(): void {
    this.#sweep?.cancel();
    this.#pollTimer?.cancel();
    this.#sweep = undefined;
    this.#pollTimer = undefined;
    for (const waiters of this.#waiters.values()) for (const waiter of waiters) waiter.resolve(undefined);
    this.#waiters.clear();
    this.#waiterCount = 0;
  }

  /** Looks up a token and extends its lifetime. */
  #lookUp(name: string, authRevision: number, stream?: TokenStream): TokenIdentity | undefined {
    const token = this.#tokens.get(name);
    if (!token) return undefined;
    const nowMs = this.#options.clock.monotonicMs();
    if (nowMs > token.expiresMs) {
      this.#delete(name);
      return undefined;
    }
    token.expiresMs = nowMs + this.#ttlMs;
    // Reorder at most once per sweep interval; most uses are less than a second apart.
    if (nowMs - token.movedMs > sweepMs) this.#moveToEnd(name, token, nowMs);
    const { username } = token;
    if (stream) {
      const user = this.#streamUsers.get(username) ?? { username };
      this.#streamUsers.set(username, user);
      this.#streams.set(stream, user);
    }
    return { username, authRevision };
  }

  #moveToEnd(name: string, token: Token, nowMs: number): void {
    const userTokens = this.#byUser.get(token.username)!;
    userTokens.delete(name);
    userTokens.set(name, token);
    token.movedMs = nowMs;
  }

  #delete(name: string): void {
    const token = this.#tokens.get(name);
    if (!token) return;
    this.#tokens.delete(name);
    const userTokens = this.#byUser.get(token.username)!;
    userTokens.delete(name);
    if (userTokens.size === 0) this.#byUser.delete(token.username);
  }

  #deleteExpired(): void {
    this.#sweep = undefined;
    const nowMs = this.#options.clock.monotonicMs();
    for (const userTokens of this.#byUser.values()) {
      for (const [name, token] of userTokens) {
        if (token.movedMs + this.#ttlMs >= nowMs) break;
        if (token.expiresMs >= nowMs) {
          this.#moveToEnd(name, token, token.expiresMs - this.#ttlMs);
          continue;
        }
        this.#delete(name);
        this.#options.logger.debug("deleted a simple token", { "user-name": token.username });
      }
    }
    if (this.#tokens.size === 0) return;
    this.#sweep = this.#options.clock.after(sweepMs, () => this.#deleteExpired());
  }

  #evictOne(): void {
    let largest: Map<string, Token> | undefined;
    for (const userTokens of this.#byUser.values())
      if (userTokens.size > (largest?.size ?? 0)) largest = userTokens;
    const [name, { username }] = largest!.entries().next().value!;
    this.#delete(name);
    this.#options.logger.debug("evicted a simple token because the limit was reached", {
      "user-name": username,
    });
  }

  /** Waits for a token that may have been granted by an entry that this member has not applied yet. */
  #whenApplied(
    name: string,
    authRevision: number,
    stream?: TokenStream,
  ): undefined | Promise<TokenIdentity | undefined> {
    if (!this.isAhead(name) || this.#waiterCount >= waitersMax) return undefined;

    const index = grantIndexOf(name);
    const { clock } = this.#options;
    this.#pollTimer ??= clock.after(pollIntervalMs, () => this.#poll());
    return new Promise((resolve) => {
      const waiters = this.#waiters.get(name) ?? [];
      this.#waiters.set(name, waiters);
      waiters.push({ index, authRevision, stream, sinceMs: clock.monotonicMs(), resolve });
      this.#waiterCount++;
    });
  }

  #poll(): void {
    this.#pollTimer = undefined;
    for (const name of this.#waiters.keys()) this.#resolveWaiters(name);
    if (this.#waiterCount === 0) return;
    const { clock, host } = this.#options;
    this.#pollTimer = clock.after(pollIntervalMs, () => this.#poll());
    // Without this read, anyone could make requests stay in memory for `waitMs` by inventing an index.
    const startMs = clock.monotonicMs();
    host.linearizable(
      () => (this.#currentMs = startMs),
      () => {},
    );
  }

  /**
   * Resolves the waiters of a token once it is assigned, it cannot have been issued, or they time out.
   */
  #resolveWaiters(name: string): void {
    const waiters = this.#waiters.get(name);
    if (!waiters) return;
    const nowMs = this.#options.clock.monotonicMs();
    const applied = this.#options.host.appliedIndex();
    const remaining = waiters.filter(({ index, authRevision, stream, sinceMs, resolve }) => {
      const identity = this.#lookUp(name, authRevision, stream);
      const isInvalid = index <= applied || sinceMs < this.#currentMs;
      const isDone = identity !== undefined || isInvalid || nowMs >= sinceMs + waitMs;
      if (isDone) resolve(identity);
      return !isDone;
    });
    this.#waiterCount -= waiters.length - remaining.length;
    if (remaining.length > 0) this.#waiters.set(name, remaining);
    else this.#waiters.delete(name);
  }
}

/** The index of the entry that has granted a token, or 0 if the token is malformed. */
function grantIndexOf(token: string): number {
  const [, digits] = /^[^.]*\.(\d{1,20})$/.exec(token) ?? [];
  return digits === undefined ? 0 : Number(digits) + 1;
}

/** `--auth-token-ttl` in milliseconds. */
export const ttlMsOf = ({ ttlSeconds }: Pick<SimpleTokensOptions, "ttlSeconds">): number =>
  (ttlSeconds || defaultTtlSeconds) * 1000;

/**
 * etcd and etclite members must derive the same token from an entry. etcd uses the index of the preceding
 * entry.
 */
const tokenOf = ({ prefix, index }: TokenGrant): string => `${prefix}.${index - 1}`;
