/** Creates the token provider that `--auth-token` selects. */
import { errors } from "../../codec/errors/table.ts";
import { literalSecretOf, PresharedSecret, PresharedToken, variableIn } from "./preshared-token.ts";
import { SimpleTokens, type SimpleTokensOptions, ttlMsOf } from "./simple-tokens.ts";
import { type KeyFiles, parseTokenOptions, TokenOptionsError } from "./token-options.ts";
import type { TokenHost, TokenProvider, TokenProviderFactory } from "./token-provider.ts";

export interface OpenTokensOptions extends Omit<SimpleTokensOptions, "host"> {
  /** `--auth-token`. */
  readonly authToken: string;
  /** `--auth-token-persistent`. */
  readonly authTokenPersistent?: boolean;
  readonly files: KeyFiles;
  readonly environment: Readonly<Record<string, string | undefined>>;
}

/**
 * Loads the keys or secret that `--auth-token` names, and returns a factory to call once the server exists.
 * @throws TokenOptionsError, which prevents startup.
 */
export async function openTokens(options: OpenTokensOptions): Promise<TokenProviderFactory> {
  const { authToken, authTokenPersistent = false, logger } = options;
  const simple = (host: TokenHost) => new SimpleTokens({ ...options, host });
  const kind = authToken.split(",", 1)[0];
  if (authTokenPersistent && kind !== "jwt") throw new TokenOptionsError(needsKey);
  if (authToken === "") return () => noTokens;
  if (kind === "simple") {
    parseTokenOptions(authToken, logger);
    logger.warn("simple token is not cryptographically signed");
    return simple;
  }
  if (kind === "jwt") {
    // Imported lazily, because the JWT library is large.
    const { JwtTokens } = await import("./jwt-tokens.ts");
    const tokenOptions = parseTokenOptions(authToken, logger);
    if (!authTokenPersistent) {
      const tokens = await JwtTokens.open({ ...options, tokenOptions });
      return () => tokens;
    }
    const { PersistentTokens } = await import("./persistent-tokens.ts");
    const tokens = await JwtTokens.open({ ...options, tokenOptions, ttlMs: ttlMsOf(options) });
    return (host, users) => new PersistentTokens(tokens, users, host);
  }
  const secret = await PresharedSecret.open({ ...options, text: authToken });
  return (host) => new PresharedToken(secret, simple(host));
}

/**
 * Rejects with the `TokenOptionsError` of `openTokens`, unless that depends on a file or an unset variable.
 */
export async function checkTokenOptions(
  options: Pick<OpenTokensOptions, "authToken" | "authTokenPersistent" | "environment" | "logger">,
): Promise<void> {
  const { authToken, authTokenPersistent, environment, logger } = options;
  const kind = authToken.split(",", 1)[0];
  if (authTokenPersistent && kind !== "jwt") throw new TokenOptionsError(needsKey);

  if (kind === "simple" || kind === "jwt") {
    const tokenOptions = parseTokenOptions(authToken, logger);
    if (kind === "jwt") (await import("./jwt-tokens.ts")).checkJwtOptions(tokenOptions, logger);
    return;
  }

  const variable = variableIn(authToken);
  const isKnown = variable === undefined ? !/^$|^file:./s.test(authToken) : Boolean(environment[variable]);
  if (isKnown) literalSecretOf(authToken, environment);
}

const needsKey =
  "--auth-token-persistent needs tokens signed with a key shared by all members, for example " +
  "--auth-token=jwt,sign-method=HS256,priv-key=FILE (docs/operations/authentication.md)";

/** With an empty `--auth-token`, no tokens are issued. */
const noTokens: TokenProvider = {
  enable() {},
  disable() {},
  newPrefix: () => "",
  assign() {},
  issue() {
    throw errors.authFailed();
  },
  identify: () => undefined,
  invalidateUser() {},
};
