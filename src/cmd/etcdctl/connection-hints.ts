/**
 * Produces actionable hints about connection problems in place of "context deadline exceeded". When invoked
 * as etcdctl, the hints follow etcdctl's own message.
 */

import type { ClientOptions } from "../../client/client.ts";
import type { Endpoint } from "../../client/endpoint.ts";
import type { EtcdError } from "../../codec/errors/etcd-error.ts";
import type { ErrorReason } from "../../codec/errors/reasons.ts";
import type { Diagnosis } from "./diagnose.ts";
import type { CtlIo } from "./io.ts";

/** Delay before the first hint, so that a server that is just starting causes none. */
const hintDelayMs = 700;
const firstRetryMs = 100;
/** Timeout for the leader check. */
const statusMs = 1_000;

/** Overrides for the clients that make diagnostic calls. */
const anonymous = { user: undefined, token: undefined, onConnect: undefined };

const redirected =
  "the member responds, but cannot serve this request: list the other members in --endpoints, and run `etclite ctl status` for the cause";
const notLoggedIn =
  "authentication is enabled and no user was given: pass --user NAME with a non-empty password";

/** The connection state of one client. */
interface ClientState {
  readonly options: ClientOptions;
  isConnected: boolean;
  readonly diagnoses: Map<string, Diagnosis>;
  readonly failures: Map<string, Error>;
}

export class ConnectionHints {
  readonly #io: CtlIo;
  /**
   * Whether commands fail as soon as waiting is pointless and print hints while they wait. False when invoked
   * as etcdctl.
   */
  readonly isEager: boolean;
  readonly #clients: ClientState[] = [];
  /** False once the command has called `CtlCall.stopHints`. */
  isWaiting = true;
  /** The reason of the most recent failed call. */
  lastReason: ErrorReason | undefined;
  /** Whether a member has sent a call to its peers. */
  wasRedirected = false;
  /** Hints already printed while waiting. */
  readonly #printed = new Set<string>();

  constructor(io: CtlIo, isEager: boolean) {
    this.#io = io;
    this.isEager = isEager;
  }

  /**
   * Returns the client options that report connection attempts. If `isEager`, the client stops retrying its
   * first connection after `timeoutMs` or on a permanent failure.
   */
  watch(options: ClientOptions, timeoutMs: number): Pick<ClientOptions, "onConnect" | "firstRetryMs"> {
    const deadlineMs = performance.now() + timeoutMs;
    const isConnected = options.createChannel !== undefined;
    const client: ClientState = { options, isConnected, diagnoses: new Map(), failures: new Map() };
    this.#clients.push(client);
    if (this.isEager) afterHintDelay(() => void this.#printWaitHints(client));
    return {
      firstRetryMs: this.isEager ? firstRetryMs : undefined,
      onConnect: (endpoint, error) => {
        if (error === undefined) {
          client.isConnected = true;
          return false;
        }
        client.failures.set(endpoint.text, error);
        if (!this.isEager || client.isConnected) return false;
        return performance.now() >= deadlineMs || this.#isPermanent(client, endpoint, error);
      },
    };
  }

  /** Returns the hints for a command that failed with `message`. */
  async hints(message: string): Promise<readonly string[]> {
    const found: string[] = [];
    const { parseReason } = await import("../../codec/errors/reasons.ts");
    // A canceled watch is not a failed call, so its reason is known only from the text.
    const isAnonymous = this.lastReason === "userEmpty" || parseReason(message, ["userEmpty"]);
    if (this.isEager && isAnonymous) found.push(notLoggedIn);

    const hasWaited = /deadline exceeded|canceled|timed out|no leader|no connection|unhealthy/.test(message);
    for (const client of this.#clients) {
      if (client.isConnected) continue;

      const diagnoses = await this.#diagnoseAll(client, hasWaited);
      found.push(...diagnoses.map(({ text }) => text));
    }

    if (found.length === 0 && hasWaited) {
      const connected = this.#clients.find(({ isConnected }) => isConnected);
      const hint = connected && (await noLeader(connected.options));
      if (hint !== undefined) found.push(hint);
      else if (this.wasRedirected) found.push(redirected);
    }
    return [...new Set(found)];
  }

  wasPrinted(hint: string): boolean {
    return this.#printed.has(hint);
  }

  async #isPermanent(client: ClientState, endpoint: Endpoint, error: Error): Promise<boolean> {
    const { diagnose } = await import("./diagnose.ts");
    const { tls, proxyFor } = client.options;
    const diagnosis = await diagnose(endpoint, error, tls, proxyFor?.(endpoint));
    client.diagnoses.set(endpoint.text, diagnosis);
    return diagnosis.isPermanent;
  }

  /**
   * Diagnoses each endpoint of a client that never connected. An endpoint without a recorded failure is
   * included only if `hasWaited`, because otherwise the command may have failed for another reason.
   */
  async #diagnoseAll(
    { options, failures, diagnoses }: ClientState,
    hasWaited: boolean,
  ): Promise<Diagnosis[]> {
    const { diagnose, unresponsiveHint } = await import("./diagnose.ts");
    const { parseEndpoint } = await import("../../client/endpoint.ts");
    const endpoints = [...new Set(options.endpoints)].filter((text) => hasWaited || failures.has(text));
    return Promise.all(
      endpoints.map(async (text) => {
        const endpoint = parseEndpoint(text);
        const proxy = options.proxyFor?.(endpoint);
        const error = failures.get(text);
        if (error === undefined) return { text: unresponsiveHint(endpoint, proxy), isPermanent: false };
        return diagnoses.get(text) ?? (await diagnose(endpoint, error, options.tls, proxy));
      }),
    );
  }

  /**
   * Prints each hint once while the command waits. Permanent failures are skipped because they are reported
   * as errors shortly.
   */
  async #printWaitHints(client: ClientState): Promise<void> {
    if (!this.isWaiting) return;

    let texts: (string | undefined)[];
    if (client.isConnected) {
      texts = [await noLeader(client.options)];
    } else {
      const diagnoses = await this.#diagnoseAll(client, true);
      texts = diagnoses.filter(({ isPermanent }) => !isPermanent).map(({ text }) => text);
    }

    for (const text of texts) {
      if (text === undefined || !this.isWaiting || this.#printed.has(text)) continue;
      this.#printed.add(text);
      this.#io.err(`waiting: ${text}\n`);
    }
  }
}

/**
 * Waits in two halves. A command may compute for the whole delay before its first call, as a large import
 * does, and the second half then gives it time to connect.
 */
function afterHintDelay(run: () => void): void {
  const afterHalf = (next: () => void): void => void setTimeout(next, hintDelayMs / 2).unref?.();
  afterHalf(() => afterHalf(run));
}

/**
 * Returns a hint about a missing leader, or undefined if every responding member has one or none responds.
 */
async function noLeader(options: ClientOptions): Promise<string | undefined> {
  const leaderStates = await Promise.all(options.endpoints.map((endpoint) => hasLeader(options, endpoint)));
  const leaderless = options.endpoints.filter((_, at) => leaderStates[at] === false);
  // While its shared log is unavailable, a member admits calls that require a leader.
  const probed = leaderless[0] ?? options.endpoints[leaderStates.indexOf(true)];
  const shared = probed && (await sharedLogHint(options, probed, leaderless.length > 0));
  if (shared !== undefined || leaderless.length === 0) return shared;
  if (leaderStates.includes(true)) {
    return `no leader at ${leaderless.join(" and ")}, although other members have one: list only those in --endpoints, and check the log`;
  }
  const isLoggingIn = options.user !== undefined || options.token !== undefined;
  return (
    `${leaderless[0]} responds, but the cluster has no leader: a majority of members must be running and able to reach each other. ` +
    (isLoggingIn
      ? "Authentication is unavailable until then. Run `etclite ctl status` to see which are up"
      : "Run `etclite ctl top` to see which are up")
  );
}

/**
 * Explains why a member has no leader if it runs on a shared log. The health service needs no credentials.
 */
async function sharedLogHint(
  options: ClientOptions,
  endpoint: string,
  isLeaderless: boolean,
): Promise<string | undefined> {
  const { Client } = await import("../../client/client.ts");
  const { check } = await import("../../client/methods/health.ts");
  const { healthService: service } = (await import("../../replication/shared-log/store-monitor.ts"))
    .storeNames;
  const { HealthCheckResponse_ServingStatus: Status } = await import("../../codec/gen/services.ts");
  const client = new Client({ ...options, ...anonymous, endpoints: [endpoint], onFailedAttempt: undefined });
  try {
    const { status } = await client.unary(check, { service }, { timeoutMs: statusMs });
    if (status !== Status.SERVING) {
      return `${endpoint} responds, but cannot use the database of its shared log: the member's log and its /readyz give the reason`;
    }
    if (!isLeaderless) return undefined;

    return `${endpoint} reaches its shared log but has no leader: if this persists, check that the members reach each other's peer URLs`;
  } catch {
    return undefined;
  } finally {
    client.close();
  }
}

/**
 * Returns undefined if the member does not respond. The call is unauthenticated because logging in requires a
 * leader; a member reports a missing leader before it checks credentials.
 */
async function hasLeader(options: ClientOptions, endpoint: string): Promise<boolean | undefined> {
  const { Client } = await import("../../client/client.ts");
  const { status } = await import("../../client/methods/maintenance.ts");
  const { GrpcCode } = await import("../../codec/errors/etcd-error.ts");
  const responded = new AbortController();
  let rejection: EtcdError | undefined;
  const client = new Client({
    ...options,
    ...anonymous,
    endpoints: [endpoint],
    onFailedAttempt: ({ error, peer }) => {
      if (peer !== undefined && error.code !== GrpcCode.deadlineExceeded) rejection = error;
      responded.abort();
    },
  });
  try {
    const limits = { timeoutMs: statusMs, signal: responded.signal, requireLeader: true };
    const { leader, header } = await client.unary(status, {}, limits);
    // kine is no member of a cluster, and needs no leader.
    return leader !== 0n || header?.member_id === 0n;
  } catch {
    return rejection === undefined ? undefined : rejection.reason !== "noLeader";
  } finally {
    client.close();
  }
}
