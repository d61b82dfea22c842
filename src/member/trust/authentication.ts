/**
 * Constructs the authentication dependencies: the `--auth-token` provider, password hashing threads, and
 * token fingerprints for logs.
 */

import { hash } from "node:crypto";
import { availableParallelism } from "node:os";
import { type Config, ConfigError } from "../../config/config.ts";
import type { Environment } from "../../config/environment.ts";
import type { Logger } from "../../lib/logger.ts";
import { readBytes } from "../../runtime/files/read-user-file.ts";
import { watchFiles } from "../../runtime/files/watch-files.ts";
import { startPasswordThread } from "../../runtime/passwords/password-thread.ts";
import { randomU32 } from "../../runtime/random.ts";
import { systemClock } from "../../runtime/system-clock.ts";
import type { AuthenticationOptions } from "../../server/auth/authentication.ts";
import { checkTokenOptions, type OpenTokensOptions, openTokens } from "../../server/auth/open-tokens.ts";
import { PasswordQueue } from "../../server/auth/password-queue.ts";
import { TokenOptionsError } from "../../server/auth/token-options.ts";
import type { MemberTrust } from "../../server/trust/member-trust.ts";
import { derivesTokens } from "./cluster-trust.ts";
import { isSecure } from "./tls.ts";

/** Password hashing may use half of the CPU cores, up to 4. */
const threadsMax = Math.min(4, Math.max(1, Math.floor(availableParallelism() / 2)));

/** @throws ConfigError if `--auth-token` is invalid. */
export async function openAuthentication(
  config: Config,
  logger: Logger,
  onEnabled?: () => void,
  trust?: MemberTrust,
): Promise<AuthenticationOptions & { close(): void }> {
  const makeTokens = await openTokens({
    authToken: config.authToken,
    authTokenPersistent: config.authTokenPersistent,
    ttlSeconds: config.authTokenTtlSeconds,
    clock: systemClock,
    logger: logger.at("auth"),
    randomU32,
    digest: config.sharedLog === "" ? undefined : (prefix) => hash("sha256", prefix, "base64url"),
    files: { read: readBytes, watch: watchFiles },
    environment: process.env,
    ...(trust && derivesTokens(config) && derivedTokens(trust)),
  }).catch(rethrowAsConfigError);
  const hasher = new PasswordQueue({
    startThread: startPasswordThread,
    threadsMax,
    cost: config.bcryptCost,
    clock: systemClock,
    logger: logger.at("auth"),
  });
  return {
    createTokenProvider: makeTokens,
    hasher,
    trustCertificates: trustsCertificates(config),
    isMandatory: config.clusterSecretFile !== "",
    trust,
    fingerprint: (token) => hash("sha256", token, "hex").slice(0, 12),
    startsEnabled: config.enableAuthorization,
    isPasswordOnly: takesOnlyPasswords(config),
    onEnabled,
    close: () => hasher.close(),
  };
}

/** @throws ConfigError if `--auth-token` is invalid, whatever its files contain. */
export async function checkAuthToken(
  config: Config,
  environment: Environment,
  logger: Logger,
): Promise<void> {
  if (derivesTokens(config)) return;

  const { authToken, authTokenPersistent } = config;
  const options = { authToken, authTokenPersistent, environment, logger: logger.at("auth") };
  await checkTokenOptions(options).catch(rethrowAsConfigError);
}

function rethrowAsConfigError(cause: unknown): never {
  throw cause instanceof TokenOptionsError
    ? new ConfigError(cause.message, { settings: ["authToken"] })
    : cause;
}

const trustsCertificates = (config: Config): boolean =>
  config.clientCertAuth || config.clusterSecretFile !== "";

const derivedTokens = (trust: MemberTrust): Partial<OpenTokensOptions> => ({
  authToken: "jwt,sign-method=HS256",
  authTokenPersistent: true,
  files: {
    read: readBytes,
    derive: async () => [...trust.tokenKeys],
    watch: (_, changed) => trust.watchTokenKeys(changed),
  },
});

/**
 * Returns true if a password is the only way to authenticate. Client certificates, a pre-shared root token
 * and externally signed JWTs all bypass passwords.
 */
function takesOnlyPasswords(config: Config): boolean {
  if (trustsCertificates(config) && config.listenClientUrls.some(isSecure)) return false;
  return /^(simple|jwt,(.*,)?priv-key=)/.test(config.authToken);
}
