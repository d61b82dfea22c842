/** What a member that is open, but cannot serve, does with each call. DESIGN.md has the reasons. */

import type { EtcdError } from "../../../codec/errors/etcd-error.ts";
import { errors } from "../../../codec/errors/table.ts";
import { noBytes } from "../../../lib/bytes.ts";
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
import type { Authenticator } from "../../../transport/admission/account.ts";
import { type Credentials, followsRedirects } from "../../../transport/admission/credentials.ts";
import type { GrpcCall } from "../../../transport/grpc.ts";
import { tokenOf } from "../caller.ts";
import { isClusterMethod, isLocalRequest, requiresLeader } from "./needs.ts";
import { Retries } from "./retries.ts";

export interface RedirectingServer {
  readonly availability: Pick<Availability, "absence" | "impairment" | "ageMs" | "watch">;
  readonly auth: { readonly tokens: Pick<TokenProvider, "isAhead"> };
  readonly hasLeader: boolean;
  readonly log: Pick<ReplicatedLog, "outage" | "leaderAgeMs" | "isStuck">;
  readonly settings: Timing & { readonly maxTxnOps: number };
  readonly clock: Clock;
}

/** A call is held for `holdMs`, and fails with `error` unless the member's state has changed by then. */
export interface Rejection {
  readonly error: EtcdError;
  readonly holdMs: number;
}

/** A keep-alive stream moves after this many heartbeat intervals, because its leases are running out. */
const keepAliveGraceTicks = 3;
/** A retry is held for this multiple of the time that its client has already spent. */
const retryHoldFactor = 4;
const requestHoldMsMax = 1000;
/** Shorter for a call that may yet get a local response, so that it has tried all members by then. */
const localHoldMsMax = 250;
/** While its client may have another member, a hold takes at most this part of a call's remaining time. */
const deadlineFraction = 0.25;

const watchPath = "/etcdserverpb.Watch/Watch";
const leaseListPath = "/etcdserverpb.Lease/LeaseLeases";

/** npm's etcd3, which uses grpc-js, reopens its streams after any error. */
const resumesStreams = (call: GrpcCall): boolean =>
  followsRedirects(call) || call.metadata.get("user-agent")?.includes("grpc-node-js/") === true;

/** Whether this member must catch up before it can identify the caller. */
function hasNewerToken({ auth }: RedirectingServer, { metadata }: Credentials): boolean {
  const token = tokenOf(metadata);
  return token !== undefined && auth.tokens.isAhead?.(token) === true;
}

/** The transport identifies the sender of a large request before it reads it. Redirects a call that would wait there. */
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
  readonly #retries: Retries;

  constructor(server: RedirectingServer) {
    this.#server = server;
    this.#retries = new Retries(server.clock);
    server.availability.watch(() => {
      if (server.availability.impairment === undefined) this.#retries.clear();
    });
  }

  /** Decides on a call with a single request that no handler has seen. Undefined means that it is served. */
  forRequest(call: GrpcCall, message: Uint8Array): Rejection | undefined {
    const server = this.#server;
    // What an etcd member would do.
    const asEtcd = this.#lacksLeaderFor(call) ? { error: errors.noLeader(), holdMs: 0 } : undefined;
    if (!this.#mayRedirect(call)) return asEtcd;

    const mayBeLocal = asEtcd === undefined && !hasNewerToken(server, call);
    if (mayBeLocal && isLocalRequest(call.path, message, server.settings.maxTxnOps)) return undefined;

    // etcd responds to these without waiting for a quorum, so that is the least that a caller must get.
    const hasLocalResponse = asEtcd !== undefined || (call.path === leaseListPath && !this.#isStarting);
    if (!followsRedirects(call)) return hasLocalResponse ? asEtcd : this.#redirect(call, this.#graceMs(call));

    const retriedMs = this.#retries.record(call, message);
    const isStranded = this.#hasNoOtherMember(call, retriedMs);
    if (isStranded && hasLocalResponse && !this.#isStarting) return asEtcd;
    return this.#redirect(
      call,
      isStranded ? requestHoldMsMax : this.#holdMs(call, retriedMs, hasLocalResponse),
    );
  }

  /** For how long to hold a request whose client may have another member, and has been retrying for `retriedMs`. */
  #holdMs(call: GrpcCall, retriedMs: number, hasLocalResponse: boolean): number {
    const backoffMs = Math.min(
      retryHoldFactor * retriedMs,
      hasLocalResponse ? localHoldMsMax : requestHoldMsMax,
    );
    const holdMs = Math.max(this.#graceMs(call), backoffMs);
    return Math.min(holdMs, deadlineFraction * (call.timeoutMs ?? Infinity));
  }

  /** Decides on a new stream of requests. Undefined means that it is served. */
  forNewStream(call: GrpcCall): Rejection | undefined {
    const { log, settings } = this.#server;
    if (this.#movesStream(call)) {
      const retriedMs = this.#retries.record(call, noBytes);
      const isStranded = resumesStreams(call) && !this.#isStarting && this.#hasNoOtherMember(call, retriedMs);

      // clientv3's KeepAliveOnce retries without any backoff.
      const holdMs = Math.min(retryHoldFactor * retriedMs, localHoldMsMax);
      if (!isStranded) return this.#redirect(call, holdMs);
    }

    // A stream that has left a stopping leader arrives during the election of the next one.
    const isElection = log.leaderAgeMs < electionTimeoutMs(settings);
    if (isElection) return undefined;

    const error = this.#leaderError(call);
    return error && { error, holdMs: 0 };
  }

  /** Returns the error that ends a stream which has been open for `openMs`. */
  forOpenStream(call: GrpcCall, openMs: number): EtcdError | undefined {
    const { availability, log, settings } = this.#server;
    const graceMs = lastingMs(settings);
    if (!this.#movesStream(call)) return log.leaderAgeMs >= graceMs ? this.#leaderError(call) : undefined;

    // A stream that was admitted during the impairment had found no other member, and searches for one less often.
    const { ageMs } = availability;
    const isUrgent = call.path !== watchPath && openMs >= ageMs;
    const stayMs = isUrgent ? keepAliveGraceTicks * settings.tickMs : graceMs;
    return Math.min(openMs, ageMs) >= stayMs ? this.#redirect(call, 0).error : undefined;
  }

  /** An in-process caller has no other member, and an internal call belongs to one that may have had an effect. */
  #mayRedirect(call: GrpcCall): boolean {
    const isRemote = call.peer.account !== undefined && call.parentPath === undefined;
    return this.#server.availability.impairment !== undefined && isRemote && isClusterMethod(call.path);
  }

  /** A client that may not resume a stream loses it only where it would with etcd, or if it has requested that. */
  #movesStream(call: GrpcCall): boolean {
    if (!this.#mayRedirect(call)) return false;
    if (resumesStreams(call)) return true;
    if (this.#isStarting) return this.#graceMs(call) === 0;
    return this.#server.hasLeader && call.path === watchPath && requiresLeader(call);
  }

  /** An etcd member would not serve yet, so it has no response to imitate. */
  get #isStarting(): boolean {
    return this.#server.availability.impairment === "starting";
  }

  /** For how much longer a call does better to wait than to fail. A client that may not retry waits longer. */
  #graceMs(call: GrpcCall): number {
    const { availability, settings } = this.#server;
    if (availability.absence !== undefined) return 0;

    const withoutRetryMs = this.#isStarting ? lastingMs(settings) : requestTimeoutMs(settings);
    const limitMs = followsRedirects(call) ? electionTimeoutMs(settings) : withoutRetryMs;
    return Math.max(0, limitMs - availability.ageMs);
  }

  #hasNoOtherMember({ timeoutMs }: GrpcCall, retriedMs: number): boolean {
    // `timeoutMs` is the time that the call has left.
    const isHalfOver = timeoutMs !== undefined && retriedMs >= timeoutMs;
    return isHalfOver || retriedMs >= requestHoldMsMax;
  }

  #redirect(call: GrpcCall, holdMs: number): Rejection {
    return { error: redirectError(call, this.#server.hasLeader), holdMs };
  }

  #lacksLeaderFor(call: GrpcCall): boolean {
    const { hasLeader, log } = this.#server;
    return !hasLeader && log.outage !== "cluster" && requiresLeader(call);
  }

  /** The error for a stream that requires a leader, if this member has none or receives no events from it. */
  #leaderError(call: GrpcCall): EtcdError | undefined {
    if (this.#lacksLeaderFor(call)) return errors.noLeader();

    const missesEvents = call.path === watchPath && this.#server.log.isStuck === true;
    return missesEvents && requiresLeader(call) ? errors.unhealthy() : undefined;
  }
}
