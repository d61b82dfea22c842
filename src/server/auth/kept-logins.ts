/**
 * `--auth-token-persistent`: a signed token is good until it is over, or until its user is removed or gets another password, whatever
 * else happens to users and roles. What the user may do is always looked up as it is now. src/auth/DESIGN.md says why so.
 */
import { createHash } from "node:crypto";
import type { AuthState } from "../../auth/auth-state.ts";
import type { TokenGrant, TokenIdentity } from "../../requests/auth/authenticate.ts";
import type { JwtIdentity, JwtTokens } from "./jwt-tokens.ts";
import type { TokenHost, TokenProvider } from "./token-provider.ts";

export type Users = Pick<AuthState, "user" | "revision">;

export class KeptLogins implements TokenProvider {
  readonly #tokens: JwtTokens;
  readonly #users: Users;
  readonly #host: Pick<TokenHost, "linearizable">;
  /** By password hash. Those of users who are gone go with them. */
  readonly #logins = new WeakMap<Uint8Array, string>();

  constructor(tokens: JwtTokens, users: Users, host: Pick<TokenHost, "linearizable">) {
    this.#tokens = tokens;
    this.#users = users;
    this.#host = host;
  }

  enable(): void {}
  disable(): void {}
  assign(_grant: TokenGrant): void {}
  forgetUser(_username: string): void {}

  newPrefix(): string {
    return this.#tokens.newPrefix();
  }

  issue(grant: TokenGrant): Promise<string> {
    return this.#tokens.issue(grant, this.#loginOf(grant.username));
  }

  identify(
    token: string,
    _authRevision: number,
    beganMs?: number,
  ): TokenIdentity | undefined | Promise<TokenIdentity | undefined> {
    const found = this.#tokens.identifyAt(token, beganMs);
    return found instanceof Promise
      ? found.then((identity) => this.#asOfNow(identity))
      : this.#asOfNow(found);
  }

  close(): void {
    this.#tokens.close();
  }

  #asOfNow(found: JwtIdentity | undefined): TokenIdentity | undefined | Promise<TokenIdentity | undefined> {
    // An etcd gave it out, or a member without the flag: it speaks of its own time, as everywhere.
    if (found?.login === undefined) return found;
    if (this.#isCurrent(found)) return this.#current(found);
    if (found.authRevision <= this.#users.revision) return undefined;
    // Given out by a member that was further on: the user or its password may be newer than what is known here.
    return new Promise((resolve, reject) =>
      this.#host.linearizable(
        () => resolve(this.#isCurrent(found) ? this.#current(found) : undefined),
        reject,
      ),
    );
  }

  #isCurrent({ username, login }: JwtIdentity): boolean {
    return login === this.#loginOf(username);
  }

  #current({ username }: JwtIdentity): TokenIdentity {
    return { username, authRevision: this.#users.revision };
  }

  /**
   * What all logins with a user's password have in common, and none with another: each hash has its own random salt, even of
   * the same password. Undefined for a user that is not there, or has no password. Who has a token reads this in it, and
   * cannot try passwords with it, because the salt is not told.
   */
  #loginOf(username: string): string | undefined {
    const hash = this.#users.user(username)?.password;
    if (hash === undefined || hash.length === 0) return undefined;
    let login = this.#logins.get(hash);
    if (login === undefined) {
      login = createHash("sha256").update(hash).digest("base64url");
      this.#logins.set(hash, login);
    }
    return login;
  }
}
