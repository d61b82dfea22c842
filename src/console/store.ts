/** Key-value operations used by the views. */

import { leaseIdOf } from "../client/api/arguments.ts";
import { View } from "../client/api/view.ts";
import { CompactedError } from "../client/client-error.ts";
import { roleGet, userGet } from "../client/methods/auth.ts";
import { range, txn } from "../client/methods/kv.ts";
import { watch as watchMethod } from "../client/methods/watch.ts";
import { grpcWebResponses } from "../client/web/grpc-web.ts";
import { EtcdError, GrpcCode, hasReason } from "../codec/errors/etcd-error.ts";
import { parseReason } from "../codec/errors/reasons.ts";
import type { KeyValue, RevisionTime, WatchCreateRequest } from "../codec/gen/plain.ts";
import { Compare_CompareTarget, Permission_Type } from "../codec/gen/services.ts";
import { decode, encode } from "../codec/messages.ts";
import type { PlainInit } from "../codec/services.ts";
import { fromBinaryKey, toBinaryKey } from "../lib/binary-key.ts";
import { call, connection, explained, pending, serverUrl, session } from "./api.ts";
import { prefixEnd, rangeStart } from "./bytes.ts";
import { cluster, read } from "./cluster.ts";
import { explore } from "./extensions.ts";

/** A version of a key. */
export interface Version {
  readonly key: string;
  readonly value: string;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  /** 0 for none. */
  readonly lease: bigint;
  readonly isDeleted: boolean;
}

export interface PastEvent extends Version {
  /** The version before it, if the watch has asked for it and the history still has it. */
  readonly previous: Version | undefined;
}

/** The version of a deletion is 0. */
const versionOf = (kv: KeyValue): Version => ({
  key: toBinaryKey(kv.key),
  value: toBinaryKey(kv.value),
  createRevision: Number(kv.create_revision),
  modRevision: Number(kv.mod_revision),
  version: Number(kv.version),
  lease: kv.lease,
  isDeleted: kv.version === 0n,
});

/** Reads a key at `revision` (0 for the current one). Returns undefined if the key does not exist. */
export async function getKey(key: string, revision = 0): Promise<Version | undefined> {
  const { kvs } = await read(range, { key: fromBinaryKey(key), revision: BigInt(revision) });
  return kvs[0] && versionOf(kvs[0]);
}

/** The comparison that a key still has `modRevision`, which is 0 for a key that does not exist. */
export const unchanged = (key: string, modRevision: number) => ({
  key: fromBinaryKey(key),
  target: Compare_CompareTarget.MOD,
  mod_revision: BigInt(modRevision),
});

/**
 * Writes the key only if its mod revision is still `modRevision`. Pass 0 to require that the key does not
 * exist.
 * @returns undefined on success, and otherwise the key's current version, if it has one.
 */
export async function putIfUnchanged(
  key: string,
  value: string,
  modRevision: number,
  lease = 0n,
): Promise<{ readonly current: Version | undefined } | undefined> {
  const success = [{ request_put: { key: fromBinaryKey(key), value: fromBinaryKey(value), lease } }];
  const { succeeded } = await call(txn, { compare: [unchanged(key, modRevision)], success });
  return succeeded ? undefined : { current: await getKey(key) };
}

/**
 * Yields the current version of a key, or undefined while it does not exist, now and after each change, until
 * `signal` aborts.
 * @throws Error if the key cannot be followed, or no longer is.
 */
export async function* followKey(key: string, signal: AbortSignal): AsyncGenerator<Version | undefined> {
  // The client would retry several times a second.
  if (!cluster.hasLeader) throw new Error("the member cannot reach a leader");
  const view = await View.open(connection().space, fromBinaryKey(key), { prefix: false, signal }).catch(
    (error: unknown) => {
      throw explained(error, signal);
    },
  );
  const close = () => view.close();
  const unlisten = cluster.listen(() => view.isLive || close());
  try {
    for await (const [kv] of view) {
      yield kv && {
        ...kv,
        key,
        value: toBinaryKey(kv.valueBytes),
        lease: leaseIdOf(kv.lease ?? 0n),
        isDeleted: false,
      };
    }
    throw new Error("the watch was interrupted");
  } finally {
    close();
    unlisten();
  }
}

export interface KeyRange {
  readonly key: string;
  /** Empty for a single key; "\0" means unbounded. */
  readonly rangeEnd: string;
}

export interface WatchBatch {
  readonly events: Version[];
  /** The member's revision. */
  readonly revision: number;
  /** The start revision of a watch that continues after this batch. */
  readonly next: number;
}

/**
 * Yields a batch without events once the watch exists, and then the changes. The client resumes it after a
 * disconnect.
 * @param startRevision 0 starts after the current revision.
 * @throws CompactedError if changes were lost. Also throws if `until` aborts or the member stops responding.
 */
export async function* watch(
  { key, rangeEnd }: KeyRange,
  startRevision: number,
  until: AbortSignal,
): AsyncGenerator<WatchBatch> {
  const signal = pending(until);
  const keys = { key: rangeStart(key), rangeEnd: fromBinaryKey(rangeEnd) };
  const changes = connection().watcher.watch({
    ...keys,
    startRevision: BigInt(startRevision),
    knownRevision: 0n,
    signal,
  });
  try {
    await changes.created;
    let revision = Number(changes.createdRevision);
    let next = startRevision || revision + 1;
    if (changes.createdRevision !== undefined) yield { events: [], revision, next };
    for await (const { header, events, failure } of changes) {
      if (failure) throw failure instanceof CompactedError ? failure : explained(failure);
      revision = Number(header?.revision);
      // A response without events reports progress: the watch has received everything up to its revision.
      next = Math.max(next, Number(events.at(-1)?.kv?.mod_revision ?? revision) + 1);
      yield { events: events.map(({ kv }) => versionOf(kv!)), revision, next };
    }
    signal.throwIfAborted();
  } finally {
    changes.cancel();
  }
}

type WatchInit = PlainInit<WatchCreateRequest>;

/** Like `pastEvents`, from the earliest revision that the history has. */
export async function* retainedEvents(watch: WatchInit, start_revision = 1n): AsyncGenerator<PastEvent[]> {
  try {
    yield* pastEvents([{ ...watch, start_revision }]);
  } catch (error) {
    if (!(error instanceof CompactedError)) throw error;
    yield* retainedEvents(watch, BigInt(error.compactRevision!));
  }
}

/**
 * Yields the events of at least one watch up to the present. A progress request marks their end, and the
 * client cannot send one after its watch has started where WebSockets are unavailable, so this call carries
 * all requests.
 * @throws CompactedError
 */
export async function* pastEvents(watches: readonly WatchInit[]): AsyncGenerator<PastEvent[]> {
  const [first, ...more] = watches.map((create_request) => encode(watchMethod.request, { create_request }));
  const done = new AbortController();
  const signal = pending(done.signal);
  const headers = session.token === null ? [] : [["token", session.token] as const];
  const responses = grpcWebResponses(
    { url: serverUrl(), path: watchMethod.path, headers, timeoutMs: undefined, signal },
    first!,
    ...more,
    encode(watchMethod.request, { progress_request: {} }),
  );
  try {
    for await (const message of responses) {
      const { events, watch_id, canceled, cancel_reason, compact_revision } = decode(
        watchMethod.response,
        message,
      );
      if (compact_revision !== 0n) throw new CompactedError(Number(compact_revision));
      if (canceled) throw cancellationError(cancel_reason);
      if (watch_id === -1n) return;
      yield events.map(({ kv, prev_kv }) => ({ ...versionOf(kv!), previous: prev_kv && versionOf(prev_kv) }));
    }
  } catch (error) {
    throw error instanceof CompactedError ? error : explained(error, signal);
  } finally {
    done.abort();
  }
}

function cancellationError(cancelReason: string): EtcdError {
  const text = cancelReason.replace(/^rpc error: code = \w+ desc = /, "") || "the server canceled the watch";
  return new EtcdError(GrpcCode.failedPrecondition, text, { reason: parseReason(text) });
}

/** Returns the retained versions of a key, latest first. `onRead` receives the number read so far. */
export async function historyOf(key: string, onRead = (_count: number) => {}): Promise<Version[]> {
  const versions: Version[] = [];
  for await (const events of retainedEvents({ key: fromBinaryKey(key) })) {
    versions.push(...events);
    onRead(versions.length);
  }
  const [oldest] = versions;
  // Compaction keeps the version that was current at the compaction revision, but not its event.
  if (oldest?.version !== 1) {
    const kept = await getKey(key, oldest && oldest.modRevision - 1).catch((error: unknown) => {
      if (oldest && hasReason(error, "compacted")) return undefined;
      throw error;
    });
    if (kept) versions.unshift(kept);
  }
  return versions.reverse();
}

/** Returns the timestamps of those revisions for which the member has one. */
export async function timesOf(revisions: readonly number[]): Promise<ReadonlyMap<number, RevisionTime>> {
  const { times } = await read(explore.timesOf, { revisions: revisions.map(BigInt) });
  return new Map(times.map((time) => [Number(time.revision), time]));
}

interface AuditLine {
  readonly time: string;
  readonly revision?: number;
  readonly user?: string;
  readonly certificate?: string;
  readonly address?: string;
  /** Set if the member made the change itself; gives the reason. */
  readonly cause?: string;
}

export interface Author {
  readonly name: string;
  /** When the change was made, in Unix milliseconds. */
  readonly timeMs: number;
}

/**
 * Looks up the authors of revisions in the audit logs. Requires audit logging and permission to read the
 * logs.
 */
export async function authorsOf(revisions: readonly number[]): Promise<ReadonlyMap<number, Author>> {
  const { lines } = await call(explore.auditLines, { revisions: revisions.map(BigInt) }, { isLocal: true });
  return new Map(
    lines.map((text) => {
      const { time, revision = 0, user, certificate, address = "", cause } = JSON.parse(text) as AuditLine;
      const who = [user ?? certificate, address.replace(/:\d+$/, "")].filter(Boolean).join(", ");
      return [revision, { name: cause ?? who, timeMs: Date.parse(time) }];
    }),
  );
}

/** A key range that the logged-in user may access. */
export interface Permission extends KeyRange {
  readonly mayRead: boolean;
  readonly mayWrite: boolean;
}

/** Returns the current user's permissions, or undefined if access is unrestricted. */
export async function ownPermissions(): Promise<readonly Permission[] | undefined> {
  const user = cluster.state?.user;
  if (!user) return undefined;
  try {
    const permissions = await readPermissions(user);
    session.permissions = JSON.stringify(permissions ?? null);
    return permissions;
  } catch (error) {
    // A client certificate can name a user that has been deleted.
    if (hasReason(error, "userNotFound")) return [];
    if (!hasReason(error, "noLeader") || session.permissions === null) throw error;
    return (JSON.parse(session.permissions) as Permission[] | null) ?? undefined;
  }
}

async function readPermissions(user: string): Promise<Permission[] | undefined> {
  const { roles } = await call(userGet, { name: user });
  if (roles.includes("root")) return undefined;
  const granted = await Promise.all(roles.map((role) => call(roleGet, { role })));
  return granted.flatMap(({ perm }) =>
    perm.map(({ permType, key, range_end }) => ({
      key: toBinaryKey(key),
      rangeEnd: toBinaryKey(range_end),
      mayRead: permType !== Permission_Type.WRITE,
      mayWrite: permType !== Permission_Type.READ,
    })),
  );
}

/** Whether `key` is in a range that the user may read, or write. */
export function mayAccess(
  permissions: readonly Permission[] | undefined,
  key: string,
  access: "mayRead" | "mayWrite",
): boolean {
  if (permissions === undefined) return true;
  return permissions.some(
    (p) =>
      p[access] &&
      (p.rangeEnd === "" ? key === p.key : key >= p.key && (p.rangeEnd === "\0" || key < p.rangeEnd)),
  );
}

/** Returns the parts of `prefix` that the user may read or write, in order and without overlaps. */
export function rangesIn(
  prefix: string,
  permissions: readonly Permission[] | undefined,
  access: "mayRead" | "mayWrite",
): KeyRange[] {
  const whole = { key: prefix || "\0", rangeEnd: prefixEnd(prefix) };
  if (permissions === undefined) return [whole];

  const clipped = permissions
    .filter((permission) => permission[access])
    .map(({ key, rangeEnd }) => {
      const end = rangeEnd === "" ? `${key}\0` : rangeEnd;
      const endsFirst = end !== "\0" && isBefore(end, whole.rangeEnd);
      const startsLast = key > whole.key;
      return { key: startsLast ? key : whole.key, rangeEnd: endsFirst ? end : whole.rangeEnd };
    })
    .filter(({ key, rangeEnd }) => isBefore(key, rangeEnd))
    .sort((a, b) => (a.key < b.key ? -1 : 1));

  const merged: { key: string; rangeEnd: string }[] = [];
  for (const next of clipped) {
    const last = merged.at(-1);
    const hasGap = last === undefined || (last.rangeEnd !== "\0" && last.rangeEnd < next.key);
    if (hasGap) merged.push(next);
    else if (last.rangeEnd !== "\0" && isBefore(last.rangeEnd, next.rangeEnd)) last.rangeEnd = next.rangeEnd;
  }
  return merged;
}

const isBefore = (key: string, rangeEnd: string): boolean => rangeEnd === "\0" || key < rangeEnd;

/** Whether the result of `rangesIn` is the entire prefix. */
export const covers = ([first]: readonly KeyRange[], prefix: string): boolean =>
  first?.key === (prefix || "\0") && first.rangeEnd === prefixEnd(prefix);

/** Listing the leases requires permission to read the keys of all of them. */
export const mayListLeases = (permissions: readonly Permission[] | undefined): boolean =>
  covers(rangesIn("", permissions, "mayRead"), "");

export const mayWriteAny = (permissions: readonly Permission[] | undefined): boolean =>
  permissions?.some(({ mayWrite }) => mayWrite) ?? true;
