/**
 * The only source of peer statuses for `--initial-cluster-state auto`. An address can lead to any server (a reused IP, a stale DNS
 * record, a typo), so a status counts only if it comes from the expected member.
 */
import type { Clock } from "../../../lib/clock.ts";
import { type ClusterId, type MemberId, noMember } from "../../../lib/ids.ts";
import type { LogFields, Logger } from "../../../lib/logger.ts";
import { clusterOf } from "./bootstrap-record.ts";
import {
  type AutoClient,
  type AutoFlags,
  AutoUnsupportedError,
  type BootstrapStatus,
  formatCluster,
  type Joined,
  tokenDigest,
} from "./protocol.ts";

export const statusTimeoutMs = 1_000;
const pollIntervalMs = 200;
/** An unchanged reason for waiting is logged again at this interval. */
const logIntervalMs = 30_000;

/** A member of `--initial-cluster` other than the local one. */
export interface PolledPeer {
  readonly name: string;
  readonly urls: readonly string[];
  /** Undefined if no server responded, or an unrelated one did. */
  readonly status?: BootstrapStatus;
  /** Why the response from this address was ignored. */
  readonly ignored?: string;
  /** The server responded with 404: it may be a member that runs without `auto`. */
  readonly lacksAuto?: boolean;
}

export type JoinedPeer = PolledPeer & { readonly status: Joined };

export const joinedPeers = (peers: readonly PolledPeer[]): JoinedPeer[] =>
  peers.filter((peer): peer is JoinedPeer => peer.status?.kind === "joined");

/** Queries all peers in parallel. Never rejects. `local` holds the caller's IDs, if it has any. */
export function pollPeers(
  flags: AutoFlags,
  client: Pick<AutoClient, "status">,
  local?: { readonly localId: MemberId; readonly clusterId: ClusterId },
): Promise<PolledPeer[]> {
  const poll = async (name: string, urls: readonly string[]): Promise<PolledPeer> => {
    try {
      const status = await client.status(urls, local?.localId ?? noMember, statusTimeoutMs);
      // Members of one Raft group belong together even if their flags have since changed.
      const isRaftPeer =
        status.kind === "joined" && status.clusterId === local?.clusterId && status.members.length > 1;
      const ignored = isRaftPeer ? undefined : mismatch(flags, name, status);
      return ignored === undefined ? { name, urls, status } : { name, urls, ignored };
    } catch (error) {
      if (!(error instanceof AutoUnsupportedError)) return { name, urls };
      return { name, urls, ignored: error.message, lacksAuto: true };
    }
  };
  const peers = [...flags.urlsByName].filter(([name]) => name !== flags.name);
  return Promise.all(peers.map(([name, urls]) => poll(name, urls)));
}

export const hasOtherToken = (flags: AutoFlags, status: BootstrapStatus): boolean => {
  if (status.tokenDigest !== "") return status.tokenDigest !== tokenDigest("status", flags.token);
  // Older versions send no digest, but their cluster ID derives from the token and the decision.
  if (status.kind !== "joined" || status.decision === undefined) return false;
  return clusterOf(status.decision, flags.token).clusterId !== status.clusterId;
};

/** Why `status` is not from the member `name` of the cluster in `flags`; undefined if it is. */
function mismatch(flags: AutoFlags, name: string, status: BootstrapStatus): string | undefined {
  if (hasOtherToken(flags, status)) return "the server has a different --initial-cluster-token";
  if (status.kind === "joined" && status.name === "") {
    const isListed = status.members.some((member) => member.name === name);
    return isListed ? undefined : `the server's cluster has no member named ${name}`;
  }
  if (status.name !== name) return `the server's name is ${status.name}, not ${name}`;
  const isUnverified = status.tokenDigest === "" && status.initialCluster !== formatCluster(flags.urlsByName);
  return isUnverified ? "the server has a different --initial-cluster" : undefined;
}

/** Log fields for the peers that have no status. */
export function missingFields(peers: readonly PolledPeer[]): LogFields {
  const missing = peers.filter(({ status }) => status === undefined);
  const ignored = missing.flatMap(({ urls, ignored }) => (ignored ? [`${urls.join()}: ${ignored}`] : []));
  return {
    missing: missing.map(({ name, urls }) => `${name}=${urls.join()}`),
    ...(ignored.length > 0 && { "ignored-responses": ignored }),
  };
}

/** Paces a polling loop and logs why it continues, without repeating itself on every round. */
export class PollPacer {
  readonly #clock: Clock;
  readonly #logger: Logger;
  #logged = "";
  #loggedMs = 0;

  constructor(clock: Clock, logger: Logger) {
    this.#clock = clock;
    this.#logger = logger;
  }

  /** Resolves when the next poll is due. */
  wait(message: string, fields: LogFields): Promise<void> {
    const line = JSON.stringify(fields);
    const nowMs = this.#clock.monotonicMs();
    if (line !== this.#logged || nowMs - this.#loggedMs >= logIntervalMs) {
      this.#logged = line;
      this.#loggedMs = nowMs;
      this.#logger.warn(message, fields);
    }
    return new Promise((resolve) => this.#clock.after(pollIntervalMs, resolve));
  }
}
