/**
 * Produces actionable hints about connection problems in place of "context deadline exceeded". When invoked
 * as etcdctl, the hints follow etcdctl's own message.
 */
import type { ClientOptions } from "../client/client.ts";
import type { Endpoint } from "../client/endpoint.ts";
import type { Diagnosis } from "./diagnose.ts";
import type { CtlIo } from "./io.ts";

/** Delay before the first hint, so that a server that is just starting causes none. */
const patienceMs = 700;
const firstRetryMs = 100;
/** Timeout for the leader check. */
const statusMs = 1_000;

const notLoggedIn =
  "authentication is enabled and no user was given: pass --user NAME with a non-empty password";

/** The connection state of one client. */
interface Connecting {
  readonly options: ClientOptions;
  isConnected: boolean;
  readonly diagnoses: Map<string, Diagnosis>;
  readonly failures: Map<string, { readonly endpoint: Endpoint; readonly error: Error }>;
}

export class Trouble {
  readonly #io: CtlIo;
  /**
   * Whether commands fail as soon as waiting is pointless and print hints while they wait. False when invoked
   * as etcdctl.
   */
  readonly speaksFirst: boolean;
  readonly #clients: Connecting[] = [];
  /** False once the command has received its response. */
  isWaiting = true;
  /** The error message of the most recent failed call. */
  lastRefusal = "";
  /** Hints already printed while waiting. */
  readonly #told = new Set<string>();

  constructor(io: CtlIo, speaksFirst: boolean) {
    this.#io = io;
    this.speaksFirst = speaksFirst;
  }

  /**
   * Returns the client options that report connection attempts. The first connection is awaited for up to
   * `timeoutMs`.
   */
  watch(options: ClientOptions, answerMs: number): Pick<ClientOptions, "onConnect" | "firstRetryMs"> {
    const giveUpMs = performance.now() + answerMs;
    const client: Connecting = { options, isConnected: false, diagnoses: new Map(), failures: new Map() };
    this.#clients.push(client);
    if (this.speaksFirst) setTimeout(() => void this.#tellWait(client), patienceMs).unref?.();
    return {
      firstRetryMs: this.speaksFirst ? firstRetryMs : undefined,
      onConnect: (endpoint, error) => {
        if (error === undefined) {
          client.isConnected = true;
          return false;
        }
        client.failures.set(endpoint.text, { endpoint, error });
        if (!this.speaksFirst || client.isConnected) return false;
        return performance.now() >= giveUpMs || this.#isLasting(client, endpoint, error);
      },
    };
  }

  /** Returns the hints for a command that failed with `message`. */
  async sentences(message: string): Promise<readonly string[]> {
    const found: string[] = [];
    if (this.speaksFirst && /user name is empty/.test(this.lastRefusal + message)) found.push(notLoggedIn);
    const hasWaited = /deadline exceeded|canceled|timed out|no leader|unhealthy/.test(message);
    for (const client of this.#clients) {
      if (!client.isConnected)
        found.push(...(await this.#faultsOf(client, hasWaited)).map(({ text }) => text));
    }
    if (found.length === 0 && hasWaited) {
      const connected = this.#clients.find(({ isConnected }) => isConnected);
      const sentence = connected && (await noLeader(connected.options));
      if (sentence !== undefined) found.push(sentence);
    }
    return [...new Set(found)];
  }

  wasTold(sentence: string): boolean {
    return this.#told.has(sentence);
  }

  async #isLasting(client: Connecting, endpoint: Endpoint, error: Error): Promise<boolean> {
    const { diagnose } = await import("./diagnose.ts");
    const diagnosis = await diagnose(endpoint, error, client.options.tls);
    client.diagnoses.set(endpoint.text, diagnosis);
    return diagnosis.isLasting;
  }

  /**
   * Diagnoses each endpoint of a client that never connected. A silent endpoint counts only if the command
   * `hasWaited`, since it may have failed for another reason.
   */
  async #faultsOf({ options, failures, diagnoses }: Connecting, hasWaited: boolean): Promise<Diagnosis[]> {
    const { diagnose, silenceOf } = await import("./diagnose.ts");
    const { parseEndpoint } = await import("../client/endpoint.ts");
    const endpoints = [...new Set(options.endpoints)].filter((text) => hasWaited || failures.has(text));
    return Promise.all(
      endpoints.map(async (text) => {
        const failure = failures.get(text);
        if (failure === undefined) return { text: silenceOf(parseEndpoint(text)), isLasting: false };
        return diagnoses.get(text) ?? (await diagnose(failure.endpoint, failure.error, options.tls));
      }),
    );
  }

  /**
   * Prints each hint once while the command waits. Permanent failures are skipped because they are reported
   * as errors shortly.
   */
  async #tellWait(client: Connecting): Promise<void> {
    if (!this.isWaiting) return;
    const texts = client.isConnected
      ? [await noLeader(client.options)]
      : (await this.#faultsOf(client, true)).map(({ text, isLasting }) => (isLasting ? undefined : text));
    for (const text of texts) {
      if (text === undefined || !this.isWaiting || this.#told.has(text)) continue;
      this.#told.add(text);
      this.#io.err(`waiting: ${text}\n`);
    }
  }
}

/**
 * Returns a hint about a missing leader, or undefined if every responding member has one or none responds.
 */
async function noLeader(options: ClientOptions): Promise<string | undefined> {
  const leads = await Promise.all(options.endpoints.map((endpoint) => hasLeader(options, endpoint)));
  const alone = options.endpoints.filter((_, at) => leads[at] === false);
  if (alone.length === 0) return undefined;
  if (leads.includes(true)) {
    return `no leader at ${alone.join(" and ")}, although other members have one: list only those in --endpoints, and check the log`;
  }
  const isLoggingIn = options.user !== undefined || options.token !== undefined;
  return (
    `${alone[0]} responds, but the cluster has no leader: a majority of members must be running and able to reach each other. ` +
    (isLoggingIn
      ? "Authentication is unavailable until then. The members' logs show which peers are unreachable"
      : "Run `etclite ctl top` to see which are up")
  );
}

/**
 * Returns undefined if the member does not respond. The call is unauthenticated because logging in requires a
 * leader; a member reports a missing leader before it checks credentials.
 */
async function hasLeader(options: ClientOptions, endpoint: string): Promise<boolean | undefined> {
  const { Client } = await import("../client/client.ts");
  const { status } = await import("../client/methods/maintenance.ts");
  const { errors } = await import("../errors/table.ts");
  const { GrpcCode } = await import("../errors/etcd-error.ts");
  const answered = new AbortController();
  let refusal: string | undefined;
  const client = new Client({
    ...options,
    endpoints: [endpoint],
    user: undefined,
    token: undefined,
    onConnect: undefined,
    onFailedAttempt: ({ error, peer }) => {
      if (peer !== undefined && error.code !== GrpcCode.deadlineExceeded) refusal = error.message;
      answered.abort();
    },
  });
  try {
    const limits = { timeoutMs: statusMs, signal: answered.signal, requireLeader: true };
    return (await client.unary(status, {}, limits)).leader !== 0n;
  } catch {
    return refusal === undefined ? undefined : refusal !== errors.noLeader.text;
  } finally {
    client.close();
  }
}
