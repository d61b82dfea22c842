/** What a member that is open, but cannot serve, does with each call. DESIGN.md has the reasons. */

import type { EtcdError } from "../../../codec/errors/etcd-error.ts";
import { errors } from "../../../codec/errors/table.ts";
import type { Clock } from "../../../lib/clock.ts";
import {
  electionTimeoutMs,
  lastingMs,
  type ReplicatedLog,
  requestTimeoutMs,
  type Timing,
} from "../../../replication/log.ts";
import type { TokenProvider } from "../../../server/auth/token-provider.ts";
import { type Availability, redirectError } from "../../../server/availability.ts";
import type { TxnLimitSettings } from "../../../server/txn-limit.ts";
import type { Authenticator } from "../../../transport/admission/account.ts";
import { type Credentials, followsRedirects } from "../../../transport/admission/credentials.ts";
import type { GrpcCall } from "../../../transport/grpc.ts";
import { tokenOf } from "../caller.ts";
import { isClusterMethod, isLocalRequest, requiresLeader } from "./needs.ts";

export interface RedirectingServer {
  readonly availability: Pick<Availability, "absence" | "impairment" | "ageMs" | "awaitsSeed" | "watch">;
  readonly auth: { readonly tokens: Pick<TokenProvider, "isAhead"> };
  readonly hasLeader: boolean;
  readonly log: Pick<ReplicatedLog, "outage" | "leaderAgeMs" | "isStuck">;
  readonly settings: Timing & TxnLimitSettings;
  readonly clock: Clock;
}

/** A call is held for `holdMs`, and fails with `error` unless the member's state has changed by then. */
export interface Rejection {
  readonly error: EtcdError;
  readonly holdMs: number;
}

/** A keep-alive stream moves after this many heartbeat intervals, because its leases are running out. */
const keepAliveGraceTicks = 3;
/**
 * While a call waits for an election, it spends at most this part of its remaining time, because its client
 * may have another member.
 */
const electionWaitFraction = 0.25;
/**
 * clientv3 repeats a redirected call 100 times, almost without backoff. Each attempt is therefore held, for
 * this long or for that part of the call's remaining time. The attempts then last for about 50 s, or until
 * the deadline.
 */
const redirectHoldMsMax = 500;
const redirectHoldFraction = 0.04;

const kvService = "/etcdserverpb.KV/";
const watchPath = "/etcdserverpb.Watch/Watch";
const keepAlivePath = "/etcdserverpb.Lease/LeaseKeepAlive";
const leaseListPath = "/etcdserverpb.Lease/LeaseLeases";
/** The one method with a single request whose stream stays open. */
export const observePath = "/v3electionpb.Election/Observe";

const isWatch = ({ path }: GrpcCall): boolean => path === watchPath || path === observePath;

/**
 * Whether this is the stream on which clientv3 renews all its leases, and which it reopens after any error. A
 * client with a token must log in for that. Without a quorum it could not, and so would never learn that
 * there is no leader.
 */
function isSessionStream(call: GrpcCall): boolean {
  const isOfSessions = call.path === keepAlivePath && followsRedirects(call) && requiresLeader(call);
  return isOfSessions && tokenOf(call.metadata) === undefined;
}

/** Whether this member must catch up before it can identify the caller. */
function hasNewerToken({ auth }: RedirectingServer, { metadata }: Credentials): boolean {
  const token = tokenOf(metadata);
  return token !== undefined && auth.tokens.isAhead?.(token) === true;
}

/**
 * The transport identifies the sender of a large request before it reads it. Redirects a call that would wait
 * there.
 */
export function withRedirects(server: RedirectingServer, authenticator: Authenticator): Authenticator {
  return {
    check(call) {
      const isImpaired = server.availability.impairment !== undefined;
      const mayRedirect = isImpaired && followsRedirects(call) && isClusterMethod(call.path);
      if (mayRedirect && hasNewerToken(server, call)) return errors.noConnection();
      return authenticator.check(call);
    },
    onDenied: (call, error) => authenticator.onDenied(call, error),
  };
}

export class RedirectPolicy {
  readonly #server: RedirectingServer;

  constructor(server: RedirectingServer) {
    this.#server = server;
  }

  /** Decides on a call with a single request that no handler has seen. Undefined means that it is served. */
  forRequest(call: GrpcCall, message: Uint8Array): Rejection | undefined {
    const server = this.#server;
    const lacksLeader = this.#lacksLeaderFor(call);
    const asEtcd = lacksLeader ? { error: errors.noLeader(), holdMs: 0 } : undefined;
    if (!this.#mayRedirect(call)) return asEtcd;

    const isSentOn = this.#isInTransit && followsRedirects(call);
    if (lacksLeader && !isSentOn) return asEtcd;

    // Nothing repeats an Observe call, so it waits for the leader like a watch.
    if (call.path === observePath && !this.#isInTransit) return undefined;

    const mayBeLocal = !lacksLeader && !hasNewerToken(server, call);
    if (mayBeLocal && this.#hasLocalResponse(call, message)) return undefined;
    return { error: this.#redirectError(call), holdMs: this.#holdMs(call) };
  }

  /** Decides on a new stream of requests. Undefined means that it is served. */
  forNewStream(call: GrpcCall): Rejection | undefined {
    const { log, settings } = this.#server;
    // The hold prevents a busy loop: clientv3's KeepAliveOnce retries without any backoff.
    if (this.#movesStream(call)) return { error: this.#redirectError(call), holdMs: settings.tickMs };

    // A stream that has left a stopping leader arrives during the election of the next one. A session stream
    // may have been redirected, where etcd would have kept it open.
    const graceMs = isSessionStream(call) ? lastingMs(settings) : electionTimeoutMs(settings);
    if (log.leaderAgeMs < graceMs) return undefined;

    const error = this.#leaderError(call);
    return error && { error, holdMs: 0 };
  }

  /** Returns the error that ends a stream which has been open for `openMs`. */
  forOpenStream(call: GrpcCall, openMs: number, renewsLeases: boolean): EtcdError | undefined {
    const { availability, hasLeader, log, settings } = this.#server;
    const isMoved = this.#movesStream(call);
    if (!isMoved && log.leaderAgeMs >= lastingMs(settings)) return this.#leaderError(call);

    const savesLeases = renewsLeases && !hasLeader && isSessionStream(call) && this.#mayRedirect(call);
    if (!isMoved && !savesLeases) return undefined;

    const stayMs = call.path === keepAlivePath ? keepAliveGraceTicks * settings.tickMs : lastingMs(settings);
    return Math.min(openMs, availability.ageMs) >= stayMs ? this.#redirectError(call) : undefined;
  }

  /** Whether etcd responds to this request without a quorum. */
  #hasLocalResponse({ path }: GrpcCall, message: Uint8Array): boolean {
    if (path === leaseListPath) return !this.#isStarting;
    if (this.#server.availability.awaitsSeed && path.startsWith(kvService)) return false;
    return isLocalRequest(path, message, this.#server.settings);
  }

  /** For how long a request is held before it is redirected. */
  #holdMs(call: GrpcCall): number {
    // A call that is still held when the ports have closed would fail, and not be retried.
    if (this.#server.availability.absence !== undefined) return 0;

    const graceMs = this.#graceMs(call);
    if (!followsRedirects(call)) return graceMs;

    const remainingMs = call.timeoutMs ?? Number.POSITIVE_INFINITY;
    const electionMs = Math.min(graceMs, electionWaitFraction * remainingMs);
    const attemptMs = Math.min(redirectHoldMsMax, redirectHoldFraction * remainingMs);
    return Math.max(electionMs, attemptMs);
  }

  /**
   * An in-process caller has no other member, and an internal call belongs to one that may have had an
   * effect.
   */
  #mayRedirect(call: GrpcCall): boolean {
    const isRemote = call.peer.account !== undefined && call.parentPath === undefined;
    return this.#server.availability.impairment !== undefined && isRemote && isClusterMethod(call.path);
  }

  /**
   * Whether a stream is ended so that its client opens it elsewhere. That can cost a watch its position, or
   * its client its login, so a member that runs on keeps the streams that etcd would keep.
   */
  #movesStream(call: GrpcCall): boolean {
    if (!this.#mayRedirect(call)) return false;

    // Nothing reopens an Observe stream.
    const isResumed = followsRedirects(call) && call.path !== observePath;
    if (this.#isInTransit && isResumed) return true;
    if (this.#isStarting) return this.#graceMs(call) === 0;

    return this.#server.hasLeader && isWatch(call) && requiresLeader(call);
  }

  get #isStarting(): boolean {
    return this.#server.availability.impairment === "starting";
  }

  /**
   * Whether this member is starting or leaving. An etcd member would not serve, so it has no response to
   * imitate.
   */
  get #isInTransit(): boolean {
    return this.#isStarting || this.#server.availability.impairment === "leaving";
  }

  /**
   * For how much longer a call does better to wait than to fail. A client that may not retry waits longer.
   */
  #graceMs(call: GrpcCall): number {
    const { availability, settings } = this.#server;
    if (availability.absence !== undefined) return 0;

    const withoutRetryMs = this.#isStarting ? lastingMs(settings) : requestTimeoutMs(settings);
    const limitMs = followsRedirects(call) ? electionTimeoutMs(settings) : withoutRetryMs;
    return Math.max(0, limitMs - availability.ageMs);
  }

  #redirectError(call: GrpcCall): EtcdError {
    return redirectError(call, this.#server.hasLeader);
  }

  #lacksLeaderFor(call: GrpcCall): boolean {
    const { hasLeader, log } = this.#server;
    return !hasLeader && log.outage !== "cluster" && requiresLeader(call);
  }

  /** The error for a stream that requires a leader, if this member has none or receives no events from it. */
  #leaderError(call: GrpcCall): EtcdError | undefined {
    if (this.#lacksLeaderFor(call)) return errors.noLeader();

    const missesEvents = isWatch(call) && this.#server.log.isStuck === true;
    return missesEvents && requiresLeader(call) ? errors.unhealthy() : undefined;
  }
}
