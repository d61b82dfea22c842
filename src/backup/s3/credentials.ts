/**
 * AWS credentials that follow rotation. The SDK refreshes credentials that have an expiry time, but it reads
 * the shared credentials file only once per process.
 */
import type { S3Client } from "@aws-sdk/client-s3";
import { type DefaultProviderInit, defaultProvider } from "@aws-sdk/credential-provider-node";
import { codeOf, reasonOf, type Secrets, statusOf } from "./s3-error.ts";

type Provider = ReturnType<typeof defaultProvider>;
type Identity = Awaited<ReturnType<Provider>>;
type Caller = Parameters<Provider>[0];

/**
 * Credentials without an expiry time are reloaded at this interval, or earlier if the server rejects them.
 */
const reloadIntervalMs = 60_000;

export class RotatingCredentials {
  readonly #init: DefaultProviderInit;
  readonly #secrets: Secrets;
  #chain: Provider | undefined;
  #loadedAtMs = 0;
  #current: Identity | undefined;

  /** For the client's `credentials` option. `memoized` disables the client's own cache. */
  readonly provider = Object.assign((caller?: Caller) => this.#resolve(caller), { memoized: true });

  constructor(init: DefaultProviderInit, secrets: Secrets) {
    this.#init = init;
    this.#secrets = secrets;
  }

  /** Makes `client` reload rejected credentials and, if they have changed, send the request once more. */
  retryAfterRotation(client: S3Client): void {
    client.middlewareStack.add(
      (next, { commandName }) =>
        async (args) => {
          const used = await client.config.credentials();
          try {
            return await next(args);
          } catch (error) {
            if (!mayBeStaleCredentials(error, commandName)) throw error;
            // A concurrent request may have reloaded them already.
            if (isSame(used, this.#current)) this.#chain = undefined;
            if (isSame(used, await client.config.credentials().catch(() => used))) throw error;
            return next(args);
          }
        },
      { step: "initialize", name: "retryAfterRotation" },
    );
  }

  async #resolve(caller: Caller): Promise<Identity> {
    const isDue =
      this.#current?.expiration === undefined && performance.now() - this.#loadedAtMs > reloadIntervalMs;
    if (this.#chain === undefined || isDue) {
      this.#chain = defaultProvider({ ...this.#init, ignoreCache: true });
      this.#loadedAtMs = performance.now();
    }
    try {
      this.#current = fromEnvironment() ?? (await this.#chain(caller));
    } catch (error) {
      this.#chain = undefined;
      throw new Error(`no credentials: ${describeFailure(error as Error)}`);
    }
    const { accessKeyId, secretAccessKey, sessionToken } = this.#current;
    this.#secrets.add(accessKeyId, secretAccessKey, sessionToken);
    return this.#current;
  }
}

/** The AWS CLI prefers these variables to `AWS_PROFILE`; the SDK's chain does the opposite. */
function fromEnvironment(): Identity | undefined {
  const { AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_SESSION_TOKEN } = process.env;
  if (!AWS_ACCESS_KEY_ID || !AWS_SECRET_ACCESS_KEY) return undefined;
  const session = AWS_SESSION_TOKEN ? { sessionToken: AWS_SESSION_TOKEN } : {};
  return { accessKeyId: AWS_ACCESS_KEY_ID, secretAccessKey: AWS_SECRET_ACCESS_KEY, ...session };
}

const isSame = (a: Identity, b: Identity | undefined): boolean =>
  a.accessKeyId === b?.accessKeyId &&
  a.secretAccessKey === b.secretAccessKey &&
  a.sessionToken === b.sessionToken;

function mayBeStaleCredentials(error: unknown, commandName: string | undefined): boolean {
  const status = statusOf(error);
  const code = codeOf(error);

  // ExpiredToken and InvalidToken have status 400, and the response to HEAD has no body with a code.
  if (status === 400) return code.includes("Token") || commandName === "HeadObjectCommand";
  return status === 401 || (status === 403 && code !== "InvalidObjectState");
}

/**
 * Omits text from STS and from `credential_process`: it can contain secrets that `Secrets` has never seen.
 */
function describeFailure(error: Error): string {
  const status = statusOf(error);
  if (status !== undefined) return `the token service responded ${status} ${error.name}`;
  if (error.name !== "CredentialsProviderError") return reasonOf(error);
  return (
    "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY are not set, and no profile, credential_process, " +
    "web identity token, container role or instance role provided any"
  );
}
