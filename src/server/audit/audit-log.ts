/**
 * `--audit-log`: records changes and denied calls as JSON lines, which never contain values, passwords or
 * tokens.
 *
 * Each change is recorded once per cluster, by the member that received the call, because only that member
 * knows the caller and its address. Internal changes (lease expiry, automatic compaction) are recorded by the
 * member that proposed them.
 */

import type { DescMessage } from "@bufbuild/protobuf";
import { type EtcdError, GrpcCode } from "../../codec/errors/etcd-error.ts";
import { Admin, Auth, Cluster, Explore, KV, Lease, Maintenance, Watch } from "../../codec/gen/services.ts";
import { schemaOf } from "../../codec/messages.ts";
import { methodsOf } from "../../codec/services.ts";
import { withoutSecrets } from "../../lib/without-secrets.ts";
import { trustKinds } from "../../state/requests/auth/trust.ts";
import type { ProposedRequest, RequestKind, RequestOrigin } from "../../state/requests/request-kind.ts";
import { textJson } from "./json-text.ts";
import { KeyChanges } from "./key-changes.ts";
import { requestJson } from "./request-json.ts";
import { unknownStart } from "./search/segments.ts";

export interface AuditLogOptions {
  /** Writes one line, including its line feed, without blocking. */
  readonly write: (line: string) => void;
  /**
   * Writes a denial. Denials have their own output so that they cannot evict change records. Default:
   * `write`.
   */
  readonly writeDenial?: (line: string) => void;
  /** Prepares a new file for a segment that starts at `revision`. Returns whether it needs a marker. */
  readonly startFile?: (revision: number) => boolean;
  /** Returns the last revision that the log had when it was opened, if the output is searchable. */
  readonly lastRevision?: () => number | undefined;
  /** Unix time in milliseconds. */
  readonly wallMs: () => number;
  /**
   * Looks up the change records of `revisions`, if the output is searchable. Rejects with the system error.
   */
  readonly linesAt?: (revisions: readonly number[]) => Promise<string[]>;
}

/** A call, with its request message if it has exactly one. */
export interface AuditedCall extends RequestOrigin {
  readonly request?: Uint8Array | undefined;
}

/** The description of a denied request is omitted beyond this length: the caller chooses its size. */
const deniedRequestCharsMax = 2048;

export class AuditLog {
  /** Number of lines written, including those dropped later. */
  lines = 0;
  readonly #options: AuditLogOptions;
  /** The users of calls whose proposals carry no user name. */
  readonly #callers = new WeakMap<RequestOrigin, string>();
  #timeMs = Number.NaN;
  #time = "";

  constructor(options: AuditLogOptions) {
    this.#options = options;
  }

  /** Returns this member's change records for `revisions`. Rejects with the system error. */
  async linesAt(revisions: readonly number[]): Promise<string[]> {
    return (await this.#options.linesAt?.(revisions)) ?? [];
  }

  /** Remembers the user of a call that proposes without a user name, or does not propose at all. */
  setCaller(call: RequestOrigin, username: string | undefined): void {
    if (username !== undefined) this.#callers.set(call, username);
  }

  /**
   * Records that this member starts on a new data directory at `revision`, or at `unknownStart`. See
   * segments.ts.
   */
  segmentStarts(revision: number, bumpedTo = revision): void {
    const bump = bumpedTo > revision ? `"bumped_to":${bumpedTo},` : "";
    const needsMarker = this.#options.startFile?.(revision);
    if (needsMarker) this.#write(`${bump}"start_revision":${revision}`);
  }

  /**
   * Starts a segment if the log is ahead of the data directory, which was then replaced by an earlier copy.
   * @param revisionMax An upper bound of the revision that the data directory's own entries reach.
   */
  segmentResumes(revisionMax: number): void {
    const lastRevision = this.#options.lastRevision?.() ?? 0;
    if (lastRevision > revisionMax) this.segmentStarts(unknownStart);
  }

  /**
   * Records the outcome of a request that this member proposed.
   * @param revision The store's current revision.
   * @param isPermitted Whether the caller has permission for a request. Used for a request that timed out
   *   before it was authorized.
   */
  recordProposal(
    proposal: ProposedRequest,
    error: EtcdError | undefined,
    result: unknown,
    revision: number,
    isPermitted: (request: ProposedRequest) => boolean = () => true,
  ): void {
    const { kind, origin } = proposal;
    // A request that was applied despite its error also has a result.
    if (error !== undefined && result === undefined) {
      if (origin === undefined || !isUncertain(error) || kind.audit === undefined) return;

      const callerFields = this.#callerJson(origin, proposal.caller?.username);
      const request = requestText(schemaOfKind(kind), proposal.bytes);
      // The request may have been applied, or may still be.
      const outcome = `,"uncertain":${textJson(error.message)}`;
      if (isPermitted(proposal)) this.#write(callerFields + request + outcome);
      else this.#writeDenial(callerFields + bounded(request) + outcome);
      return;
    }

    const change = changeJson(proposal, result);
    if (change === undefined) return;

    const callerFields = origin
      ? this.#callerJson(origin, proposal.caller?.username)
      : `"cause":"${kind.audit?.cause ?? "the server"}"`;
    this.#write(`${callerFields}${change},"revision":${revision}`);
  }

  /** Records a successful call that does not correspond to exactly one proposal. */
  recordCall(call: RequestOrigin, request: Uint8Array): void {
    this.#write(`${this.#callerJson(call)}${requestOf(call.path, request)}`);
  }

  /**
   * Records a membership change made by `--initial-cluster-state auto`.
   * @param call The join request; undefined if a member changed its own entry.
   * @param uncertain Set if the change timed out and may still be committed.
   */
  memberChanged(call: RequestOrigin | undefined, details: object, uncertain?: EtcdError): void {
    const callerFields = call ? this.#callerJson(call) : `"cause":"automatic membership"`;
    const outcome = uncertain ? `,"uncertain":${textJson(uncertain.message)}` : "";
    this.#write(`${callerFields},"request":${JSON.stringify(details)}${outcome}`);
  }

  /** Records that this member has restored the backup by itself. */
  restored(details: object): void {
    this.#write(`"cause":"automatic restore","request":${JSON.stringify(details)}`);
  }

  /** Records a call that failed authentication or authorization. */
  recordDenial(call: AuditedCall, username: string | undefined, { message }: EtcdError): void {
    const request = bounded(requestOf(call.path, call.request));
    this.#writeDenial(`${this.#callerJson(call, username)}${request},"refused":${textJson(message)}`);
  }

  /** Records the number of lines dropped because the disk was full or too slow. */
  dropped(lines: number): void {
    this.#write(`"dropped_lines":${lines}`);
  }

  /** Like `dropped`, for the denial output. */
  droppedDenials(lines: number): void {
    this.#writeDenial(`"dropped_lines":${lines}`);
  }

  #callerJson(call: RequestOrigin, username = this.#callers.get(call)): string {
    return callerJson(call, username);
  }

  #writeDenial(members: string): void {
    // A rejected user name is often a credential in the wrong field.
    this.#write(withoutSecrets(members), this.#options.writeDenial);
  }

  #write(members: string, write = this.#options.write): void {
    const nowMs = Math.floor(this.#options.wallMs());
    if (nowMs !== this.#timeMs) {
      this.#timeMs = nowMs;
      this.#time = new Date(nowMs).toISOString();
    }
    this.lines++;
    write(`{"time":"${this.#time}",${members}}\n`);
  }
}

function callerJson(
  { path, parentPath, peer, metadata }: RequestOrigin,
  username: string | undefined,
): string {
  const { address, certificateCommonName } = peer;
  // Unverified: a proxy or the client itself can set this header.
  const forwardedFor = metadata.get("x-forwarded-for");
  let text = username === undefined ? "" : `"user":${textJson(username)},`;
  if (certificateCommonName) text += `"certificate":${textJson(certificateCommonName)},`;
  text += `"address":${textJson(address)},`;
  if (forwardedFor !== undefined) text += `"forwarded_for":${textJson(forwardedFor)},`;
  return `${text}"call":"${parentPath ?? path}"`;
}

/**
 * Returns `,"request":{…}`, `,"changes":[…]` or both, or undefined if the request made no change worth
 * recording.
 */
function changeJson({ kind, request, bytes }: ProposedRequest, result: unknown): string | undefined {
  const { audit } = kind;
  if (audit === undefined) return undefined;

  const changes = new KeyChanges();
  audit.listChanges?.(changes, request, result);
  const listed = changes.isEmpty ? undefined : `,"changes":${changes}`;
  if (!audit.includesRequest?.(request)) return listed;

  return requestText(schemaOfKind(kind), bytes) + (listed ?? "");
}

function requestText(schema: DescMessage | undefined, bytes: Uint8Array | undefined): string {
  const text = schema && bytes && requestJson(schema, bytes);
  return text === undefined ? "" : `,"request":${text}`;
}

const bounded = (request: string): string =>
  request.length <= deniedRequestCharsMax ? request : `,"request":{"omitted_characters":${request.length}}`;

const requestOf = (path: string, request: Uint8Array | undefined): string =>
  requestText(inputs().get(path), request);

/** Returns the message schema of a request kind, from its InternalRaftRequest field. */
const schemaOfKind = ({ field }: RequestKind<unknown, unknown>): DescMessage | undefined => {
  const extension = trustKinds.find((kind) => kind.field === field);
  if (extension !== undefined) return schemaOf(extension.schema);
  return schemaOf("InternalRaftRequest").fields.find(({ number }) => number === field)?.message;
};

let inputsByPath: ReadonlyMap<string, DescMessage> | undefined;

function inputs(): ReadonlyMap<string, DescMessage> {
  const services = [KV, Watch, Lease, Cluster, Maintenance, Auth, Explore, Admin];
  inputsByPath ??= new Map(services.flatMap(methodsOf).map(({ path, input }) => [path, schemaOf(input)]));
  return inputsByPath;
}

/** After Unavailable, the outcome of the request is unknown. */
const isUncertain = ({ code }: EtcdError): boolean => code === GrpcCode.unavailable;
