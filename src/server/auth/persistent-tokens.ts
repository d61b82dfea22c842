/**
 * `--auth-token-persistent`: a signed token stays valid until it expires, its user is deleted or the password
 * changes, regardless of other changes to users and roles. Permissions are always taken from the current
 * state. See src/state/auth/DESIGN.md for the rationale.
 */
import { createHash } from "node:crypto";
import type { AuthState } from "../../state/auth/auth-state.ts";
import type { TokenGrant, TokenIdentity } from "../../state/auth/caller.ts";
import type { JwtIdentity, JwtTokens } from "./jwt-tokens.ts";
import type { TokenHost, TokenProvider, TokenStream } from "./token-provider.ts";

export type Users = Pick<AuthState, "user" | "revision">;

export class PersistentTokens implements TokenProvider {
  readonly #tokens: JwtTokens;
  readonly #users: Users;
  readonly #host: Pick<TokenHost, "linearizable">;
  /** Keyed weakly by password hash, so entries are collected with their users. */
  readonly #fingerprints = new WeakMap<Uint8Array, string>();

  constructor(tokens: JwtTokens, users: Users, host: Pick<TokenHost, "linearizable">) {
    this.#tokens = tokens;
    this.#users = users;
    this.#host = host;
  }

  enable(): void {}
  disable(): void {}
  assign(_grant: TokenGrant): void {}
  invalidateUser(_username: string): void {}

  newPrefix(): string {
    return this.#tokens.newPrefix();
  }

  issue(grant: TokenGrant): Promise<string> {
    return this.#tokens.issue(grant, this.#passwordFingerprint(grant.username));
  }

  identify(
    token: string,
    _authRevision: number,
    stream?: TokenStream,
  ): TokenIdentity | undefined | Promise<TokenIdentity | undefined> {
    const found = this.#tokens.identifyAt(token, stream?.startedMs);
    return found instanceof Promise
      ? found.then((identity) => this.#atCurrentRevision(identity))
      : this.#atCurrentRevision(found);
  }

  close(): void {
    this.#tokens.close();
  }

  #atCurrentRevision(
    found: JwtIdentity | undefined,
  ): TokenIdentity | undefined | Promise<TokenIdentity | undefined> {
    // Issued by etcd or by a member without the flag, so it keeps its original auth revision.
    if (found?.login === undefined) return found;
    if (this.#isCurrent(found)) return this.#current(found);
    if (found.authRevision <= this.#users.revision) return undefined;
    // The issuing member was ahead of this one: the user or password may not have been applied here yet.
    return new Promise((resolve, reject) =>
      this.#host.linearizable(
        () => resolve(this.#isCurrent(found) ? this.#current(found) : undefined),
        reject,
      ),
    );
  }

  #isCurrent({ username, login }: JwtIdentity): boolean {
    return login === this.#passwordFingerprint(username);
  }

  #current({ username }: JwtIdentity): TokenIdentity {
    return { username, authRevision: this.#users.revision };
  }

  /**
   * Returns the SHA-256 of the user's password hash, or undefined if the user does not exist or has no
   * password. It changes whenever a password is set, even the same one, because each hash has a random salt.
   * A token holder can read it but cannot use it to guess passwords, because the salt stays secret.
   */
  #passwordFingerprint(username: string): string | undefined {
    const hash = this.#users.user(username)?.password;
    if (hash === undefined || hash.length === 0) return undefined;
    let login = this.#fingerprints.get(hash);
    if (login === undefined) {
      login = createHash("sha256").update(hash).digest("base64url");
      this.#fingerprints.set(hash, login);
    }
    return login;
  }
}
