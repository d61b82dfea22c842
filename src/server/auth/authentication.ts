/** The server's authentication component: the replicated users and roles, plus the token provider. */

import type { EtcdError } from "../../codec/errors/etcd-error.ts";
import { errors } from "../../codec/errors/table.ts";
import type { Clock } from "../../lib/clock.ts";
import type { Logger } from "../../lib/logger.ts";
import type { AuthState } from "../../state/auth/auth-state.ts";
import type { TokenIdentity } from "../../state/auth/caller.ts";
import { type Caller, rootName } from "../../state/auth/caller.ts";
import type { TrustState } from "../../state/auth/trust-state.ts";
import type { Cluster } from "../../state/membership/cluster.ts";
import type { RemoteEnd } from "../../transport/admission/credentials.ts";
import { OpenStreams } from "./open-streams.ts";
import type {
  PasswordHasher,
  TokenHost,
  TokenProvider,
  TokenProviderFactory,
  TokenStream,
} from "./token-provider.ts";
import { WitnessSites } from "./witness-sites.ts";

/** Enforces the trust state on a member with a cluster secret. */
export interface LocalTrust {
  /** The IDs of the secrets in the member's file, the current one first. */
  readonly secretIds: readonly string[];
  /** False on a shared log. */
  readonly allowsEtcdPeers: boolean;
  /** The error of every call while the member's current secret is retired. */
  readonly retiredError: EtcdError | undefined;
  /** Increases whenever all streams with a token must end. */
  readonly tokenGeneration: number;
  /** Called once, while the server is constructed. */
  attach(host: TrustHost): void;
  /** Closes the connections that the trust state no longer admits, before it returns. */
  recheck(): void;
  /** Reloads the secret file if it has changed. Never rejects. */
  refresh(): Promise<void>;
  /** Whether the key of a token that was valid earlier is still trusted. */
  trustsKeyOf(token: string): boolean;
  /**
   * Whether the remote end has proved that it holds the member's current secret, as `etclite ctl` on a host
   * does.
   */
  holdsSecret(remote: RemoteEnd): boolean;
  /** Resolves when the host's record has everything that the member knows. Never rejects. */
  record(): Promise<void>;
}

/**
 * Returns the URL of a peer that may be etcd, which would exit on a change of the trust state. etcd cannot
 * connect with a certificate from the secret, but it can without TLS.
 */
export function possibleEtcdUrl(cluster: Cluster, { allowsEtcdPeers }: LocalTrust): string | undefined {
  if (!allowsEtcdPeers) return undefined;

  const peers = cluster.members().filter(({ id }) => id !== cluster.localId);
  return peers.flatMap(({ peerUrls }) => peerUrls).find((url) => /^(http|unix):/.test(url));
}

export interface TrustHost extends Pick<TokenHost, "linearizable"> {
  readonly state: TrustState;
  /** Called when a secret is no longer trusted. */
  recheckStreams(): void;
  /** Invalidates the tokens that this member stores. */
  discardTokens(): void;
}

export interface AuthenticationOptions {
  readonly createTokenProvider: TokenProviderFactory;
  readonly hasher: PasswordHasher;
  /** `--client-cert-auth`: use the common name of a verified client certificate as the user name. */
  readonly trustCertificates: boolean;
  /** Returns the identifier that is logged instead of a token. */
  readonly fingerprint: (token: string) => string;
  /** `enable-authorization`: serve no client until authentication has been enabled for the first time. */
  readonly startsEnabled?: boolean;
  /**
   * `cluster-secret-file`: nothing else keeps out a client without a certificate, so AuthDisable is rejected,
   * and no call is served after one through another member.
   */
  readonly isMandatory?: boolean;
  readonly trust?: LocalTrust | undefined;
  /**
   * Neither client certificates nor externally issued tokens are accepted, so a user without a password
   * cannot authenticate.
   */
  readonly isPasswordOnly?: boolean;
  /** Called when authentication is found enabled at startup, and whenever it is enabled later. */
  readonly onEnabled?: (() => void) | undefined;
}

/** The server interface that `Authentication` needs. */
export interface AuthenticationHost extends TokenHost {
  /** Called when `isStarted` becomes true. */
  statusChanged(): void;
}

export interface AuthenticationDependencies {
  readonly auth: AuthState;
  readonly authentication: AuthenticationOptions;
  readonly logger: Logger;
  readonly clock: Clock;
}

/** The credentials that a call presents. */
export interface Credentials {
  readonly token: string | undefined;
  /** Common name of the verified client certificate. */
  readonly commonName: string | undefined;
  readonly stream?: TokenStream | undefined;
}

export class Authentication {
  readonly state: AuthState;
  readonly tokens: TokenProvider;
  readonly streams: OpenStreams;
  readonly hasher: PasswordHasher;
  readonly logger: Logger;
  /** Undefined without a cluster secret. */
  readonly trust: LocalTrust | undefined;
  /** Set with a cluster secret, as on the hubs that `init` configures. */
  readonly witnessSites: WitnessSites | undefined;
  readonly #options: AuthenticationOptions;
  readonly #host: AuthenticationHost;
  readonly #clock: Clock;
  /**
   * False until `enable-authorization` has done its work. Replayed entries may enable and disable
   * authentication before that.
   */
  isStarted: boolean;

  constructor(dependencies: AuthenticationDependencies, host: AuthenticationHost) {
    const { auth: state, authentication: options, logger } = dependencies;
    this.state = state;
    this.streams = new OpenStreams(state);
    this.#clock = dependencies.clock;
    this.logger = logger.at("auth");
    this.hasher = options.hasher;
    this.tokens = options.createTokenProvider(host, state);
    this.#options = options;
    this.#host = host;
    this.witnessSites = options.isMandatory
      ? new WitnessSites(state, () => this.#clock.monotonicMs())
      : undefined;
    this.isStarted = !options.startsEnabled;
    if (state.enabled) this.onEnabled();

    this.trust = options.trust;
    this.trust?.attach({
      state: state.trust,
      linearizable: (ready, failed) => host.linearizable(ready, failed),
      discardTokens: () => this.#discardTokens(),
      recheckStreams: () => this.streams.recheckAll(),
    });
  }

  /** Unix time in milliseconds, used to check token expiry. */
  wallMs(): number {
    return this.#clock.wallMs();
  }

  get enabled(): boolean {
    return this.state.enabled;
  }

  /** True while clients must be rejected because authentication is about to be enabled. */
  get isPendingEnable(): boolean {
    return (!this.isStarted || this.isMandatory) && !this.state.enabled;
  }

  /** The error with which every call must fail now, if there is one. */
  get unavailableError(): EtcdError | undefined {
    return this.trust?.retiredError ?? (this.isPendingEnable ? errors.unhealthy() : undefined);
  }

  get isMandatory(): boolean {
    return this.#options.isMandatory === true;
  }

  get isPasswordOnly(): boolean {
    return this.#options.isPasswordOnly === true;
  }

  /**
   * Called after the state was loaded from a leader's snapshot. The entries that it replaces may have changed
   * any password or deleted any user, so all stored tokens are invalidated.
   */
  restored(): void {
    this.tokens.disable();
    if (this.state.enabled) this.onEnabled();
    this.recheck();
  }

  /** Called after every change of the state, before the next entry is applied. */
  recheck(): void {
    this.trust?.recheck();
    this.streams.recheck();
  }

  onEnabled(): void {
    this.tokens.enable();
    this.#options.onEnabled?.();
  }

  #discardTokens(): void {
    this.tokens.disable();
    if (this.state.enabled) this.tokens.enable();
  }

  /**
   * Called when `enable-authorization` has found authentication enabled in the latest state, or has enabled
   * it.
   */
  started(): void {
    this.isStarted = true;
    this.#host.statusChanged();
  }

  /** The identity for the server's own proposals that are authorized at apply time. */
  get asRoot(): Caller | undefined {
    return this.state.enabled ? { username: rootName, authRevision: this.state.revision } : undefined;
  }

  /**
   * Identifies the caller. Returns undefined if there are no credentials or authentication is disabled.
   * @throws EtcdError `invalidAuthToken`, synchronously or as a rejection.
   */
  identify({ token, commonName, stream }: Credentials): Caller | undefined | Promise<Caller | undefined> {
    if (!this.state.enabled) return undefined;
    if (token === undefined) return this.#identifyByName(commonName);
    const found = this.tokens.identify(token, this.state.revision, stream);
    return found instanceof Promise
      ? found.then((identity) => this.#requireIdentity(token, identity))
      : this.#requireIdentity(token, found);
  }

  #identifyByName(commonName: string | undefined): Caller | undefined {
    if (commonName === undefined || !this.#options.trustCertificates) return undefined;
    // etcd accepts any name for calls that need no permission. Here, deleting the user must revoke the
    // certificate.
    if (this.isMandatory && !this.state.user(commonName)) return undefined;
    return { username: commonName, authRevision: this.state.revision };
  }

  #requireIdentity(token: string, identity: TokenIdentity | undefined): TokenIdentity {
    if (identity) return identity;
    this.logger.warn("invalid auth token", { "token-fingerprint": this.#options.fingerprint(token) });
    throw errors.invalidAuthToken();
  }

  stop(): void {
    this.tokens.disable();
    this.tokens.close?.();
  }
}

/**
 * Default for servers without authentication options. Authentication can be enabled, but then no client can
 * authenticate.
 */
export const noTokens: AuthenticationOptions = {
  createTokenProvider: () => ({
    enable() {},
    disable() {},
    newPrefix: () => "",
    assign() {},
    issue: () => Promise.reject(errors.invalidAuthToken()),
    identify: () => undefined,
    invalidateUser() {},
  }),
  hasher: {
    hash: () => Promise.reject(errors.noPasswordUser()),
    matches: () => Promise.resolve(false),
  },
  trustCertificates: false,
  fingerprint: () => "",
};
