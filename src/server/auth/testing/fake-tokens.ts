/** Fast, insecure tokens and password hashes for tests. */

import { errors } from "../../../codec/errors/table.ts";
import type { TokenGrant, TokenIdentity } from "../../../state/auth/caller.ts";
import type { AuthenticationOptions } from "../authentication.ts";
import type { TokenProvider } from "../token-provider.ts";

export class FakeTokens implements TokenProvider {
  readonly users = new Map<string, string>();
  /** Makes `identify` asynchronous, as it is for tokens that need verification. */
  isSlow = false;
  isEnabled = false;
  #next = 1;

  enable(): void {
    this.isEnabled = true;
  }

  disable(): void {
    this.isEnabled = false;
    this.users.clear();
  }

  newPrefix(): string {
    return `prefix${this.#next++}`;
  }

  assign(grant: TokenGrant): void {
    if (this.isEnabled) this.users.set(tokenOf(grant), grant.username);
  }

  issue(grant: TokenGrant): string {
    return tokenOf(grant);
  }

  identify(
    token: string,
    authRevision: number,
  ): TokenIdentity | undefined | Promise<TokenIdentity | undefined> {
    const username = this.users.get(token);
    const identity = username === undefined ? undefined : { username, authRevision };
    return this.isSlow ? Promise.resolve(identity) : identity;
  }

  invalidateUser(username: string): void {
    for (const [token, name] of this.users) if (name === username) this.users.delete(token);
  }
}

const tokenOf = ({ prefix, index }: TokenGrant): string => `${prefix}.${index}`;

/** Creates authentication options that use `tokens` as the server's token provider. */
export function fakeAuthentication(
  tokens = new FakeTokens(),
  more: Partial<AuthenticationOptions> = {},
): AuthenticationOptions {
  return {
    createTokenProvider: () => tokens,
    hasher: {
      hash: (password) =>
        password.length > 72
          ? Promise.reject(errors.noPasswordUser())
          : Promise.resolve(`hash of ${password}`),
      matches: (password, hash) => Promise.resolve(hash === `hash of ${password}`),
    },
    trustCertificates: false,
    fingerprint: (token) => token.slice(0, 3),
    ...more,
  };
}
