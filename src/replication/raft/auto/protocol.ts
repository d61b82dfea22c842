/** The messages that members with `--initial-cluster-state auto` exchange. See proto/etclitepb/join.proto. */

import { createHash } from "node:crypto";
import type { EtcdError } from "../../../errors/etcd-error.ts";
import type { ClusterId, MemberId, RaftIndex, Term } from "../../../lib/ids.ts";
import type { Member } from "../../../membership/member.ts";
import type { RequestOrigin } from "../../../requests/request-kind.ts";

/** `--initial-cluster`: peer URLs by member name. */
export type UrlsByName = ReadonlyMap<string, readonly string[]>;

/** The flags that say which member of which cluster a process is meant to be. */
export interface AutoFlags {
  readonly name: string;
  /** `--initial-advertise-peer-urls`. */
  readonly peerUrls: readonly string[];
  readonly urlsByName: UrlsByName;
  /** `--initial-cluster-token`. */
  readonly token: string;
}

/** What a member reports about itself. */
export type BootstrapStatus = Unjoined | Joined;

interface StatusHeader {
  /** `--name`. Empty in a `Joined` of a version that does not send it. */
  readonly name: string;
  /** `tokenDigest("status", token)`. Empty from a version that does not send it. */
  readonly tokenDigest: string;
  /** `--initial-cluster`, as `formatCluster` writes it. */
  readonly initialCluster: string;
  readonly decision: BootstrapDecision | undefined;
}

/** A member that is not running Raft yet. */
export interface Unjoined extends StatusHeader {
  readonly kind: "unjoined";
  /** Random text that identifies the member's data directory. */
  readonly nonce: string;
  /** Whether the data directory holds data, usable or not. If so, no new cluster may be bootstrapped. */
  readonly hasData: boolean;
  /** Set while the member waits to start with that data. */
  readonly claim: Claim | undefined;
}

/** A waiting member's data. Of conflicting claims, the highest priority wins, then the longest log, then the first name. */
export interface Claim {
  readonly clusterId: ClusterId;
  readonly memberId: MemberId;
  readonly priority: number;
  readonly lastIndex: RaftIndex;
}

/** A running member of a cluster. */
export interface Joined extends StatusHeader {
  readonly kind: "joined";
  readonly clusterId: ClusterId;
  readonly memberId: MemberId;
  readonly members: readonly Member[];
  readonly hasLeader: boolean;
  readonly leaderId: MemberId;
  /** Of two members without a leader, the one with the later entry has every acknowledged write. */
  readonly last: LogEnd;
  /** What the responder knows about the caller's member ID. */
  readonly caller: {
    readonly isRemoved: boolean;
    /** Whether a process with that ID is connected. */
    readonly isConnected: boolean;
    /** The last entry that the caller is known to have on disk; 0 if unknown. */
    readonly matchIndex: RaftIndex;
  };
}

export interface LogEnd {
  readonly term: Term;
  readonly index: RaftIndex;
}

export const isNewer = (a: LogEnd, b: LogEnd): boolean =>
  a.term > b.term || (a.term === b.term && a.index > b.index);

/** The decision to bootstrap a cluster: its initial members. */
export type BootstrapDecision = readonly InitialMember[];

export interface InitialMember {
  readonly name: string;
  readonly nonce: string;
  /** As of the decision: member IDs derive from them, and addresses may change before the last member starts. */
  readonly peerUrls: readonly string[];
}

export interface JoinRequest {
  readonly name: string;
  readonly peerUrls: readonly string[];
  /** The cluster that the caller means to join. Another server may have taken over the address since the caller polled it. */
  readonly clusterId: ClusterId;
  /** `tokenDigest("join", token)`. */
  readonly tokenDigest: string;
}

/** Where a join request came from, for the audit log. */
export interface JoinOrigin {
  /** `ip:port` of the connection. */
  readonly address: string;
  /** The address that a forwarding member reported. Not verified. */
  readonly forwardedFor?: string | undefined;
}

export type JoinResponse =
  | {
      readonly kind: "added";
      readonly id: MemberId;
      readonly clusterId: ClusterId;
      readonly members: readonly Member[];
    }
  /** The caller may retry. `reason` is human-readable. */
  | { readonly kind: "rejected"; readonly reason: string };

/** The server at an address has no join endpoint. */
export class AutoUnsupportedError extends Error {
  constructor() {
    super("the server runs without --initial-cluster-state auto");
  }
}

/** Calls to the addresses in `--initial-cluster`. Any server may respond there: use `pollPeers`, which checks who did. */
export interface AutoClient {
  /** @throws AutoUnsupportedError for status 404; another error if none of `peerUrls` responds with a status. */
  status(peerUrls: readonly string[], caller: MemberId, timeoutMs: number): Promise<BootstrapStatus>;
  /** @throws as `status` does. */
  join(peerUrls: readonly string[], request: JoinRequest, timeoutMs: number): Promise<JoinResponse>;
}

/** SHA-256 of the cluster token, in hex. The purpose is hashed too, so that a digest read from a status cannot be used to join. */
export const tokenDigest = (purpose: "status" | "join", token: string): string =>
  createHash("sha256").update(`etclite ${purpose}\n${token}`).digest("hex");

/** Sorted `name=URL` pairs: equal clusters give equal text. */
export function formatCluster(urlsByName: UrlsByName): string {
  return [...urlsByName]
    .flatMap(([name, urls]) => urls.map((url) => `${name}=${url}`))
    .sort()
    .join(",");
}

/** The fields by which peers recognize this member. */
export const statusHeader = ({ name, token, urlsByName }: AutoFlags) => ({
  name,
  tokenDigest: tokenDigest("status", token),
  initialCluster: formatCluster(urlsByName),
});

/** The settings of a member that runs with `--initial-cluster-state auto`. */
export interface AutoSettings extends AutoFlags {
  /**
   * `--replace-damaged-data`: on corruption, the server exits with an error that identifies it, so that the
   * data can be replaced.
   */
  readonly replacesCorruptData: boolean;
  /**
   * The bootstrap decision, for initial members that have not seen it yet. Undefined if this member did not
   * take part in it.
   */
  readonly decision: BootstrapDecision | undefined;
}

/** The audit log, as automatic membership changes use it. */
export interface MembershipAudit {
  /** `uncertain` is the error of a change that timed out and may still be committed. */
  memberChanged(call: RequestOrigin | undefined, details: object, uncertain?: EtcdError): void;
  recordDenial(call: RequestOrigin, username: string | undefined, error: EtcdError): void;
}
