/**
 * Interfaces for issuing and verifying tokens: simple tokens that members store, or self-contained signed
 * tokens (JWT).
 */

import type { EtcdError } from "../../codec/errors/etcd-error.ts";
import type { AuthState } from "../../state/auth/auth-state.ts";
import type { TokenGrant, TokenIdentity } from "../../state/auth/caller.ts";

/** A stream that presents the same token for each of its requests. Compared by identity. */
export interface TokenStream {
  /** Unix time in milliseconds. */
  readonly startedMs: number;
}

export interface TokenProvider {
  /**
   * Called when authentication is enabled, by a request or by restored state. Tokens are stored from then on.
   */
  enable(): void;
  /** Called when authentication is disabled. Discards the stored tokens. */
  disable(): void;
  /** Generates the random part of a new token, on the member that proposes it. */
  newPrefix(): string;
  /** Returns what the log stores of a prefix. Default: the prefix itself. */
  replicatedPrefix?(prefix: string): string;
  /** Called on every member when the grant is applied. */
  assign(grant: TokenGrant): void;
  /**
   * Returns the token for the client. Called after apply, on the member that received the call, with the
   * prefix from `newPrefix`. Rejects with etcd's errors.
   */
  issue(grant: TokenGrant): string | Promise<string>;
  /**
   * Returns the identity of a token, or undefined if it is unknown or expired. This runs for every request,
   * so it is synchronous unless verification is needed.
   * @param authRevision The current auth revision. Stored tokens take this revision; signed tokens keep the
   *   one at which they were issued.
   * @param stream The calling stream, for which simple and persistent tokens do not expire.
   */
  identify(
    token: string,
    authRevision: number,
    stream?: TokenStream,
  ): TokenIdentity | undefined | Promise<TokenIdentity | undefined>;
  /** Whether a token refers to an entry that this member has not applied, for which `identify` would wait. */
  isAhead?(token: string): boolean;
  /** Discards the stored tokens of a user who was deleted or whose password changed. */
  invalidateUser(username: string): void;
  /** Releases timers and file watchers on shutdown. */
  close?(): void;
}

/** The server interface that a token provider needs. */
export interface TokenHost {
  /**
   * Index of the last entry applied on this member. A lagging member does not yet know the tokens that its
   * peers issued.
   */
  appliedIndex(): number;
  /** An upper bound of the time since the entry that is being applied was committed. May be infinite. */
  lagMs(): number;
  /**
   * Calls `ready` once this member has applied every entry that was committed at the time of the call.
   * `failed` receives etcd's errors.
   */
  linearizable(ready: () => void, failed: (error: EtcdError) => void): void;
}

/** Called once, while the server is constructed. */
export type TokenProviderFactory = (host: TokenHost, users: AuthState) => TokenProvider;

/** Identifies the caller of a password job. */
export interface PasswordJobContext {
  /** The client host. Jobs are scheduled fairly between hosts. */
  readonly source?: string | undefined;
  /** Aborts when the result is no longer needed. */
  readonly signal?: AbortSignal | undefined;
}

/** Hashes passwords as etcd stores them (bcrypt), outside the event loop and with a bounded queue. */
export interface PasswordHasher {
  /** Rejects with an etcd error if the password cannot be hashed or the queue is full. */
  hash(password: string, context?: PasswordJobContext): Promise<string>;
  /** Resolves to whether the password matches the hash. Rejects if the queue is full. */
  matches(password: string, hash: string, context?: PasswordJobContext): Promise<boolean>;
}
